//! Spreads the writing of a large snapshot over time.
//!
//! At full speed a snapshot takes a whole core for seconds. The low priority of its thread counts only within a container or a session, so
//! that thread would delay the other processes of the machine, and use up the CPU share of its own manager.

use std::time::{Duration, Instant};

use bytes::Bytes;

/// About a third of a core.
const BYTES_PER_SECOND: f64 = (32 << 20) as f64;
/// What is written in this time has no pauses, so a small snapshot has none.
const HEAD_START: Duration = Duration::from_secs(1);

/// Returns the same chunks, and blocks its thread between them unless `is_awaited`.
pub fn slowly(
    chunks: impl Iterator<Item = Bytes>,
    is_awaited: impl Fn() -> bool,
) -> impl Iterator<Item = Bytes> {
    let began = Instant::now();
    let mut written = 0;
    chunks.inspect(move |chunk| {
        written += chunk.len() as u64;
        if !is_awaited() {
            std::thread::sleep(pause_after(written, began.elapsed()));
        }
    })
}

fn pause_after(written: u64, elapsed: Duration) -> Duration {
    Duration::from_secs_f64(written as f64 / BYTES_PER_SECOND).saturating_sub(HEAD_START + elapsed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_snapshot_that_is_ahead_of_its_pace_pauses() {
        let pause = |mib: u64, millis| pause_after(mib << 20, Duration::from_millis(millis)).as_millis();

        assert_eq!([pause(30, 0), pause(320, 8_900), pause(320, 20_000)], [0, 100, 0]);
    }

    #[test]
    fn an_awaited_snapshot_has_no_pauses() {
        let chunk = Bytes::from(vec![0; 1 << 20]);

        // With pauses, this terabyte would take nine hours.
        let chunks = slowly(std::iter::repeat_n(chunk, 1 << 20), || true);

        assert_eq!(chunks.count(), 1 << 20);
    }
}
