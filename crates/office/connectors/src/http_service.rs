//! Any service with an HTTP interface, by a template of its request.

use std::collections::BTreeMap;

use http_client::Bytes;
use http_client::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use http_client::http::{Method, Request, Uri};
use jiff::Timestamp as Date;
use presence::status::Status;

use crate::deliveries::DeliveryResult;
use crate::guard::{Guard, Reply, RequestFailure};
use crate::reply;
use crate::secret::ConnectorSecret;
use crate::settings::{Flaw, HttpSettings};
use crate::state::ReportedState;
use crate::success::Success;
use crate::template::{JsonTemplate, Template, Values, form};

const METHODS: [Method; 5] = [Method::GET, Method::POST, Method::PUT, Method::PATCH, Method::DELETE];
/// Headers that belong to the connection, and the host, by which a server inside could be selected.
const RESERVED: [&str; 10] = [
    "connection",
    "content-length",
    "expect",
    "host",
    "keep-alive",
    "proxy-authorization",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];

pub struct HttpService {
    method: Method,
    url: Template,
    headers: Vec<(HeaderName, Template)>,
    body: Body,
    /// The names of the other system for statuses.
    statuses: BTreeMap<Status, String>,
    success: Success,
}

enum Body {
    None,
    Json(JsonTemplate),
    Form(Vec<(String, Template)>),
}

impl HttpService {
    pub fn new(settings: &HttpSettings, guard: &Guard) -> Result<HttpService, Flaw> {
        let method =
            METHODS.into_iter().find(|method| method.as_str().eq_ignore_ascii_case(&settings.method));
        let headers = settings.headers.iter().map(|(name, value)| header(name, value));
        let statuses = settings.statuses.iter().map(|(name, value)| {
            let status = Status::parse(name).ok_or_else(|| Flaw::Status(name.clone()))?;
            Ok((status, value.clone()))
        });
        let body = match (&settings.json, &settings.form) {
            (Some(_), Some(_)) => return Err(Flaw::TwoBodies),
            (Some(json), None) => Body::Json(JsonTemplate::parse(json.clone())?),
            (None, Some(form)) => {
                let fields = form.iter().map(|(name, value)| Ok((name.clone(), Template::parse(value)?)));
                Body::Form(fields.collect::<Result<_, Flaw>>()?)
            }
            (None, None) => Body::None,
        };
        Ok(HttpService {
            method: method.ok_or_else(|| Flaw::Method(settings.method.clone()))?,
            url: url(&settings.url, guard)?,
            headers: headers.collect::<Result<_, _>>()?,
            body,
            statuses: statuses.collect::<Result<_, Flaw>>()?,
            success: Success::new(settings.success.as_ref()),
        })
    }

    /// Returns whether the URL needs a mail address that the person lacks. `/users/{email}` would then name all users.
    pub fn lacks_email(&self, state: &ReportedState) -> bool {
        self.url.lacks_email(state)
    }

    /// Returns whether the server finds the user by the mail address. Beside a SIP address, a mail address outside the URL is only a detail.
    pub fn names_users_by_email(&self) -> bool {
        let has = |name: &str| {
            let is_in_body = match &self.body {
                Body::None => false,
                Body::Json(json) => json.has(name),
                Body::Form(fields) => fields.iter().any(|(_, value)| value.has(name)),
            };
            is_in_body || self.url.has(name) || self.headers.iter().any(|(_, value)| value.has(name))
        };
        self.url.has("email") || has("email") && !has("user") && !has("presentity")
    }

    /// Returns `None` if the values do not fit into the template, such as a user `..` in a path.
    pub fn request(&self, state: &ReportedState) -> Option<Request<Bytes>> {
        let as_busy = || self.statuses.get(&Status::OnThePhone).filter(|_| state.status == Status::Occupied);
        let status =
            self.statuses.get(&state.status).or_else(as_busy).map_or(state.status.name(), String::as_str);
        let values = Values::new(state, &state.key()?, status);
        let uri: Uri = self.url.encoded(&values).parse().ok()?;
        if has_dot_segment(uri.path()) {
            return None;
        }
        let (media_type, body) = match &self.body {
            Body::None => (None, String::new()),
            Body::Json(json) => (Some("application/json"), json.filled(&values).to_string()),
            Body::Form(fields) => {
                let fields = fields.iter().map(|(name, value)| (name.as_str(), value.plain(&values)));
                (Some("application/x-www-form-urlencoded"), form(fields))
            }
        };
        let mut headers = HeaderMap::new();
        if let Some(media_type) = media_type {
            headers.insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
        }
        for (name, value) in &self.headers {
            let mut value = HeaderValue::try_from(value.encoded(&values)).ok()?;
            value.set_sensitive(true);
            headers.insert(name, value);
        }
        let mut request = Request::new(Bytes::from(body));
        (*request.method_mut(), *request.uri_mut(), *request.headers_mut()) =
            (self.method.clone(), uri, headers);
        Some(request)
    }

    /// Returns what the status and the body of the response mean.
    pub fn result(&self, reply: Result<Reply, RequestFailure>, now: Date) -> DeliveryResult {
        if let Ok(reply) = &reply
            && reply.status.is_success()
            && let Err(reason) = self.success.check(reply.body.as_deref())
        {
            let reason = format!("HTTP {}, but {reason}", reply.status);
            return DeliveryResult::Refused { reason, retry_after: reply::retry_after(&reply.headers, now) };
        }
        reply::result(reply, now)
    }
}

