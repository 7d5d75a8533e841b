//! Responses to relayed requests that have no Via but that of this proxy, as the 100 of FreeSWITCH.
//!
//! Such a response is not forwarded (RFC 3261 16.7 step 3). But without a provisional response a caller cannot cancel (9.1), and gives up
//! after 32 s (17.1.1.2). So the caller gets a 100 of this proxy instead. That 100 is not sent before the next hop has responded, because
//! until then the caller's retransmissions repeat the call if this dispatcher fails.

use bytes::Bytes;
use limits::Cache;
use sip::{Edit, Message, MessageLimits, Method, Name, ResponseWriter};

use crate::branch::Key;
use crate::forward;
use crate::local_addresses::Flow;
use crate::upstream::branch::{RelayBranch, Towards};

/// The 100 for each of the last relayed INVITEs.
pub(super) struct Tryings(Cache<Key, Bytes>);

/// A 100 is needed within a round trip. If it was removed before, the caller's retransmission adds it again.
const MAX_TRYINGS: usize = 4_096;
/// A longer 100 is not kept.
const MAX_BYTES: usize = 4_096;

impl Tryings {
    pub fn new() -> Tryings {
        Tryings(Cache::new(MAX_TRYINGS))
    }

    /// Returns whether this INVITE was relayed lately.
    pub fn has(&self, key: Key) -> bool {
        self.0.peek(&key).is_some()
    }

    /// Keeps the 100 for an INVITE that is relayed.
    pub fn prepare(&mut self, key: Key, request: &Message, from: &Flow, limits: &MessageLimits) {
        if request.method() != Method::Invite {
            return;
        }
        let Some(invite) = forward::with_source(request, from.remote, limits) else {
            return;
        };
        let trying = ResponseWriter::new(&invite, 100).finish();
        if trying.len() <= MAX_BYTES {
            self.0.insert(key, trying);
        }
    }

    /// Returns the response, or the 100 that replaces it; `None` if the response must be dropped.
    pub fn with_via_of_sender(
        &self,
        response: &Message,
        branch: &RelayBranch,
        limits: &MessageLimits,
    ) -> Option<Message> {
        let mut vias = response.values(Name::Via);
        let own = str::from_utf8(vias.next()?).ok()?;
        if vias.next().is_some() {
            return Some(response.clone());
        }
        match (response.method(), response.status()?) {
            (Method::Invite, 100..200) => {
                let trying = Message::parse(self.0.peek(&branch.key)?.clone(), limits).ok()?;
                Message::parse(Edit::new(&trying).push_via(&[own]).finish(), limits).ok()
            }
            // This 100 only ends the search for a server, and is never forwarded.
            (_, 100) if branch.towards == Towards::Upstream => Some(response.clone()),
            _ => None,
        }
    }
}
