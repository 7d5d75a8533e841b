//! Measures the free memory and disk, and reports to the drivers which of them is short.
//!
//! The agents then refuse new state. A shortage ends only when a quarter more than the limit is free, so that it
//! does not flap.
//!
//! Memory still grows after the refusal: pending requests become state and log records, sled caches the pages of
//! the log, and snapshots are encoded. This growth does not depend on the memory limit, so a small limit needs a
//! reserve in bytes besides the percentage.

use std::path::PathBuf;
use std::time::Duration;

use cluster::DiskSpace;
use metrics::gauge;
use presence_agent::Bound;
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::{info, warn};

use crate::config::RoomLimits;
use crate::health::memory::{Memory, SystemFiles};
use crate::metrics::{DISK_FREE, DISK_NEEDED, DISK_SIZE, MEMORY_LIMIT, MEMORY_USABLE, MEMORY_USED};
use crate::reload::ManagerLimits;

/// Interval of disk measurements, and of memory measurements while memory cannot become short within it.
const EVERY: Duration = Duration::from_secs(1);
/// Interval of both measurements while neither resource can become short within it. A measurement reads some dozen files, which an
/// idle manager should not do each second.
const RAREST: Duration = Duration::from_secs(5);
/// Interval of memory measurements while memory is nearly short.
const SOONEST: Duration = Duration::from_millis(50);
/// Pause after the reserve could not be created. Some file systems do not support it.
const RESERVE_RETRY: Duration = Duration::from_secs(600);
/// The fastest growth of memory or of the data folder in bytes per second. Measured: 20 MiB/s of memory with documents of 20 KB on two cores.
const FASTEST_GROWTH: u64 = 256 << 20;
/// Bytes of memory reserved for the growth after the refusal; at most half of the limit.
const MEMORY_RESERVE: u64 = 96 << 20;
/// With this many free bytes a disk is never short, whatever its size.
const PLENTY_OF_DISK: u64 = 16 << 30;

/// The resources that are short.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Shortage {
    memory: bool,
    disk: bool,
}

impl Shortage {
    /// Returns the shortage after a measurement. A resource that could not be measured keeps its state.
    fn after(self, memory: Option<Memory>, disk: Option<DiskSpace>, limits: &RoomLimits) -> Shortage {
        let memory = memory.map_or(self.memory, |memory| {
            let needed = memory_needed(memory.limit, limits, self.memory);
            memory.limit.saturating_sub(memory.used) < needed
        });
        let disk = disk.map_or(self.disk, |disk| {
            let part = disk_needed(disk.size, limits);
            disk.left() < (part + if self.disk { part / 4 } else { 0 }).min(PLENTY_OF_DISK)
        });
        Shortage { memory, disk }
    }

    /// Returns the time until the next measurement, within which memory cannot become short.
    fn next_measurement(self, memory: Option<Memory>, limits: &RoomLimits) -> Duration {
        let Some(Memory { used, limit }) = memory.filter(|_| !self.memory) else { return EVERY };
        let growth = limit.saturating_sub(used).saturating_sub(memory_needed(limit, limits, false));
        Duration::from_secs_f64(growth as f64 / FASTEST_GROWTH as f64).clamp(SOONEST, EVERY)
    }

    fn bound(self) -> Option<Bound> {
        match self {
            Shortage { memory: true, .. } => Some(Bound::Memory),
            Shortage { disk: true, .. } => Some(Bound::Disk),
            _ => None,
        }
    }
}

/// Returns whether both resources were measured, and neither can become short within [`RAREST`].
fn is_ample(memory: Option<Memory>, disk: Option<DiskSpace>, limits: &RoomLimits) -> bool {
    let Some(memory) = memory else { return false };
    let Some(disk) = disk else { return false };
    let growth = FASTEST_GROWTH * RAREST.as_secs();
    let memory = Memory { used: memory.used.saturating_add(growth), ..memory };
    let disk = DiskSpace { free: disk.free.saturating_sub(growth), ..disk };
    Shortage::default().after(Some(memory), Some(disk), limits).bound().is_none()
}

