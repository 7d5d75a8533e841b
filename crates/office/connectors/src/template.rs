//! Texts with `{placeholders}` for the values of a state.
//!
//! Users choose some of the values, so a value stays one piece of text wherever it is placed: URLs and headers contain it with
//! percent-encoding, and JSON is built from values and not from text.

use placement::PresentityKey;
use serde_json::{Map, Value};
use settings::percent_encode;

use crate::state::ReportedState;

/// The names of the placeholders, in the order of [`Values`].
pub const NAMES: [&str; 11] =
    ["presentity", "user", "domain", "status", "basic", "note", "position", "time", "id", "name", "email"];

/// Why a state is not delivered to a place that its mail address names.
pub const NO_EMAIL: &str = "the directory has no mail address of this person";

/// The values of one state.
pub struct Values([String; NAMES.len()]);

#[derive(Clone, Debug, PartialEq)]
pub struct Template(settings::Template);

/// JSON whose texts are templates. Keys are not.
#[derive(Clone, Debug, PartialEq)]
pub enum JsonTemplate {
    Text(Template),
    List(Vec<JsonTemplate>),
    Object(Vec<(String, JsonTemplate)>),
    Other(Value),
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("there is no placeholder {{{0}}}, but {names}", names = NAMES.map(|name| format!("{{{name}}}")).join(", "))]
pub struct UnknownPlaceholder(String);

impl Values {
    /// `status` is the name of the status in the other system.
    pub fn new(state: &ReportedState, key: &PresentityKey, status: &str) -> Values {
        Values([
            state.presentity.clone(),
            key.user().into_owned(),
            key.domain().to_owned(),
            status.to_owned(),
            state.status.basic().as_str().to_owned(),
            state.note.clone().unwrap_or_default(),
            state.position.clone(),
            state.time(),
            state.id(),
            state.name.clone().unwrap_or_default(),
            state.email.clone().unwrap_or_default(),
        ])
    }

    fn get(&self, name: &str) -> &str {
        let value = NAMES.iter().zip(&self.0).find(|(known, _)| **known == name);
        value.map_or("", |(_, value)| value)
    }
}

impl Template {
    pub fn parse(text: &str) -> Result<Template, UnknownPlaceholder> {
        settings::Template::parse(text, &NAMES).map(Template).map_err(UnknownPlaceholder)
    }

    pub fn has(&self, name: &str) -> bool {
        self.0.has(name)
    }

    /// Returns whether the text needs a mail address that the person lacks.
    pub fn lacks_email(&self, state: &ReportedState) -> bool {
        state.email.is_none() && self.has("email")
    }

    /// Returns the text with the values unchanged.
    pub fn plain(&self, values: &Values) -> String {
        self.0.filled(|name, text| text.push_str(values.get(name)))
    }

    /// Returns the text with percent-encoded values.
    pub fn encoded(&self, values: &Values) -> String {
        self.0.filled(|name, text| percent_encode(values.get(name), text))
    }

    /// Returns the text with `x` for each value, to check the rest.
    pub fn sample(&self) -> String {
        self.0.sample()
    }
}

impl JsonTemplate {
    pub fn parse(json: Value) -> Result<JsonTemplate, UnknownPlaceholder> {
        Ok(match json {
            Value::String(text) => JsonTemplate::Text(Template::parse(&text)?),
            Value::Array(items) => {
                JsonTemplate::List(items.into_iter().map(JsonTemplate::parse).collect::<Result<_, _>>()?)
            }
            Value::Object(fields) => {
                let fields = fields.into_iter().map(|(name, value)| Ok((name, JsonTemplate::parse(value)?)));
                JsonTemplate::Object(fields.collect::<Result<_, _>>()?)
            }
            other => JsonTemplate::Other(other),
        })
    }

