//! A run with a control link that shares do not disturb and pauses agents. Users change their status on both sides while the managers
//! fail, and have sources from Teams. `invariants/control_link.rs` continues it.

mod asterisk;
mod hub;

use std::collections::BTreeMap;

use asterisk::Asterisk;
use hub::Hub;
use presence::status::Status;
use presence_agent::api::SourceState;
use presence_agent::jobs::TEAMS_SOURCE;

use crate::names::{Address, PORTAL, USERS, User};
use crate::service::operations::Operation;
use crate::service::replica::Place;
use crate::world::{ACTIONS, FAULTS, World};

#[derive(Default)]
pub struct ControlLink {
    pub asterisk: Asterisk,
    /// The time of a message between the hub and the PBX, in ms.
    delay: u64,
    hub: Option<Hub>,
    /// Counts the connections. A message of an earlier connection is lost.
    connection: u64,
    /// The newest leader of each group, with its term.
    leaders: BTreeMap<usize, (Place, u64)>,
}

/// The connector that every leader has. It reads Teams, and its reports become the wishes for the PBX.
pub const CONNECTOR: &str = "kept";

impl World {
    pub fn plan_control_link(&mut self) {
        self.control.delay = self.rng.between(1, 300);
        self.after(1, World::tick_hub);
        self.at(ACTIONS.start, World::act_on_both_sides);
        for user in 0..USERS {
            self.at(FAULTS.start / 2, move |world| world.meet_in_teams(user, CONNECTOR));
        }
        self.at(ACTIONS.end, World::await_one_status);
    }

    /// Sets and ends do not disturb on one side, and returns whether the last change sets it. In Vedette several changes follow each other
    /// faster than the PBX reports them.
    pub fn change_do_not_disturb(&mut self, user: User) -> bool {
        let mut is_on = self.rng.percent(50);
        if self.rng.percent(40) {
            self.control.asterisk.dial_do_not_disturb(user, is_on);
            self.send_to_hub();
            return is_on;
        }
        let mut delay = 0;
        for _ in 0..self.rng.between(1, 4) {
            is_on = !is_on;
            let status = if is_on { Status::DoNotDisturb } else { Status::Available };
            self.after(delay, move |world| world.set_source(user, PORTAL.into(), status));
            delay += self.rng.between(150, 400);
        }
        is_on
    }

    fn act_on_both_sides(&mut self) {
        let pause = self.rng.between(0, 800);
        if self.now + pause < FAULTS.end {
            self.after(pause, World::act_on_both_sides);
        }
        let user = self.rng.index(USERS);
        match self.rng.between(0, 9) {
            0 => self.meet_in_teams(user, "removed"),
            1 => {
                self.control.asterisk.toggle_forward(user);
                self.send_to_hub();
            }
            _ => _ = self.change_do_not_disturb(user),
        }
    }

    fn meet_in_teams(&mut self, user: User, connector: &str) {
        self.set_source(user, format!("{TEAMS_SOURCE}{connector}"), Status::InConference);
    }

    fn set_source(&mut self, user: User, source: String, status: Status) {
        self.trace(|| format!("{} gets {status:?} by {source}", Address::Main(user)));
        let state = SourceState { status: Some(status), ..SourceState::default() };
        self.call_api(Address::Main(user).key(), None, Operation::SetSource { source, state });
    }
}
