//! A node's estimate of the log time: the last time received from a leader plus the monotonic time since. Before the
//! first one, the wall clock.

#[derive(Clone, Debug, Default)]
pub struct LogClock {
    /// The largest stamp seen in the log.
    floor: u64,
    /// The received log time, and when.
    received: Option<(u64, u64)>,
}

impl LogClock {
    pub fn raise_floor(&mut self, stamp: u64) {
        self.floor = self.floor.max(stamp);
    }

    pub fn observe(&mut self, stamp: u64, now: u64) {
        if self.running(now).is_none_or(|own| own < stamp) {
            self.received = Some((stamp, now));
        }
    }

    pub fn stamp(&mut self, now: u64, wall: u64) -> u64 {
        let stamp = self.estimate(now, wall);
        self.observe(stamp, now);
        self.floor = stamp;
        stamp
    }

    pub fn estimate(&self, now: u64, wall: u64) -> u64 {
        self.running(now).unwrap_or(wall).max(self.floor)
    }

    /// Returns the log time; `None` if none was received since the start.
    pub fn running(&self, now: u64) -> Option<u64> {
        self.received.map(|(stamp, at)| stamp + (now - at))
    }
}