/// Returns the bytes of memory that must be free. 100 percent disables the limit and the reserve.
fn memory_needed(limit: u64, limits: &RoomLimits, is_short: bool) -> u64 {
    let part = percent(limit, 100_u8.saturating_sub(limits.memory_percent));
    let reserve = if part == 0 { 0 } else { MEMORY_RESERVE.min(limit / 2) };
    part.max(reserve) + if is_short { part / 4 } else { 0 }
}

/// Returns the bytes that must be left on a disk.
fn disk_needed(size: u64, limits: &RoomLimits) -> u64 {
    percent(size, limits.free_disk_percent).min(PLENTY_OF_DISK)
}

fn percent(whole: u64, percent: u8) -> u64 {
    (u128::from(whole) * u128::from(percent) / 100) as u64
}

/// Measures until all receivers are dropped.
pub async fn monitor(
    data: PathBuf,
    mut in_force: watch::Receiver<ManagerLimits>,
    sender: watch::Sender<Option<Bound>>,
) {
    let files = SystemFiles::default();
    let mut shortage = Shortage::default();
    let mut disk_due = Instant::now();
    let mut reserve_due = Instant::now();
    loop {
        let limits = in_force.borrow_and_update().room;
        let own_limit = (limits.memory > 0).then_some(limits.memory);
        let files = files.clone();
        let folder = data.clone();
        let now = Instant::now();
        let measures_disk = disk_due <= now;
        let keeps_reserve = measures_disk && !shortage.disk && reserve_due <= now;
        let measured = runtime::spawn_blocking(move || {
            let reserve = if keeps_reserve { cluster::keep_reserve(&folder) } else { Ok(()) };
            let disk = measures_disk.then(|| DiskSpace::of(&folder).ok()).flatten();
            (Memory::measure(&files, own_limit), disk, reserve)
        });
        let (memory, disk, reserve) = measured.await.unwrap_or((None, None, Ok(())));
        if let Err(error) = reserve {
            info!(%error, "Cannot reserve disk space for a start on a full disk");
            reserve_due = now + RESERVE_RETRY;
        }
        if measures_disk {
            // A little less, so that the next tick is not too early.
            disk_due = now + EVERY - SOONEST;
        }
        show(memory, disk, &limits);
        let next = shortage.after(memory, disk, &limits);
        if next != shortage {
            log(next, memory, disk);
            shortage = next;
            sender.send_replace(next.bound());
        }
        let pause =
            if is_ample(memory, disk, &limits) { RAREST } else { shortage.next_measurement(memory, &limits) };
        tokio::select! {
            () = runtime::tick(pause) => {}
            Ok(()) = in_force.changed() => {}
            () = sender.closed() => return,
        }
    }
}

fn show(memory: Option<Memory>, disk: Option<DiskSpace>, limits: &RoomLimits) {
    if let Some(Memory { used, limit }) = memory {
        gauge!(MEMORY_USED).set(used as f64);
        gauge!(MEMORY_LIMIT).set(limit as f64);
        gauge!(MEMORY_USABLE).set((limit - memory_needed(limit, limits, false)) as f64);
    }
    if let Some(disk) = disk {
        let promised = disk.free.saturating_sub(disk.left());
        gauge!(DISK_SIZE).set(disk.size as f64);
        gauge!(DISK_FREE).set(disk.free as f64);
        gauge!(DISK_NEEDED).set((disk_needed(disk.size, limits) + promised) as f64);
    }
}

