//! What the agents of a manager's groups ask of each other: entries of lists, and presentities that move to another name.

use placement::{GroupId, PresentityKey};
use presence::position::Position;
use proto::v1;
use proto::v1::command::Kind;

use super::pending::Waiting;
use super::{Agent, Now, context};
use crate::context::pending::JobCommand;
use crate::features::name_migration;
use crate::notifier::lists::GroupMessage;

impl Agent {
    /// Sets who gets the reports of this agent, in a cluster whose managers hold different groups: agents at this manager, and followers at
    /// other managers, under numbers that no group has. Call it after each [`Self::set_slots`].
    pub fn set_listeners(&mut self, listeners: Vec<GroupId>) {
        self.account_counts.keep_followers(&listeners);
        self.notifier.lists_mut().set_listeners(&self.config, listeners);
    }

    /// Reports everything to a listener that is new, or may have missed messages.
    pub fn introduce(&mut self, listener: GroupId) {
        self.roster_copies.introduce(&self.config, listener);
        if self.status.booted {
            self.notifier.lists_mut().introduce(&self.config, listener);
        }
    }

    /// Does the same for a new follower, which needs the counts of the accounts too.
    pub fn add_follower(&mut self, follower: GroupId) {
        self.account_counts.introduce(&self.config, &self.shard, follower);
        self.introduce(follower);
    }

    /// Returns whether every other group has reported its lists.
    pub fn knows_all_groups(&self) -> bool {
        self.notifier.lists().unknown_groups().next().is_none()
    }

    /// Returns the version of the roster up to which this group has erased people.
    pub fn erased(&self) -> u64 {
        self.shard.erased()
    }

    /// Returns the version of the catalogue that this group has recorded.
    pub fn recorded_catalogue(&self) -> u64 {
        self.shard.catalogue().version
    }

    /// Reads all presentities.
    pub fn deleted_histories(&self) -> Vec<(PresentityKey, Position)> {
        self.shard.deleted_histories()
    }

    pub(crate) fn has_message_for(&self, group: GroupId) -> bool {
        self.notifier.lists().has_message_for(group) || self.account_counts.has_news_for(group)
    }

    /// Returns all that this agent has for the agent of another group. Call it when that agent can take the message.
    pub(crate) fn take_message_for(&mut self, group: GroupId) -> GroupMessage {
        let mut message = self.notifier.lists_mut().take_message_for(group);
        message.accounts = self.account_counts.take_news_for(group);
        message.has_addresses = self.knows_further_addresses();
        message
    }

    pub(crate) fn handle_group_message(&mut self, message: GroupMessage, now: Now) {
        if message.has_addresses {
            self.config.accounts.note_address();
        }
        let cx = &mut context!(self, now);
        self.maintenance.moved_phones.handle_report(cx, &message.moved_phones);
        self.notifier.lists_mut().handle_group_message(cx, message);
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
