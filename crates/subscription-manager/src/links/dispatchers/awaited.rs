//! Responses that belong to no agent, such as those to the check of a PBX.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use sip::Message;
use tokio::sync::oneshot;

/// The requests that wait for a final response, by branch. Each running check and each PBX without a kind has one.
#[derive(Default)]
pub struct AwaitedResponses {
    /// Spares the responses to NOTIFYs the lock.
    has_any: AtomicBool,
    by_branch: Mutex<BTreeMap<String, oneshot::Sender<Message>>>,
}

/// Removes a branch from [`AwaitedResponses`] when it is dropped.
pub struct AwaitedBranch<'a>(&'a AwaitedResponses, String);

impl AwaitedResponses {
    /// Returns whether the message is a response that is awaited here.
    pub fn deliver(&self, message: &Message) -> bool {
        if !self.has_any.load(Ordering::Acquire) {
            return false;
        }
        let Some((status, branch)) = message.status().zip(message.branch()) else { return false };
        let mut by_branch = self.by_branch.lock();
        if status < 200 {
            return by_branch.contains_key(branch);
        }
        by_branch.remove(branch).is_some_and(|sender| sender.send(message.clone()).is_ok())
    }

    pub fn insert(&self, branch: String, sender: oneshot::Sender<Message>) -> AwaitedBranch<'_> {
        let mut by_branch = self.by_branch.lock();
        by_branch.insert(branch.clone(), sender);
        self.has_any.store(true, Ordering::Release);
        AwaitedBranch(self, branch)
    }
}

impl Drop for AwaitedBranch<'_> {
    fn drop(&mut self) {
        let mut by_branch = self.0.by_branch.lock();
        by_branch.remove(&self.1);
        self.0.has_any.store(!by_branch.is_empty(), Ordering::Release);
    }
}
