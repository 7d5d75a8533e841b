//! A graph of the last hour, as the path of an SVG.
//!
//! The path is in a box of one unit for each sample and 100 units of height, which the page stretches. The labels are HTML, so
//! they keep their size.

use std::collections::BTreeMap;
use std::fmt::Write;

use proto::v1::VitalsSample;

/// As in `admin.proto`.
const SAMPLE_SECONDS: u64 = 10;
const SAMPLES: u64 = 360;

pub struct Graph {
    pub title: &'static str,
    /// A step for each sample. Samples without a value are gaps.
    pub line: String,
    /// The label of the upper edge.
    pub top: String,
    /// The values in words, for all readers.
    pub summary: String,
    /// Every value above 0 is a fault.
    pub is_bad: bool,
}

/// What a graph shows of a sample.
#[derive(Clone, Copy)]
pub enum Unit {
    PerSecond(fn(&VitalsSample) -> u64),
    /// The function returns a sum of microseconds, and the number of its terms.
    MeanTime(fn(&VitalsSample) -> (u64, u64)),
}

impl Graph {
    /// `now` is in seconds since 1970. The sample that is not complete is left out.
    pub fn new(title: &'static str, unit: Unit, samples: &[VitalsSample], now: u64) -> Graph {
        let end = now / SAMPLE_SECONDS;
        let place = |sample: &VitalsSample| {
            let age = end.checked_sub(sample.at / SAMPLE_SECONDS).filter(|age| *age > 0)?;
            SAMPLES.checked_sub(age)
        };
        let values: Vec<_> =
            samples.iter().filter_map(|sample| Some((place(sample)?, unit.of(sample)?))).collect();
        let highest = values.iter().map(|(_, value)| *value).fold(0.0, f64::max);
        let (top, mut line, mut next) = (round_above(highest), String::new(), None);
        for (x, value) in &values {
            let y = 100.0 - value / top * 100.0;
            // Writing to a string cannot fail.
            let _ = if next == Some(*x) { write!(line, "V{y:.1}h1") } else { write!(line, "M{x} {y:.1}h1") };
            next = Some(x + 1);
        }
        let summary = match values.last() {
            Some((_, last)) => format!("Last {}, highest {}", unit.text(*last), unit.text(highest)),
            None => "No values yet".to_owned(),
        };
        Graph { title, line, top: unit.text(top), summary, is_bad: false }
    }
}

/// Adds the samples of several managers that begin at the same time. Returns the oldest sample first.
pub fn summed<'s>(samples: impl Iterator<Item = &'s VitalsSample>) -> Vec<VitalsSample> {
    let mut sums = BTreeMap::new();
    for one in samples {
        let sum = sums.entry(one.at).or_insert(VitalsSample { at: one.at, ..VitalsSample::default() });
        for (sum, count) in [
            (&mut sum.responses, one.responses),
            (&mut sum.refusals, one.refusals),
            (&mut sum.notifies, one.notifies),
            (&mut sum.changes, one.changes),
            (&mut sum.change_microseconds, one.change_microseconds),
            (&mut sum.commits, one.commits),
            (&mut sum.commit_microseconds, one.commit_microseconds),
        ] {
            *sum = sum.saturating_add(count);
        }
    }
    sums.into_values().collect()
}

impl Unit {
    fn of(self, sample: &VitalsSample) -> Option<f64> {
        match self {
            Unit::PerSecond(count) => Some(count(sample) as f64 / SAMPLE_SECONDS as f64),
            Unit::MeanTime(sum) => {
                let (microseconds, count) = sum(sample);
                (count > 0).then(|| microseconds as f64 / count as f64 / 1_000.0)
            }
        }
    }

    fn text(self, value: f64) -> String {
        let decimals = usize::from(value < 10.0 && value.fract() != 0.0);
        format!("{value:.decimals$}{}", if matches!(self, Unit::PerSecond(_)) { "/s" } else { " ms" })
    }
}

/// Returns the least of 1, 2, 5, 10, 20 and so on that is above a value.
fn round_above(value: f64) -> f64 {
    let steps = (0..20).flat_map(|power| [1.0, 2.0, 5.0].map(|step| step * 10_f64.powi(power)));
    steps.into_iter().find(|step| *step > value).unwrap_or(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_graph_adds_the_managers_and_has_gaps_where_no_sample_is() {
        let sample = |(at, responses)| VitalsSample { at, responses, ..VitalsSample::default() };
        let samples = [(0, 999), (3_960, 10), (3_960, 30), (3_970, 0), (3_990, 25), (4_000, 999)].map(sample);

        let graph =
            Graph::new("", Unit::PerSecond(|sample| sample.responses), &summed(samples.iter()), 4_005);

        assert_eq!(graph.line, "M356 20.0h1V100.0h1M359 50.0h1");
        assert_eq!((&*graph.top, &*graph.summary), ("5/s", "Last 2.5/s, highest 4/s"));
    }
}
