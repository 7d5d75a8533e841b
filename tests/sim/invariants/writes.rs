//! Writes: what their clients were answered, and when the committed state shows them.
//!
//! Each write has a marker of its own in what it stores. A register has one client, which waits for each answer. So the order in
//! which markers appear in a register must be the order of the writes.

use std::collections::BTreeMap;

use document_kinds::DocumentKind;
use placement::{PresentityKey, Slot, Split};
use presence::position::Position;
use presence_agent::feature_code;
use presence_agent::shard::Level;

use super::{Rule, Timeline};
use crate::coverage::Seen;
use crate::names::{Address, DOMAIN, Marker, PORTAL, User, person};
use crate::workloads::features::rules::Rules;
use crate::world::World;

#[derive(Default)]
pub struct Writes {
    /// By marker.
    pub all: Vec<Write>,
    registers: BTreeMap<Register, Contents>,
}

/// What a write changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Register {
    /// The API source of a portal.
    Status(User),
    /// The source of feature codes and of the do-not-disturb key.
    Dialled(User),
    Calendar(User),
    /// The forward on busy, in the call rules or set by a key.
    Forward(User),
    Rules(User),
    /// The copy in one group. One copy goes on in the catalogue.
    DomainRules(usize),
    List(Address),
    /// The messages that a user sends.
    Messages(User),
    /// The name of the person with this address.
    Person(usize),
}

#[derive(Clone, Debug)]
pub enum Value {
    /// The marker is all that the invariants need.
    Marker,
    /// The register has no marker afterwards.
    Removal,
    /// A marker, with the condition that the register is empty.
    NewPerson,
    Rules(Rules),
    List(Vec<Address>),
    /// With the recipient.
    Message(Address),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    Stored,
    NotStored,
    /// The answer of the API after the deadline.
    Unknown,
    /// A SIP transaction has ended while a copy of its request had no response. Nothing orders that copy before later writes.
    /// Also a write that was stored under a number, as `docs/monitoring.md` allows during an outage of billing.
    Open,
}

pub struct Write {
    pub register: Register,
    pub value: Value,
    pub answer: Option<Answer>,
    /// When it took effect, in ms.
    pub effects: Vec<u64>,
}

/// What the committed state has in a register.
#[derive(Clone)]
struct Contents {
    key: PresentityKey,
    group: usize,
    /// The positions of its documents, which are searched for markers only after a change.
    positions: Vec<Position>,
    markers: Vec<Marker>,
    /// The last write that took effect.
    history: Timeline<Option<Marker>>,
}

impl Register {
    /// Returns whether the source or document with this name belongs to the register.
    fn has(self, name: &str) -> bool {
        match self {
            Register::Status(_) => name == PORTAL,
            Register::Dialled(_) => name == feature_code::SOURCE,
            Register::Calendar(_) => name == DocumentKind::Calendar.name(),
            Register::Forward(_) => name == DocumentKind::CallRules.name() || name == "forwardBusy",
            Register::Rules(_) | Register::DomainRules(_) => name == DocumentKind::Rules.name(),
            Register::List(_) => name == DocumentKind::List.name(),
            Register::Messages(_) | Register::Person(_) => false,
        }
    }

    fn key(self) -> PresentityKey {
        use Register::*;
        match self {
            Status(user) | Dialled(user) | Calendar(user) | Forward(user) | Rules(user) | Messages(user) => {
                Address::Main(user).key()
            }
            DomainRules(_) => PresentityKey::of_domain(DOMAIN),
            List(address) => address.key(),
            Person(number) => person(number),
        }
    }
}

impl Writes {
    /// Reads the moved registers in the new group from now on. That group begins with the parent's rules of the domain.
    pub fn follow_split(&mut self, split: &Split) {
        let [parent, child] = [split.parent, split.child].map(|group| group.0 as usize - 1);
        let of_users =
            self.registers.iter_mut().filter(|(register, _)| !matches!(register, Register::DomainRules(_)));
        for (_, contents) in of_users.filter(|(_, contents)| split.slots.contains(&Slot::of(&contents.key))) {
            contents.group = child;
        }
        if let Some(rules) = self.registers.get(&Register::DomainRules(parent)).cloned() {
            self.registers.insert(Register::DomainRules(child), Contents { group: child, ..rules });
        }
    }

