//! Administrators add, change and erase a few people, who set their own statuses meanwhile. The links from the API server are often
//! slow, so that these writes overtake each other.
//!
//! A request is sent only if the committed catalogue allows it at that moment, as if the API server had checked it.

use placement::PresentityKey;
use presence_agent::api::SourceState;
use proto::v1::PersonFields;

use crate::invariants::{Register, Value};
use crate::names::{PEOPLE, person};
use crate::service::operations::Operation;
use crate::world::{ACTIONS, World};

impl World {
    pub fn plan_directory(&mut self) {
        self.plan_slow_api();
        if self.shape.has_faults && self.shape.has_long_fault {
            self.plan_late_answers();
        }
        self.at(ACTIONS.start, World::administer);
        if self.options.has_customer {
            self.at(ACTIONS.start, World::serve_customer);
        }
        if self.options.renumbers {
            self.at(ACTIONS.start, World::change_desks);
        }
    }

    fn administer(&mut self) {
        if self.now > self.faults.end + 5_000 {
            return self.inspect_directory(self.now);
        }
        let pause = self.rng.between(0, 400);
        self.after(pause, World::administer);
        let number = self.rng.index(PEOPLE);
        let address = person(number);
        let Some(stored) = self.catalogue().present(address.as_str()) else {
            return self.write_person(number, Value::NewPerson);
        };
        match self.rng.between(0, 9) {
            0..5 => self.write_person(number, Value::Marker),
            5..7 => self.call_api(address, None, Operation::ErasePerson),
            _ => self.set_own_status(address, stored.id),
        }
    }

    fn write_person(&mut self, number: usize, value: Value) {
        let is_new = matches!(value, Value::NewPerson);
        let Some(marker) = self.begin_write(Register::Person(number), value) else { return };
        let fields = PersonFields {
            address: person(number).uri(),
            name: Some(marker.to_string()),
            ..PersonFields::default()
        };
        self.call_api(
            person(number),
            Some(marker),
            Operation::SetPerson { fields: Box::new(fields), is_new },
        );
    }

    /// The note is the id of the person, which tells the status from that of a successor with the same address.
    fn set_own_status(&mut self, address: PresentityKey, id: u64) {
        let state = SourceState {
            status: Some(presence::status::Status::Away),
            note: Some(id.to_string()),
            ..SourceState::default()
        };
        let admitted_at = Some(self.catalogue().version());
        self.call_api(address, None, Operation::SetStatus { state: Some(state), admitted_at });
    }
}
