//! The counters of a run, as a table and a verdict for scripts.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, Instant};

use sip::Message;

use crate::probe::Refused;
use crate::watcher::Notified;

/// The counters of all phones over all rounds.
#[derive(Clone, Debug, Default)]
pub struct Tally {
    pub published: u64,
    pub subscribed: u64,
    pub registered: u64,
    pub retransmitted: u64,
    accepted: u64,
    repeats: u64,
    stale: u64,
    unknown_dialogs: u64,
    /// Requests answered 503.
    deferred: u64,
    pub not_sip: u64,
    // The following must stay 0.
    pub unanswered: u64,
    pub lost_tags: u64,
    pub lost_bindings: u64,
    /// Accepted NOTIFYs with a state older than the last.
    pub outdated: u64,
    refused: BTreeMap<(&'static str, u16), u64>,
}

/// The role of a subscription's owner at the time of the fault.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Owner {
    FailedLeader,
    FailedFollower,
    Other,
}

/// The times from a fault to the first NOTIFY with a state published after it.
#[derive(Default)]
pub struct Waits {
    waited: Vec<Duration>,
    /// Watchers notified only after the manager was restarted.
    until_back: usize,
    /// Watchers not notified at all.
    never: usize,
}

#[derive(Default)]
pub struct Report {
    pub title: String,
    /// Runs without faults (`steps`): a 503 counts as a loss, and no times are measured.
    pub strict: bool,
    pub waits: BTreeMap<Owner, Waits>,
    /// The time that `local.sh` took for each fault; `waits` include it.
    pub script: Vec<Duration>,
    pub tally: Tally,
    /// Refreshes that a manager refused.
    pub bad_tags: BTreeMap<Refused, usize>,
    pub good_tags: usize,
    /// Watchers without the newest state after a round.
    pub behind: usize,
    /// Dialogs that the server ended or answered 481.
    pub lost_dialogs: usize,
    /// Watchers and registrants whose refresh did not succeed in time.
    pub not_refreshed: usize,
    /// Why the run was aborted.
    pub aborted: Option<String>,
    pub disk: Vec<Duration>,
}

/// The pause after a refusal without Retry-After.
const PAUSE: Duration = Duration::from_secs(2);
/// Number and size in bytes of the writes that measure the disk.
const SYNCS: usize = 500;
const BLOCK: usize = 4096;

impl Tally {
    pub fn notified(&mut self, notified: Notified) {
        *match notified {
            Notified::Accepted => &mut self.accepted,
            Notified::Repeat => &mut self.repeats,
            Notified::Stale => &mut self.stale,
            Notified::UnknownDialog => &mut self.unknown_dialogs,
        } += 1;
    }

    /// Counts a refused or unanswered request. Returns the pause before the next try.
    pub fn record_failure(&mut self, method: &'static str, answer: Option<&Message>) -> Duration {
        let Some(answer) = answer else {
            self.unanswered += 1;
            return Duration::ZERO;
        };
        match answer.status().unwrap_or_default() {
            503 => self.deferred += 1,
            // The publisher decides whether this is a loss.
            412 => {}
            status => *self.refused.entry((method, status)).or_default() += 1,
        }
        answer.retry_after().map_or(PAUSE, |seconds| Duration::from_secs(seconds.into()))
    }
}

impl Waits {
    /// `back`: the time from the fault to the restart of the manager.
    pub fn add(&mut self, waited: Option<Duration>, back: Duration) {
        match waited {
            Some(waited) => {
                self.waited.push(waited);
                self.until_back += usize::from(waited > back);
            }
            None => self.never += 1,
        }
    }
}

impl Report {
    pub fn lost_anything(&self) -> bool {
        let Tally { unanswered, lost_tags, lost_bindings, outdated, refused, deferred, .. } = &self.tally;
        let counts = [self.behind, self.lost_dialogs, self.not_refreshed, self.bad_tags.len(), refused.len()];
        self.aborted.is_some()
            || counts.into_iter().any(|count| count > 0)
            || [unanswered, lost_tags, lost_bindings, outdated].into_iter().any(|count| *count > 0)
            || self.strict && *deferred > 0
            || self.waits.values().any(|waits| waits.never > 0)
    }

    pub fn verdict(&self) -> &'static str {
        if self.lost_anything() { "SOMETHING WAS LOST" } else { "nothing was lost" }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "\n{}\n", self.title)?;
        if !self.strict {
            self.write_times(f)?;
        }
        self.write_counts(f)?;
        if let Some(why) = &self.aborted {
            writeln!(f, "aborted: {why}")?;
        }
        writeln!(f, "\nverdict: {}", self.verdict())
    }
}

