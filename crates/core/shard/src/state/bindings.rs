//! Commands that concern bindings, and the vouches that bindings carry.

use placement::{PresentityKey, Slot};
use presence::entity_tag::EntityTag;
use presence::package;
use presence::registration::Binding;
use presence::repeat::RequestId;
use proto::v1;
use proto::v1::amend_binding::Finding;
use sip::control::{BindingFinding, PbxVouch, VouchFlaw};

use super::{Applied, Effect, Shard};
use crate::level::Capability;
use crate::records::{CommandRefusal, Moment, Outcome};
use crate::routes::route_flow;

impl Shard {
    /// Returns the bindings of a user, given by the text of its key.
    pub fn bindings(&self, user: &str) -> impl Iterator<Item = &Binding> {
        self.presentity_of(user).into_iter().flat_map(|state| state.bindings.iter())
    }

    /// Returns the bindings of a user for whose flows a PBX vouches.
    pub fn vouched_bindings(&self, user: &PresentityKey) -> impl Iterator<Item = &Binding> {
        self.bindings(user.as_str()).filter(|binding| binding.vouch().is_some())
    }

    pub fn vouched_routes(&self, user: &PresentityKey) -> Vec<String> {
        self.vouched_bindings(user).map(|binding| binding.route.to_string()).collect()
    }

    /// Returns the watchers who have a subscription in this group that depends on a vouch.
    pub fn vouched_watchers(&self) -> impl Iterator<Item = &PresentityKey> {
        self.indexes.vouched_watchers()
    }

    pub(super) fn register(&mut self, mut register: v1::Register, moment: Moment) -> Applied {
        let key = PresentityKey::restored(&register.aor);
        let slot = Slot::of(&key);
        let request = RequestId::asked(&register.repeat_key, moment.now);
        if self.has_outdated_id(&request) && !self.has_applied(&key, request.key) {
            return Applied::refused(CommandRefusal::OutdatedId);
        }
        if self.find_tombstone(slot, &request).is_some() {
            return Applied::outcome(Outcome::Registered);
        }
        for binding in &mut register.bindings {
            if let Some(vouch) = self.continued_vouch(&key, binding)
                && let Some(report) = &mut binding.report
            {
                report.nonce = Some(vouch.nonce);
                report.flaw.clear();
            }
        }
        // From level 2 on.
        let changed_flow =
            request.has_branch().then(|| self.changed_flow(&key, &register, &request)).flatten();
        let removes = register.remove_all || register.bindings.iter().any(|binding| binding.expires == 0);
        let ending = self.ending_bindings(&key, |binding| removes && binding.call_id == register.call_id);
        let vouched = self.vouched_routes(&key);
        let mut has_other_contacts = false;
        let mut has_mailbox = false;
        let applied = self.change(key.clone(), slot, EntityTag::default(), moment, |presentity| {
            let (changed, are_other) = presentity.register(register, moment)?;
            (has_other_contacts, has_mailbox) = (are_other, presentity.has_mailbox());
            Ok((Outcome::Registered, changed))
        });
        let has_news = has_mailbox || self.indexes.has_messages(&key);
        let mut applied = applied.with(has_news.then(|| Effect::Registered(key.clone())));
        if has_other_contacts {
            applied.effects.extend(self.report_contacts(&key, moment));
            applied.effects.push(Effect::ContactsChanged(key.clone()));
            applied.effects.extend(ending);
        }
        if let (Outcome::Registered, Some(phone)) = (&applied.outcome, changed_flow) {
            // Two apps may send the same instance, so the old flow may be that of a phone that still needs its subscriptions.
            if !self.level.has(Capability::CheckedMoves) {
                applied.effects.extend(self.follow_phone(&phone));
            }
            applied.effects.push(Effect::PhoneMoved(Box::new(phone)));
        }
        if self.vouched_bindings(&key).next().is_some() {
            applied.effects.push(Effect::Vouched(key.clone()));
        }
        applied.with(self.report_ended_vouch(&key, &vouched))
    }

