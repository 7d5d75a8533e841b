//! The calendar of a user, from which the status follows during meetings.

use axum::Extension;
use axum::body::{Body, Bytes};
use axum::http::{HeaderMap, StatusCode, Uri};
use calendar::UserCalendar;
use document_kinds::DocumentKind;
use http_api::json::ShownCalendar;
use http_api::query::CalendarQuery;
use notation::quoted;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use proto::Precondition;
use serde_json::{Map, Value};

use super::calendar_uploads::CalendarUploads;
use super::input::{Parameters, PresentityPath, Shared, accounts, body, parameters};
use crate::clients::caller::Caller;
use crate::clients::throttle::RequestKind;
use crate::error::{ApiError, ApiResult};
use crate::features::conditions::{Conditional, Tagged, TaggedReply, revision};
use crate::managers::clock;
use crate::managers::writes::in_own_time;

pub const HINT: &str = r#"send an iCalendar file, or {"url": "https://example.com/alice.ics"}"#;
/// What a path or a query cannot contain, beside all that is not ASCII.
const ESCAPED: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'<').add(b'>').add(b'`');
/// The largest JSON, in bytes.
const MAX_JSON: usize = 1 << 20;

pub async fn calendar(
    service: Shared,
    caller: Caller,
    PresentityPath(user): PresentityPath,
) -> TaggedReply<ShownCalendar> {
    let stored = service.documents.get(&caller, &user, DocumentKind::Calendar).await?;
    if stored.document.is_empty() {
        let error = format!("{} has no calendar", user.uri());
        return Err(ApiError::not_found(error, reasons::put_calendar(&"{uri}")));
    }
    let calendar = serde_json::from_slice(&stored.document).map_err(|error| {
        let error = format!("the stored calendar cannot be read: {error}");
        ApiError::bad_gateway(error, "send it again")
    })?;
    Ok(Tagged(ShownCalendar::new(calendar, clock::now()), revision(&stored)))
}

/// Takes an iCalendar file, or JSON with a URL.
pub async fn set_calendar(
    service: Shared,
    Extension(uploads): Extension<CalendarUploads>,
    caller: Caller,
    PresentityPath(user): PresentityPath,
    query: Parameters<CalendarQuery>,
    headers: HeaderMap,
    sent: Body,
) -> TaggedReply<ShownCalendar> {
    let options = parameters(query, "the parameters are owner, time_zone, do_not_disturb and shows_titles")?;
    // Before the body, so that only a client with the right to write makes this process hold one.
    in_own_time(service.documents.check_writer(&caller, &user)).await?;
    let upload = uploads.files.receive(&headers, sent).await?;
    let (calendar, passed_over) = if is_json(&upload.bytes) {
        with_url(&options, upload.bytes)?
    } else {
        let account = in_own_time(service.readers.resolve(RequestKind::Write, &user)).await?;
        let account = account.all_addresses().map(ToString::to_string).chain(account.email.clone()).collect();
        let parsed = uploads.parse(without_meetings(&options), upload, account, clock::now()).await;
        // A refused file counts as a write too.
        let calendar =
            parsed.or_else(|refusal| service.gate.count(RequestKind::Write, &caller).and(Err(refusal)))?;
        let passed_over = calendar.last_read.iter().flat_map(|read| read.passed_over.clone()).collect();
        (calendar, passed_over)
    };
    let document = Bytes::from(calendar.document());
    let condition = Precondition::read(&headers);
    // An upload may take minutes, in which the token can be revoked.
    let caller = in_own_time(service.gate.identify_again(&caller)).await?;
    let write = service.documents.overwrite(&caller, &user, DocumentKind::Calendar, document, &condition);
    let stored = in_own_time(write).await?;
    let mut shown = ShownCalendar::new(calendar, clock::now());
    shown.passed_over = passed_over;
    shown.warning = accounts::warning(&service, user.domain(), vec![user.clone()]).await.to_string();
    Ok(Tagged(shown, revision(&stored)))
}

pub async fn remove_calendar(
    service: Shared,
    caller: Caller,
    Conditional(condition): Conditional,
    PresentityPath(user): PresentityPath,
) -> ApiResult<StatusCode> {
    service.documents.overwrite(&caller, &user, DocumentKind::Calendar, Bytes::new(), &condition).await?;
    Ok(StatusCode::NO_CONTENT)
}

fn without_meetings(options: &CalendarQuery) -> UserCalendar {
    UserCalendar {
        owner: addresses(options.owner.as_deref().unwrap_or_default()),
        time_zone: options.time_zone.clone().unwrap_or_default(),
        do_not_disturb: options.do_not_disturb.unwrap_or_default(),
        shows_titles: options.shows_titles.unwrap_or_default(),
        ..UserCalendar::default()
    }
}

/// Returns the given parameters as fields of the JSON.
fn as_fields(options: &CalendarQuery) -> impl Iterator<Item = (&'static str, Value)> {
    let fields = [
        ("owner", options.owner.as_deref().map(addresses).map(Value::from)),
        ("time_zone", options.time_zone.clone().map(Value::from)),
        ("do_not_disturb", options.do_not_disturb.map(Value::from)),
        ("shows_titles", options.shows_titles.map(Value::from)),
    ];
    fields.into_iter().filter_map(|(name, value)| Some((name, value?)))
}

