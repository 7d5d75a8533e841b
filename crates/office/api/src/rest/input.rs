//! What handlers get and return: parses paths, parameters and bodies. Errors contain the valid form.

pub mod accounts;

use std::marker::PhantomData;
use std::ops::RangeInclusive;
use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::{BytesRejection, QueryRejection};
use axum::extract::{FromRequest, FromRequestParts, Path, Query, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, header};
use document_kinds::DocumentKind;
use http_api::query::TableFormat;
use notation::DayEdge;
use placement::PresentityKey;
use proto::v1::Role;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::clients::caller::{Caller, Door};
use crate::error::{ApiError, ApiResult};
use crate::server::MAX_BODY;
use crate::service::ApiService;

/// The beginning of the User-Agent of `vedette ctl`.
const CTL: &[u8] = b"vedette-ctl";

pub type Shared = State<Arc<ApiService>>;
pub type JsonReply<T> = ApiResult<Json<T>>;
pub type Parameters<T> = Result<Query<T>, QueryRejection>;
pub type Sent<T> = Result<JsonBody<T>, BytesRejection>;

/// A body that should be the JSON of `T`. The handler parses it, after the check of rights and with its own hint.
pub struct JsonBody<T>(Bytes, PhantomData<fn() -> T>);

impl<T, Content: Into<Bytes>> From<Content> for JsonBody<T> {
    fn from(content: Content) -> JsonBody<T> {
        JsonBody(content.into(), PhantomData)
    }
}

impl<S: Send + Sync, T> FromRequest<S> for JsonBody<T> {
    type Rejection = BytesRejection;

    async fn from_request(request: Request, state: &S) -> Result<JsonBody<T>, BytesRejection> {
        Bytes::from_request(request, state).await.map(JsonBody::from)
    }
}

impl FromRequestParts<Arc<ApiService>> for Caller {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, service: &Arc<ApiService>) -> ApiResult<Caller> {
        let is_ctl =
            parts.headers.get(header::USER_AGENT).is_some_and(|agent| agent.as_bytes().starts_with(CTL));
        let door = if is_ctl { Door::Ctl } else { Door::Api };
        let route_role = match parts.uri.path() {
            "/v1/usage" if parts.method.is_safe() => Some(Role::Usage),
            "/v1/call-decision" => Some(Role::Pbx),
            path if path.starts_with("/v1/feature-codes/") => Some(Role::Pbx),
            _ => None,
        };
        let guest = Caller { door, route_role, ..Caller::guest(&parts.extensions)? };
        service.gate.identify(&parts.headers, guest).await
    }
}

/// The variable parts of the path. Most routes have one part, and the others take a tuple.
pub struct Segments<T = String>(pub T);

impl<S: Send + Sync, T: DeserializeOwned + Send> FromRequestParts<S> for Segments<T> {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> ApiResult<Segments<T>> {
        match Path::from_request_parts(parts, state).await {
            Ok(Path(segments)) => Ok(Segments(segments)),
            Err(error) => {
                Err(ApiError::bad_request(error.body_text(), "percent-encode the address as UTF-8"))
            }
        }
    }
}

/// The presentity that is the only variable part of the path.
pub struct PresentityPath(pub PresentityKey);

impl FromRequestParts<Arc<ApiService>> for PresentityPath {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, service: &Arc<ApiService>) -> ApiResult<PresentityPath> {
        let Segments(uri) = Segments::<String>::from_request_parts(parts, service).await?;
        service.addresses.presentity(&uri).map(PresentityPath)
    }
}

/// Returns whether a list is requested as CSV. Without the parameter, Accept decides.
pub fn wants_table(format: Option<TableFormat>, headers: &HeaderMap) -> bool {
    format.map_or_else(|| prefers(headers, "text/csv"), |format| format == TableFormat::Csv)
}

/// Returns whether a media type is the first of those with the highest weight in Accept (RFC 9110 section 12.5.1).
pub fn prefers(headers: &HeaderMap, media_type: &str) -> bool {
    let values = headers.get_all(header::ACCEPT).iter().filter_map(|value| value.to_str().ok());
    let ranges = values.flat_map(|value| value.split(',')).map(|range| {
        let mut parts = range.split(';').map(str::trim);
        let name = parts.next().unwrap_or_default();
        let weight = parts.find_map(|part| part.strip_prefix("q=").or(part.strip_prefix("Q=")));
        (name, weight.map_or(1.0, |weight| weight.parse().unwrap_or(0.0)))
    });
    let (best, _) = ranges.fold(("", 0.0_f32), |best, range| if range.1 > best.1 { range } else { best });
    best.eq_ignore_ascii_case(media_type)
}

/// Reads the number in a parameter; `None` if the parameter is absent.
pub fn whole(name: &str, text: Option<&str>, range: RangeInclusive<u32>) -> ApiResult<Option<u32>> {
    let read = |text: &str| {
        let number = notation::whole_number(text).and_then(|number| u32::try_from(number).ok());
        number.filter(|number| range.contains(number)).ok_or_else(|| {
            ApiError::bad_request(
                format!("`{name}` cannot be {text:?}"),
                format!("write a number from {} to {}", range.start(), range.end()),
            )
        })
    };
    text.map(read).transpose()
}

pub fn parameters<T>(query: Parameters<T>, hint: &str) -> ApiResult<T> {
    query.map(|Query(parameters)| parameters).map_err(|error| ApiError::bad_request(error.body_text(), hint))
}

pub fn body<T: DeserializeOwned>(body: Sent<T>, hint: &str) -> ApiResult<T> {
    serde_json::from_slice(&utf_8(body)?)
        .map_err(|error| ApiError::bad_request(format!("the body is not understood: {error}"), hint))
}

