//! Logs as one JSON object per line: `timestamp`, `level`, `target`, `message`, and the fields of the event.

use std::fmt::{self, Debug, Write};

use serde_json::Value;
use tracing::field::{Field, Visit};
use tracing::{Event, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

pub struct Json;

/// The first keys of each object. A field with one of these names gets an underscore as suffix.
const OWN: [&str; 4] = ["timestamp", "level", "target", "message"];

impl<S, N> FormatEvent<S, N> for Json
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        _: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let (mut timestamp, mut fields) = (String::new(), Fields::default());
        SystemTime.format_time(&mut Writer::new(&mut timestamp))?;
        event.record(&mut fields);
        let metadata = event.metadata();
        let own = [timestamp, metadata.level().to_string(), metadata.target().to_owned(), fields.message];
        writer.write_char('{')?;
        for (name, text) in OWN.into_iter().zip(own) {
            write!(writer, "\"{name}\":{}{}", Value::from(text), if name == "message" { "" } else { "," })?;
        }
        writer.write_str(&fields.others)?;
        writer.write_str("}\n")
    }
}

#[derive(Default)]
struct Fields {
    message: String,
    /// As JSON, each with a comma before it.
    others: String,
}

impl Fields {
    fn add(&mut self, field: &Field, value: Value) {
        let name = field.name();
        match value {
            Value::String(text) if name == "message" => self.message = text,
            value => {
                let suffix = if OWN.contains(&name) { "_" } else { "" };
                // Writing to a String cannot fail.
                let _ = write!(self.others, ",{}:{value}", Value::from(format!("{name}{suffix}")));
            }
        }
    }
}

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.add(field, format!("{value:?}").into());
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.add(field, value.into());
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.add(field, value.into());
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.add(field, value.into());
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.add(field, value.into());
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.add(field, value.into());
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::sync::{Arc, Mutex};

    use tracing::{info, warn};

    use super::*;

    #[derive(Clone, Default)]
    struct Lines(Arc<Mutex<Vec<u8>>>);

    impl Write for Lines {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0.lock().unwrap().write(bytes)
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn each_event_is_an_object_with_its_fields_as_values() {
        let lines = Lines::default();
        let writer = lines.clone();
        let log = tracing_subscriber::fmt().event_format(Json).with_writer(move || writer.clone()).finish();

        tracing::subscriber::with_default(log, || {
            let address: std::net::SocketAddr = "[::1]:5060".parse().unwrap();
            info!(target: "here", %address, count = 3, ratio = 0.5, done = true, name = "a \"b\"\n", "It {} here", "is");
            warn!(level = 2, odd = f64::NAN);
        });

        let text = String::from_utf8(lines.0.lock().unwrap().clone()).unwrap();
        let lines: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).expect(line)).collect();
        let expected = serde_json::json!({
            "timestamp": lines[0]["timestamp"], "level": "INFO", "target": "here", "message": "It is here",
            "address": "[::1]:5060", "count": 3, "ratio": 0.5, "done": true, "name": "a \"b\"\n",
        });
        assert_eq!(lines[0], expected);
        assert!(lines[0]["timestamp"].as_str().unwrap().ends_with('Z'));
        assert_eq!(
            (&lines[1]["level"], &lines[1]["level_"], &lines[1]["odd"]),
            (&"WARN".into(), &2.into(), &Value::Null)
        );
    }
}
