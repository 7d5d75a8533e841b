//! Accepts the JSON types that people and programs write: a number may be `3600`, `3600.0` (spreadsheets, floats) or
//! `"3600"` (forms, shell variables).

use serde::de::{Error, Unexpected};
use serde::{Deserialize, Deserializer};
use serde_json::{Number, Value};

/// Larger floats do not represent all integers.
const LARGEST: f64 = 9_007_199_254_740_991.0;

/// An integer from 0.
pub fn whole<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    read(deserializer, "a whole number from 0 on", |value| match value {
        Value::Number(number) => integer(number),
        Value::String(text) => whole_in(text),
        _ => None,
    })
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
    read(deserializer, "a text of digits", |value| match value {
        Value::Number(number) => integer(number).map(|number| number.to_string()),
        Value::String(text) => Some(text.clone()),
        _ => None,
    })
}

/// Parses an integer from 0: `3600` or `3600.0`.
pub fn whole_in(text: &str) -> Option<u64> {
    let text = text.trim();
    text.parse().ok().or_else(|| whole_of(text.parse().ok()?))
}

fn integer(number: &Number) -> Option<u64> {
    number.as_u64().or_else(|| whole_of(number.as_f64()?))
}

fn whole_of(number: f64) -> Option<u64> {
    ((0.0..=LARGEST).contains(&number) && number.fract() == 0.0).then_some(number as u64)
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