/// Returns the JSON of a body whose fields the managers check.
pub fn unchecked_body<T>(sent: Sent<T>, hint: &str) -> ApiResult<Value> {
    body(sent.map(|JsonBody(bytes, _)| bytes.into()), hint)
}

/// Returns the body without a byte-order mark, which editors on Windows write.
pub fn utf_8<T>(body: Sent<T>) -> ApiResult<Bytes> {
    let JsonBody(body, _) = body.map_err(|error| {
        let hint = format!(
            "a body has at most {MAX_BODY} bytes, a list or a rule {}",
            DocumentKind::List.max_bytes()
        );
        ApiError::new(error.status(), error.body_text(), hint)
    })?;
    if body.starts_with(&[0xff, 0xfe]) || body.starts_with(&[0xfe, 0xff]) {
        return Err(ApiError::bad_request("the body is UTF-16", "save it as UTF-8 and send it again"));
    }
    if let Err(error) = std::str::from_utf8(&body) {
        let error = format!("the body is not UTF-8 at byte {}", error.valid_up_to());
        return Err(ApiError::bad_request(error, "save it as UTF-8 and send it again"));
    }
    Ok(body.slice_ref(body.trim_prefix(b"\xef\xbb\xbf")))
}

/// Reads the moment in a field or parameter. Returns milliseconds since 1970; an earlier time is 0.
pub fn time(name: &str, text: &str, edge: DayEdge) -> ApiResult<u64> {
    let refusal = |bad: notation::BadInput| {
        ApiError::bad_request(reasons::setting(&name).because(bad.fault()), bad.remedy)
    };
    Ok(notation::moment(text, edge).map_err(refusal)?.as_millisecond().try_into().unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_api::json::{FeatureCode, SetSource};

    #[test]
    fn a_time_may_be_written_without_an_offset_or_as_a_date() {
        let time = |text, edge| time("to", text, edge).ok();
        let day = 86_400_000;
        for (text, at) in [
            ("1970-01-02T00:00:00.5Z", day + 500),
            ("1970-01-02T01:00:00+01:00", day),
            ("1970-01-02T01:00:00 01:00", day),
            ("1970-01-02T00:00", day),
            ("1970-01-02 00:00:00", day),
            ("1970-01-02", day),
            ("1960-01-01", 0),
        ] {
            assert_eq!(time(text, DayEdge::Begin), Some(at), "{text}");
        }
        assert_eq!(time("1970-01-02", DayEdge::End), Some(2 * day));
        assert_eq!(time("1970-01-02T00:00:00", DayEdge::End), Some(day));
        for text in ["", "yesterday", "1970", "1970-13-01", "12:00"] {
            assert_eq!(time(text, DayEdge::Begin), None, "{text}");
        }
    }

    #[test]
    fn a_media_type_is_preferred_if_it_is_the_first_with_the_highest_weight() {
        for (accept, is_preferred) in [
            ("text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8", true),
            ("text/plain;q=0.5, TEXT/HTML", true),
            ("*/*", false),
            ("application/json, text/html", false),
            ("text/html;q=0.9, */*", false),
            ("text/html;q=0", false),
            ("text/html;q=NaN", false),
        ] {
            let headers = HeaderMap::from_iter([(header::ACCEPT, accept.parse().unwrap())]);
            assert_eq!(prefers(&headers, "text/html"), is_preferred, "{accept}");
        }
    }

    #[test]
    fn a_misspelt_field_is_refused_and_not_ignored() {
        let set = |text: &'static str| body::<SetSource>(Ok(text.into()), "");

        assert!(set(r#"{"status": "away", "expire": 60}"#).is_err());
        assert!(set(r#"{"contacts": [{"uri": "tel:+49", "prio": 1}]}"#).is_err());
        assert!(set(r#"{"status": "away"}"#).is_ok());
        assert!(set(r#"{"contacts": [{"uri": "tel:+49"}]}"#).is_ok());
    }

    #[test]
    fn numbers_may_be_written_in_all_forms_after_a_byte_order_mark() {
        let expires = |text: &str| {
            let text = format!("\u{feff}{{\"status\": \"away\", \"expires\": {text}}}");
            body::<SetSource>(Ok(text.into()), "").ok().map(|set| set.expires)
        };

        for written in ["3600", "3600.0", "3.6e3", r#""3600""#, r#"" 3600.0 ""#, r#""1h""#] {
            assert_eq!(expires(written), Some(3600), "{written}");
        }
        for wrong in ["-1", "0.5", r#""""#, r#""soon""#, r#""1:00""#, "null", "true", "1e300"] {
            assert_eq!(expires(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn a_priority_and_a_digit_may_be_written_as_text_or_as_a_number() {
        let contact = |priority| format!(r#"{{"contacts": [{{"uri": "tel:+49", "priority": {priority}}}]}}"#);
        for priority in ["0.8", r#""0.8""#] {
            let set: SetSource = body(Ok(contact(priority).into()), "").unwrap();
            assert_eq!(set.contacts[0].priority, 0.8);
        }
        for digit in ["5", "5.0", r#""5""#] {
            let code = format!(r#"{{"account": "alice@vedette.test", "digit": {digit}}}"#);
            assert_eq!(body::<FeatureCode>(Ok(code.into()), "").unwrap().digit, "5");
        }
    }

    #[test]
    fn a_body_in_utf_16_is_refused_with_a_remedy() {
        let utf_16: Vec<u8> = "\u{feff}{}".encode_utf16().flat_map(u16::to_le_bytes).collect();

        let refused = body::<SetSource>(Ok(utf_16.into()), "").unwrap_err().to_string();

        assert!(refused.contains("UTF-16") && refused.contains("save it as UTF-8"), "{refused}");
    }
}
