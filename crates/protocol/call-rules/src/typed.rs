//! Reads call rules as people write them.
//!
//! Each value is replaced by its stored form, which `document` then reads. Stored documents do not pass here: they keep their meaning,
//! also if they have a value that is refused as ambiguous.

use std::fmt;

use notation::{Hours, TimeUnit};
use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

use crate::bad_rules::BadRules;
use crate::document::{Document, read_delay};
use crate::json::{self, quoted};
use crate::party::Callers;
use crate::target::ForwardTarget;
use crate::zone::Zone;

/// JSON in which no object has a name twice. [`Value`] would keep only the last of the two.
struct UniqueNames;

pub fn read(document: &[u8]) -> Result<Document, BadRules> {
    serde_json::from_slice::<UniqueNames>(document)?;
    let mut value: Value = serde_json::from_slice(document)?;
    // The answer to a write may have it, and may be sent back.
    value.as_object_mut().map(|fields| fields.remove("warning"));
    normalise(&mut value, &mut Vec::new())?;
    Ok(json::object(value)?)
}

/// `path`: the names of the fields that lead to the value. A value of a wrong type stays, and `document` refuses it.
fn normalise(value: &mut Value, path: &mut Vec<String>) -> Result<(), BadRules> {
    let field = path.last().map_or("", String::as_str);
    let text = match value {
        Value::Object(fields) => return normalise_fields(fields, path),
        Value::Array(items) => {
            let is_flat = items.iter().all(|item| !item.is_array());
            items.iter_mut().try_for_each(|item| normalise(item, path))?;
            if is_flat {
                // One text may have become a list.
                let as_list = |item| if let Value::Array(list) = item { list } else { vec![item] };
                *items = std::mem::take(items).into_iter().flat_map(as_list).collect();
            }
            return Ok(());
        }
        Value::String(text) => text.clone(),
        Value::Number(number) if number.as_f64() >= Some(0.0) => number.to_string(),
        _ => return Ok(()),
    };
    let stored = match field {
        "ring_through" => Callers::read(&text).map(lines).map_err(|bad| bad.reason()),
        "hours" | "except" if text.trim().is_empty() => Ok(Value::Array(Vec::new())),
        "hours" | "except" => Hours::read(&text).map(lines).map_err(|bad| bad.reason()),
        "to" | "always" | "busy" | "no_answer" => {
            ForwardTarget::read(&text).map(|target| target.as_str().into())
        }
        // `document` refuses the next two as well, but serde would reduce the refusal to its sentence.
        "after" => match notation::duration(&text, TimeUnit::Seconds) {
            Ok(seconds) => Ok(read_delay(&seconds.to_string()).map_err(BadRules::Value)?.into()),
            Err(bad) => Err(bad.reason()),
        },
        "time_zone" if path.len() == 1 => return text.parse::<Zone>().map(drop).map_err(BadRules::Value),
        _ => return Ok(()),
    };
    *value = stored.map_err(|reason| BadRules::Field(path.join("."), reason))?;
    Ok(())
}

fn normalise_fields(fields: &mut Map<String, Value>, path: &mut Vec<String>) -> Result<(), BadRules> {
    for (name, value) in fields {
        path.push(name.escape_debug().take(32).collect());
        normalise(value, path)?;
        path.pop();
    }
    Ok(())
}

fn lines(values: Vec<impl ToString>) -> Value {
    values.iter().map(ToString::to_string).collect()
}

impl<'de> Deserialize<'de> for UniqueNames {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<UniqueNames, D::Error> {
        deserializer.deserialize_any(UniqueNames)
    }
}

/// Defines the methods of a visitor that accept any value.
macro_rules! accept {
    ($($method:ident($($type:ty)?)),*) => {$(
        fn $method<E: Error>(self $(, _: $type)?) -> Result<UniqueNames, E> {
            Ok(self)
        }
    )*};
}

