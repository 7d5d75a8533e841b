//! Migrates names that level 1 stored as typed (see `shard/name_migration`). The
//! leader scans all slots, a few at a time, and moves one name after the other.

use placement::{PresentityKey, Slot};
use proto::v1;
use proto::v1::command::Kind;

use crate::context::pending::{JobCommand, Waiting};
use crate::context::{Context, Outbox};
use crate::exchange::{CallFailure, CallNumber, CallResult, RoutedAnswer, RoutedCall};
use crate::requests::publish::PublishRequest;
use crate::shard::{OldName, Shard};

#[derive(Debug, Default)]
pub(crate) struct NameMigration {
    /// The next slot to scan. The scan is complete when no slot has this number.
    next: u16,
    /// A move is pending.
    is_moving: bool,
    /// The call that copies a presentity to another group, with the old name and the fingerprint of the copy.
    export: Option<(CallNumber, PresentityKey, u64)>,
}

/// A step ends after this many slots, or after the slot in which it has read this many records.
const SLOTS: usize = 16;
const RECORDS: usize = 3_000;

impl NameMigration {
    pub fn is_complete(&self) -> bool {
        Slot::new(self.next).is_none()
    }

    /// Restarts the scan, because another node has led or state was stored under an old name.
    pub fn restart(&mut self) {
        self.next = 0;
    }

    pub fn move_ended(&mut self) {
        self.is_moving = false;
        self.export = None;
    }

    /// Runs one step of the migration at the leader.
    pub fn step(&mut self, cx: &mut Context<'_>) {
        if self.is_moving {
            return;
        }
        let mut read = 0;
        for _ in 0..SLOTS {
            let Some(slot) = Slot::new(self.next).filter(|_| read < RECORDS) else { return };
            read += cx.shard.count_in(slot);
            let Some(old) = cx.shard.old_name_in(slot) else {
                self.next += 1;
                continue;
            };
            self.is_moving = true;
            return match old {
                OldName::Presentity { from, to } => self.move_presentity(cx, from, &to),
                OldName::Watcher(name) => retire(cx.outbox, name, None),
            };
        }
    }

    /// Returns whether the answer belongs to the migration. After a failure the scan finds the name again.
    pub fn handle_answer(&mut self, outbox: &mut Outbox, number: CallNumber, result: &CallResult) -> bool {
        let Some((_, name, fingerprint)) = self.export.take_if(|(call, ..)| *call == number) else {
            return false;
        };
        match result {
            Ok(RoutedAnswer::Done) => retire(outbox, name.to_string(), Some(fingerprint)),
            _ => self.move_ended(),
        }
        true
    }

    fn move_presentity(&mut self, cx: &mut Context<'_>, from: PresentityKey, to: &PresentityKey) {
        if cx.env.holds(to) {
            let command = v1::MovePresentity { from: from.to_string(), to: to.to_string(), record: None };
            return cx.outbox.propose(Waiting::Job(JobCommand::Rename), Kind::MovePresentity(command));
        }
        // The other group commits a copy before this group removes its state.
        let (state, fingerprint) = cx.shard.copied(&from, to);
        let call = RoutedCall::ImportName(Box::new(state));
        let number = cx.outbox.call(cx.env.slots.group_of(Slot::of(to)), call);
        self.export = Some((number, from, fingerprint));
    }
}

/// Takes over a presentity that another group stored under an old name.
pub(crate) fn import(outbox: &mut Outbox, number: CallNumber, state: v1::MovePresentity) {
    outbox.propose(Waiting::Import(number), Kind::MovePresentity(state));
}

/// Answers the call of an [`import`].
pub(crate) fn finish_import(cx: &mut Context<'_>, number: CallNumber, is_stored: bool) {
    cx.outbox.answer(number, if is_stored { Ok(RoutedAnswer::Done) } else { Err(CallFailure::Lost) });
}

/// Proposes to end all state under an old name; `fingerprint` is that of the copy in another group.
fn retire(outbox: &mut Outbox, name: String, fingerprint: Option<u64>) {
    outbox.propose(Waiting::Job(JobCommand::Rename), Kind::RetireName(v1::RetireName { name, fingerprint }));
}

/// Finds a publication under the name as level 1 stored it, so that its entity-tag stays valid before
/// and after the move.
pub(crate) fn find_publication(shard: &Shard, publish: &mut PublishRequest) {
    let tag = publish.if_match.as_str().into();
    let has_tag = |key: &PresentityKey| {
        shard.presentity(key).is_some_and(|state| state.publications.get(&tag).is_some())
    };
    if publish.if_match.is_empty() || has_tag(&publish.presentity) {
        return;
    }
    if let Some(typed) = publish.presentity.as_typed().into_iter().find(has_tag) {
        publish.presentity = typed;
    }
}

#[cfg(test)]
mod tests {
    use placement::GroupId;

    use super::*;
    use crate::agent::testing::{Manager, config};
    use crate::config::AgentConfig;
    use crate::exchange::{FromRouter, ToRouter};

    const TYPED: &str = "j\u{f6}rg@lab.test";
    const NORMAL: &str = "j%C3%B6rg@lab.test";

    #[test]
    fn an_old_name_ends_only_when_the_other_group_has_answered() {
        let [mut old, mut new] = [1, 2].map(group);
        let set = v1::SetSource {
            presentity: TYPED.into(),
            source: "desk".into(),
            document: "open".into(),
            repeat_key: vec![1; 16].into(),
            ..Default::default()
        };
        old.apply(Kind::SetSource(set));
        let mut migration = NameMigration::default();
        let (lost, _) = next_call(&mut migration, &mut old);
        old.with_context(|cx| migration.handle_answer(cx.outbox, lost, &Err(CallFailure::Lost)));
        let (number, call) = next_call(&mut migration, &mut old);

        new.receive(FromRouter::Call(number, call));
        assert_eq!([sources(&mut old, TYPED), sources(&mut new, NORMAL)], [1, 1]);
        let ToRouter::Answer(number, result) = new.routed.remove(0) else { panic!("no answer") };
        assert!(old.with_context(|cx| migration.handle_answer(cx.outbox, number, &result)));

        assert_eq!([sources(&mut old, TYPED), sources(&mut new, NORMAL)], [0, 1]);
    }

    fn group(number: u32) -> Manager {
        let initial_slots = config(true).initial_slots.with_moved([(Slot::of_text(NORMAL), GroupId(2))]);
        let mut manager =
            Manager::start(AgentConfig { initial_slots, group: GroupId(number), ..config(true) }, None);
        let catalogue = crate::exchange::FeedUpdate::Catalogue(Box::default(), Default::default());
        if number > 1 {
            manager.receive(FromRouter::Feed(GroupId(1), vec![catalogue]));
        }
        manager
    }

    fn next_call(migration: &mut NameMigration, leader: &mut Manager) -> (CallNumber, RoutedCall) {
        Slot::all().step_by(SLOTS).for_each(|_| leader.with_context(|cx| migration.step(cx)));
        let Some(ToRouter::Call(GroupId(2), number, call)) = leader.routed.pop() else { panic!("no call") };
        (number, call)
    }

    fn sources(manager: &mut Manager, name: &str) -> usize {
        manager.sources(&PresentityKey::restored(name)).len()
    }
}
