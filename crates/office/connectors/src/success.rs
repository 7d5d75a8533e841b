//! Checks the body of a 2xx response. Some services, such as Slack, report each error with 200 and `{"ok": false}`.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::guard::RequestFailure;

/// Where services put an error code.
const CODES: [&str; 4] = ["/error", "/error/code", "/error_code", "/code"];
/// The longest error code that a reason contains, in bytes.
const MAX_CODE: usize = 64;

pub enum Success {
    /// Any body but a JSON object with `"ok": false`.
    UnlessNotOk,
    /// JSON with these values, by JSON pointer (RFC 6901). Without values any body.
    Values(Vec<(String, Value)>),
}

impl Success {
    /// A key of `setting` is a JSON pointer, or the name of a field.
    pub fn new(setting: Option<&BTreeMap<String, Value>>) -> Success {
        let Some(values) = setting else { return Success::UnlessNotOk };
        let pointer = |key: &String| if key.starts_with('/') { key.clone() } else { format!("/{key}") };
        Success::Values(values.iter().map(|(key, value)| (pointer(key), value.clone())).collect())
    }

    /// Returns why the body reports no success.
    pub fn check(&self, body: Result<&[u8], &RequestFailure>) -> Result<(), String> {
        let json = body.map_err(RequestFailure::to_string).and_then(|body| {
            let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
            serde_json::from_slice::<Value>(body).map_err(|_| "the answer is not JSON".to_owned())
        });
        match (self, &json) {
            (Success::UnlessNotOk, Ok(json)) if json["ok"] == false => {
                Err(format!("the answer has \"ok\": false{}", code(json)))
            }
            (Success::UnlessNotOk, _) => Ok(()),
            (Success::Values(values), _) => values.iter().try_for_each(|(pointer, expected)| {
                let json = json.as_ref().map_err(String::clone)?;
                match text(json.pointer(pointer).unwrap_or(&Value::Null)) == text(expected) {
                    true => Ok(()),
                    false => Err(format!("the answer does not have {expected} at {pointer}{}", code(json))),
                }
            }),
        }
    }
}

/// Values are compared as text, because services and settings write both `0` and `"0"`.
fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Returns the error code after a comma. A sentence is left out, because it may name the user or quote the request.
fn code(json: &Value) -> String {
    let is_in_code = |byte: u8| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte);
    let is_code = |code: &String| (1..=MAX_CODE).contains(&code.len()) && code.bytes().all(is_in_code);
    let found = CODES.iter().filter_map(|pointer| json.pointer(pointer));
    let code = found.filter(|value| value.is_string() || value.is_number()).map(text).find(is_code);
    code.map_or_else(String::new, |code| format!(", {code}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_a_setting_only_ok_false_is_a_refusal() {
        let check = |body: &str| Success::new(None).check(Ok(body.as_bytes()));

        for body in ["", "ok", "[false]", "{}", r#"{"ok": true, "warning": "missing_charset"}"#] {
            assert_eq!(check(body), Ok(()), "{body}");
        }
        for (body, code) in [
            (r#"{"ok": false, "error": "invalid_auth"}"#, ", invalid_auth"),
            ("\u{feff}{\"ok\": false, \"error_code\": 403}", ", 403"),
            (r#"{"ok": false, "error": "alice@lab.test is unknown"}"#, ""),
        ] {
            assert_eq!(check(body), Err(format!("the answer has \"ok\": false{code}")));
        }
        assert_eq!(Success::new(None).check(Err(&RequestFailure::TooLong(1))), Ok(()));
    }

    #[test]
    fn with_a_setting_the_answer_needs_each_of_its_values() {
        let check = |setting: &str, body: &str| {
            let setting = serde_json::from_str(setting).unwrap();
            Success::new(Some(&setting)).check(Ok(body.as_bytes())).err().unwrap_or_default()
        };
        let both = r#"{"status": "done", "/result/errors": 0}"#;

        assert_eq!(check(both, r#"{"status": "done", "result": {"errors": "0"}}"#), "");
        assert_eq!(
            check(both, r#"{"status": "done", "error": {"code": "E7"}}"#),
            "the answer does not have 0 at /result/errors, E7"
        );
        assert_eq!(check(both, "<html>"), "the answer is not JSON");
        assert_eq!((check("{}", r#"{"ok": false}"#), check("{}", "")), (String::new(), String::new()));
    }
}