    pub fn has(&self, name: &str) -> bool {
        match self {
            JsonTemplate::Text(template) => template.has(name),
            JsonTemplate::List(items) => items.iter().any(|item| item.has(name)),
            JsonTemplate::Object(fields) => fields.iter().any(|(_, value)| value.has(name)),
            JsonTemplate::Other(_) => false,
        }
    }

    pub fn filled(&self, values: &Values) -> Value {
        match self {
            JsonTemplate::Text(template) => template.plain(values).into(),
            JsonTemplate::List(items) => items.iter().map(|item| item.filled(values)).collect(),
            JsonTemplate::Object(fields) => {
                let fields = fields.iter().map(|(name, value)| (name.clone(), value.filled(values)));
                fields.collect::<Map<_, _>>().into()
            }
            JsonTemplate::Other(value) => value.clone(),
        }
    }
}

/// Returns pairs as `application/x-www-form-urlencoded`.
pub fn form<'p>(pairs: impl IntoIterator<Item = (&'p str, String)>) -> String {
    pairs.into_iter().fold(String::new(), |mut text, (name, value)| {
        if !text.is_empty() {
            text.push('&');
        }
        percent_encode(name, &mut text);
        text.push('=');
        percent_encode(&value, &mut text);
        text
    })
}

#[cfg(test)]
mod tests {
    use presence::status::Status;
    use serde_json::json;

    use super::*;
    use crate::state::tests::state;

    fn values() -> Values {
        let state =
            ReportedState { note: Some("a\"b}, {x\r\n&c=ü".into()), ..state("bob%2Fx", Status::Away, 3) };
        Values::new(&state, &state.key().unwrap(), "gone")
    }

    #[test]
    fn each_name_has_its_value() {
        let names = ["presentity", "user", "domain", "status", "basic", "position", "time"];
        let text = names.map(|name| format!("{{{name}}}")).join(" ");

        let filled = Template::parse(&text).unwrap().plain(&values());

        let expected = "sip:bob%2Fx@lab.test bob/x lab.test gone open 812.3 2026-01-01T00:00:00.250Z";
        assert_eq!(filled, expected);
    }

    #[test]
    fn a_template_with_the_mail_address_needs_a_person_who_has_one() {
        let template = Template::parse("/u/{email}").unwrap();
        let without = state("101", Status::Away, 3);
        let with = ReportedState { email: Some("a+b@mail.test".into()), ..without.clone() };

        let url = template.encoded(&Values::new(&with, &with.key().unwrap(), "away"));

        assert_eq!(url, "/u/a%2Bb%40mail.test");
        assert_eq!([&with, &without].map(|state| template.lacks_email(state)), [false, true]);
        assert!(!Template::parse("/u/{user}").unwrap().lacks_email(&without));
    }

    #[test]
    fn a_value_stays_text_in_a_url_a_form_and_json() {
        let template = Template::parse("/u/{user}?n={note}").unwrap();
        assert_eq!(template.encoded(&values()), "/u/bob%2Fx?n=a%22b%7D%2C%20%7Bx%0D%0A%26c%3D%C3%BC");

        let form = form([("n&", Template::parse("{note}").unwrap().plain(&values()))]);
        assert_eq!(form, "n%26=a%22b%7D%2C%20%7Bx%0D%0A%26c%3D%C3%BC");

        let json = json!({ "{user}": ["{note}", 1, null], "n": { "s": "<{status}>" } });
        let filled = JsonTemplate::parse(json).unwrap().filled(&values());
        let expected = json!({ "{user}": ["a\"b}, {x\r\n&c=ü", 1, null], "n": { "s": "<gone>" } });
        assert_eq!(filled, expected);
    }

    #[test]
    fn an_unknown_placeholder_is_refused_with_those_that_exist() {
        let unknown = Template::parse("{pass_word}").unwrap_err();
        assert!(unknown.to_string().contains("{pass_word}, but {presentity}, {user}"), "{unknown}");
        assert_eq!(JsonTemplate::parse(json!([{ "a": "{usr}" }])), Err(UnknownPlaceholder("usr".into())));
    }
}
