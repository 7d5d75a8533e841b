//! What an HTTP response means for a delivery.

use std::time::Duration;

use http_client::StatusCode;
use http_client::header::{HeaderMap, RETRY_AFTER};
use jiff::Timestamp as Date;
use jiff::fmt::rfc2822;

use crate::deliveries::DeliveryResult;
use crate::guard::{Reply, RequestFailure};

/// The longest pause that a server can request. After 410 it is requested implicitly: the receiver does not exist any more, but
/// an operator may create it again.
const MAX_PAUSE: Duration = Duration::from_secs(3600);

pub fn result(reply: Result<Reply, RequestFailure>, now: Date) -> DeliveryResult {
    match reply {
        Ok(reply) => result_of_status(reply.status, &reply.headers, None, now),
        Err(failure) => failure.into(),
    }
}

/// `detail`: an error code of the server, for the reason.
pub fn result_of_status(
    status: StatusCode,
    headers: &HeaderMap,
    detail: Option<&str>,
    now: Date,
) -> DeliveryResult {
    let retry_after = retry_after(headers, now);
    let detail = detail.map_or_else(String::new, |detail| format!(", {detail}"));
    let reason = format!("HTTP {status}{detail}");
    match status {
        status if status.is_success() => DeliveryResult::Delivered { renew: None },
        status if status.is_redirection() => {
            let reason = format!("{reason}; redirects are not followed: configure the new URL");
            DeliveryResult::Refused { reason, retry_after }
        }
        StatusCode::GONE => DeliveryResult::Unavailable { reason, retry_after: Some(MAX_PAUSE) },
        StatusCode::UNAUTHORIZED
        | StatusCode::TOO_MANY_REQUESTS
        | StatusCode::BAD_GATEWAY
        | StatusCode::SERVICE_UNAVAILABLE
        | StatusCode::GATEWAY_TIMEOUT => DeliveryResult::Unavailable { reason, retry_after },
        _ => DeliveryResult::Refused { reason, retry_after },
    }
}

impl From<RequestFailure> for DeliveryResult {
    fn from(failure: RequestFailure) -> DeliveryResult {
        DeliveryResult::Unavailable { reason: failure.to_string(), retry_after: None }
    }
}

/// Returns the pause of Retry-After: seconds, with a fraction in Microsoft's responses, or a date.
pub fn retry_after(headers: &HeaderMap, now: Date) -> Option<Duration> {
    let text = headers.get(RETRY_AFTER)?.to_str().ok()?.trim();
    let pause = match text.parse::<f64>() {
        Ok(seconds) => Duration::try_from_secs_f64(seconds).ok()?,
        Err(_) => {
            let at = rfc2822::parse(text).ok()?.timestamp();
            Duration::try_from(at.duration_since(now)).unwrap_or_default()
        }
    };
    Some(pause.min(MAX_PAUSE))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use http_client::header::HeaderValue;

    use super::*;

    fn pause(text: &str) -> Option<Duration> {
        let headers = HeaderMap::from_iter([(RETRY_AFTER, HeaderValue::from_str(text).unwrap())]);
        retry_after(&headers, "2026-01-01T00:00:00Z".parse().unwrap())
    }

    #[test]
    fn retry_after_is_a_number_of_seconds_or_a_date() {
        let seconds = |seconds| Some(Duration::from_secs(seconds));

        assert_eq!((pause("30"), pause("2.128")), (seconds(30), Some(Duration::from_millis(2128))));
        assert_eq!(pause("Thu, 01 Jan 2026 00:02:00 GMT"), seconds(120));
        assert_eq!(pause("Wed, 01 Jan 2025 00:00:00 GMT"), seconds(0));
        assert_eq!(
            (pause("99999999"), pause("Fri, 01 Jan 2027 00:00:00 GMT")),
            (seconds(3600), seconds(3600))
        );
        for invalid in ["soon", "-1", "inf", "nan", ""] {
            assert_eq!(pause(invalid), None, "{invalid}");
        }
    }

    #[test]
    fn a_status_concerns_one_state_or_the_whole_server() {
        let result = |status| {
            let status = StatusCode::from_u16(status).unwrap();
            result_of_status(status, &HeaderMap::new(), Some("busy"), Date::UNIX_EPOCH)
        };

        assert_eq!(result(204), DeliveryResult::Delivered { renew: None });
        for status in [401, 429, 502, 503, 504] {
            assert_matches!(
                result(status),
                DeliveryResult::Unavailable { retry_after: None, .. },
                "{status}"
            );
        }
        let gone = DeliveryResult::Unavailable {
            reason: "HTTP 410 Gone, busy".into(),
            retry_after: Some(MAX_PAUSE),
        };
        assert_eq!(result(410), gone);
        for status in [301, 307, 400, 403, 404, 500] {
            assert_matches!(result(status), DeliveryResult::Refused { .. }, "{status}");
        }
    }
}
