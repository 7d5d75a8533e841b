//! Scripted phones that publish, register and subscribe, over UDP and TCP and with digests. They fall silent and change their
//! addresses, and billing changes its decisions about them. Some runs add lists, observed calls or rules.

mod calls;
pub mod phone;
mod rules;

use std::collections::BTreeSet;
use std::net::SocketAddr;

use placement::PresentityKey;
use presence_agent::auth::BillingDecision;
use proxy::local_addresses::Flow;
use sip::{Message, ResponseWriter, Transport};

use self::calls::Calls;
use self::phone::{Phone, Report, Script};
use crate::coverage::Seen;
use crate::invariants::Timeline;
use crate::names::{Address, DISPATCHERS, DOMAIN};
use crate::shape::Return;
use crate::world::World;

#[derive(Default)]
pub struct Presence {
    pub phones: Vec<Phone>,
    pub calls: Calls,
    /// Former addresses of phones that other devices use.
    reused_addresses: BTreeSet<SocketAddr>,
}

impl World {
    pub fn plan_presence(&mut self) {
        let has_lists = self.rng.percent(10);
        // A restore drops the observed calls, and a dispatcher that is killed loses its unsent reports.
        let loses_calls = matches!(self.shape.returns, Some(Return::FromBackup | Return::WithoutAddress))
            || self.options.half_alive.is_some();
        if !loses_calls && self.rng.percent(15) {
            self.plan_calls();
        }
        let draws_faults = !self.options.chooses_faults();
        let has_rules = draws_faults && self.rng.percent(10);
        if has_rules {
            self.plan_rules();
        }
        if self.rng.percent(25) {
            self.billing.quota = self.rng.between(1, 4) as u32;
        }
        let people = [Address::Main(0), Address::Main(1)];
        for person in people {
            let group = self.topology.group_of(&person.key());
            self.groups[group].committed.add_presentity(person.key().as_str());
            self.add_phone(person.name(), Script::publisher(person.key().as_str()));
        }
        if self.rng.percent(50) {
            self.add_phone(people[0].name(), Script::registrant(people[0].key().as_str()));
        }
        for number in 0..self.rng.between(2, 5) as usize {
            let presentity = self.pick(&people).key();
            self.add_phone(
                &format!("watcher{number}"),
                Script::watcher(presentity.as_str(), number, has_lists),
            );
            // With rules, the presentity itself approves the watchers that wait.
            let undecided = if has_rules { BillingDecision::Allow } else { BillingDecision::Pending };
            self.plan_account(&format!("watcher{number}@{DOMAIN}"), undecided);
        }
        if self.shape.exceeds_quota {
            self.billing.quota = 1;
            for person in people {
                let number = self.presence.phones.len();
                self.add_phone("watcher0", Script::watcher(person.key().as_str(), number, has_lists));
            }
        }
        if draws_faults {
            self.plan_phone_faults();
        }
        if self.shape.is_placed && self.shape.has_long_fault {
            let of_catalogue = self.topology.group_of(&catalogue::catalogue_key());
            let groups = people.map(|person| self.topology.group_of(&person.key()));
            if let Some(group) = groups.into_iter().find(|group| *group != of_catalogue) {
                self.plan_lost_group(group);
            }
        }
        self.at(self.faults.end, World::await_final_presence);
    }

    pub fn scripted_phone_receives(&mut self, flow: Flow, message: Message) {
        if let Some(phone) = self.presence.phones.iter_mut().find(|phone| phone.flow() == flow) {
            if phone.silent_until <= self.now {
                phone.receive(message, self.now, &mut self.rng);
                let number = phone.id;
                self.perform_phone(number);
            }
        } else if message.is_request() && self.presence.reused_addresses.contains(&flow.remote) {
            self.seen.count(Seen::NotifyToReusedAddress);
            let dispatcher = self.rng.index(DISPATCHERS);
            let response = ResponseWriter::new(&message, 481).finish();
            self.after(2, move |world| world.dispatcher_receives(dispatcher, flow, response));
        }
    }

    /// Lets the phones connect again whose connection has ended with a dispatcher.
    pub fn reconnect_phones_of(&mut self, dispatcher: usize) {
        for number in 0..self.presence.phones.len() {
            let phone = &self.presence.phones[number];
            if phone.transport.reliable() && phone.dispatcher == dispatcher {
                self.move_phone(number);
            }
        }
    }

