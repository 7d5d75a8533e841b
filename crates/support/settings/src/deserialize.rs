//! Deserializes a [`Value`] into the types of the settings.
//!
//! The type decides what a text means: `"600"` is 600 for a number, and `0123` stays `0123` for a string. A number for a
//! string is rejected, because its leading zeros may be lost already.
//!
//! A struct with `#[serde(rename = "*")]` on a field passes all keys that it does not know to the struct in that field. Serde's own
//! `flatten` cannot be used: it reads values before their types are known, and loses their lines.

use std::time::Duration;

use serde::de::value::StringDeserializer;
use serde::de::{DeserializeSeed, Deserializer, Error, IntoDeserializer, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, forward_to_deserialize_any};

use crate::problem::{Problem, REST, Step, quotable};
use crate::unquoted;
use crate::value::{Kind, Origin, Table, Value};

impl<'de> IntoDeserializer<'de, Problem> for Value {
    type Deserializer = Value;

    fn into_deserializer(self) -> Value {
        self
    }
}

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
            Kind::Unquoted(text) => unquoted::guess(&text, &origin),
            kind => kind,
        };
        let read = match kind {
            Kind::Text(text) | Kind::Unquoted(text) => visitor.visit_string(text),
            Kind::Integer(number) => visitor.visit_i64(number),
            Kind::Float(number) => visitor.visit_f64(number),
            Kind::Boolean(boolean) => visitor.visit_bool(boolean),
            Kind::DateTime => Err(Problem::new("a date or a time stands here: put it in quotes")),
            Kind::Null => visitor.visit_unit(),
            Kind::List(values) => visitor.visit_seq(Values::of(values)),
            Kind::Table(entries) => visitor.visit_map(Entries::of(entries)),
        };
        read.map_err(|problem| problem.at(&origin))
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Problem> {
        let text = match &self.kind {
            Kind::Text(text) | Kind::Unquoted(text) => unquoted::text(text),
            Kind::Integer(number) => number.to_string(),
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
            Kind::Unquoted(text) if has_zeros(text) && matches!(self.origin, Origin::Line(_)) => {
                Err(invalid(
                    text,
                    "in octal for some programs that read YAML, and not for others: write it without the 0",
                ))
            }
            Kind::Text(text) | Kind::Unquoted(text) => whole_number(&unquoted::text(text)),
            Kind::Float(number) => match whole(*number) {
                Some(number) => Ok(number),
                None => return self.deserialize_any(visitor),
            },
            _ => return self.deserialize_any(visitor),
        };
        read.and_then(|number| visitor.visit_i64(number)).map_err(|problem| problem.at(&self.origin))
    }

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Problem> {
        let text = match &self.kind {
            Kind::Text(text) | Kind::Unquoted(text) => unquoted::text(text),
            _ => return self.deserialize_any(visitor),
        };
        let number = text.parse::<f64>().ok().filter(|number| number.is_finite());
        let number = number.ok_or_else(|| invalid(&text, "not a number: write one such as 0.5"));
        number.and_then(|number| visitor.visit_f64(number)).map_err(|problem| problem.at(&self.origin))
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Problem> {
        let text = match &self.kind {
            Kind::Text(text) => text.clone(),
            Kind::Unquoted(text) => unquoted::text(text),
            _ => return self.deserialize_any(visitor),
        };
        let read = visitor.visit_string(text.clone());
        read.map_err(|problem| address(&text, problem).at(&self.origin))
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Problem> {
        match self.kind {
            Kind::Null => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Problem> {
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
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Problem> {
        let origin = self.origin.clone();
        let mut entries = self.into_table()?;
        if fields.contains(&REST) {
            let is_other = |key: &String, _: &mut Value| key == REST || !fields.contains(&key.as_str());
            let rest = Kind::Table(entries.extract_if(.., is_other).collect());
            entries.insert(REST.to_owned(), Value::new(rest, &origin));
        }
        // `Entries` skips null values, so serde does not check their keys.
        let unset =
            entries.iter().find(|(key, value)| value.kind == Kind::Null && !fields.contains(&key.as_str()));
        if let Some((key, value)) = unset {
            let problem = Problem::unknown_field(key, fields);
            return Err(problem.at(&value.origin).under(Step::Unknown(key.clone())));
        }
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
            Kind::Text(text) | Kind::Unquoted(text) => unquoted::text(text),
            other => {
                let reason = format!("{} stands where a word is needed", other.name());
                return Err(Problem::new(reason).at(&self.origin));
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
        let Some((key, value)) = self.rest.find(|(_, value)| value.kind != Kind::Null) else {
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
    let number = text.strip_suffix(".0").unwrap_or(text);
    if let Ok(number) = number.parse() {
        return Ok(number);
    }
    let with_exponent = text.contains(['e', 'E']).then(|| text.parse().ok()).flatten();
    match with_exponent.and_then(whole) {
        Some(number) => Ok(number),
        None => Err(match in_milliseconds(text) {
            Some(milliseconds) => Problem::time(text, milliseconds),
            None => invalid(text, "not a whole number: write its digits alone"),
        }),
    }
}

/// Returns the integer that a float represents exactly.
fn whole(number: f64) -> Option<i64> {
    (number.fract() == 0.0 && number.abs() < 1e15).then_some(number as i64)
}

/// `010` is 8 in YAML 1.1, and 10 in YAML 1.2.
fn has_zeros(text: &str) -> bool {
    text.len() > 1 && text.starts_with('0') && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Converts a number with a unit of time.
fn in_milliseconds(text: &str) -> Option<u64> {
    let digits = text.find(|char: char| !char.is_ascii_digit())?;
    let (number, unit) = text.split_at(digits);
    let unit = match unit.trim().to_ascii_lowercase().as_str() {
        "ms" => 1,
        "s" | "sec" | "secs" | "second" | "seconds" => 1_000,
        "m" | "min" | "mins" | "minute" | "minutes" => 60_000,
        "h" | "hour" | "hours" => 3_600_000,
        "d" | "day" | "days" => 86_400_000,
        _ => return None,
    };
    number.parse::<u64>().ok()?.checked_mul(unit)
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
mod tests {
    use std::collections::BTreeMap;
    use std::net::SocketAddr;

    use proptest::prelude::*;

    use super::*;
    use crate::{Origin, toml};

    #[derive(Debug, Default, PartialEq, Deserialize)]
    #[serde(deny_unknown_fields, default)]
    struct Settings {
        token: Option<String>,
        names: Vec<String>,
        seconds: u32,
        wait_ms: u64,
        keep_days: u32,
        rate: f64,
        open: Option<bool>,
        listen: Vec<SocketAddr>,
        mode: Mode,
        inner: BTreeMap<String, Settings>,
        members: Vec<Member>,
    }

    #[derive(Debug, Default, PartialEq, Deserialize)]
    #[serde(rename_all = "lowercase")]
    enum Mode {
        #[default]
        Closed,
        Open,
    }

    #[derive(Debug, PartialEq, Deserialize)]
    struct Member {
        name: String,
    }

    /// From a variable of that name.
    fn typed(key: &str, text: &str) -> Result<Settings, String> {
        Settings::deserialize(Value::nested(&[key], text, &format!("VARIABLE_{key}")))
            .map_err(|problem| problem.in_file("settings.toml"))
    }

    fn file(text: &str) -> Result<Settings, String> {
        let read = toml(text).and_then(Settings::deserialize);
        read.map_err(|problem| problem.in_file("settings.toml"))
    }

    #[test]
    fn the_type_of_a_setting_decides_what_a_text_means() {
        let strings = |names: &[&str]| names.iter().map(ToString::to_string).collect::<Vec<_>>();

        assert_eq!(typed("token", "0123456789012345").unwrap().token.unwrap(), "0123456789012345");
        assert_eq!(typed("token", " \"with \\\"quotes\\\" \" ").unwrap().token.unwrap(), "with \"quotes\" ");
        assert_eq!(typed("token", "[a{b,c").unwrap().token.unwrap(), "[a{b,c");
        for list in ["a.test,b.test", "a.test, b.test,", "[a.test, b.test]", "[\"a.test\", 'b.test',]"] {
            assert_eq!(typed("names", list).unwrap().names, strings(&["a.test", "b.test"]), "{list}");
        }
        assert_eq!(typed("names", "a.test").unwrap().names, strings(&["a.test"]));
        assert_eq!(typed("seconds", "3600.0").unwrap().seconds, 3600);
        assert_eq!(typed("rate", "0.5").unwrap().rate, 0.5);
        assert_eq!(typed("open", "True").unwrap().open, Some(true));
        assert_eq!(typed("mode", "OPEN").unwrap().mode, Mode::Open);
        assert_eq!(typed("listen", "[::1]:5060,127.0.0.1:5060").unwrap().listen.len(), 2);
        assert_eq!(typed("inner", "{a={seconds=7}}").unwrap().inner["a"].seconds, 7);
        assert_eq!(typed("members", "[{name=m-1},{name=\"m,2\"}]").unwrap().members[1].name, "m,2");
    }

    #[test]
    fn a_file_may_put_numbers_and_single_values_as_people_do() {
        let read = file(
            "seconds = \"600\"\nwait_ms = 5.0\nopen = \"yes\"\nnames = \"a, b\"\n[members]\nname = \"m\"\n",
        );

        let read = read.unwrap();
        assert_eq!((read.seconds, read.wait_ms, read.open), (600, 5, Some(true)));
        assert_eq!((read.names.len(), read.members.len()), (2, 1));
    }

    #[test]
    fn a_refusal_names_the_place_the_reason_and_the_remedy() {
        for (read, expected) in [
            (
                typed("seconds", "1h"),
                "VARIABLE_seconds: \"1h\" is not a whole number: write the seconds without a unit, 3600",
            ),
            (
                typed("wait_ms", "2s"),
                "VARIABLE_wait_ms: \"2s\" is not a whole number: write the milliseconds without a unit, 2000",
            ),
            (
                typed("keep_days", "7d"),
                "VARIABLE_keep_days: \"7d\" is not a whole number: write the days without a unit, 7",
            ),
            (
                typed("seconds", "3.600"),
                "VARIABLE_seconds: \"3.600\" is not a whole number: write its digits alone",
            ),
            (
                typed("seconds", "-1"),
                "VARIABLE_seconds: invalid value -1: write a whole number from 0 to 4294967295",
            ),
            (
                typed("open", "perhaps"),
                "VARIABLE_open: \"perhaps\" is neither true nor false: write one of them",
            ),
            (typed("mode", "ajar"), "VARIABLE_mode: unknown variant `ajar`: write `closed` or `open`"),
            (
                typed("listen", "host:5060"),
                "VARIABLE_listen: \"host:5060\" is not an address with a port: write it as 127.0.0.1:5060 or [::1]:5060",
            ),
            (typed("secnods", "1"), "VARIABLE_secnods: unknown field `secnods`: did you mean `seconds`?"),
            (
                typed("members", "m-1"),
                "VARIABLE_members: a text stands where a table is needed: write {key = value}",
            ),
            (
                file("\ntoken = 12345"),
                "settings.toml:2: token: a number stands where text is needed: put it in quotes",
            ),
            (file("\n[[members]]\nnam = 1"), "settings.toml:2: members: missing field `name`: add it"),
            (
                file("names = [\n\"a\",\n2]"),
                "settings.toml:3: names: a number stands where text is needed: put it in quotes",
            ),
            (
                file("[members]\nname = 'a'\n[members]\nname = 'b'"),
                "settings.toml:3: this table is defined twice: where there may be several, write [[double brackets]]",
            ),
            (
                file("```toml\nseconds = 1"),
                "settings.toml:1: ``` is the code fence of a chat or a README: remove its two lines",
            ),
            (file("token = “a”"), "settings.toml:1: a typographic quote stands here: write \" instead"),
            (
                file("seconds =\u{a0} 1"),
                "settings.toml:1: an invisible character that is not an ordinary space stands here: type the line again",
            ),
        ] {
            assert_eq!(read.unwrap_err(), expected);
        }
    }

    #[test]
    fn a_table_is_read_into_two_structs_with_the_errors_of_one() {
        #[derive(Debug, Default, Deserialize)]
        #[serde(default)]
        struct Outer {
            first: u32,
            #[serde(rename = "*")]
            rest: Inner,
            last: u32,
        }
        #[derive(Debug, Default, Deserialize)]
        #[serde(deny_unknown_fields, default)]
        struct Inner {
            seconds: u32,
        }
        let read = |text| toml(text).and_then(Outer::deserialize).map_err(|problem| problem.in_file("f"));

        let both = read("first = 1\nseconds = '2'\nlast = 3").unwrap();

        assert_eq!((both.first, both.rest.seconds, both.last), (1, 2, 3));
        for (text, expected) in [
            ("\nseconds = 'x'", "f:2: seconds: \"x\" is not a whole number: write its digits alone"),
            ("\nfirts = 1", "f:2: unknown field `firts`: did you mean `first`?"),
            ("other = 1", "f:1: unknown field `other`: there are `first`, `seconds` and `last`"),
            ("'*' = {seconds = 1}", "f:1: unknown field `*`: there are `first`, `seconds` and `last`"),
        ] {
            assert_eq!(read(text).unwrap_err(), expected);
        }
    }

    #[test]
    fn an_invalid_value_can_be_removed_to_find_the_next_one() {
        let mut all = toml(
            "seconds = 'x'\nsecnods = 1\nrate = 0.5\nmembers = [{name = 'a'}, {nam = 'b'}, {name = 'c'}]\n\
             [inner.a]\nopen = 'perhaps'\nwait_ms = 1\n",
        )
        .unwrap();
        all.merge(Value::nested(&["names"], "a,{b=1},c", "NAMES"));

        let mut refused = Vec::new();
        let read = loop {
            match Settings::deserialize(all.clone()) {
                Ok(read) => break read,
                Err(problem) => {
                    refused.push(problem.in_file("a"));
                    assert!(all.remove(&problem), "{refused:?}");
                }
            }
        };

        assert_eq!(refused.len(), 4, "{refused:?}");
        assert_eq!((read.rate, read.inner["a"].wait_ms, read.members.len()), (0.5, 1, 2));
    }

    #[test]
    fn whole_floats_are_whole_numbers_as_helm_writes_them() {
        for text in ["3000000.0", "3e6", "3e+06", "3E6", "3.0e+06"] {
            assert_eq!(typed("seconds", text).unwrap().seconds, 3_000_000, "{text}");
            assert_eq!(file(&format!("seconds = {text}")).unwrap().seconds, 3_000_000, "{text}");
        }
        for text in ["3.5", "1.5e0", "1e-3", "1e99", "nan", "infinite"] {
            assert!(typed("seconds", text).is_err(), "{text}");
        }
    }

    #[test]
    fn no_message_holds_a_token() {
        const TOKEN: &str = "hunter2-hunter2-hunter2";
        for key in ["seconds", "wait_ms", "rate", "open", "mode", "listen", "members", "inner"] {
            let refusal = typed(key, TOKEN).unwrap_err();
            assert!(
                refusal.starts_with(&format!("VARIABLE_{key}: ")) && !refusal.contains("hunter2"),
                "{refusal}"
            );
        }
        for text in ["token = hunter2", "token = \"hunter2", "token = 'hunter2' hunter2", "token = [hunter2"]
        {
            let refusal = file(text).unwrap_err();
            assert!(refusal.starts_with("settings.toml:1: ") && !refusal.contains("hunter2"), "{refusal}");
        }
    }

    #[test]
    fn a_value_laid_over_another_replaces_it_and_tables_are_merged() {
        let mut all = toml("seconds = 1\nnames = ['a', 'b']\n[inner.a]\nseconds = 2\nrate = 0.5\n").unwrap();
        all.merge(Value::nested(&["names"], "c", "NAMES"));
        all.merge(Value::nested(&["inner"], "{a={rate=0.25}}", "INNER"));
        all.merge(Value::nested(&["inner", "a", "open"], "no", "OPEN"));

        let read = Settings::deserialize(all).unwrap();

        assert_eq!((read.seconds, &*read.names), (1, &["c".to_owned()][..]));
        let inner = &read.inner["a"];
        assert_eq!((inner.seconds, inner.rate, inner.open), (2, 0.25, Some(false)));
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 256, rng_seed: proptest::test_runner::RngSeed::Fixed(7), failure_persistence: None, ..Default::default() })]

        #[test]
        fn any_text_without_outer_blanks_and_quotes_stays_as_it_is(text in "[^\\s\"'\\pC]([^\\pC]{0,12}[^\\s\\pC])?") {
            prop_assert_eq!(typed("token", &text).unwrap().token, Some(text));
        }

        #[test]
        fn no_text_ends_the_reader(text in "[\\[\\]{}=,\"'\\\\ a1]{0,24}") {
            for key in ["token", "names", "seconds", "open", "inner", "members"] {
                let _ = typed(key, &text);
            }
            let _ = Value::new(Kind::Unquoted(text), &Origin::Line(1)).deserialize_any(serde::de::IgnoredAny);
        }
    }
}