impl<'de> Visitor<'de> for UniqueNames {
    type Value = UniqueNames;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    accept!(visit_unit(), visit_bool(bool), visit_i64(i64), visit_u64(u64), visit_f64(f64), visit_str(&str));

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<UniqueNames, A::Error> {
        while list.next_element::<UniqueNames>()?.is_some() {}
        Ok(self)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<UniqueNames, A::Error> {
        let mut names = std::collections::BTreeSet::new();
        while let Some((name, UniqueNames)) = map.next_entry::<String, _>()? {
            if let Some(name) = names.replace(name) {
                return Err(A::Error::custom(format!("{} is there twice; write it once", quoted(&name))));
            }
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use presence::status::Status;
    use presence::time::Timestamp;

    use crate::{Call, CallRules, Decision};

    #[test]
    fn each_caller_that_a_text_names_rings_through() {
        for (written, callers, other) in [
            (r#""100, 101;_2XX""#, &["100", "101", "250"][..], "102"),
            (r#"["100-199", "301..312"]"#, &["100", "199", "301", "310", "312"], "313"),
            (r#""+43*""#, &["+431234", "tel:+43-1"], "+441234"),
            (r#""*@partner.test""#, &["sip:bob@Partner.test"], "sip:bob@lab.test"),
            (r#""Boss <sip:boss@lab.test>""#, &["boss@lab.test"], "sip:eve@lab.test"),
            (r#"[101.0, "102.0"]"#, &["101", "102"], "1010"),
            (r#""0043 (0)1 234""#, &["00431234"], "004301234"),
        ] {
            let rules = typed(&format!(r#"{{"do_not_disturb": {{"ring_through": {written}}}}}"#)).unwrap();
            let stored = CallRules::parse(rules.to_json().as_bytes()).unwrap();
            let rings = |caller| {
                let call = Call {
                    caller,
                    aliases: &[],
                    visited: &[],
                    status: Status::DoNotDisturb,
                    now: Timestamp(0),
                };
                matches!(stored.decide(&call, None), Decision::Ring { .. })
            };

            assert!(callers.iter().copied().all(rings) && !rings(other), "{written}");
            assert_eq!(typed(&rules.to_json()), Ok(rules));
        }
    }

    #[test]
    fn hours_targets_and_delays_are_stored_as_they_were_understood() {
        let rules = r#"{"time_zone": "UTC", "forward": {"busy": {"busy": [201.0, "Bob <bob@lab.test>", "sip:v@x;a"],
            "no_answer": {"to": "202", "after": "1 min", "hours": ["Mon-Thu 8-17, Fri 8-12", ""]}}}}"#;

        let stored = r#"{"time_zone":"UTC","forward":{"on-the-phone":{"busy":[{"to":"201"},{"to":"sip:bob@lab.test"},{"to":"sip:v@x;a"}],"no_answer":[{"to":"202","after":60,"hours":["Mon-Thu 08:00-17:00","Fri 08:00-12:00"]}]}}}"#;
        assert_eq!(typed(rules).unwrap().to_json(), stored);
    }

    #[test]
    fn a_refusal_names_the_field_and_the_cause() {
        for (rules, refusal) in [
            (
                r#"{"forward": {"away": {"always": "201 202"}}}"#,
                r#"forward.away.always: "201 202" is ambiguous"#,
            ),
            (r#"{"forward": {"away": {"busy": {"to": "201, 202"}}}}"#, "has several targets"),
            (r#"{"forward": {"away": {"busy": "sip:a@x,sip:b@x"}}}"#, "has several targets"),
            (r#"{"forward": {"away": {"busy": "sip:*@lab.test"}}}"#, "stands for many"),
            (r#"{"do_not_disturb": {"hours": "9-5"}}"#, r#"do_not_disturb.hours: "9-5" is ambiguous"#),
            (r#"{"forward": {"away": {"busy": "a@@b"}}}"#, "has @ twice"),
            (r#"{"ring_through": "100, a@@lab.test"}"#, "has @ twice"),
            (r#"{"ring_through": "100, bob"}"#, r#""bob" is neither"#),
            (r#"{"ring_through": "*.*"}"#, "nor a prefix"),
            (r#"{"ring_through": "tel:12*"}"#, "nor a prefix"),
            (r#"{"ring_through": "anonymous@anonymous.invalid"}"#, "on no list"),
            (r#"{"ring_through": "100", "ring_through": "101"}"#, "there twice"),
        ] {
            let error = typed(rules).unwrap_err();

            assert!(error.contains(refusal), "{error}");
        }
    }

    /// Release ff99d2f stored a document that came over gRPC as it was sent.
    #[test]
    fn a_stored_document_keeps_the_meaning_of_its_release() {
        let stored = br#"{"time_zone": "UTC", "do_not_disturb": {"hours": "9-5"}, "ring_through": ["234-567", "*@x", "+43*"],
            "forward": {"default": {"always": "201 202"}}}"#;

        let full = r#"{"time_zone":"UTC","do_not_disturb":{"hours":["09:00-05:00"]},"ring_through":["234567","sip:*@x","+43*"],"forward":{"default":{"always":[{"to":"201202"}]}}}"#;
        assert_eq!(CallRules::parse(stored).unwrap().to_json(), full);
    }

    fn typed(rules: &str) -> Result<CallRules, String> {
        CallRules::parse_for(rules.as_bytes(), &["alice@lab.test"]).map_err(|bad| bad.to_string())
    }
}