fn is_json(sent: &[u8]) -> bool {
    // White space, the byte-order marks, and the zeros of UTF-16.
    sent.iter().find(|byte| !b" \t\r\n\xef\xbb\xbf\xfe\xff\0".contains(byte)) == Some(&b'{')
}

/// Also returns what was passed over.
fn with_url(options: &CalendarQuery, json: Vec<u8>) -> ApiResult<(UserCalendar, Vec<String>)> {
    if json.len() > MAX_JSON {
        return Err(ApiError::too_large(format!("the JSON has {} bytes", json.len()).into(), MAX_JSON));
    }
    let mut fields: Map<String, Value> = body(Ok(json.into()), HINT)?;
    fields.retain(|name, _| !ShownCalendar::READ_ONLY.contains(&name.as_str()));
    if let Some(owner) = fields.get_mut("owner")
        && let Some(text) = owner.as_str()
    {
        *owner = addresses(text).into();
    }
    let mut passed_over = Vec::new();
    for (name, value) in as_fields(options) {
        if *fields.entry(name).or_insert(value.clone()) != value {
            passed_over
                .push(format!("the parameter `{name}` is passed over, because the JSON has another value"));
        }
    }
    let mut calendar: UserCalendar = serde_json::from_value(fields.into())
        .map_err(|error| ApiError::bad_request(format!("the body is not understood: {error}"), HINT))?;
    if !calendar.busy.is_empty() {
        return Err(ApiError::bad_request("`busy` cannot be set: meetings come from a file or a URL", HINT));
    }
    calendar.url = web_url(&calendar.url)?;
    passed_over.extend(calendar.check_time_zone().err());
    Ok((calendar, passed_over))
}

pub fn web_url(typed: &str) -> ApiResult<String> {
    let (scheme, rest) = typed.trim().split_once("://").unwrap_or_default();
    let url = match &*scheme.to_ascii_lowercase() {
        // As programs write links to calendars.
        "webcal" | "webcals" => format!("https://{rest}"),
        scheme => format!("{scheme}://{rest}"),
    };
    // A browser shows spaces and umlauts that it sends escaped.
    let path = url.match_indices('/').nth(2).map_or(url.len(), |(at, _)| at);
    let url = format!("{}{}", &url[..path], utf8_percent_encode(&url[path..], ESCAPED));
    let is_http = url
        .parse::<Uri>()
        .is_ok_and(|uri| uri.host().is_some() && matches!(uri.scheme_str(), Some("http" | "https")));
    match is_http {
        true if rest.split('/').next().is_some_and(|authority| authority.contains('@')) => {
            let hint = reasons::secret_link();
            Err(ApiError::bad_request(reasons::calendar_password(), hint))
        }
        true => Ok(url),
        false if typed.is_empty() => Err(ApiError::bad_request(reasons::no_link(), HINT)),
        false => {
            let hint = reasons::write_link();
            Err(ApiError::bad_request(reasons::bad_link().about(&quoted(typed)), hint))
        }
    }
}

fn addresses(list: &str) -> Vec<String> {
    let items = list.split([',', ';']).flat_map(|item| {
        // The spaces of a display name separate nothing.
        let are_addresses = item.split_whitespace().all(|word| word.contains('@'));
        item.split(move |letter: char| are_addresses && letter.is_whitespace())
    });
    items.map(str::trim).filter(|address| !address.is_empty()).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_addresses_of_an_owner_may_be_separated_by_spaces() {
        assert_eq!(
            addresses(" a@x.test b@y.test; Anna Berg <c@z.test>,"),
            ["a@x.test", "b@y.test", "Anna Berg <c@z.test>"]
        );
    }

    #[test]
    fn a_url_is_one_of_a_web_server() {
        for typed in ["webcal://a.test/b.ics", "webcals://a.test/b.ics", " WEBCAL://a.test/b.ics\n"] {
            assert_eq!(web_url(typed).unwrap(), "https://a.test/b.ics");
        }
        assert_eq!(
            web_url("https://a.test/Büro Wien.ics?a=%20").unwrap(),
            "https://a.test/B%C3%BCro%20Wien.ics?a=%20"
        );
        for wrong in ["", "a.ics", "ftp://a.test/b.ics", "file:///etc/passwd", "https://me:pw@a.test/b.ics"] {
            assert!(web_url(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn parameters_beside_a_url_count_and_what_has_no_effect_is_named() {
        let options = CalendarQuery {
            do_not_disturb: Some(true),
            shows_titles: Some(true),
            ..CalendarQuery::default()
        };
        let json = "\u{feff} {\"url\": \"https://a.test/\", \"shows_titles\": false, \"time_zone\": \"Berlin\", \
                    \"owner\": \"a@b.test; c@b.test\", \"health\": {\"status\": \"ok\"}}";

        let (calendar, passed_over) = with_url(&options, json.into()).unwrap();

        assert!(is_json(json.as_bytes()) && !is_json(b"\x1f\x8b\x08\0{"));
        assert_eq!((calendar.do_not_disturb, calendar.shows_titles, calendar.owner.len()), (true, false, 2));
        assert!(
            passed_over[0].contains("shows_titles") && passed_over[1].contains("\"Berlin\""),
            "{passed_over:?}"
        );
    }
}
