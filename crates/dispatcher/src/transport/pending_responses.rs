//! Counts the responses that a phone awaits on its connection.
//!
//! A phone may close its side after its last request (a half-closed connection): it still gets the responses, but no requests. Only
//! requests to managers count. An unanswered request counts until the proxy gives it up, after 32 s.
//!
//! A drain closes a connection only while no response is pending, or the phone would lose that response.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use tokio::sync::Notify;

#[derive(Default)]
pub struct PendingResponses {
    count: AtomicUsize,
    completed: Notify,
    has_ended: AtomicBool,
    is_dismissed: AtomicBool,
    is_abandoned: AtomicBool,
    dismissal: Notify,
}

impl PendingResponses {
    /// A request of the phone was forwarded to a manager.
    pub fn add(&self) {
        self.count.fetch_add(1, Ordering::Relaxed);
    }

    /// The request has its final response. Surplus calls have no effect.
    pub fn complete(&self) {
        let one_less = |pending_responses: usize| pending_responses.checked_sub(1);
        if self.count.try_update(Ordering::Relaxed, Ordering::Relaxed, one_less) == Ok(1) {
            self.completed.notify_one();
        }
    }

    /// The phone has closed its side.
    pub fn end(&self) {
        self.has_ended.store(true, Ordering::Relaxed);
    }

    pub fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::Relaxed)
    }

    /// Requests the end of the connection. Returns whether this is the first request.
    pub fn dismiss(&self) -> bool {
        let is_new = !self.is_dismissed.swap(true, Ordering::Relaxed);
        if is_new {
            self.dismissal.notify_one();
        }
        is_new
    }

    pub fn can_be_dismissed(&self) -> bool {
        !self.is_dismissed.load(Ordering::Relaxed)
    }

    /// Stops waiting for responses. Without a manager each request waits for seconds, so the connection of a proxy would never settle.
    pub fn abandon(&self) {
        self.is_abandoned.store(true, Ordering::Relaxed);
        self.completed.notify_one();
    }

    /// Makes later calls of [`PendingResponses::dismiss`] ineffective.
    pub fn prevent_dismissal(&self) {
        self.is_dismissed.store(true, Ordering::Relaxed);
    }

    /// Returns when the connection must end and no response is pending.
    pub async fn dismissed(&self) {
        self.dismissal.notified().await;
        self.settled().await;
    }

    /// Returns when no response is pending.
    pub async fn settled(&self) {
        while self.count.load(Ordering::Relaxed) > 0 && !self.is_abandoned.load(Ordering::Relaxed) {
            self.completed.notified().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn it_is_settled_when_each_request_has_its_response() {
        let pending_responses = PendingResponses::default();
        pending_responses.add();
        pending_responses.add();

        pending_responses.complete();
        assert!(pending_responses.settled().now_or_never().is_none());

        pending_responses.complete();
        assert!(pending_responses.settled().now_or_never().is_some());
    }

    #[test]
    fn a_dismissed_connection_ends_once_when_no_response_is_pending() {
        let pending_responses = PendingResponses::default();
        assert!(pending_responses.dismissed().now_or_never().is_none());
        pending_responses.add();

        assert!(pending_responses.dismiss());

        let mut dismissed = std::pin::pin!(pending_responses.dismissed());
        assert!(dismissed.as_mut().now_or_never().is_none());
        pending_responses.complete();
        assert!(dismissed.now_or_never().is_some());
        assert!(!pending_responses.dismiss());
    }

    #[test]
    fn an_abandoned_connection_ends_although_a_response_is_pending() {
        let pending_responses = PendingResponses::default();
        pending_responses.add();

        pending_responses.abandon();
        pending_responses.dismiss();

        assert!(pending_responses.dismissed().now_or_never().is_some());
    }

    #[test]
    fn a_surplus_response_does_not_settle_a_later_request() {
        let pending_responses = PendingResponses::default();
        pending_responses.complete();

        pending_responses.add();

        assert!(pending_responses.settled().now_or_never().is_none());
    }
}
