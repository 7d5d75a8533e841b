//! The frequent actions of a run with a [`Stress`].

use crate::names::{Address, USERS};
use crate::service::replica::Place;
use crate::shape::Stress;
use crate::world::World;

impl World {
    pub fn plan_stress(&mut self) {
        let Some(stress) = self.shape.stress else { return };
        if stress == Stress::Statuses && self.shape.has_faults {
            self.plan_slow_api();
            self.plan_partition();
        }
        self.at(self.faults.start, move |world| world.stress(stress));
    }

    fn stress(&mut self, stress: Stress) {
        if self.now < self.faults.end + 5_000 {
            self.after(150, move |world| world.stress(stress));
        }
        let user = self.rng.index(USERS);
        match stress {
            Stress::Catalogue => {
                self.write_rules(user, Some(self.group_of_domain()));
                self.write_status(user);
                self.delay_catalogue();
            }
            Stress::Statuses => {
                self.write_status(user);
                self.dial(user);
            }
            Stress::Messages => {
                let recipient = self.rng.index(USERS);
                self.write_message(user, Address::Main(recipient));
                if self.is_faulty() && self.rng.percent(3) {
                    self.phones.absent_until = self.now + 300;
                }
            }
        }
    }

    fn delay_catalogue(&mut self) {
        let lags_until = self.faults.end;
        let place = Place { node: 0, group: self.topology.group_of(&catalogue::catalogue_key()) };
        if self.is_faulty()
            && self.groups.len() > 1
            && let Some(replica) = self.replica(place)
        {
            replica.lags_until = lags_until;
        }
    }
}
