//! Users with rules, lists, statuses, forwards, calendars and messages, through the API and through SIP: one random action of a user
//! or of billing after another.

mod old_rules;
pub mod rules;
mod stress;

use document_kinds::DocumentKind;
use placement::PresentityKey;
use presence::status::Status;
use presence_agent::api::SourceState;
use presence_agent::auth::BillingDecision;

use crate::invariants::{Register, Value};
use crate::names::{Address, DOMAIN, Marker, USERS, User};
use crate::service::operations::Operation;
use crate::workloads::features::rules::{Handling, Identity, Rules};
use crate::workloads::phones::Watch;
use crate::world::{ACTIONS, FAULTS, World};

const CSTA: &str = "http://www.ecma-international.org/standards/ecma-323/csta/ed3";
/// Makes a document need three commands.
const LARGE: usize = 130_000;

impl World {
    pub fn act(&mut self) {
        let pause = self.rng.between(0, if self.now < FAULTS.end { 200 } else { 500 });
        if self.now + pause < ACTIONS.end {
            self.after(pause, World::act);
        }
        let user = self.rng.index(USERS);
        let other = self.any_address();
        // Subscriptions, lists and registrations come first.
        match self.rng.between(0, if self.now < ACTIONS.start + 2_000 { 19 } else { 99 }) {
            0..9 => self.watch(user, other),
            9..13 => self.write_list(),
            13..18 => self.register(user),
            18..27 => {
                let group = self.rng.percent(35).then(|| self.group_of_domain());
                self.write_rules(user, group);
            }
            27..42 => self.write_status(user),
            42..54 => self.dial(user),
            54..60 => self.write_forward(user),
            60..64 => self.write_calendar(user),
            64..72 => self.write_message(user, other),
            72..76 => self.subscribe(user, other, Watch::Fetch, None),
            76..79 => self.refresh(),
            79..85 => self.call_api(other.key(), None, Operation::View { watcher: user }),
            85..90 => self.place_call(user, other),
            90..93 => {
                let caller = self.own_address(user);
                self.call_api(other.key(), None, Operation::Decide { caller });
            }
            93..98 => {
                let decision = self.pick(&[
                    BillingDecision::Allow,
                    BillingDecision::Allow,
                    BillingDecision::Allow,
                    BillingDecision::Pending,
                    BillingDecision::Deny,
                ]);
                self.change_account(Address::Main(user).key(), decision);
            }
            _ => self.move_hotline(user),
        }
    }

    fn watch(&mut self, user: User, other: Address) {
        let (target, watch) = match self.rng.between(0, 9) {
            0..4 => (other, Watch::Presence),
            4..6 => (Address::Team, Watch::Presence),
            6..8 => (Address::Main(user), Watch::Entries(self.entries())),
            8 => (other, Watch::Lamp),
            _ => (other, Watch::Keys),
        };
        self.subscribe(user, target, watch, None);
    }

    fn write_list(&mut self) {
        let (list, inner) = self.pick(&[(Address::Team, Address::Inner), (Address::Inner, Address::Team)]);
        let mut entries = self.entries();
        entries.extend(self.rng.percent(60).then_some(inner));
        let Some(marker) = self.begin_write(Register::List(list), Value::List(entries.clone())) else {
            return;
        };
        let entries: String = entries.iter().map(|entry| format!("{} ", entry.key())).collect();
        self.write_document(list.key(), marker, DocumentKind::List, format!("{entries}{marker}@{DOMAIN}"));
    }

    /// Writes the rules of a user, or those of the domain in a group.
    fn write_rules(&mut self, user: User, group: Option<usize>) {
        let register = group.map_or(Register::Rules(user), Register::DomainRules);
        let rules = Rules((0..self.rng.between(1, 3)).map(|_| self.rule()).collect());
        let is_removal = self.chooses_removal(register);
        let value = if is_removal { Value::Removal } else { Value::Rules(rules.clone()) };
        let Some(marker) = self.begin_write(register, value) else { return };
        let padding = if self.rng.percent(4) { LARGE } else { 0 };
        let document = if is_removal { String::new() } else { rules.document(marker, padding) };
        let key =
            if group.is_some() { PresentityKey::of_domain(DOMAIN) } else { self.own_address(user).key() };
        self.call_api(
            key,
            Some(marker),
            Operation::SetDocument { kind: DocumentKind::Rules, document: document.into(), copy_in: group },
        );
    }

    fn write_status(&mut self, user: User) {
        let is_removal = self.chooses_removal(Register::Status(user));
        let value = if is_removal { Value::Removal } else { Value::Marker };
        let Some(marker) = self.begin_write(Register::Status(user), value) else { return };
        let status = Some(self.status());
        let note = Some(marker.to_string());
        let state = (!is_removal).then(|| SourceState { status, note, ..SourceState::default() });
        let address = self.own_address(user);
        self.call_api(address.key(), Some(marker), Operation::SetStatus { state, admitted_at: None });
    }

