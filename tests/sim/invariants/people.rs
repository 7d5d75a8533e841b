//! The people in the committed catalogue: only an addition makes a person, and no status outlasts the erasure of its person.

use catalogue::Catalogue;
use proto::v1::Person;

use super::{Register, Rule, Value};
use crate::coverage::Seen;
use crate::names::{Marker, PEOPLE, PORTAL, person};
use crate::world::World;

/// The person at each address after the last command.
#[derive(Default)]
pub(super) struct People([Option<Person>; PEOPLE]);

/// The time in ms after the last action within which all erasures end.
const ERASED_WITHIN: u64 = 10_000;

impl World {
    /// Returns the committed catalogue.
    pub fn catalogue(&self) -> &Catalogue {
        self.groups[self.topology.group_of(&catalogue::catalogue_key())].committed.shard().catalogue()
    }

    /// `since`: the time of the last action.
    pub fn inspect_directory(&mut self, since: u64) {
        let result = self.check_recovered().and_then(|()| match self.catalogue().leaving().next() {
            Some((address, _)) => Rule::ErasedIsGone.broken("an erasure has not ended", address),
            None => Ok(()),
        });
        let result = result.and_then(|()| match self.catalogue().renumberings().next() {
            Some(open) => {
                Rule::DocumentsFollowPerson.broken("a renumbering has not ended", format!("{open:?}"))
            }
            None => Ok(()),
        });
        let result = result.and_then(|()| self.check_customer_removed());
        if result.is_err() && self.now < since + ERASED_WITHIN {
            return self.after(500, move |world| world.inspect_directory(since));
        }
        self.report_check(result);
        self.invariants.is_settled = true;
    }

    /// Checks what the last command of any group has changed about the people.
    pub(super) fn observe_people(&mut self) {
        for number in 0..PEOPLE {
            let stored = self.catalogue().person(person(number).as_str());
            self.check_status(number, stored.as_ref());
            let before = std::mem::replace(&mut self.invariants.people.0[number], stored.clone());
            match stored {
                None if before.is_some() => self.seen.count(Seen::Erased),
                Some(stored) if stored.erasure == 0 => self.check_person(number, before, &stored),
                _ => {}
            }
        }
    }

    fn check_person(&mut self, number: usize, before: Option<Person>, stored: &Person) {
        let before = before.filter(|before| before.erasure == 0);
        if before.as_ref().is_some_and(|before| before.name == stored.name) {
            return;
        }
        let marker = Marker::all_in(stored.name.as_bytes())[0];
        let is_addition = matches!(self.invariants.writes.all[marker.0].value, Value::NewPerson);
        if is_addition != before.is_none() {
            let register = Register::Person(number);
            self.violated(
                Rule::ConditionHolds,
                format!("{marker} is stored in {register:?} over {before:?}"),
            );
        }
        self.took_effect(marker, Register::Person(number));
    }

    fn check_status(&mut self, number: usize, stored: Option<&Person>) {
        let address = person(number);
        let status = self.groups[self.topology.group_of(&address)]
            .committed
            .stored(&address)
            .find(|stored| stored.name == PORTAL);
        let Some(status) = status else { return };
        let document = String::from_utf8_lossy(status.document);
        self.seen.count(Seen::OwnStatusCompared);
        if stored.is_none_or(|stored| !document.contains(&stored.id.to_string())) {
            self.violated(Rule::ErasedIsGone, format!("{address} has the status of an erased person"));
        }
    }
}
