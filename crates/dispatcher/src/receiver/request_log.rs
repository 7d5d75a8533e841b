//! The lines at the level `debug` about a request that does not get the response of the first manager.
//!
//! Those about a SUBSCRIBE or a PUBLISH have the target and the fields of the agent's `subscription_log`, so that one filter and one
//! search follow a lamp through all roles.

use bytes::Bytes;
use placement::PresentityKey;
use proxy::local_addresses::Flow;
use proxy::refusal::ProxyRefusal;
use sip::{Message, MessageLimits, Method};
use tracing::{Level, debug, enabled};

/// As operators write it in `log.level`.
const TARGET: &str = "subscriptions";

/// Writes a line about a SUBSCRIBE or a PUBLISH, with the fields that identify the request before the given fields.
macro_rules! lamp_line {
    ($request:expr, $($fields:tt)*) => {
        if matches!($request.method(), Method::Subscribe | Method::Publish) {
            debug!(
                target: TARGET,
                call_id = $request.call_id(),
                presentity = presentity($request),
                method = $request.method_text(),
                $($fields)*
            );
        }
    };
}

pub(super) fn refused(request: &Message, from: &Flow, refusal: &ProxyRefusal) {
    debug!(remote = %from.remote, %refusal, "Refused a phone's request");
    lamp_line!(request, status = refusal.status(), cause = %refusal, "The dispatcher has refused a request");
}

pub(super) fn unanswered(request: &Message, cause: &str) {
    lamp_line!(request, cause, "The dispatcher has left a request unanswered");
}

pub(super) fn sent_again(request: &Bytes, manager: Option<&str>, limits: &MessageLimits) {
    if enabled!(target: TARGET, Level::DEBUG)
        && let Ok(request) = Message::parse(request.clone(), limits)
    {
        lamp_line!(&request, manager, "The dispatcher has sent a request again");
    }
}

fn presentity(request: &Message) -> Option<String> {
    PresentityKey::of(request.to().ok()?.uri).map(|key| key.to_string())
}
