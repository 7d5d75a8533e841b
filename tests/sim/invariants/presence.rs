//! Applies the invariants of requests, publications and watchers to the scripted phones, and inspects their final state.

use std::collections::BTreeSet;

use placement::PresentityKey;
use presence_agent::auth::BillingDecision;
use presence_agent::shard::Subscription;
use sip::Message;

use super::{Check, Rule, accounts, owners};
use crate::service::log::Entry;
use crate::service::replica::Place;
use crate::workloads::presence::phone::{Phone, Report, Script};
use crate::world::World;

/// Within this time after the last fault the final state must be reached: a NOTIFY that was lost on a reliable hop
/// times out after 32 s and is sent again 64 s later.
const SETTLES_WITHIN: u64 = 110_000;
/// Within this time a change of a billing decision must be in the log: a manager may have to reconnect its stream, the
/// answer may be slow, and the command may have to be proposed again.
const DECIDED_WITHIN: u64 = 20_000;
/// Within this time each subscription must be with its preferred manager: it moves when its phone refreshes it.
const SPREAD_WITHIN: u64 = 45_000;

impl World {
    pub fn check_phone(&mut self, phone: usize, report: &Report) -> Check {
        match report {
            Report::Sent { draft, request } => {
                self.invariants.answers.requested(draft, request, self.now);
                self.invariants.watchers.requested(draft);
                Ok(())
            }
            Report::Answered { message } => {
                let account = self.presence.phones[phone].account();
                if message.status() == Some(403) && !self.billing.may_refuse(&account) {
                    return Rule::BillingApplies
                        .broken("a 403 without a decision of billing", format!("{account}: {message:?}"));
                }
                self.check_refresh(&account, message)?;
                if let Some(request) = self.invariants.answers.request_of(message) {
                    let group = self.topology.group_of(&PresentityKey::restored(&request.draft.presentity));
                    self.invariants.watchers.answered(&request.draft, message, &self.groups[group].committed);
                }
                self.invariants.answers.answered(message, &self.groups, &mut self.seen)
            }
            Report::GaveUp { draft } => self.invariants.answers.gave_up(draft, self.faults.end),
            Report::Dropped => Ok(()),
            Report::Notified(received) => {
                let group = self.topology.group_of(&PresentityKey::restored(&received.presentity));
                self.invariants.watchers.received(received, &self.groups[group].committed)
            }
        }
    }

    /// Checks a message that a dispatcher sends to a phone.
    pub fn check_refusal(&mut self, message: &Message) {
        if message.status() == Some(503) {
            let result = self.invariants.answers.refused(message, &self.groups);
            self.report_check(result);
        }
    }

    /// Notes the end of each log when the faults end, and plans the first inspection.
    pub fn await_final_presence(&mut self) {
        for (number, group) in self.groups.iter().enumerate() {
            self.invariants.of_group(number).index_at_fault_end = group.log.committed();
        }
        let delay = self.rng.between(5_000, 15_000);
        self.after(delay, World::inspect_presence);
    }

    /// Checks a message of an agent that has applied its log up to `applied`.
    pub(super) fn check_presence_message(&mut self, place: Place, message: &Message, applied: u64) -> Check {
        let history = &self.groups[place.group].committed;
        if message.is_request() {
            return self.invariants.notifies.check_document(message, applied, history);
        }
        // A 100 goes only to the dispatcher, and says nothing about the log.
        if message.status() == Some(100) {
            return Ok(());
        }
        self.invariants.answers.responded(place.node, message, applied, history)?;
        match self.invariants.answers.request_of(message) {
            Some(request) if request.draft.purpose.method() == "PUBLISH" => {
                self.invariants.groups[&place.group].publications.responded(message, request.key, applied)
            }
            _ => Ok(()),
        }
    }

    pub(super) fn check_presence_entry(&mut self, group: usize, entry: &Entry) -> Check {
        let history = &self.groups[group].committed;
        let is_own = |presentity: &str| self.topology.group_of(&PresentityKey::restored(presentity)) == group;
        self.invariants.of_group(group).publications.committed(entry, history, is_own)?;
        self.invariants.answers.committed(entry, history, &mut self.seen)?;
        if self.options.fails_only_billing() {
            accounts::only_denied_are_ended(|account| self.billing.may_refuse(account), history.shard())?;
        }
        let ends = history.ends.iter().filter(|end| end.ended);
        ends.filter_map(|end| history.shard().subscription(end.id))
            .try_for_each(|ended| self.check_end(ended))
    }