    fn add_phone(&mut self, user: &str, script: Script) {
        let number = self.presence.phones.len();
        let transport = if self.rng.percent(25) { Transport::Tcp } else { Transport::Udp };
        let mut phone = Phone::new(number, user.into(), transport, script, self.rng.between(1_000, 3_000));
        phone.dispatcher = self.rng.index(DISPATCHERS);
        if transport.reliable() {
            phone.connection = self.network.connect_phone(phone.dispatcher);
        }
        self.presence.phones.push(phone);
        self.perform_phone(number);
    }

    fn plan_account(&mut self, account: &str, undecided: BillingDecision) {
        if self.options.chooses_faults() {
            self.billing.decisions.insert(account.into(), Timeline::new(BillingDecision::Allow));
            return;
        }
        let first = if self.rng.percent(15) { undecided } else { BillingDecision::Allow };
        self.billing.decisions.insert(account.into(), Timeline::new(first));
        for _ in 0..self.rng.between(0, 3) {
            let decision = match self.rng.between(0, 9) {
                0..5 => BillingDecision::Allow,
                5..7 => undecided,
                _ => BillingDecision::Deny,
            };
            let account = PresentityKey::restored(account);
            let time = self.any_time_of_faults();
            self.at(time, move |world| world.change_account(account, decision));
        }
    }

    fn plan_phone_faults(&mut self) {
        for _ in 0..self.rng.between(0, 6) {
            let (from, until) = self.any_span_of_faults();
            let number = self.rng.index(self.presence.phones.len());
            if self.rng.percent(40) {
                self.seen.count(Seen::PhoneSilent);
                self.at(from, move |world| world.presence.phones[number].silent_until = until);
            } else {
                self.at(from, move |world| world.move_phone(number));
            }
        }
        for _ in 0..self.rng.between(0, 8) {
            let time = self.any_time_of_faults();
            self.at(time, World::keep_any_phone_alive);
        }
    }

    /// Sends a keep-alive from the address of a phone. Over UDP it may reach any dispatcher, as a forged one does.
    fn keep_any_phone_alive(&mut self) {
        let phone = &self.presence.phones[self.rng.index(self.presence.phones.len())];
        let flow = phone.flow();
        let dispatcher =
            if flow.transport.reliable() { phone.dispatcher } else { self.rng.index(DISPATCHERS) };
        self.send_keep_alive(dispatcher, flow);
    }

    /// Changes the address or the connection of a phone.
    pub fn move_phone(&mut self, number: usize) {
        self.trace(|| format!("phone {number} moves"));
        let drawn = self.rng.index(DISPATCHERS);
        let Some(dispatcher) = self.address_holder(drawn) else { return };
        self.close_connection(self.presence.phones[number].flow());
        let phone = &mut self.presence.phones[number];
        phone.dispatcher = dispatcher;
        if phone.transport.reliable() {
            phone.connection = self.network.connect_phone(phone.dispatcher);
        } else if self.rng.percent(60) {
            self.presence.reused_addresses.insert(phone.address);
        }
        phone.moves(self.now);
        self.perform_phone(number);
    }

    /// Checks what a phone has done, sends its messages, and sets its timer.
    fn perform_phone(&mut self, number: usize) {
        let flow = self.presence.phones[number].flow();
        // Deadlines hold for the phones of a healthy dispatcher, so a phone must then have only one dispatcher.
        let strays = flow.transport == Transport::Udp && self.options.half_alive.is_none();
        for report in self.presence.phones[number].take_reports() {
            self.trace(|| format!("phone {number}: {report:?}"));
            if strays && matches!(report, Report::Sent { .. }) && self.rng.percent(10) {
                self.presence.phones[number].dispatcher = self.rng.index(DISPATCHERS);
            }
            let result = self.check_phone(number, &report);
            self.report_check(result);
        }
        for bytes in self.presence.phones[number].take_outgoing() {
            let phone = &self.presence.phones[number];
            // The dispatchers share their address, so another dispatcher may receive the response to a NOTIFY.
            let goes_astray = strays && bytes.starts_with(b"SIP/2.0") && self.rng.percent(20);
            let dispatcher = if goes_astray { self.rng.index(DISPATCHERS) } else { phone.dispatcher };
            if phone.silent_until <= self.now {
                self.phone_sends(dispatcher, flow, &bytes);
            }
        }
        let phone = &mut self.presence.phones[number];
        let due = phone.next_timer();
        if std::mem::replace(&mut phone.timer_at, due) != due && due < u64::MAX {
            self.at(due, move |world| {
                // An early refresh would meet billing's block by itself, and hide that a manager has missed the block.
                let is_calm = world.now >= world.faults.end || world.options.misses_split;
                world.presence.phones[number].handle_timeout(world.now, is_calm, &mut world.rng);
                world.perform_phone(number);
            });
        }
    }
}