impl Report {
    fn write_times(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let heads = ["count", "p50", "p99", "max", "on restart", "never"];
        write!(f, "{:<42}{:>8}", "ms from a fault to the next NOTIFY", heads[0])?;
        heads[1..].iter().try_for_each(|head| write!(f, "{head:>11}"))?;
        writeln!(f)?;
        for (owner, waits) in &self.waits {
            let Waits { waited, until_back, never } = waits;
            write!(f, "{:<42}{:>8}{}", owner.text(), waited.len() + never, Spread(waited))?;
            writeln!(f, "{until_back:>11}{never:>11}")?;
        }
        for (name, times) in [
            ("  time of the script, included above", &self.script),
            ("write + fdatasync of 4 KiB", &self.disk),
        ] {
            writeln!(f, "{name:<42}{:>8}{}", times.len(), Spread(times))?;
        }
        writeln!(f)
    }

    fn write_counts(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let tally = &self.tally;
        let bad_tags: Vec<_> = self.bad_tags.iter().collect();
        let refused: Vec<_> = tally.refused.iter().collect();
        let lines = [
            ("entity-tags refreshed at a manager", self.good_tags as u64, format!("refused {bad_tags:?}")),
            ("PUBLISHes answered 200", tally.published, format!("tags lost {}", tally.lost_tags)),
            (
                "SUBSCRIBEs answered 200",
                tally.subscribed,
                format!("refreshes refused {}", self.not_refreshed),
            ),
            ("REGISTERs answered 200", tally.registered, format!("bindings lost {}", tally.lost_bindings)),
            ("NOTIFYs accepted", tally.accepted, format!("with an older state {}", tally.outdated)),
            ("  refused with 500 for their CSeq", tally.stale, format!("with 481 {}", tally.unknown_dialogs)),
            ("  repeated", tally.repeats, format!("requests repeated {}", tally.retransmitted)),
            ("requests without an answer", tally.unanswered, format!("refused {refused:?}")),
            (
                "  answered 503, then repeated",
                tally.deferred,
                format!("malformed messages {}", tally.not_sip),
            ),
            (
                "watchers without the final state",
                self.behind as u64,
                format!("dialogs lost {}", self.lost_dialogs),
            ),
        ];
        lines.iter().try_for_each(|(what, count, also)| writeln!(f, "{what:<42}{count:>8}   {also}"))
    }
}

impl Owner {
    fn text(self) -> &'static str {
        match self {
            Owner::FailedLeader => "  to watchers of the failed leader",
            Owner::FailedFollower => "  to watchers of the failed follower",
            Owner::Other => "  to watchers of other managers",
        }
    }
}

/// Displays p50, p99 and the maximum in milliseconds.
struct Spread<'a>(&'a [Duration]);

impl fmt::Display for Spread<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut sorted = self.0.to_vec();
        sorted.sort_unstable();
        for part in [0.5, 0.99, 1.0] {
            let rank = (sorted.len() as f64 * part).ceil() as usize;
            match sorted.get(rank.saturating_sub(1)) {
                Some(duration) => write!(f, "{:>11.1}", duration.as_secs_f64() * 1e3)?,
                None => write!(f, "{:>11}", "-")?,
            }
        }
        Ok(())
    }
}

/// Measures writes of 4 KiB with fdatasync in `dir`.
pub fn disk(dir: &Path) -> io::Result<Vec<Duration>> {
    let path = dir.join("fdatasync");
    let mut file = File::create(&path)?;
    let times = (0..SYNCS).map(|_| {
        let begin = Instant::now();
        file.write_all(&[0x5a; BLOCK])?;
        file.sync_data()?;
        Ok(begin.elapsed())
    });
    let times = times.collect();
    std::fs::remove_file(&path)?;
    times
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_taken_by_rank() {
        let hundred: Vec<_> = (1..=100).rev().map(Duration::from_millis).collect();

        assert_eq!(Spread(&hundred).to_string(), "       50.0       99.0      100.0");
        assert_eq!(Spread(&[]).to_string(), "          -          -          -");
    }

    #[test]
    fn watchers_notified_only_after_the_restart_are_counted_separately() {
        let (mut waits, back) = (Waits::default(), Duration::from_secs(10));

        for waited in [Some(1), Some(11), None] {
            waits.add(waited.map(Duration::from_secs), back);
        }

        assert_eq!((waits.waited.len(), waits.until_back, waits.never), (2, 1, 1));
    }
}