    /// Checks that a refresh gets no 503 while only billing fails.
    fn check_refresh(&self, account: &str, response: &Message) -> Check {
        let is_protected =
            self.options.fails_only_billing() && !self.billing_path.restart.contains(&self.now);
        match self.invariants.answers.request_of(response).map(|request| &request.draft) {
            Some(draft) if is_protected && response.status() == Some(503) && draft.to.contains(";tag=") => {
                Rule::OutageEndsNothing.broken("a refresh was refused", format!("{account}: {draft:?}"))
            }
            _ => Ok(()),
        }
    }

    /// A subscription must not end while its watcher holds the dialog and has the contact that is in the log.
    fn check_end(&self, subscription: &Subscription) -> Check {
        let tag = subscription.dialog.local_tag();
        let holds_dialog = |phone: &&Phone| {
            let dialog = phone.script.dialog().filter(|dialog| dialog.is_live(self.now));
            dialog.is_some_and(|dialog| dialog.remote_tag.as_deref() == Some(tag))
                && phone.contact() == subscription.dialog.remote_target()
        };
        match self.presence.phones.iter().find(holds_dialog) {
            Some(phone) => {
                Rule::OneOwner.broken("a live subscription was ended", format!("{tag} of phone {}", phone.id))
            }
            None => Ok(()),
        }
    }

    fn inspect_presence(&mut self) {
        let mut phones = self.presence.phones.iter();
        let results = [
            (DECIDED_WITHIN, self.check_decisions()),
            (SPREAD_WITHIN, self.check_spread()),
            (SETTLES_WITHIN, self.check_recovered()),
            (SETTLES_WITHIN, self.check_released()),
            (SETTLES_WITHIN, self.check_calls_are_shown()),
            (SETTLES_WITHIN, phones.try_for_each(|phone| self.check_watcher(phone))),
        ];
        let elapsed = self.now - self.faults.end;
        self.invariants.is_settled = results.iter().all(|(limit, result)| result.is_ok() || elapsed > *limit);
        for (limit, result) in results {
            if elapsed > limit {
                self.report_check(result);
            }
        }
        self.after(1_000, World::inspect_presence);
    }

    pub fn check_decisions(&self) -> Check {
        let decision = |account: &str| self.billing.decision(account);
        self.groups.iter().try_for_each(|group| accounts::decisions_are_applied(decision, &group.committed))
    }

    fn check_spread(&self) -> Check {
        for (number, group) in self.groups.iter().enumerate() {
            let members: BTreeSet<_> = group.log.members().collect();
            let undrained = &members - &self.topology.withdrawn;
            let eligible = if undrained.is_empty() { members } else { undrained };
            owners::are_spread(
                group.committed.shard(),
                self.invariants.groups[&number].index_at_fault_end,
                &eligible,
            )?;
        }
        Ok(())
    }

    /// Checks that a watcher with a live dialog has the state of its subscription and the newest document.
    fn check_watcher(&self, phone: &Phone) -> Check {
        let Script::Watcher(watcher) = &phone.script else { return Ok(()) };
        let Some(dialog) = watcher.current().filter(|dialog| dialog.is_live(self.now)) else { return Ok(()) };
        let is_pending = self.billing.decision(&phone.account()) == BillingDecision::Pending;
        accounts::state_is_notified(is_pending, dialog)?;
        if is_pending {
            return Ok(());
        }
        let tag = dialog.remote_tag.as_deref().unwrap_or_default();
        let subscription = self.groups.iter().find_map(|group| group.committed.shard().subscription_of(tag));
        if subscription.is_none_or(|subscription| subscription.ended.is_some()) {
            return Rule::LastState.broken("a subscription is missing in the log", &dialog.call.id);
        }
        let group = self.topology.group_of(&PresentityKey::restored(&watcher.presentity));
        let history = &self.groups[group].committed;
        let publications = &self.invariants.groups[&group].publications;
        self.invariants.watchers.is_served(&watcher.presentity, dialog, history, publications, self.now)
    }
}
