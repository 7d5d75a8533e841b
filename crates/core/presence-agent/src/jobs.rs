//! The jobs that run at the leader of a group.

use facts::Fact;
use placement::PresentityKey;
use presence::position::Position;
use sip::{Instant, Message};

use crate::agent::Output;
use crate::config::Config;
use crate::context::Context;
use crate::features::messages::Mailboxes;
use crate::features::name_migration::NameMigration;
use crate::shard::{Effect, Outcome, Presentity};

pub(crate) struct Jobs {
    mailboxes: Mailboxes,
    name_migration: NameMigration,
}

/// What the shell does for a job.
#[derive(Debug)]
pub enum JobOutput {
    /// The stored calendar of a user changed.
    CalendarChanged(PresentityKey),
    /// A stored connector changed; see [`facts::connector_key`].
    ConnectorChanged(PresentityKey),
}

/// What the shell tells a job.
#[derive(Debug)]
pub enum JobInput {}

/// A command of a job that waits for the log.
#[derive(Debug)]
pub(crate) enum JobCommand {
    /// A presentity is moved or an old name retired.
    Rename,
    /// The kept message with this position is removed.
    RemoveMessage(PresentityKey, Position),
}

impl Jobs {
    pub fn new(config: &Config) -> Jobs {
        Jobs { mailboxes: Mailboxes::new(config), name_migration: NameMigration::default() }
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        self.mailboxes.poll_timeout()
    }

    pub fn handle_timeout(&mut self, cx: &mut Context<'_>) {
        self.mailboxes.handle_timeout(cx);
    }

    /// Does the periodic work. `term` is given while this node leads and has booted; `is_busy` while it takes over subscriptions.
    pub fn tick(&mut self, cx: &mut Context<'_>, term: Option<u64>, is_busy: bool) {
        match term {
            Some(_) if is_busy => {}
            Some(_) => self.name_migration.step(cx),
            None => self.name_migration.restart(),
        }
        self.mailboxes.tick(cx, term.is_some());
    }

    /// Handles a snapshot that replaced the state.
    pub fn restart(&mut self, cx: &mut Context<'_>) {
        self.tick(cx, None, false);
    }

    pub fn handle_effect(&mut self, cx: &mut Context<'_>, effect: &Effect) {
        match effect {
            Effect::PresentityChanged(key) => {
                if key.renamed().is_some() && cx.shard.presentity(key).is_some_and(Presentity::has_state) {
                    self.name_migration.restart();
                }
            }
            Effect::Registered(user) => self.mailboxes.handle_new_phone(cx, user),
            Effect::DocumentChanged(user, Fact::Message) => self.mailboxes.handle_change(cx, user),
            Effect::DocumentChanged(key, Fact::Calendar) => {
                cx.outbox.push(Output::Job(JobOutput::CalendarChanged(key.clone())))
            }
            Effect::DocumentChanged(key, Fact::Connector) => {
                cx.outbox.push(Output::Job(JobOutput::ConnectorChanged(key.clone())))
            }
            _ => {}
        }
    }

    pub fn handle_input(&mut self, _: &mut Context<'_>, input: JobInput) {
        match input {}
    }

    /// Handles the result of a command; `None` if the command was not committed, or possibly not.
    pub fn handle_result(&mut self, cx: &mut Context<'_>, command: JobCommand, outcome: Option<Outcome>) {
        match command {
            JobCommand::Rename => {
                self.name_migration.move_ended();
                if outcome.is_some() {
                    // The next name can be moved at once.
                    cx.outbox.tick_now();
                }
            }
            JobCommand::RemoveMessage(user, message) => {
                self.mailboxes.handle_removal(&user, message, outcome.is_some())
            }
        }
    }

    /// Handles a presentity that another group did not take over.
    pub fn move_failed(&mut self) {
        self.name_migration.move_ended();
    }

    /// Returns whether the response belongs to a request of a job.
    pub fn handle_response(&mut self, cx: &mut Context<'_>, response: &Message) -> bool {
        self.mailboxes.handle_response(cx, response)
    }

    pub fn mailboxes(&mut self) -> &mut Mailboxes {
        &mut self.mailboxes
    }
}