    /// A removal has no marker. It is recognised only if it follows an acknowledged value, and no other removal is in doubt.
    pub fn may_remove(&self, register: Register) -> bool {
        let is_in_doubt = |write: &Write| {
            write.effects.is_empty() && matches!(write.answer, Some(Answer::Unknown | Answer::Open))
        };
        let is_value = |write: &Write| write.answer == Some(Answer::Stored) && !write.is_removal();
        self.of(register).next_back().is_some_and(|(_, last)| is_value(last))
            && self.last_value(register).is_some()
            && !self.of(register).any(|(_, write)| write.is_removal() && is_in_doubt(write))
    }

    /// Returns the values of a register at this time and later; `None` while it is empty.
    pub fn values(&self, register: Register, since: u64) -> Vec<Option<(Marker, &Value)>> {
        let Some(contents) = self.registers.get(&register) else { return vec![None] };
        let value =
            |marker: Marker| (!self.all[marker.0].is_removal()).then(|| (marker, &self.all[marker.0].value));
        contents.history.since(since).map(|marker| marker.and_then(value)).collect()
    }

    pub fn last_value(&self, register: Register) -> Option<(Marker, &Value)> {
        self.values(register, u64::MAX).pop().flatten()
    }

    pub fn of(&self, register: Register) -> impl DoubleEndedIterator<Item = (Marker, &Write)> {
        let all = self.all.iter().enumerate().map(|(number, write)| (Marker(number), write));
        all.filter(move |(_, write)| write.register == register)
    }
}

impl Write {
    fn is_removal(&self) -> bool {
        matches!(self.value, Value::Removal)
    }
}

impl World {
    /// Returns the marker of a new write; `None` while the client of the register waits for an answer.
    pub fn begin_write(&mut self, register: Register, value: Value) -> Option<Marker> {
        if self.invariants.writes.of(register).any(|(_, write)| write.answer.is_none()) {
            return None;
        }
        let key = register.key();
        let marker = Marker(self.invariants.writes.all.len());
        let group =
            if let Register::DomainRules(group) = register { group } else { self.topology.group_of(&key) };
        self.trace(|| format!("{marker} writes {register:?} in group {group}: {value:?}"));
        let writes = &mut self.invariants.writes;
        let empty =
            Contents { key, group, positions: Vec::new(), markers: Vec::new(), history: Timeline::new(None) };
        writes.registers.entry(register).or_insert(empty);
        writes.all.push(Write { register, value, answer: None, effects: Vec::new() });
        Some(marker)
    }

    pub fn write_answered(&mut self, marker: Marker, answer: Answer) {
        self.trace(|| format!("{marker} is answered {answer:?}"));
        let write = &mut self.invariants.writes.all[marker.0];
        write.answer = Some(answer);
        let register = write.register;
        let has_effect = !write.effects.is_empty();
        self.seen.count(match answer {
            Answer::Stored => Seen::WriteAcknowledged,
            Answer::NotStored => Seen::WriteRefused,
            Answer::Unknown | Answer::Open if has_effect => Seen::UnknownStored,
            Answer::Unknown | Answer::Open => Seen::WriteUnknown,
        });
        match answer {
            Answer::Stored if !has_effect && !matches!(register, Register::Messages(_)) => {
                self.violated(Rule::AcknowledgedIsStored, format!("{marker} is not in {register:?}"));
            }
            Answer::NotStored if has_effect => {
                self.violated(Rule::RefusedIsNotStored, format!("{marker} was stored in {register:?}"))
            }
            _ => {}
        }
    }

