//! The rules of the domain as a cluster at level 3 has left them: a copy in each group. They move to the catalogue during the run.

use document_kinds::DocumentKind;
use placement::PresentityKey;
use presence_agent::exchange::{FeedUpdate, ToRouter};
use presence_agent::shard::Level;
use prost::Message as _;
use proto::v1;
use proto::v1::command::Kind;

use super::rules::Rules;
use crate::invariants::{Answer, Register, Value};
use crate::names::{DOMAIN, STARTED_AT, node_id};
use crate::service::log::{Chunks, Entry, Submitted};
use crate::world::World;

impl World {
    /// Writes the first entry of each log. The copies differ, as after a write that has failed halfway.
    pub fn store_old_rules(&mut self) {
        self.move_stalls_until = self.rng.between(self.faults.start, self.faults.end + 4_000);
        for group in 0..self.groups.len() {
            let rules = Rules((0..self.rng.between(1, 3)).map(|_| self.rule()).collect());
            let marker = self.begin_write(Register::DomainRules(group), Value::Rules(rules.clone()));
            let marker = marker.expect("this is the first write");
            let boot = v1::Boot { node: node_id(0).0, level: Level::THIRD.recorded(), ..v1::Boot::default() };
            let set = v1::SetDocument {
                presentity: PresentityKey::of_domain(DOMAIN).to_string(),
                name: DocumentKind::Rules.name().to_owned(),
                document: rules.document(marker, 0).into(),
                ..v1::SetDocument::default()
            };
            let commands = [Kind::Boot(boot), Kind::SetDocument(set)].map(submitted).into();
            let entry =
                Entry { term: 0, index: 1, stamp: STARTED_AT, calendar: Default::default(), commands };

            self.check_committed(group, &entry);
            self.write_answered(marker, Answer::Stored);
            let chunks: Vec<_> = self.groups[group].committed.shard().snapshot().chunks().collect();
            self.groups[group].log.model().begin_with(entry, Chunks::new(Box::new(move || chunks)));
        }
    }

    /// Drops the offers of frozen documents while the move stalls. Otherwise it would end before the first action and the first fault.
    pub fn stall_move(&self, message: &mut ToRouter) {
        if let ToRouter::Publish(updates) = message
            && self.now < self.move_stalls_until
        {
            updates.retain(|update| !matches!(update, FeedUpdate::Frozen(_)));
        }
    }
}

fn submitted(command: Kind) -> Submitted {
    let command = v1::Command { kind: Some(command) }.encode_to_vec().into();
    Submitted { origin: node_id(0), incarnation: 0, ticket: 0, command }
}