/// Parses a URL with placeholders after the host, so that no user chooses the server.
fn url(text: &str, guard: &Guard) -> Result<Template, Flaw> {
    let (_, rest) = text.split_once("://").unwrap_or(("", text));
    if rest.split(['/', '?', '#']).next().is_some_and(|authority| authority.contains('{')) {
        return Err(Flaw::HostChosen);
    }
    let template = Template::parse(text)?;
    guard.check_url(&template.sample())?;
    Ok(template)
}

fn header(name: &str, value: &ConnectorSecret) -> Result<(HeaderName, Template), Flaw> {
    let bad = || Flaw::Header(name.to_owned());
    let template = Template::parse(value.reveal())?;
    let name = HeaderName::try_from(name).map_err(|_| bad())?;
    if RESERVED.contains(&name.as_str()) || HeaderValue::try_from(template.sample()).is_err() {
        return Err(bad());
    }
    Ok((name, template))
}

/// Servers resolve `..` in a path even if it is encoded, which would lead to another resource.
fn has_dot_segment(path: &str) -> bool {
    path.split('/').any(|segment| matches!(segment, "." | ".."))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::state::tests::state;

    /// `settings`: in TOML, without the URL.
    fn service(url: &str, settings: &str) -> Result<HttpService, Flaw> {
        let settings = toml::from_str(&format!("url = \"{url}\"\n{settings}")).unwrap();
        HttpService::new(&settings, &Guard::default())
    }

    async fn sent(settings: &str, state: &ReportedState) -> (Request<()>, String) {
        let service = service("https://pbx.test/users/{user}?at={time}", settings).unwrap();
        let (head, body) = service.request(state).unwrap().into_parts();
        (Request::from_parts(head, ()), String::from_utf8(body.into()).unwrap())
    }

    #[tokio::test]
    async fn text_of_a_user_adds_no_parameter_header_or_field() {
        let note = "x\", \"admin\": true, \"y\": \"\r\nX-Admin: 1&admin=1";
        let user = "a%0D%0AX-Admin%3A%201%2Fb%3Fc%3D1";
        let state = ReportedState { note: Some(note.into()), ..state(user, Status::OnThePhone, 1) };

        let settings = r#"
            method = "put"
            headers = { X-User = "{user}; key=1" }
            json = { s = "{status}", n = "{note}" }
            statuses = { busy = "2" }
        "#;
        let (request, body) = sent(settings, &state).await;
        assert_eq!(serde_json::from_str::<Value>(&body).unwrap(), json!({ "s": "2", "n": note }));
        assert_eq!((request.method(), request.uri().path()), (&Method::PUT, &*format!("/users/{user}")));
        assert_eq!(request.headers()["x-user"], format!("{user}; key=1"));
        assert_eq!(request.headers().len(), 2);

        let (request, body) = sent("form = { n = \"{note}\" }", &state).await;
        assert_eq!(request.headers()[CONTENT_TYPE], "application/x-www-form-urlencoded");
        assert_eq!(body.matches(['&', '=']).count(), 1);
    }

    #[test]
    fn a_mail_address_names_the_user_in_the_url_or_without_a_sip_address() {
        let in_body = "json = { users = [\"{email}\"] }";
        for (path, settings, expected) in
            [("{email}?n={user}", "", true), ("", in_body, true), ("{user}", in_body, false), ("", "", false)]
        {
            let service = service(&format!("https://pbx.test/{path}"), settings).unwrap();

            assert_eq!(service.names_users_by_email(), expected, "{path} {settings}");
        }
    }

    #[test]
    fn a_user_cannot_lead_to_another_path() {
        let service = service("https://pbx.test/users/{user}", "").unwrap();

        for user in [".", "..", "%2e%2e"] {
            assert!(service.request(&state(user, Status::Away, 1)).is_none(), "{user}");
        }
    }

    #[test]
    fn invalid_templates_are_refused_in_one_line() {
        let url = "https://pbx.test/{user}";
        for (url, settings, expected) in [
            ("https://{domain}/x", "", "before the path"),
            ("https://pbx.test:{user}", "", "before the path"),
            ("https://10.0.0.1/{user}", "", "10.0.0.1 is not public"),
            ("pbx.test/{user}", "", "not like https://"),
            (url, "method = \"CONNECT\"", "`method` is \"CONNECT\""),
            (url, "json = { n = \"{nte}\" }", "no placeholder {nte}"),
            (url, "json = 1\nform = {}", "exclude each other"),
            (url, "statuses = { lunhc = \"1\" }", "no status \"lunhc\""),
            (url, "headers = { Host = \"hunter2\" }", "\"Host\" is reserved"),
            (url, "headers = { Content-Length = \"hunter2\" }", "\"Content-Length\" is reserved"),
            (url, "headers = { \"X Y\" = \"hunter2\" }", "\"X Y\""),
            (url, "headers = { X = \"hunter2\\n\" }", "\"X\""),
        ] {
            let refusal = service(url, settings).err().unwrap().to_string();
            assert!(refusal.contains(expected) && !refusal.contains("hunter2"), "{refusal}");
            assert_eq!(refusal.lines().count(), 1, "{refusal}");
        }
    }
}
