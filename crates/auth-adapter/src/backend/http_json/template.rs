//! Text with `{placeholders}`, filled with escaped values of a request.

use crate::request::AuthorisationRequest;

/// The token of `auth.http.login`.
pub const TOKEN: &str = "token";
pub const NAMES: [&str; 8] = ["account", "user", "host", "realm", "method", "event", "presentity", "source"];

#[derive(Clone, Debug)]
pub struct Template {
    text: settings::Template,
    escape: Escape,
}

/// How values are escaped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Escape {
    /// For a JSON string.
    Json,
    /// For a component of a URL.
    Url,
}

impl Template {
    /// Parses a template. The error is the name of an unknown placeholder.
    pub fn parse(text: &str, escape: Escape) -> Result<Template, String> {
        let names: Vec<_> = NAMES.into_iter().chain([TOKEN]).collect();
        Ok(Template { text: settings::Template::parse(text, &names)?, escape })
    }

    pub fn filled(&self, request: &AuthorisationRequest, token: &str) -> String {
        self.text.filled(|name, text| match name {
            TOKEN => self.escape.write(token, text),
            name => self.escape.write(&value(name, request), text),
        })
    }

    pub fn has_token(&self) -> bool {
        self.text.has(TOKEN)
    }

    /// Fills every placeholder with `x`, to check the result.
    pub fn sample(&self) -> String {
        self.text.sample()
    }
}

impl Escape {
    fn write(self, value: &str, to: &mut String) {
        match self {
            Escape::Json => {
                let quoted = serde_json::Value::from(value).to_string();
                to.push_str(&quoted[1..quoted.len() - 1]);
            }
            Escape::Url => settings::percent_encode(value, to),
        }
    }
}

fn value(name: &str, request: &AuthorisationRequest) -> String {
    let message = &request.message;
    match name {
        // Without the escapes of SIP, because the value is escaped for the template.
        "account" => format!("sip:{}@{}", request.account.user(), request.account.domain()),
        "user" => request.account.user().into_owned(),
        "host" => request.account.domain().to_owned(),
        "realm" => message.realm.clone(),
        "method" => request.method.as_str().to_owned(),
        "event" => message.event.clone(),
        "presentity" => message.presentity.clone(),
        _ => message.source.clone(),
    }
}

#[cfg(test)]
mod tests {
    use proto::v1::AuthoriseRequest;

    use super::*;

    fn request() -> AuthorisationRequest {
        AuthorisationRequest::of(AuthoriseRequest {
            account: "sip:a%22b%26c%40Lab.test@lab.test".into(),
            method: "PUBLISH".into(),
            event: "presence".into(),
            presentity: "sip:bob@lab.test".into(),
            realm: "lab.test".into(),
            source: "192.0.2.1:5060".into(),
            ..AuthoriseRequest::default()
        })
        .unwrap()
    }

    #[test]
    fn a_value_of_a_client_is_escaped() {
        let json = Template::parse(r#"{"params": {"id": "{user}@{host}"}, "x": {}}"#, Escape::Json).unwrap();
        let url = Template::parse("http://b.test/{realm}?id={account}", Escape::Url).unwrap();

        assert_eq!(json.filled(&request(), "t0ken"), r#"{"params": {"id": "a\"b&c@lab.test"}, "x": {}}"#);
        assert_eq!(url.filled(&request(), "t0ken"), "http://b.test/lab.test?id=sip%3Aa%22b%26c%40lab.test");
    }

    #[test]
    fn every_name_has_its_own_value() {
        let text: String = NAMES.iter().map(|name| format!("{{{name}}}|")).collect();

        let filled = Template::parse(&text, Escape::Json).unwrap().filled(&request(), "t0ken");

        let expected = "sip:a\\\"b&c@lab.test|a\\\"b&c|lab.test|lab.test|PUBLISH|presence|sip:bob@lab.test|192.0.2.1:5060|";
        assert_eq!(filled, expected);
    }
}
