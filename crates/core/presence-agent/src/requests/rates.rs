//! The rates that a watcher asks for in the parameters of Event (RFC 6446).

use std::fmt::Write as _;
use std::time::Duration;

use sip::header::Event;

/// The intervals between two NOTIFYs.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Rates {
    pub shortest: Option<Duration>,
    pub longest: Option<Duration>,
}

const MAX_RATE: &str = "max-rate";
const MIN_RATE: &str = "min-rate";
/// A watcher that wants to wait longer for changes waits so long.
const SLOWEST: Duration = Duration::from_secs(3_600);
/// Rates are below 100 (RFC 6446 section 9.2).
const MIN_MILLIS: f64 = 11.0;
/// The shortest interval for unchanged state.
const FASTEST: Duration = Duration::from_secs(30);

impl Rates {
    /// Reads the parameters of Event, in notifications per second.
    pub fn requested(event: &Event<'_>) -> Rates {
        let interval = |name| {
            let rate = event.params.unquoted(name)?.parse::<f64>().ok().filter(|rate| *rate > 0.0)?;
            Some(Duration::from_millis(
                (1_000.0 / rate).round().clamp(MIN_MILLIS, SLOWEST.as_millis() as f64) as u64,
            ))
        };
        Rates {
            shortest: interval(MAX_RATE),
            longest: interval(MIN_RATE).map(|interval| interval.clamp(FASTEST, SLOWEST)),
        }
    }

    /// Raises the maximum rate so that a change can be sent within this many seconds (RFC 6446 section 5.3).
    pub fn within(self, seconds: u32) -> Rates {
        let shortest = self.shortest.map(|interval| interval.min(Duration::from_secs(seconds.max(1).into())));
        // A minimum above the maximum is lowered (section 8).
        Rates { shortest, longest: self.longest.map(|longest| longest.max(shortest.unwrap_or_default())) }
    }

    /// Writes the parameters, with which [`Self::recorded`] reads them.
    pub fn parameters(self) -> String {
        let mut text = String::new();
        for (name, interval) in [(MAX_RATE, self.shortest), (MIN_RATE, self.longest)] {
            if let Some(interval) = interval {
                let millis = interval.as_millis();
                let places = if 10_000_000 % millis == 0 { 4 } else { 10 };
                let _ = write!(text, ";{name}={:.places$}", 1_000.0 / millis as f64);
            }
        }
        text
    }

    pub fn recorded(parameters: &str) -> Rates {
        let event = format!("e{parameters}");
        Event::parse(event.as_bytes()).map_or(Rates::default(), |event| Rates::requested(&event))
    }
}
