//! The lines at the level `debug` that explain what happens to a subscription.
//!
//! All lines have the same target and the Call-ID, so that one filter turns them on and one search finds them. Their fields are
//! evaluated only while the target is enabled. No line has a document or a credential.

/// As operators write it in `log.level`.
pub(crate) const TARGET: &str = "subscriptions";

/// Logs a step of a `ClientRequest`, if the request is a SUBSCRIBE.
macro_rules! log_request {
    ($client:expr, $($line:tt)+) => {
        if $client.request.method() == ::sip::Method::Subscribe {
            ::tracing::debug!(
                target: $crate::subscription_log::TARGET,
                call_id = $client.request.call_id(),
                watcher = $client.sender.as_ref().map(::placement::PresentityKey::as_str),
                to = $client.request.to().ok().map(|to| to.uri),
                $($line)+
            );
        }
    };
}
pub(crate) use log_request;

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
