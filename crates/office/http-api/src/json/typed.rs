//! Accepts the JSON types that people and programs write: a number may be `3600`, `3600.0` (spreadsheets, floats) or
//! `"3600"` (forms, shell variables), and a list of one text may be that text.

use notation::{TimeUnit, whole_number};
use serde::de::{Error, Unexpected};
use serde::{Deserialize, Deserializer};
use serde_json::Value;

/// A number of seconds, or a duration with units.
pub fn seconds<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    let text = read(deserializer, "a duration such as 3600 or \"1h\"", |value| match value {
        Value::Number(number) => Some(number.to_string()),
        Value::String(text) => Some(text.clone()),
        _ => None,
    })?;
    notation::duration(&text, TimeUnit::Seconds).map_err(D::Error::custom)
}

/// A list of texts, or one text. A number is converted to its digits.
pub fn texts<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    read(deserializer, "a text or a list of texts", |value| match value {
        Value::Array(values) => values.iter().map(text).collect(),
        value => text(value).map(|text| vec![text]),
    })
}

/// As [`texts`], for a field that may be absent.
pub fn given_texts<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Vec<String>>, D::Error> {
    texts(deserializer).map(Some)
}

/// A number.
pub fn real<'de, D: Deserializer<'de>>(deserializer: D) -> Result<f64, D::Error> {
    read(deserializer, "a number", |value| match value {
        Value::Number(number) => number.as_f64(),
        Value::String(text) => text.trim().parse().ok(),
        _ => None,
    })
}

/// A text that mostly has digits, such as a dialled number. A number is converted to its digits.
pub fn digits<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    read(deserializer, "a text of digits", text)
}

fn text(value: &Value) -> Option<String> {
    match value {
        Value::Number(number) => whole_number(&number.to_string()).map(|number| number.to_string()),
        Value::String(text) => Some(text.clone()),
        _ => None,
    }
}

fn read<'de, D: Deserializer<'de>, T>(
    deserializer: D,
    expected: &str,
    read: impl Fn(&Value) -> Option<T>,
) -> Result<T, D::Error> {
    let value = Value::deserialize(deserializer)?;
    read(&value).ok_or_else(|| {
        let unexpected = match &value {
            Value::Null => Unexpected::Unit,
            Value::Bool(value) => Unexpected::Bool(*value),
            Value::Number(number) => Unexpected::Other(&number.to_string()),
            Value::String(text) => Unexpected::Str(text),
            Value::Array(_) => Unexpected::Seq,
            Value::Object(_) => Unexpected::Map,
        };
        D::Error::invalid_value(unexpected, &expected)
    })
}
