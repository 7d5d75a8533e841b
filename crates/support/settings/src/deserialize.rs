//! Deserializes a [`Value`] into the types of the settings.
//!
//! The type decides what a text means: `"600"` is 600 for a number, and `0123` stays `0123` for a string. A number for a
//! string is rejected, because its leading zeros may be lost already.
//!
//! A struct with `#[serde(rename = "*")]` on a field passes all keys that it does not know to the struct in that field. Serde's own
//! `flatten` cannot be used: it reads values before their types are known, and loses their lines.
//!
//! A field whose name, or the name of whose struct, has an ending in [`UNITS`] is a duration. It gets `"1h"` as a number in that unit.
//! Likewise a field or a newtype whose name ends in [`BYTES`] is a size, and gets `"20GB"` as a number of bytes.

use std::num::IntErrorKind;
use std::time::Duration;

use notation::{BadInput, TimeUnit};
use reasons::ClauseCode;
use serde::de::value::StringDeserializer;
use serde::de::{DeserializeSeed, Deserializer, Error, IntoDeserializer, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, forward_to_deserialize_any};

use crate::problem::{Problem, ProblemKind, REST, Step, ValueOrigin, quotable};
use crate::value::{Table, Value, ValueSyntax, unquoted};

const BYTES: &str = "_bytes";
const UNITS: [(&str, TimeUnit); 4] = [
    ("_ms", TimeUnit::Milliseconds),
    ("_seconds", TimeUnit::Seconds),
    ("_duration", TimeUnit::Seconds),
    ("_days", TimeUnit::Days),
];

/// Defines methods that do what another one does.
macro_rules! forward {
    ($($method:ident => $to:ident),*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Problem> {
            self.$to(visitor)
        }
    )*};
}

