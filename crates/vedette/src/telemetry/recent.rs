//! The latest lines of the log, for a support archive. Values are masked before a line is stored.
//!
//! The type of a value decides, so a log statement that is added later is private unless it says otherwise:
//!
//! | value | in the archive |
//! |---|---|
//! | a number or a boolean | stays |
//! | the format string of a statement in our crates | stays; it has no arguments, which `tests/log_messages.rs` checks |
//! | `message = format_args!(...)` in our crates | stays; for a sentence whose values are not private |
//! | a message that is a `String`, or the message of a library | masked |
//! | any other text | masked, unless its field names a part of the service |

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

use crate::config::OWN_MODULES;

const MASK: &str = "…";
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
    "task",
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
    is_own: bool,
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
        let is_own = OWN_MODULES.contains(&module);
        if *metadata.level() == Level::DEBUG && !is_own {
            return;
        }
        let mut time = String::new();
        // Writing to a String cannot fail.
        let _ = SystemTime.format_time(&mut Writer::new(&mut time));
        let mut line = Line {
            text: format!("{time} {} {}:", metadata.level(), metadata.target()),
            target: metadata.target(),
            is_own,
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
        let text = value.to_string();
        // The URI of a server may have a user and a password.
        if is_public && !text.contains('@') {
            self.add(field, text);
        } else if let Some(error) = system_error(&text) {
            self.add(field, format_args!("{MASK} {error}"));
        } else {
            self.add(field, MASK);
        }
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
        if field.name() == "message" && self.is_own {
            self.add(field, format_args!("{value:?}"));
        } else {
            self.add_text(field, format_args!("{value:?}"));
        }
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

/// Returns the error of the system with which a text ends, such as a full disk. Only its number is taken from the text.
fn system_error(text: &str) -> Option<std::io::Error> {
    let (_, number) = text.strip_suffix(')')?.rsplit_once("(os error ")?;
    Some(std::io::Error::from_raw_os_error(number.parse::<u8>().ok()?.into()))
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

        let text = logged(|| debug!(user, manager, upstream, status = 403, "Refused"));

        assert!(text.ends_with(": Refused user=… manager=m2 upstream=… status=403\n"), "{text}");
    }

    #[test]
    fn a_message_that_is_data_or_comes_from_a_library_is_masked() {
        let user = String::from("alice");

        let text = logged(|| {
            warn!(message = format!("Refused {user}"));
            warn!(target: "h2::codec", "A header of alice");
        });

        assert_eq!(text.lines().filter(|line| line.ends_with(": …")).count(), 2, "{text}");
    }

    #[test]
    fn an_error_keeps_only_the_error_of_the_system() {
        let error = format!("cannot write alice.xml: {}", std::io::Error::from_raw_os_error(28));

        let text = logged(|| warn!(%error, "Not stored"));

        assert!(text.ends_with(": Not stored error=… No space left on device (os error 28)\n"), "{text}");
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
