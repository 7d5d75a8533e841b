//! Dialogs whose phone has got another port or connection.
//!
//! The route of a dialog never changes, so its token names the first flow. A phone announces the new flow by a target refresh (RFC 3261
//! section 12.2). The refresh counts once the other side has accepted it, as it would without this proxy.

use std::hash::{DefaultHasher, Hash, Hasher};

use limits::Cache;
use sip::{FlowToken, Message, Method};

use crate::branch::Key;
use crate::forward;
use crate::hop::PhoneFlow;
use crate::local_addresses::{Flow, LocalAddresses};
use crate::upstream::relay::Relay;

pub(super) struct MovedDialogs {
    /// The target refreshes over another flow that have no final response.
    refreshes: Cache<Key, (DialogHash, FlowToken)>,
    flows: Cache<DialogHash, FlowToken>,
}

/// The hash of the Call-ID, both tags and the recorded flow.
type DialogHash = u64;

/// Beyond that the oldest dialog is removed, and its requests go to the recorded flow.
const MAX_DIALOGS: usize = 65_536;

impl MovedDialogs {
    pub fn new() -> MovedDialogs {
        MovedDialogs { refreshes: Cache::new(MAX_DIALOGS), flows: Cache::new(MAX_DIALOGS) }
    }

    /// Handles the response to a request of a phone.
    pub fn record_response(&mut self, key: Key, response: &Message) {
        // The response to a CANCEL has the key of the INVITE.
        let Some(status @ 200..) = response.status().filter(|_| refreshes_target(response)) else { return };
        if let Some((dialog, flow)) = self.refreshes.remove(&key).filter(|_| status < 300) {
            self.flows.insert(dialog, flow);
        }
    }

    /// Returns the flow for a request whose Route names the `recorded` flow.
    pub fn present_flow(&self, request: &Message, recorded: PhoneFlow) -> PhoneFlow {
        if self.flows.is_empty() {
            return recorded;
        }
        let moved = dialog_hash(request, &recorded.token).and_then(|dialog| self.flows.peek(&dialog));
        moved.map_or(recorded, |token| PhoneFlow { token: *token, dispatcher: None })
    }

    /// Records a relayed request of a phone if it moves its dialog to another flow.
    pub fn record_request(
        &mut self,
        key: Key,
        request: &Message,
        from: &Flow,
        relay: &Relay,
        local: &LocalAddresses,
    ) {
        if !refreshes_target(request) {
            return;
        }
        let Some(recorded) = relay.recorded_sender(request) else { return };
        let Some(dialog) = dialog_hash(request, &recorded) else { return };
        let flow = forward::listening(request, from).token(local);
        if flow != *self.flows.peek(&dialog).unwrap_or(&recorded) {
            self.refreshes.insert(key, (dialog, flow));
        }
    }
}

fn refreshes_target(message: &Message) -> bool {
    matches!(message.method(), Method::Invite | Method::Update | Method::Subscribe)
}

/// Returns the same hash for the requests of both sides; `None` outside a dialog.
fn dialog_hash(request: &Message, recorded: &FlowToken) -> Option<DialogHash> {
    let mut tags = [request.to().ok()?.tag()?, request.from().ok()?.tag()?];
    tags.sort_unstable();
    let mut hasher = DefaultHasher::new();
    (request.call_id(), tags, recorded).hash(&mut hasher);
    Some(hasher.finish())
}
