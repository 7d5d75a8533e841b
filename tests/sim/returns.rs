//! A part fails and returns in another condition, and then a second part fails. The drawn [`crate::faults`] go on meanwhile.
//!
//! One of the two failures lasts long enough that the verdict must name its part.

use std::ops::Range;

use crate::coverage::Seen;
use crate::faults::Fault;
use crate::names::DISPATCHERS;
use crate::network::Host;
use crate::shape::Return;
use crate::world::World;

/// In ms.
const LONG_FAILURE: u64 = 11_500;
const HOUR: i64 = 3_600_000;
const YEAR: i64 = 365 * 24 * HOUR;

impl World {
    pub fn plan_return(&mut self) {
        let Some(kind) = self.shape.returns else { return };
        let (first, second) = self.draw_failures();
        self.trace(|| format!("{kind:?} after {first:?}, and a second failure in {second:?}"));
        let node = self.any_member();
        match kind {
            Return::OnOlderDisk => self.plan_older_disk(node, first),
            Return::WithWrongClock => self.plan_wrong_clock(node, first),
            Return::OnlyWithWrongClock => {
                let returns_at = self.faults.end - LONG_FAILURE;
                return self.plan_wrong_clock(node, first.start..returns_at);
            }
            Return::FromBackup => self.plan_restore(node, first),
            Return::WithoutAddress => {
                let dispatcher = self.rng.index(DISPATCHERS);
                self.plan_lost_dispatcher(dispatcher, first);
                if self.rng.percent(50) {
                    return self.plan_lost_dispatcher((dispatcher + 1) % DISPATCHERS, second);
                }
            }
        }
        self.plan_second_failure((node + 1) % self.shape.founders(), second);
    }

    /// Returns the times of the two failures.
    fn draw_failures(&mut self) -> (Range<u64>, Range<u64>) {
        let Range { start, end } = self.faults;
        let short = self.rng.between(300, 1_500);
        let gap = self.rng.between(100, 1_500);
        let (first, second) = self.pick(&[(short, LONG_FAILURE), (LONG_FAILURE, short)]);
        let returns_at = end - second - gap;
        assert!(start < returns_at - first, "both failures fit into the time of faults");
        (returns_at - first..returns_at, end - second..end)
    }

    /// The disk is copied while its manager runs.
    fn plan_older_disk(&mut self, node: usize, away: Range<u64>) {
        let copied_at = self.rng.between(away.start / 2, away.start);
        self.at(away.start, move |world| world.kill(node));
        self.at(copied_at, move |world| {
            let disks: Vec<_> =
                world.groups.iter_mut().map(|group| group.log.model().copy_disk(node)).collect();
            world.at(away.end, move |world| {
                world.seen.count(Seen::ReturnedOnOlderDisk);
                // The end of a drawn fault may have started the manager.
                world.kill(node);
                for (group, disk) in world.groups.iter_mut().zip(disks) {
                    group.log.model().revert_disk(node, disk);
                }
                world.start(node);
            });
        });
    }

    fn plan_wrong_clock(&mut self, node: usize, away: Range<u64>) {
        let error = self.pick(&[2 * HOUR, -2 * HOUR, 2 * YEAR, -2 * YEAR]);
        self.at(away.start, move |world| world.kill(node));
        self.at(away.end, move |world| {
            world.seen.count(Seen::ReturnedWithWrongClock);
            world.kill(node);
            world.managers[node].clock_error = error;
            world.start(node);
        });
        self.at(self.faults.end, move |world| world.managers[node].clock_error = 0);
    }

    fn plan_restore(&mut self, founder: usize, away: Range<u64>) {
        let backed_up_at = self.rng.between(away.start / 2, away.start);
        self.at(away.start, World::kill_all);
        self.at(backed_up_at, move |world| {
            let backup = world.back_up();
            world.at(away.end, move |world| world.restore_cluster(founder, backup));
        });
    }

    /// The address moves to the other dispatcher, at once or only when the failure ends.
    fn plan_lost_dispatcher(&mut self, dispatcher: usize, away: Range<u64>) {
        let moves_at = if self.rng.percent(50) { away.start + self.rng.between(0, 300) } else { away.end };
        self.at(away.start, move |world| world.kill_dispatcher(dispatcher));
        self.at(moves_at, move |world| {
            world.assign_address((dispatcher + 1) % DISPATCHERS);
            world.reconnect_phones_of(dispatcher);
        });
        self.at(away.end, move |world| world.start_dispatcher(dispatcher));
    }

    fn plan_second_failure(&mut self, node: usize, span: Range<u64>) {
        let others = (0..self.managers.len()).filter(|other| *other != node);
        let faults = match self.rng.between(0, 9) {
            0..3 => vec![Fault::Kill(node)],
            3..5 => vec![Fault::Pause(node)],
            5..6 => others.map(Fault::Kill).collect(),
            _ => others.map(|other| Fault::Cut(Host::Manager(node), Host::Manager(other))).collect(),
        };
        for fault in faults {
            self.at(span.start, move |world| world.begin_fault(fault, span.end));
        }
    }
}
