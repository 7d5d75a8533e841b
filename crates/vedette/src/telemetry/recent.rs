//! The latest lines of the log, for a support archive. Values are masked before a line is stored.

use std::collections::VecDeque;
use std::fmt::{self, Debug};
use std::sync::Arc;

use parking_lot::Mutex;
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};
use tracing_subscriber::layer::Context;

use super::masking::masked;
use crate::config::OWN_MODULES;

/// For each level, so that refused requests and debug lines displace no warning.
const MAX_LINES: usize = 500;
const MAX_LINE_BYTES: usize = 600;
/// `trace` has a line for each message, and is not kept.
const LEVELS: [Level; 4] = [Level::ERROR, Level::WARN, Level::INFO, Level::DEBUG];
/// The fields that name a part of the service or its settings. Their values stay, as do numbers and booleans.
const PUBLIC_FIELDS: &[&str] = &[
    "cluster",
    "commit",
    "connector",
    "dispatcher",
    "group",
    "listen",
    "listeners",
    "manager",
    "managers",
    "node",
    "settings",
    "upstream",
    "version",
];
/// Fields that are public only in these modules. Elsewhere a phone may choose their values.
const PUBLIC_IN_MODULE: [(&str, &str); 4] = [
    ("subscription_manager::links::dispatchers", "peer"),
    ("office_services::links::integrations", "domain"),
    ("office_services::links::pbxs", "domain"),
    ("subscription_manager::links::peers", "peer"),
];
/// This crate does not decode the commands that it replicates, so its values stay too.
const PUBLIC_TARGET: &str = "cluster::";

/// Clones share their lines.
#[derive(Clone, Default)]
pub struct RecentLog(Arc<Mutex<[VecDeque<String>; LEVELS.len()]>>);

struct Line {
    text: String,
    target: &'static str,
}

impl RecentLog {
    /// Returns the lines, oldest first.
    pub fn text(&self) -> String {
        let mut lines: Vec<String> = self.0.lock().iter().flatten().cloned().collect();
        // Each line begins with its time.
        lines.sort();
        lines.concat()
    }
}

impl<S: Subscriber> Layer<S> for RecentLog {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let metadata = event.metadata();
        let Some(level) = LEVELS.iter().position(|level| level == metadata.level()) else { return };
        // The debug lines of HTTP/2 alone would displace all others within a second.
        let module = metadata.target().split(':').next().unwrap_or_default();
        if *metadata.level() == Level::DEBUG && !OWN_MODULES.contains(&module) {
            return;
        }
        let mut time = String::new();
        // Writing to a String cannot fail.
        let _ = SystemTime.format_time(&mut Writer::new(&mut time));
        let mut line = Line {
            text: format!("{time} {} {}:", metadata.level(), metadata.target()),
            target: metadata.target(),
        };
        event.record(&mut line);
        let kept = line.text.char_indices().take_while(|(at, _)| *at < MAX_LINE_BYTES);
        let text = kept.map(|(_, char)| if char.is_control() { ' ' } else { char }).chain(['\n']).collect();

        let mut levels = self.0.lock();
        if levels[level].len() == MAX_LINES {
            levels[level].pop_front();
        }
        levels[level].push_back(text);
    }
}

impl Line {
    fn add_text(&mut self, field: &Field, value: fmt::Arguments<'_>) {
        let is_public = self.target.starts_with(PUBLIC_TARGET)
            || PUBLIC_IN_MODULE.contains(&(self.target, field.name()))
            || PUBLIC_FIELDS.contains(&field.name());
        // The URI of a server may have a user and a password.
        let public = is_public.then(|| value.to_string()).filter(|text| !text.contains('@'));
        self.add(field, public.unwrap_or_else(|| masked(value)));
    }

    fn add(&mut self, field: &Field, value: impl fmt::Display) {
        self.text += &match field.name() {
            "message" => format!(" {value}"),
            name => format!(" {name}={value}"),
        };
    }
}

impl Visit for Line {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.add_text(field, format_args!("{value:?}"));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.add_text(field, format_args!("{value}"));
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.add(field, value);
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.add(field, value);
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.add(field, value);
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.add(field, value);
    }
}

#[cfg(test)]
mod tests {
    use tracing::{debug, warn};
    use tracing_subscriber::layer::SubscriberExt;

    use super::*;

    #[test]
    fn a_line_keeps_its_words_its_numbers_and_the_parts_of_the_service() {
        let [user, manager, upstream] =
            std::hint::black_box(["alice", "m2", "trunk:pw@pbx.test"].map(String::from));

        let text = logged(|| debug!(user, manager, upstream, status = 403, "Refused {user}"));

        assert!(text.ends_with(": Refused … user=… manager=m2 upstream=… status=403\n"), "{text}");
    }

    #[test]
    fn debug_lines_displace_no_warning() {
        let text = logged(|| {
            warn!("The disk is full");
            (0..=MAX_LINES).for_each(|number| debug!(number));
            debug!(target: "h2::codec", "A frame");
        });

        assert_eq!(text.lines().count(), MAX_LINES + 1);
        assert!(!text.contains("A frame"));
        assert!(text.contains("The disk is full") && !text.contains("number=0\n"));
    }

    fn logged(log: impl FnOnce()) -> String {
        let recent = RecentLog::default();
        tracing::subscriber::with_default(tracing_subscriber::registry().with(recent.clone()), log);
        recent.text()
    }
}