    /// Dials a status with a note, or replaces the note by a code or by the do-not-disturb key.
    fn dial(&mut self, user: User) {
        let is_removal = self.chooses_removal(Register::Dialled(user));
        let value = if is_removal { Value::Removal } else { Value::Marker };
        let Some(marker) = self.begin_write(Register::Dialled(user), value) else { return };
        if is_removal && self.rng.percent(60) {
            let key = format!("<doNotDisturbOn>{}</doNotDisturbOn>", self.rng.percent(30));
            return self.press(user, marker, "SetDoNotDisturb", &key);
        }
        let status = if is_removal { Status::Available } else { self.status() };
        let digit = ('1'..='6')
            .find(|digit| Status::from_digit(*digit) == Some(status))
            .expect("a status of the codes");
        self.send_text(
            user,
            None,
            marker,
            if is_removal { format!("{digit}") } else { format!("{digit} {marker}") },
        );
    }

    fn write_forward(&mut self, user: User) {
        let Some(marker) = self.begin_write(Register::Forward(user), Value::Marker) else { return };
        let target = format!("sip:{marker}@{DOMAIN}");
        if self.rng.percent(50) {
            let key = "<forwardingType>forwardBusy</forwardingType><activateForward>true</activateForward>";
            return self.press(
                user,
                marker,
                "SetForwarding",
                &format!("{key}<forwardDN>{target}</forwardDN>"),
            );
        }
        let address = self.own_address(user);
        let rules = format!(r#"{{"forward": {{"default": {{"busy": "{target}"}}}}}}"#);
        self.write_document(address.key(), marker, DocumentKind::CallRules, rules);
    }

    fn write_calendar(&mut self, user: User) {
        let is_removal = self.chooses_removal(Register::Calendar(user));
        let value = if is_removal { Value::Removal } else { Value::Marker };
        let Some(marker) = self.begin_write(Register::Calendar(user), value) else { return };
        let calendar = match self.rng.percent(50) {
            _ if is_removal => String::new(),
            true => format!(r#"{{"shows_titles": true, "busy": [{}]}}"#, meeting(marker)),
            false => format!(r#"{{"shows_titles": true, "url": "https://calendar.test/{marker}"}}"#),
        };
        self.write_document(Address::Main(user).key(), marker, DocumentKind::Calendar, calendar);
    }

    fn write_message(&mut self, user: User, to: Address) {
        // A message to the sender itself is a feature code.
        if !self.billing.users_of(to, 0).contains(&user)
            && let Some(marker) = self.begin_write(Register::Messages(user), Value::Message(to))
        {
            self.send_text(user, Some(to), marker, marker.to_string());
        }
    }

    fn write_document(&mut self, key: PresentityKey, marker: Marker, kind: DocumentKind, document: String) {
        self.call_api(
            key,
            Some(marker),
            Operation::SetDocument { kind, document: document.into(), copy_in: None },
        );
    }

    fn press(&mut self, user: User, marker: Marker, change: &str, values: &str) {
        let document = format!("<{change} xmlns=\"{CSTA}\"><device>1</device>{values}</{change}>");
        let address = self.own_address(user);
        self.subscribe(user, address, Watch::Keys, Some((marker, document)));
    }

    fn chooses_removal(&mut self, register: Register) -> bool {
        self.rng.percent(30) && self.invariants.writes.may_remove(register)
    }

    fn status(&mut self) -> Status {
        self.pick(&[Status::DoNotDisturb, Status::Custom, Status::Away])
    }

    fn rule(&mut self) -> (Identity, Handling) {
        use Handling::{Allow, Block, Confirm, PoliteBlock};
        let address = self.any_address();
        let identity =
            if self.rng.percent(70) { Identity::One(address) } else { Identity::AllExcept(address) };
        (identity, self.pick(&[Allow, Allow, Allow, PoliteBlock, Confirm, Block]))
    }

    fn entries(&mut self) -> Vec<Address> {
        let mut entries: Vec<_> = (0..self.rng.between(1, 4)).map(|_| self.any_address()).collect();
        entries.sort_unstable();
        entries.dedup();
        entries
    }

    fn own_address(&mut self, user: User) -> Address {
        self.pick(&[Address::Main(user), Address::Main(user), Address::Number(user)])
    }

    fn any_address(&mut self) -> Address {
        let user = self.rng.index(USERS);
        if self.rng.percent(12) { Address::Hotline } else { self.own_address(user) }
    }
}

/// Returns a meeting in JSON that lasts for the whole run.
pub fn meeting(title: Marker) -> String {
    format!(r#"{{"from": "2023-11-14T22:00:00Z", "until": "2023-11-14T23:00:00Z", "title": "{title}"}}"#)
}
