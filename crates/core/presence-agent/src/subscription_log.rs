//! The lines at the level `debug` that explain what happens to a lamp: to its PUBLISHes, its subscription and its NOTIFYs.
//!
//! All lines have the same target, so that one filter turns them on. The lines about one lamp have the field `presentity`, so that one
//! search finds them. The fields are evaluated only while the target is enabled. No line has a document or a credential.

use placement::PresentityKey;
use sip::{Message, Method};

/// As operators write it in `log.level`.
pub(crate) const TARGET: &str = "subscriptions";

/// Logs a step of a `ClientRequest`, if the request is a SUBSCRIBE or a PUBLISH.
macro_rules! log_request {
    ($client:expr, $($line:tt)+) => {
        $crate::subscription_log::log_message!(&$client.request, $client.main_address.as_ref(), $($line)+)
    };
}
pub(crate) use log_request;

/// The same for a request without a transaction. The second argument is an `Option` of the presentity's main address.
macro_rules! log_message {
    ($request:expr, $main:expr, $($line:tt)+) => {
        if matches!($request.method(), ::sip::Method::Subscribe | ::sip::Method::Publish) {
            ::tracing::debug!(
                target: $crate::subscription_log::TARGET,
                call_id = $request.call_id(),
                watcher = $crate::subscription_log::watcher($request),
                presentity = $crate::subscription_log::presentity($request, $main),
                $($line)+
            );
        }
    };
}
pub(crate) use log_message;

/// Logs a step of a subscription. The first argument is an `Option` of its record; `None` logs nothing.
macro_rules! log_subscription {
    ($subscription:expr, $($line:tt)+) => {
        if ::tracing::enabled!(target: $crate::subscription_log::TARGET, ::tracing::Level::DEBUG)
            && let Some(subscription) = $subscription
        {
            ::tracing::debug!(
                target: $crate::subscription_log::TARGET,
                call_id = subscription.dialog.call_id(),
                watcher = subscription.dialog.watcher(),
                presentity = subscription.dialog.presentity(),
                owner = %subscription.owner,
                epoch = subscription.epoch,
                $($line)+
            );
        }
    };
}
pub(crate) use log_subscription;

/// Returns the sender of a SUBSCRIBE.
pub(crate) fn watcher(request: &Message) -> Option<String> {
    if request.method() != Method::Subscribe {
        return None;
    }
    let sender = crate::sender(request.from().ok()?.uri, request.to().ok()?.uri)?;
    Some(sender.to_string())
}

/// Returns the presentity of a request, spelt as in the lines of a subscription. It is read from To, because the Request-URI of a
/// refresh names a dispatcher.
pub(crate) fn presentity(request: &Message, main: Option<&PresentityKey>) -> Option<String> {
    if let Some(main) = main {
        return Some(main.to_string());
    }
    let uri = request.to().ok()?.uri;
    Some(PresentityKey::of(uri).map_or_else(|| uri.to_owned(), |key| key.to_string()))
}
