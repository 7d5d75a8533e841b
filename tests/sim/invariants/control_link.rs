//! One status with the PBX. After the faults both sides must agree, on any value. Then rounds follow in which the value is known.

use presence::format::feature_event::Forward;
use presence::queue_agent::QueueAgent;
use presence::status::Status;
use presence_agent::jobs::TEAMS_SOURCE;

use super::{Check, Rule};
use crate::names::{Address, USERS, User};
use crate::workloads::control_link::CONNECTOR;
use crate::world::{ACTIONS, World};

/// In ms. What a fault has lost is repaired by the link's next list, which comes within a minute.
const REPAIR_TIME: u64 = 65_000;
/// In ms, from the first change of a round to its check.
const ROUND_TIME: u64 = 5_000;
const ROUNDS: usize = 6;

impl World {
    pub fn await_one_status(&mut self) {
        let result =
            (0..USERS).try_for_each(|user| self.check_user(user, self.control.asterisk.refuses_calls(user)));
        if result.is_err() && self.now < ACTIONS.end + REPAIR_TIME {
            return self.after(1_000, World::await_one_status);
        }
        self.report_check(result);
        self.begin_round(1);
    }

    fn begin_round(&mut self, round: usize) {
        let expected: Vec<_> = (0..USERS).map(|user| self.change_do_not_disturb(user)).collect();
        self.trace(|| format!("round {round} expects {expected:?}"));
        self.after(ROUND_TIME, move |world| {
            let result = (0..USERS).try_for_each(|user| world.check_user(user, expected[user]));
            world.report_check(result);
            if round < ROUNDS {
                world.begin_round(round + 1);
            } else {
                world.invariants.is_settled = true;
            }
        });
    }

    fn check_user(&self, user: User, has_do_not_disturb: bool) -> Check {
        let key = Address::Main(user).key();
        let sources: Vec<_> = self.groups[self.topology.group_of(&key)].committed.stored(&key).collect();
        let pbx = &self.control.asterisk;
        let status = self.invariants.effects.reports.get(&key).map(|report| report.status);
        let agent = sources.iter().find_map(|source| QueueAgent::of(source.document));
        for (what, value) in [
            ("do not disturb in Vedette", status.map(|status| status == Status::DoNotDisturb)),
            ("do not disturb at the PBX", Some(pbx.refuses_calls(user))),
            ("the pause at the PBX", Some(pbx.is_paused(user))),
            ("the pause in Vedette", agent.map(|agent| agent.is_paused)),
        ] {
            if value != Some(has_do_not_disturb) {
                return Rule::OneStatus.broken(key.as_str(), format_args!("{what} is {value:?}"));
            }
        }
        if sources.iter().any(|source| Forward::parse(source.document).is_some()) != pbx.forwards(user) {
            return Rule::OneStatus.broken(key.as_str(), "the forward differs from that at the PBX");
        }
        let connectors: Vec<_> =
            sources.iter().filter_map(|source| source.name.strip_prefix(TEAMS_SOURCE)).collect();
        if connectors != [CONNECTOR] {
            return Rule::TeamsSourcesFollowConnectors.broken(key.as_str(), format_args!("{connectors:?}"));
        }
        Ok(())
    }
}
