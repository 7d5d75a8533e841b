//! Checks each NOTIFY that a node sends: only the owner sends, only with a lease, no CSeq is used twice, and none follows
//! the terminating one.

use std::collections::BTreeMap;

use placement::NodeId;
use sip::Message;
use sip::header::State;

use super::{Check, History, violation};

#[derive(Default)]
pub struct Notifies {
    /// By subscription and CSeq: the branch that used it.
    sent: BTreeMap<(String, u32), String>,
    /// The CSeq of the terminating NOTIFY of each subscription.
    ended: BTreeMap<String, u32>,
}

/// The state of a node when it sends.
pub struct Sender {
    pub node: NodeId,
    pub incarnation: u64,
    pub applied: u64,
    pub has_lease: bool,
}

/// The low bits of a CSeq count within an epoch.
const CSEQ_BITS: u32 = 12;

impl Notifies {
    pub fn check_sent(&mut self, sender: &Sender, notify: &Message, history: &History) -> Check {
        let (Ok(from), Ok(cseq), Ok(via)) = (notify.from(), notify.cseq(), notify.via()) else {
            return violation("a malformed NOTIFY", format!("{notify:?}"));
        };
        let (id, number) = (from.tag().unwrap_or_default(), cseq.number);
        let branch = via.branch.unwrap_or_default();
        // A fetch has no owner and no epoch. The log has a record of it only if its watcher waits for approval.
        let state = notify.subscription_state().ok().flatten().map(|state| state.state);
        if !history.is_recorded(id) || (number, state) == (1, Some(State::Terminated)) {
            return Ok(());
        }
        let what = || format!("node {} at {}: {id} CSeq {number}", sender.node, sender.applied);
        if !sender.has_lease {
            return violation("a NOTIFY without a lease", what());
        }
        let used = self.sent.entry((id.to_owned(), number)).or_insert_with(|| branch.to_owned());
        if used != branch {
            return violation("a CSeq used twice", what());
        }
        self.check_owner(sender, id, number, history)?;
        self.check_document(sender, id, notify, history)?;
        if state == Some(State::Terminated) {
            self.ended.entry(id.to_owned()).or_insert(number);
        } else if self.ended.get(id).is_some_and(|end| *end < number) {
            return violation("a NOTIFY after the end", what());
        }
        Ok(())
    }

    /// Checks that a pending or rejected watcher gets no document, and every other watcher gets one.
    fn check_document(&self, sender: &Sender, id: &str, notify: &Message, history: &History) -> Check {
        let ownership = history.ownership(id, sender.applied).filter(|_| sender.applied <= history.last());
        match ownership {
            Some(ownership) if ownership.shown == notify.body().is_empty() => violation(
                "a NOTIFY with or without a document against the subscription state",
                format!("{id} {ownership:?}: {notify:?}"),
            ),
            _ => Ok(()),
        }
    }

    fn check_owner(&self, sender: &Sender, id: &str, number: u32, history: &History) -> Check {
        if sender.applied > history.last() {
            // The node applied an entry that no majority has; `Replicas` and the log find that.
            return Ok(());
        }
        let ownership = history.ownership(id, sender.applied);
        let is_owner = ownership.is_some_and(|ownership| {
            ownership.owner == sender.node && ownership.epoch == number >> CSEQ_BITS
        });
        let booted = history.incarnation(sender.node, sender.applied) == sender.incarnation;
        if is_owner && booted {
            return Ok(());
        }
        let detail = format!(
            "node {} start {} at {}: {id} CSeq {number}, but {ownership:?}",
            sender.node, sender.incarnation, sender.applied
        );
        violation("a NOTIFY from a node that does not own the subscription", detail)
    }
}
