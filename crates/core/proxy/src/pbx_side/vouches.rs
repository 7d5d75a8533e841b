//! The requests of phones whose PBX vouches for them. The managers have the vouches; this proxy names the flow of each request, and lets
//! a request without a vouch wait for the phone's REGISTER.

use std::time::Duration;

use placement::PresentityKey;
use sip::control::{Onward, PbxVouch, Unvouched};
use sip::{Instant, Message, Method, digest};

use super::{Context, PbxSide};
use crate::forward::{self, ReturnPath};
use crate::local_addresses::{Flow, LocalAddresses};
use crate::presence_side::PresenceSide;
use crate::upstream::set::Upstreams;
use crate::vouching::VouchingPbx;

/// A phone that starts sends its SUBSCRIBEs together with its REGISTER.
const REGISTER_TIMEOUT: Duration = Duration::from_secs(2);

impl PbxSide {
    /// Returns what a REGISTER proves if its PBX accepts it; `None` unless that PBX vouches.
    pub(super) fn judge_register(
        &mut self,
        register: &Message,
        from: &Flow,
        local: &LocalAddresses,
    ) -> Option<PbxVouch> {
        let pbx = vouching_pbx(&self.upstreams, local, register.to().ok()?.uri, None)?;
        Some(self.vouching.judge(pbx, register, from))
    }

    /// Records the nonces in a response to a REGISTER. Returns whether the upstream that has sent the response vouches for its user.
    pub(super) fn note_registrar(
        &mut self,
        response: &Message,
        upstream: usize,
        local: &LocalAddresses,
    ) -> bool {
        let user = response.to().map_or("", |to| to.uri);
        let Some(pbx) = vouching_pbx(&self.upstreams, local, user, Some(upstream)) else {
            return false;
        };
        if matches!(response.status(), Some(401 | 407)) {
            self.vouching.handle_challenge(pbx, response);
        }
        true
    }

    /// Returns the parameter for this proxy's Via if the PBX of the sender vouches.
    pub(super) fn flow_parameter(
        &self,
        request: &Message,
        from: &Flow,
        presence: &PresenceSide,
    ) -> Option<String> {
        let needs_user = matches!(
            request.method(),
            Method::Subscribe | Method::Publish | Method::Message | Method::Invite
        );
        if !self.upstreams.has_vouching() || !needs_user || self.upstreams.is_server(from.remote) {
            return None;
        }
        let sender = presence.local.user_of(request.from().ok()?.uri)?;
        self.upstreams.entry_of(sender.domain()).filter(|entry| entry.vouches)?;
        Some(
            presence.own_requests.flow_parameter(&forward::answered_at(request, from).token(&presence.local)),
        )
    }

    /// Repeats a request for which a manager has found no vouch, or sends it to the PBX. Returns false if the phone gets the response.
    pub(super) fn handles_unvouched(
        &mut self,
        ReturnPath { key, to }: ReturnPath,
        response: &Message,
        cx: &mut Context,
    ) -> bool {
        let now = cx.now;
        if self.is_early_challenge(response, &to, now, &cx.presence.local) {
            return cx.presence.pending.postpone(key, REGISTER_TIMEOUT, now);
        }
        let Some(next) = Unvouched::of(response) else { return false };
        if cx.presence.pending.postpone(key, REGISTER_TIMEOUT, now) {
            return true;
        }
        if next == Unvouched::Relay {
            self.send_onward(key, Onward { user: String::new(), phones: Vec::new() }, cx);
        }
        next == Unvouched::Relay
    }

    /// Returns whether a manager asks for a password because the request has overtaken the report of its vouch. The phone may have no
    /// password for that realm.
    fn is_early_challenge(
        &self,
        response: &Message,
        phone: &Flow,
        now: Instant,
        local: &LocalAddresses,
    ) -> bool {
        if response.status() != Some(401) || !self.upstreams.has_vouching() {
            return false;
        }
        let Some(observer) = &self.observer else { return false };
        let is_sender = |user: &PresentityKey| {
            response.from().ok().and_then(|from| local.user_of(from.uri))
                == Some(local.canonical(user.clone()))
        };
        let Some(realm) = observer.known_phones().realm_of_new_vouch(phone, is_sender, REGISTER_TIMEOUT, now)
        else {
            return false;
        };
        phone.transport.reliable() || digest::issued_nonces(response).all(|(asked, _)| asked != realm)
    }
}

/// Returns the PBX of a user if it vouches. `responder` is the position of an upstream that must be this PBX.
fn vouching_pbx<'a>(
    upstreams: &'a Upstreams,
    local: &LocalAddresses,
    user: &str,
    responder: Option<usize>,
) -> Option<VouchingPbx<'a>> {
    if !upstreams.has_vouching() {
        return None;
    }
    let user = local.user_of(user)?;
    let position = responder.or_else(|| upstreams.of_domain(user.domain()))?;
    let entry = upstreams.entry(position, user.domain()).filter(|entry| entry.vouches)?;
    let has_several_domains = entry.domains.len() > 1 || upstreams.has_several_domains(position);
    Some(VouchingPbx { server: &entry.server, has_several_domains, proxies: &entry.proxies })
}
