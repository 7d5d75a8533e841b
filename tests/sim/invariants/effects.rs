//! Side effects: NOTIFYs, kept messages and reports to a connector.

use std::collections::BTreeMap;

use placement::PresentityKey;
use presence_agent::jobs::ConnectorReport;
use sip::{Message, Method, Name};

use super::{Answer, Register, Rule, Value};
use crate::coverage::Seen;
use crate::names::{Address, Marker, User};
use crate::service::replica::Place;
use crate::workloads::phones::{Watch, is_of_list, user_of_phone};
use crate::world::World;

#[derive(Default)]
pub(super) struct Effects {
    /// Call-ID, From tag and CSeq of the messages that the phone of a user has accepted.
    pub delivered: BTreeMap<(Marker, User), String>,
    /// The last report about each presentity.
    pub reports: BTreeMap<PresentityKey, ConnectorReport>,
}

type Markers = BTreeMap<Address, Vec<Marker>>;

impl World {
    /// Checks a request or response at the moment at which a manager sends it.
    pub fn check_sent_to_user(&mut self, place: Place, message: &Message, has_lease: bool) {
        if !message.is_request() {
            let from = message
                .from()
                .ok()
                .and_then(|from| Address::parse(from.uri))
                .expect("a user has sent the request");
            return self.check_read(self.billing.users_of(from, 0)[0], message.bytes(), Seen::NoteInRefusal);
        }
        let is_fetch =
            self.phones.dialogs.get(message.call_id()).is_some_and(|dialog| dialog.watch == Watch::Fetch);
        // The manager that answers a fetch sends its only NOTIFY.
        if !has_lease && !is_fetch {
            self.violated(
                Rule::OnlyWithLease,
                format!("{place:?} sends {} {}", message.method_text(), message.call_id()),
            );
        }
        if message.method() == Method::Notify {
            let door = match is_of_list(message) {
                _ if is_fetch => Seen::NoteInFetch,
                true => Seen::NoteInList,
                false => Seen::NoteInNotify,
            };
            self.check_read(user_of_phone(message), message.bytes(), door);
        }
    }

    /// Checks that a NOTIFY does not replace a note by one that its source had earlier.
    pub fn check_order(&mut self, call_id: &str, before: &Markers, after: &Markers) {
        let writes = &self.invariants.writes.all;
        let goes_back = |old: &Marker, new: &Marker| {
            let old = &writes[old.0];
            let new = &writes[new.0];
            let is_source = matches!(old.register, Register::Status(_) | Register::Dialled(_));
            is_source && old.register == new.register && new.effects.last() < old.effects.first()
        };
        let mut changes = before.iter().filter_map(|(address, old)| Some((old, after.get(address)?)));
        if let Some((old, new)) =
            changes.find(|(old, new)| old.iter().any(|old| new.iter().any(|new| goes_back(old, new))))
        {
            self.violated(Rule::InOrder, format!("{call_id} shows {new:?} after {old:?}"));
        }
    }

    /// Returns the status with which a phone answers a kept message.
    pub fn message_delivered(&mut self, user: User, message: &Message) -> u16 {
        let marker = Marker::all_in(&message.body())[0];
        self.trace(|| format!("{} accepts {marker}", Address::Main(user)));
        let tag = message.from().ok().and_then(|from| from.tag());
        let identity = format!("{} {tag:?} {:?}", message.call_id(), message.text(Name::CSeq));
        let write = &mut self.invariants.writes.all[marker.0];
        write.effects.push(self.now);
        let register = write.register;
        let answer = write.answer;
        if !matches!(write.value, Value::Message(to) if self.billing.users_of(to, 0).contains(&user)) {
            self.violated(Rule::MessageOnce, format!("{marker} goes to {}", Address::Main(user)));
        }
        if answer == Some(Answer::NotStored) {
            self.violated(Rule::RefusedIsNotStored, format!("the message {marker} is delivered"));
        }

        if let Some(first) = self.invariants.effects.delivered.insert((marker, user), identity.clone()) {
            self.seen.count(Seen::MessageRepeated);
            if first != identity {
                self.violated(Rule::MessageOnce, format!("{marker} arrives as {first} and as {identity}"));
            }
            return self.pick(&[200, 482]);
        }
        self.seen.count(Seen::MessageDelivered);
        let skipped = self.invariants.writes.of(register).find(|(earlier, write)| {
            let is_to_user =
                matches!(write.value, Value::Message(Address::Main(to) | Address::Number(to)) if to == user);
            *earlier < marker
                && is_to_user
                && write.answer == Some(Answer::Stored)
                && write.effects.is_empty()
        });
        if let Some((earlier, _)) = skipped {
            self.violated(Rule::InOrder, format!("the message {marker} arrives before {earlier}"));
        }
        200
    }

    pub fn check_report(&mut self, place: Place, report: ConnectorReport, has_lease: bool) {
        self.seen.count(Seen::Reported);
        self.trace(|| format!("{place:?} reports {report:?}"));
        let key = report.presentity.clone();
        let position = report.position;
        if !has_lease {
            self.violated(Rule::OnlyWithLease, format!("{place:?} reports {key}"));
        }
        if let Some(last) = self
            .invariants
            .effects
            .reports
            .insert(key.clone(), report)
            .filter(|last| last.position > position)
        {
            self.violated(
                Rule::InOrder,
                format!("{place:?} reports {key} at {position} after {}", last.position),
            );
        }
    }
}
