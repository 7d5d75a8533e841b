//! Compares values of a JSON response regardless of their JSON type.
//!
//! Billing systems write one value in many ways: `1`, `1.0`, `"1"`, `true`, `"Y"`, `"y "`. A strict comparison would
//! admit a blocked customer, so numbers and booleans equal their texts, and letter case and surrounding white space
//! are ignored.

use serde_json::Value;

/// Returns whether `found`, a value of the response, equals `named`, a value of the settings. `None` means that they
/// cannot be compared, such as a list with a text, or `"suspended"` with `true`.
pub fn is_same(found: &Value, named: &Value) -> Option<bool> {
    if found == named {
        return Some(true);
    }
    if found.is_null() || is_empty_object(found) || is_nested(named) {
        return Some(false);
    }
    if is_nested(found) && !is_nothing(found) {
        return None;
    }
    let is_same_text = matches!((found, named), (Value::String(a), Value::String(b)) if plain(a) == plain(b));
    if is_same_text || number(found).is_some_and(|found| number(named) == Some(found)) {
        return Some(true);
    }
    match (Truth::of(found), Truth::of(named)) {
        (Some(found), Some(named)) => {
            Some((found.is_certain || named.is_certain) && found.value == named.value)
        }
        _ => (*found == Value::Bool(false) || !found.is_boolean() && !named.is_boolean()).then_some(false),
    }
}

/// Returns whether the value means that there is none: PHP writes `[]` or `false`, Perl and exports from SQL an empty
/// text, converters from XML `{}` for `<blocked/>`.
pub fn is_nothing(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => true,
        Value::String(text) => matches!(plain(text).as_str(), "" | "false"),
        Value::Array(items) => items.is_empty(),
        Value::Object(_) => is_empty_object(value),
        Value::Bool(true) | Value::Number(_) => false,
    }
}

fn is_empty_object(value: &Value) -> bool {
    value.as_object().is_some_and(serde_json::Map::is_empty)
}

/// Returns a text that is not empty, or a number as text, integers without a decimal point.
pub fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) if !text.is_empty() => Some(text.clone()),
        Value::Number(number) => Some(match number.as_f64().filter(|_| number.is_f64()) {
            // Larger numbers than 2^53 have lost digits already.
            Some(float) if float.fract() == 0.0 && float.abs() < 9e15 => (float as i64).to_string(),
            _ => number.to_string(),
        }),
        _ => None,
    }
}

/// Returns a number of seconds or items, rounded up, so that a limit below 1 does not become 0, which means no limit.
pub fn count(value: &Value) -> Option<u32> {
    number(value).filter(|number| *number >= 0.0).map(|number| number.ceil() as u32)
}

/// The truth value of a value.
struct Truth {
    value: bool,
    /// The value has no other meaning. `1`, `0` and single letters may be codes: "F" may be "frozen", where "N" is
    /// "normal".
    is_certain: bool,
}

impl Truth {
    fn of(value: &Value) -> Option<Truth> {
        let (value, is_certain) = match value {
            Value::Bool(value) => (*value, true),
            Value::Array(_) | Value::Object(_) => (false, true),
            Value::String(text) => match plain(text).as_str() {
                "true" | "yes" | "y" | "on" => (true, true),
                "false" | "no" | "off" => (false, true),
                "t" => (true, false),
                // Perl writes false as an empty text.
                "f" | "n" | "" => (false, false),
                _ => (Truth::of_number(value)?, false),
            },
            Value::Number(_) | Value::Null => (Truth::of_number(value)?, false),
        };
        Some(Truth { value, is_certain })
    }

    fn of_number(value: &Value) -> Option<bool> {
        match number(value)? {
            0.0 => Some(false),
            1.0 => Some(true),
            _ => None,
        }
    }
}

pub fn number(value: &Value) -> Option<f64> {
    match value {
        Value::Number(number) => number.as_f64(),
        // Rust also reads "inf" and "nan".
        Value::String(text) if text.contains(|c: char| c.is_ascii_digit()) => plain(text).parse().ok(),
        _ => None,
    }
}

fn plain(text: &str) -> String {
    text.trim_matches(|c: char| c.is_whitespace() || c.is_control()).to_lowercase()
}

fn is_nested(value: &Value) -> bool {
    matches!(value, Value::Array(_) | Value::Object(_))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn values_are_equal_regardless_of_type_case_and_white_space() {
        for (named, same, other) in [
            (
                json!("Y"),
                vec![json!("y"), json!("Y "), json!("\tyes\n"), json!(1), json!("1"), json!(true)],
                "N",
            ),
            (
                json!(1),
                vec![json!(1.0), json!("1"), json!(" 1.0"), json!("+1"), json!(true), json!("true")],
                "0",
            ),
            (json!(true), vec![json!(1), json!("1.0"), json!("TRUE"), json!("y"), json!("T")], "n"),
            (json!(false), vec![json!(0), json!("0"), json!("False"), json!("N"), json!(""), json!([])], "1"),
            (json!("Suspended"), vec![json!("suspended"), json!("SUSPENDED\0")], "active"),
            (json!(7), vec![json!("7"), json!(7.0)], "8"),
            (json!("1.50"), vec![json!(1.5)], "1.05"),
        ] {
            for found in same {
                assert_eq!(is_same(&found, &named), Some(true), "{found} {named}");
            }
            assert_eq!(is_same(&json!(other), &named), Some(false), "{other} {named}");
            for none in [Value::Null, json!({})] {
                assert_eq!(is_same(&none, &named), Some(false), "{none} {named}");
            }
        }
    }

    #[test]
    fn codes_of_one_letter_are_not_truth_values() {
        for (found, named) in [("N", "F"), ("0", "F"), ("0", "N"), ("1", "T"), ("A", "Y"), ("active", "Y")] {
            assert_eq!(is_same(&json!(found), &json!(named)), Some(false), "{found} {named}");
        }
        assert_eq!(is_same(&json!(0), &json!("F")), Some(false));
    }

    #[test]
    fn values_that_cannot_be_compared_are_reported() {
        for (found, named) in [
            (json!("suspended"), json!(true)),
            (json!(2), json!(true)),
            (json!(true), json!("suspended")),
            (json!(["Y"]), json!("Y")),
            (json!({ "value": "Y" }), json!("Y")),
        ] {
            assert_eq!(is_same(&found, &named), None, "{found} {named}");
        }
        assert_eq!(is_same(&json!(false), &json!("suspended")), Some(false));
    }

    #[test]
    fn a_whole_number_is_the_same_with_and_without_a_point() {
        assert_eq!(
            [json!(600), json!(600.0), json!("600"), json!(" 600.0 ")].map(|it| count(&it)),
            [Some(600); 4]
        );
        assert_eq!([json!(0.5), json!(1e12)].map(|it| count(&it)), [Some(1), Some(u32::MAX)]);
        assert_eq!([json!(-1), json!("10 min"), json!("inf"), json!(true)].map(|it| count(&it)), [None; 4]);
        assert_eq!(
            [json!(42), json!(42.0), json!("42.0")].map(|it| text(&it).unwrap()),
            ["42", "42", "42.0"]
        );
    }
}