    pub(super) fn amend_binding(&mut self, amend: &v1::AmendBinding, moment: Moment) -> Applied {
        let key = PresentityKey::restored(&amend.aor);
        let finding = match amend.finding() {
            Finding::FlowAlive => BindingFinding::FlowAlive,
            Finding::FlowDead => BindingFinding::FlowDead,
            Finding::Unlisted => BindingFinding::Unlisted,
        };
        // Without the listener, because the dispatcher that finds a binding unlisted may not have that listener.
        let phone = |route: &str| route_flow(route).map(|flow| (flow.remote, flow.connection));
        let matches = |binding: &Binding| {
            binding.contact == amend.contact
                && binding.cseq <= amend.cseq
                && phone(&binding.route) == phone(&amend.route)
        };
        let ending =
            self.ending_bindings(&key, |binding| finding == BindingFinding::Unlisted && matches(binding));
        let vouched = self.vouched_routes(&key);
        let mut applied =
            self.change(key.clone(), Slot::of(&key), EntityTag::default(), moment, |presentity| {
                Ok((Outcome::Done, presentity.amend_binding(matches, finding, moment)))
            });
        applied.effects.extend(ending);
        match finding {
            BindingFinding::Unlisted => applied.effects.extend(self.report_contacts(&key, moment)),
            BindingFinding::FlowAlive if self.indexes.has_messages(&key) => {
                applied.effects.push(Effect::Registered(key.clone()))
            }
            BindingFinding::FlowAlive | BindingFinding::FlowDead => {}
        }
        applied.with(self.report_ended_vouch(&key, &vouched))
    }

    /// Returns the effects for the bindings that a command is about to remove.
    pub(super) fn ending_bindings(
        &self,
        user: &PresentityKey,
        ends: impl Fn(&Binding) -> bool,
    ) -> Vec<Effect> {
        let ending = self.bindings(user.as_str()).filter(|binding| ends(binding));
        ending.map(|binding| Effect::BindingEnded(user.clone(), Box::new(binding.clone()))).collect()
    }

    /// Returns the stored vouch that a REGISTER continues. Phones use a nonce again, also at a dispatcher that has not seen its challenge,
    /// and some PBXs do not challenge the refresh of a binding.
    fn continued_vouch(&self, user: &PresentityKey, new: &v1::Binding) -> Option<PbxVouch> {
        let report = new.report.as_ref()?;
        let flaw = VouchFlaw::parse(&report.flaw)?;
        if !matches!(flaw, VouchFlaw::UnknownNonce | VouchFlaw::Unchallenged) {
            return None;
        }
        let flow = route_flow(&new.route)?;
        self.vouched_bindings(user).find_map(|stored| {
            let vouch = stored.vouch()?;
            let has_same_nonce = flaw == VouchFlaw::UnknownNonce && report.nonce == Some(vouch.nonce);
            let is_refresh = stored.contact == new.contact && route_flow(&stored.route)?.has_socket_of(&flow);
            (has_same_nonce || is_refresh).then_some(vouch)
        })
    }

    /// `before` are the [`Self::vouched_routes`] before the command.
    pub(super) fn report_ended_vouch(&self, user: &PresentityKey, before: &[String]) -> Option<Effect> {
        let is_kept = |route: &String| self.vouched_bindings(user).any(|binding| *binding.route == **route);
        (!before.iter().all(is_kept)).then(|| Effect::VouchEnded(user.clone()))
    }

    /// Marks a presentity whose contacts changed, if they are watched (RFC 3680). Only from level 3 on can they be.
    pub(super) fn report_contacts(&mut self, key: &PresentityKey, moment: Moment) -> Option<Effect> {
        let mut watchers = self.presentity(key)?.watchers.iter().filter_map(|id| self.subscription(*id));
        if !watchers.any(|watcher| watcher.dialog.event() == package::REGISTRATIONS) {
            return None;
        }
        self.slots
            .get_mut(Slot::of(key))
            .presentity_mut(key)
            .positions
            .set(package::REGISTRATIONS, moment.at);
        Some(Effect::PresentityChanged(key.clone()))
    }
}