impl<'de> Deserializer<'de> for Value {
    type Error = Problem;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Problem> {
        let Value { kind, origin } = self;
        let kind = match kind {
            ValueSyntax::Unquoted(text) => unquoted::guess(&text, &origin),
            kind => kind,
        };
        let read = match kind {
            ValueSyntax::Text(text) | ValueSyntax::Unquoted(text) => visitor.visit_string(text),
            ValueSyntax::Integer(number) => visitor.visit_i64(number),
            ValueSyntax::Float(number) => visitor.visit_f64(number),
            ValueSyntax::Boolean(boolean) => visitor.visit_bool(boolean),
            ValueSyntax::DateTime => Err(Problem::new("a date or a time stands here: put it in quotes")),
            ValueSyntax::Null => visitor.visit_unit(),
            ValueSyntax::List(values) => visitor.visit_seq(Values::of(values)),
            ValueSyntax::Table(entries) => visitor.visit_map(Entries::of(entries)),
        };
        read.map_err(|problem| problem.at(&origin))
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Problem> {
        let text = match &self.kind {
            ValueSyntax::Text(text) | ValueSyntax::Unquoted(text) => unquoted::text(text),
            ValueSyntax::Integer(number) => number.to_string(),
            _ => return self.deserialize_any(visitor),
        };
        match text.to_ascii_lowercase().as_str() {
            "true" | "yes" | "on" | "1" => visitor.visit_bool(true),
            "false" | "no" | "off" | "0" => visitor.visit_bool(false),
            _ => Err(invalid(&text, "neither true nor false: write one of them").at(&self.origin)),
        }
    }

    fn deserialize_i64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Problem> {
        let read = match &self.kind {
            ValueSyntax::Unquoted(text) if has_zeros(text) && matches!(self.origin, ValueOrigin::Line(_)) => {
                Err(invalid(
                    text,
                    "in octal for some programs that read YAML, and not for others: write it without the 0",
                ))
            }
            ValueSyntax::Text(text) | ValueSyntax::Unquoted(text) => whole_number(&unquoted::text(text)),
            ValueSyntax::Float(number) => match whole(*number) {
                Some(number) => Ok(number),
                None => return self.deserialize_any(visitor),
            },
            _ => return self.deserialize_any(visitor),
        };
        read.and_then(|number| visitor.visit_i64(number)).map_err(|problem| problem.at(&self.origin))
    }

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Problem> {
        let text = match &self.kind {
            ValueSyntax::Text(text) | ValueSyntax::Unquoted(text) => unquoted::text(text),
            _ => return self.deserialize_any(visitor),
        };
        let number = text.parse::<f64>().ok().filter(|number| number.is_finite());
        let number = number.ok_or_else(|| invalid(&text, "not a number: write one such as 0.5"));
        number.and_then(|number| visitor.visit_f64(number)).map_err(|problem| problem.at(&self.origin))
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Problem> {
        let text = match &self.kind {
            ValueSyntax::Text(text) => text.clone(),
            ValueSyntax::Unquoted(text) => unquoted::text(text),
            _ => return self.deserialize_any(visitor),
        };
        let read = visitor.visit_string(text.clone());
        read.map_err(|problem| address(&text, problem).at(&self.origin))
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Problem> {
        match self.kind {
            ValueSyntax::Null => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        mut self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, Problem> {
        if name.ends_with(BYTES) {
            convert_units(&mut self, notation::size)?;
        }
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Problem> {
        let origin = self.origin.clone();
        let read = visitor.visit_seq(Values::of(self.into_list()));
        read.map_err(|problem| problem.at(&origin))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Problem> {
        let origin = self.origin.clone();
        let read = visitor.visit_map(Entries::of(self.into_table()?));
        read.map_err(|problem| problem.at(&origin))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Problem> {
        let origin = self.origin.clone();
        let entries = struct_entries(self, name, fields)?;
        visitor.visit_map(Entries::of(entries)).map_err(|problem| problem.beside(fields).at(&origin))
    }

    /// Variants are compared without case.
    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Problem> {
        let text = match &self.kind {
            ValueSyntax::Text(text) | ValueSyntax::Unquoted(text) => unquoted::text(text),
            other => {
                let reason = format!("{} stands where a word is needed", other.name());
                let kind = if matches!(other, ValueSyntax::Table(_)) {
                    ProblemKind::TableFound
                } else {
                    ProblemKind::Other
                };
                return Err(Problem::of_kind(kind, reason, String::new()).at(&self.origin));
            }
        };
        let known = variants.iter().find(|known| known.eq_ignore_ascii_case(&text));
        let read = match known {
            Some(known) => visitor.visit_enum((*known).into_deserializer()),
            None => Err(Problem::unknown_variant(&text, variants)),
        };
        read.map_err(|problem: Problem| problem.at(&self.origin))
    }

    forward! {
        deserialize_str => deserialize_string, deserialize_char => deserialize_string,
        deserialize_i8 => deserialize_i64, deserialize_i16 => deserialize_i64, deserialize_i32 => deserialize_i64,
        deserialize_u8 => deserialize_i64, deserialize_u16 => deserialize_i64, deserialize_u32 => deserialize_i64,
        deserialize_u64 => deserialize_i64, deserialize_f32 => deserialize_f64
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Problem> {
        self.deserialize_seq(visitor)
    }

    forward_to_deserialize_any! {
        bytes byte_buf unit unit_struct tuple_struct identifier ignored_any
    }
}

/// Reads a whole number of seconds, for `#[serde(deserialize_with)]`.
pub fn seconds<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    u64::deserialize(deserializer).map(Duration::from_secs)
}

/// Reads a whole number of milliseconds, for `#[serde(deserialize_with)]`.
pub fn milliseconds<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    u64::deserialize(deserializer).map(Duration::from_millis)
}

/// Returns the table for the struct `name`, with durations and sizes as numbers, and with other keys below [`REST`].
fn struct_entries(table: Value, name: &str, fields: &'static [&'static str]) -> Result<Table, Problem> {
    let origin = table.origin.clone();
    let mut entries = table.into_table()?;
    if fields.contains(&REST) {
        let is_other = |key: &String, _: &mut Value| key == REST || !fields.contains(&key.as_str());
        let rest = ValueSyntax::Table(entries.extract_if(.., is_other).collect());
        entries.insert(REST.to_owned(), Value::new(rest, &origin));
    }
    for (key, value) in entries.iter_mut().filter(|(key, _)| fields.contains(&key.as_str())) {
        let under_key = |problem: Problem| problem.under(Step::Key(key.clone()));
        if let Some((_, unit)) = UNITS.iter().find(|(ending, _)| key.ends_with(ending) || name == *ending) {
            convert_units(value, |text| notation::duration(text, *unit)).map_err(under_key)?;
        } else if key.ends_with(BYTES) {
            convert_units(value, notation::size).map_err(under_key)?;
        }
    }
    // `Entries` skips null values, so serde does not check their keys.
    let unset = entries
        .iter()
        .find(|(key, value)| value.kind == ValueSyntax::Null && !fields.contains(&key.as_str()));
    if let Some((key, value)) = unset {
        let problem = Problem::unknown_field(key, fields);
        return Err(problem.at(&value.origin).under(Step::Unknown(key.clone())));
    }
    Ok(entries)
}

struct Values(std::iter::Enumerate<std::vec::IntoIter<Value>>);

impl Values {
    fn of(values: Vec<Value>) -> Values {
        Values(values.into_iter().enumerate())
    }
}

impl<'de> SeqAccess<'de> for Values {
    type Error = Problem;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, Problem> {
        let Some((place, value)) = self.0.next() else { return Ok(None) };
        seed.deserialize(value).map(Some).map_err(|problem| problem.under(Step::Item(place)))
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.0.len())
    }
}

struct Entries {
    rest: std::collections::btree_map::IntoIter<String, Value>,
    /// The entry whose key was read.
    current: Option<(String, Value)>,
}

impl Entries {
    fn of(entries: Table) -> Entries {
        Entries { rest: entries.into_iter(), current: None }
    }
}

impl<'de> MapAccess<'de> for Entries {
    type Error = Problem;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, Problem> {
        let Some((key, value)) = self.rest.find(|(_, value)| value.kind != ValueSyntax::Null) else {
            return Ok(None);
        };
        let name: StringDeserializer<Problem> = key.clone().into_deserializer();
        let read = seed
            .deserialize(name)
            .map_err(|problem| problem.at(&value.origin).under(Step::Unknown(key.clone())))?;
        self.current = Some((key, value));
        Ok(Some(read))
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, Problem> {
        let (key, value) = self.current.take().ok_or_else(|| Problem::new("a value without a key"))?;
        let origin = value.origin.clone();
        seed.deserialize(value).map_err(|problem| problem.at(&origin).under(Step::Key(key)))
    }
}

/// Accepts `3600.0`, which spreadsheets and scripts write for 3600, and `1e+06`, which Helm writes for a million. Rejects
/// `3.600`, which may be 3600 or less than 4.
fn whole_number(text: &str) -> Result<i64, Problem> {
    let number = text.trim_suffix(".0");
    match number.parse::<i64>() {
        Ok(number) => return Ok(number),
        Err(error) if *error.kind() == IntErrorKind::PosOverflow => {
            return Err(invalid(text, "too large: write a smaller number"));
        }
        Err(_) => {}
    }
    let with_exponent = text.contains(['e', 'E']).then(|| text.parse().ok()).flatten();
    with_exponent.and_then(whole).ok_or_else(|| invalid(text, "not a whole number: write its digits alone"))
}

/// Returns the integer that a float represents exactly.
fn whole(number: f64) -> Option<i64> {
    (number.fract() == 0.0 && number.abs() < 1e15).then_some(number as i64)
}

/// `010` is 8 in YAML 1.1, and 10 in YAML 1.2.
fn has_zeros(text: &str) -> bool {
    text.len() > 1 && text.starts_with('0') && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Replaces a text with units by the number that `read` returns. A whole number stays, and is read as any other number.
fn convert_units(value: &mut Value, read: impl Fn(&str) -> Result<u64, BadInput>) -> Result<(), Problem> {
    let (ValueSyntax::Text(text) | ValueSyntax::Unquoted(text)) = &value.kind else { return Ok(()) };
    let text = unquoted::text(text);
    if whole_number(&text).is_err() {
        let number = read(&text).map_err(|bad| {
            let shown = quotable(&text).map_or("the text here".to_owned(), |text| format!("{text:?}"));
            let kind =
                if bad.remedy.has(ClauseCode::examples) { ProblemKind::Units } else { ProblemKind::Other };
            Problem::of_kind(kind, bad.fault_of(&shown).to_string(), bad.remedy.to_string()).at(&value.origin)
        })?;
        value.kind = ValueSyntax::Unquoted(number.to_string());
    }
    Ok(())
}

fn invalid(text: &str, what: &str) -> Problem {
    match quotable(text) {
        Some(text) => Problem::new(format!("{text:?} is {what}")),
        None => Problem::new(format!("the text here is {what}")),
    }
}

/// Adds the remedy to the standard library's error about a socket address.
fn address(text: &str, problem: Problem) -> Problem {
    match problem.to_string().as_str() {
        "invalid socket address syntax" => {
            invalid(text, "not an address with a port: write it as 127.0.0.1:5060 or [::1]:5060")
        }
        _ => problem,
    }
}

#[cfg(test)]
mod tests;
