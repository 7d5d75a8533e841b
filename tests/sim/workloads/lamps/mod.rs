//! A run beside a PBX: phones watch lamps while the PBX and the managers fail. `invariants/lamps.rs` continues it.

pub mod pbx;

use std::ops::Range;
use std::sync::Arc;

use presence_agent::driver::Input;
use presence_agent::jobs::{self, JobInput, RemoteService};
use sip::Transport;
use sip::digest::ClientAccount;
use sip::remote::RemoteServer;

use crate::names::{Address, DOMAIN, PBX, USERS};
use crate::service::replica::Place;
use crate::workloads::lamps::pbx::{HOST, Habit, MAX_DELAY, PbxFault};
use crate::workloads::phones::{Lamp, Watch};
use crate::world::{ACTIONS, World};

/// In ms since the start. The hints do not change later, so no change repairs a lamp that a fault left wrong.
const PBX_FAULTS: Range<u64> = 5_000..33_000;

impl World {
    /// Gives the PBX its hints: the numbers, and one of the names. Draws its faults, which follow each other.
    pub fn plan_pbx(&mut self) {
        let hints =
            (0..USERS).map(Address::Number).chain([Address::Main(0), Address::Hotline, Address::Parking]);
        self.pbx.hints = hints.map(|hint| (hint, Default::default())).collect();

        self.pbx.habit = self.pick(&[
            None,
            None,
            Some(Habit::AcceptsUnknownDialogs),
            Some(Habit::IdleHasNoBody),
            Some(Habit::QuietAfterRefresh),
        ]);
        self.pbx.refusal = self.pick(&[None, Some(403), Some(500), Some(503)]);

        let loss = self.pick(&[0, 5, 20]);
        let mut plan = vec![(PBX_FAULTS.start, PbxFault::Lose(loss)), (PBX_FAULTS.end, PbxFault::Lose(0))];
        self.after(PBX_FAULTS.end, |world| world.pbx.refusal = None);
        let mut until = PBX_FAULTS.end;
        for _ in 0..self.rng.between(0, 3) {
            let at = until - self.rng.between(MAX_DELAY + 100, 5_000);
            plan.extend(match self.rng.between(0, 9) {
                0..8 => {
                    [(at, PbxFault::Stop), (until, PbxFault::Start { has_dialogs: self.rng.percent(50) })]
                }
                _ => [(at, PbxFault::Cut), (until, PbxFault::Heal)],
            });
            until = at - self.rng.between(1, 6_000);
        }
        plan.into_iter().for_each(|(at, fault)| self.after(at, move |world| world.apply_pbx_fault(fault)));
    }

    /// Gives a replica the settings of the PBX, as its manager does at the start.
    pub fn configure_pbx(&mut self, place: Place) {
        let server = RemoteServer { transport: Transport::Udp, address: PBX, host: HOST.into() };
        let account = Some(ClientAccount { username: "lamps".into(), password: "secret".into() });
        let remote = RemoteService {
            servers: vec![server],
            from: format!("sip:lamps@{HOST}"),
            account,
            per_second: 100,
        };
        let pbx = jobs::Pbx {
            domain: DOMAIN.into(),
            host: HOST.into(),
            remote: Some(remote),
            max_subscriptions: 100,
            ..jobs::Pbx::default()
        };
        self.send(place, 0, Input::Job(JobInput::SetPbx { domain: DOMAIN.into(), pbx: Some(Arc::new(pbx)) }));
    }

    pub fn act_beside_pbx(&mut self) {
        let pause = self.rng.between(0, 300);
        if self.now + pause < PBX_FAULTS.end {
            self.after(pause, World::act_beside_pbx);
        }
        let user = self.rng.index(USERS);
        // Subscriptions come first.
        match self.rng.between(0, if self.now < ACTIONS.start + 1_000 { 5 } else { 99 }) {
            0..4 => {
                let target = self.any_key();
                self.subscribe(user, target, Watch::Lamp, None);
            }
            4..6 => {
                let mut entries = vec![self.any_key(), self.any_key()];
                entries.dedup();
                self.subscribe(user, Address::Main(user), Watch::Lamps(entries), None);
            }
            6..9 => self.refresh(),
            9..12 => {
                let number = self.rng.index(self.phones.dialogs.len().max(1));
                self.phones
                    .dialogs
                    .keys()
                    .nth(number)
                    .cloned()
                    .into_iter()
                    .for_each(|call_id| self.unsubscribe(&call_id));
            }
            12..14 => self.move_hotline(user),
            _ => {
                let hints: Vec<_> = self.pbx.hints.keys().copied().collect();
                let hint = self.pick(&hints);
                // A call that is answered at once causes NOTIFYs that can overtake each other.
                for _ in 0..self.rng.between(1, 2) {
                    let lamp = self.pick(&[Lamp::Idle, Lamp::Ringing, Lamp::Talking]);
                    self.set_hint(hint, lamp);
                }
            }
        }
    }

    /// Returns the address on any key of a phone.
    fn any_key(&mut self) -> Address {
        let user = self.rng.index(USERS);
        self.pick(&[
            Address::Main(user),
            Address::Main(user),
            Address::Number(user),
            Address::Number(user),
            Address::Hotline,
            Address::Parking,
        ])
    }
}
