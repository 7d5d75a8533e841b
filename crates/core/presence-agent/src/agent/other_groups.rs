//! What the agents of a manager's groups ask of each other: entries of lists, and presentities that move to another name.

use placement::{GroupId, PresentityKey};
use proto::v1;
use proto::v1::command::Kind;

use super::pending::Waiting;
use super::{Agent, Now, context};
use crate::features::name_migration;
use crate::jobs::JobCommand;
use crate::notifier::lists::GroupMessage;

impl Agent {
    pub(crate) fn has_message_for(&self, group: GroupId) -> bool {
        self.notifier.lists().has_message_for(group)
    }

    /// Returns all that this agent has for the agent of another group. Call it when that agent can take the message.
    pub(crate) fn take_message_for(&mut self, group: GroupId) -> GroupMessage {
        self.notifier.lists_mut().take_message_for(group)
    }

    pub(crate) fn handle_group_message(&mut self, message: GroupMessage, now: Now) {
        self.notifier.lists_mut().handle_group_message(&mut context!(self, now), message);
        self.finish_input(now);
    }

    /// Moves a presentity to a name in the same group.
    pub fn move_within(&mut self, from: &PresentityKey, to: &PresentityKey) {
        let moves = v1::MovePresentity { from: from.to_string(), to: to.to_string(), record: None };
        self.outbox.propose(Waiting::Job(JobCommand::Rename), Kind::MovePresentity(moves));
    }

    /// Returns the command for the other group, and the fingerprint to pass to [`Self::handle_export_result`].
    pub(crate) fn export_presentity(
        &self,
        from: &PresentityKey,
        to: &PresentityKey,
    ) -> (v1::MovePresentity, u64) {
        self.shard.copied(from, to)
    }

    /// Handles the reply of the other group: the fingerprint of the copy it committed, or `None`.
    pub(crate) fn handle_export_result(&mut self, from: &PresentityKey, copied: Option<u64>) {
        match copied {
            Some(_) => name_migration::retire(&mut self.outbox, from.to_string(), copied),
            None => self.jobs.move_failed(),
        }
    }
}