    /// Finds the writes that the last command of a group has stored.
    pub fn observe_stored(&mut self, group: usize) {
        let mut changes = Vec::new();
        let moved = self.invariants.versions.moved.map(|(origin, _)| Register::DomainRules(origin));
        let has_catalogue = group == self.topology.group_of(&catalogue::catalogue_key());
        let committed = &self.groups[group].committed;
        let is_frozen = committed.shard().level() >= Level::FOURTH;
        for (&register, contents) in &mut self.invariants.writes.registers {
            let documents: Vec<_> = match moved {
                Some(moved) if moved == register && has_catalogue => {
                    committed.catalogued(&contents.key).collect()
                }
                // After the move a frozen copy counts nowhere, and is removed.
                Some(_) if is_frozen && matches!(register, Register::DomainRules(_)) => continue,
                _ if contents.group == group => committed.stored(&contents.key).collect(),
                _ => continue,
            };
            let stored = || documents.iter().filter(|stored| register.has(stored.name));
            if stored().map(|stored| stored.changed_at).eq(contents.positions.iter().copied()) {
                continue;
            }
            if stored().any(|stored| stored.document.len() > 60_000) {
                self.seen.count(Seen::LargeStored);
            }
            let markers: Vec<_> = stored().flat_map(|stored| Marker::all_in(stored.document)).collect();
            contents.positions = stored().map(|stored| stored.changed_at).collect();
            let before = std::mem::replace(&mut contents.markers, markers.clone());
            if markers.is_empty() && !before.is_empty() {
                changes.push((register, None));
            }
            changes.extend(
                markers
                    .into_iter()
                    .filter(|marker| !before.contains(marker))
                    .map(|marker| (register, Some(marker))),
            );
        }
        for (register, marker) in changes {
            let is_removal =
                |(_, write): &(Marker, &Write)| write.is_removal() && write.answer != Some(Answer::NotStored);
            match marker.or_else(|| Some(self.invariants.writes.of(register).rfind(is_removal)?.0)) {
                Some(marker) => self.took_effect(marker, register),
                None => self.violated(
                    Rule::AcknowledgedIsStored,
                    format!("{register:?} was emptied without a removal"),
                ),
            }
        }
    }

    /// `stored_in` differs from the register of the write if a split has moved the rules of the domain since the write was sent.
    pub(super) fn took_effect(&mut self, marker: Marker, stored_in: Register) {
        self.trace(|| format!("{marker} takes effect"));
        let writes = &mut self.invariants.writes;
        writes.all[marker.0].effects.push(self.now);
        let write @ &Write { register, answer, .. } = &writes.all[marker.0];
        self.seen.count(match register {
            _ if write.is_removal() => Seen::Removed,
            Register::Calendar(_) => Seen::CalendarStored,
            Register::Forward(_) => Seen::ForwardStored,
            Register::Rules(_) | Register::DomainRules(_) => Seen::RulesStored,
            Register::List(_) => Seen::ListStored,
            Register::Person(_) => Seen::PersonStored,
            _ => Seen::StatusStored,
        });
        if matches!(answer, Some(Answer::Unknown | Answer::Open)) {
            self.seen.count(Seen::UnknownStored);
        }
        let is_repeat = write.effects.len() > 1;
        let later = writes
            .of(register)
            .find(|(other, write)| *other > marker && write.answer == Some(Answer::Stored));
        let later = later.map(|(later, _)| later).filter(|_| answer == Some(Answer::Unknown));
        writes
            .registers
            .get_mut(&stored_in)
            .expect("only known registers are observed")
            .history
            .push(self.now, Some(marker));

        if is_repeat {
            self.violated(Rule::OnceOnly, format!("{marker} took effect in {register:?} again"));
        }
        if answer == Some(Answer::NotStored) {
            self.violated(Rule::RefusedIsNotStored, format!("{marker} is stored in {register:?}"));
        }
        if let Some(later) = later {
            self.violated(Rule::NoLateWrite, format!("{marker} replaces {later} in {register:?}"));
        }
    }
}