fn log(shortage: Shortage, memory: Option<Memory>, disk: Option<DiskSpace>) {
    let Some(bound) = shortage.bound() else {
        return info!("Memory and disk are sufficient again: new state is accepted");
    };
    warn!(
        %bound,
        memory_used = memory.map(|memory| memory.used),
        memory_limit = memory.map(|memory| memory.limit),
        disk_free = disk.map(|disk| disk.free),
        disk_size = disk.map(|disk| disk.size),
        disk_promised = disk.map(|disk| disk.promised),
        "Memory or disk is short: new state is refused. See limits.memory, limits.memory_percent and limits.free_disk_percent"
    );
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Log;

    const MIB: u64 = 1 << 20;

    fn memory(used: u64) -> Option<Memory> {
        Some(Memory { used: used * MIB, limit: 1000 * MIB })
    }

    fn disk(free: u64, size: u64) -> Option<DiskSpace> {
        Some(DiskSpace { size, free, promised: 0 })
    }

    #[test]
    fn measurements_are_rare_only_while_both_resources_are_far_from_short() {
        let limits = RoomLimits::default();
        let much_memory = Some(Memory { used: 100 * MIB, limit: 2_000 * MIB });
        let much_disk = disk(2_300 * MIB, 10_000 * MIB);

        assert!(is_ample(much_memory, much_disk, &limits));
        assert!(!is_ample(memory(100), much_disk, &limits));
        assert!(!is_ample(much_memory, disk(2_200 * MIB, 10_000 * MIB), &limits));
        assert!(!is_ample(much_memory, None, &limits));
    }

    #[test]
    fn a_shortage_ends_when_a_quarter_more_than_the_limit_is_free() {
        let mut shortage = Shortage::default();
        let mut bound = |used, free| {
            shortage = shortage.after(memory(used), disk(free, 1000), &RoomLimits::default());
            shortage.bound()
        };

        assert_eq!(
            [bound(850, 100), bound(851, 100), bound(820, 100)],
            [None, Some(Bound::Memory), Some(Bound::Memory)]
        );
        assert_eq!(
            [bound(812, 100), bound(850, 99), bound(850, 124)],
            [None, Some(Bound::Disk), Some(Bound::Disk)]
        );
        assert_eq!(bound(850, 125), None);
    }

    #[test]
    fn a_small_limit_has_a_reserve_besides_the_percentage() {
        let limits = RoomLimits::default();
        let needed = |limit| memory_needed(limit * MIB, &limits, false) / MIB;

        assert_eq!([64, 192, 512, 1000].map(needed), [32, 96, 96, 150]);
        assert_eq!(memory_needed(200 * MIB, &limits, true), (96 + 30 / 4) * MIB + MIB / 2);
    }

    #[test]
    fn memory_is_measured_more_often_only_when_it_may_become_short_within_a_second() {
        let limits = RoomLimits::default();
        let next = |used| Shortage::default().next_measurement(memory(used), &limits);

        assert_eq!([next(100), next(594)], [EVERY, EVERY]);
        assert_eq!(next(850 - 64), Duration::from_millis(250));
        assert_eq!(next(849), SOONEST);
        let short = Shortage { memory: true, disk: false };
        assert_eq!(
            [short.next_measurement(memory(900), &limits), short.next_measurement(None, &limits)],
            [EVERY, EVERY]
        );
    }

    #[test]
    fn space_reserved_for_the_next_snapshot_is_not_free() {
        let promised = |promised| Some(DiskSpace { size: 1000, free: 300, promised });
        let bound = |disk| Shortage::default().after(None, disk, &RoomLimits::default()).bound();

        assert_eq!([bound(promised(200)), bound(promised(201))], [None, Some(Bound::Disk)]);
    }

    #[test]
    fn without_a_measurement_the_shortage_stays_and_a_large_free_disk_is_never_short() {
        let short = Shortage::default().after(memory(900), disk(1, 1000), &RoomLimits::default());
        assert_eq!(short.after(None, None, &RoomLimits::default()), short);

        let large = disk(PLENTY_OF_DISK, 100 * PLENTY_OF_DISK);
        assert!(!short.after(None, large, &RoomLimits::default()).disk);
    }

    #[test]
    fn the_limits_can_be_disabled() {
        let never = RoomLimits { memory_percent: 100, free_disk_percent: 0, memory: 0 };

        assert_eq!(Shortage::default().after(memory(1000), disk(0, 1000), &never).bound(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_reserve_that_cannot_be_created_is_not_tried_and_logged_every_second() {
        let log = Log::default();
        let subscriber = tracing_subscriber::fmt().with_ansi(false).with_writer(log.clone()).finish();
        let _logged = tracing::subscriber::set_default(subscriber);
        let missing = tempfile::tempdir().unwrap().path().join("missing");
        let (sender, _receiver) = watch::channel(None);

        tokio::spawn(monitor(missing, watch::channel(ManagerLimits::default()).1, sender));
        tokio::time::sleep(Duration::from_secs(60)).await;

        assert_eq!(log.text().matches("Cannot reserve disk space").count(), 1, "{}", log.text());
    }
}
