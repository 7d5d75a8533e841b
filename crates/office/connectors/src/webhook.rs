//! Webhooks: CloudEvents 1.0 in JSON, signed by the Standard Webhooks specification 1.0.
//!
//! A receiver verifies `webhook-signature` over `webhook-id`, `webhook-timestamp` and the body, refuses old time stamps, and
//! ignores an id that it has seen: a repeat has the same id, but a new time stamp and signature.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use http_client::Bytes;
use http_client::header::CONTENT_TYPE;
use http_client::http::{Request, Uri};
use jiff::Timestamp as Date;
use presence::call::LiveCall;
use serde_json::json;
use sha2::Sha256;

use crate::secret::ConnectorSecret;
use crate::settings::Flaw;
use crate::state::ReportedState;

/// The type of the events.
const EVENT: &str = "vedette.presence.changed";
/// The prefix of a secret.
const PREFIX: &str = "whsec_";
/// The length of a secret in bytes, after decoding.
const SECRET_LENGTHS: std::ops::RangeInclusive<usize> = 24..=64;

pub struct Webhook {
    uri: Uri,
    /// A request has a signature by each, so that receivers can change their secret at any time.
    keys: Vec<SigningKey>,
}

struct SigningKey(Vec<u8>);

impl Webhook {
    pub fn new(
        uri: Uri,
        secret: &ConnectorSecret,
        previous: Option<&ConnectorSecret>,
    ) -> Result<Webhook, Flaw> {
        let keys = [Some(secret), previous].into_iter().flatten().map(SigningKey::parse);
        Ok(Webhook { uri, keys: keys.collect::<Result<_, _>>()? })
    }

    pub fn request(&self, state: &ReportedState, now: Date) -> Request<Bytes> {
        let (id, body, timestamp) = (state.id(), event(state).to_string(), now.as_second().to_string());
        let signatures: Vec<_> = self.keys.iter().map(|key| key.sign(&id, &timestamp, &body)).collect();
        Request::post(self.uri.clone())
            .header(CONTENT_TYPE, "application/cloudevents+json; charset=utf-8")
            .header("webhook-id", id)
            .header("webhook-timestamp", timestamp)
            .header("webhook-signature", signatures.join(" "))
            .body(Bytes::from(body))
            .expect("ids, numbers and base64 are valid in headers")
    }
}

fn event(state: &ReportedState) -> serde_json::Value {
    let domain = state.key().map_or_else(String::new, |key| key.domain().to_owned());
    let mut event = json!({
        "specversion": "1.0",
        "id": state.id(),
        "source": format!("sip:{domain}"),
        "type": EVENT,
        "subject": state.presentity,
        "time": state.time(),
        "datacontenttype": "application/json",
        "data": {
            "presentity": state.presentity,
            "position": state.position,
            "status": state.status.name(),
            "basic": state.status.basic().as_str(),
            "note": state.note,
        },
    });
    if let Some(name) = &state.name {
        event["data"]["name"] = json!(name);
    }
    if !state.calls.is_empty() {
        event["data"]["calls"] = state.calls.iter().map(call).collect();
    }
    event
}

/// Writes a call as the API does, without the other party.
fn call(call: &LiveCall) -> serde_json::Value {
    let mut written = json!({ "state": call.phase.name() });
    if let Some(direction) = call.direction {
        written["direction"] = json!(direction.name());
    }
    if let Some(since) = call.since {
        written["since"] = json!(format!("{:.3}", since.date()));
    }
    written
}

impl SigningKey {
    fn parse(secret: &ConnectorSecret) -> Result<SigningKey, Flaw> {
        let text = secret.reveal();
        let key = STANDARD.decode(text.trim_prefix(PREFIX)).ok();
        key.filter(|key| SECRET_LENGTHS.contains(&key.len())).map(SigningKey).ok_or(Flaw::Secret)
    }

    fn sign(&self, id: &str, timestamp: &str, body: &str) -> String {
        let mut mac = Hmac::<Sha256>::new_from_slice(&self.0).expect("HMAC takes keys of any length");
        mac.update(format!("{id}.{timestamp}.{body}").as_bytes());
        format!("v1,{}", STANDARD.encode(mac.finalize().into_bytes()))
    }
}

#[cfg(test)]
mod tests {
    use presence::status::Status;

    use super::*;
    use crate::state::tests::state;

    const SECRET: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";

    fn secret(text: &str) -> ConnectorSecret {
        text.to_owned().into()
    }

    #[test]
    fn a_signature_is_that_of_other_implementations() {
        let key = SigningKey::parse(&secret(SECRET)).unwrap();

        let signature = key.sign("msg_p5jXN8AQM9LWM0D4loKWxJek", "1614265330", r#"{"test": 2432232314}"#);

        assert_eq!(signature, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
    }

    #[test]
    fn a_secret_is_base64_of_24_to_64_bytes() {
        assert!(SigningKey::parse(&secret(&SECRET[PREFIX.len()..])).is_ok());
        for weak in ["", "whsec_", "hunter2", "whsec_aHVudGVyMg==", &"A".repeat(88)] {
            assert_eq!(SigningKey::parse(&secret(weak)).err(), Some(Flaw::Secret), "{weak}");
        }
    }

    #[tokio::test]
    async fn a_repeat_has_the_same_event_and_a_signature_of_its_own_time() {
        let previous = secret("c2VjcmV0IHNlY3JldCBzZWNyZXQgc2VjcmV0");
        let uri = "https://hooks.test/presence".parse().unwrap();
        let webhook = Webhook::new(uri, &secret(SECRET), Some(&previous)).unwrap();
        let state = ReportedState { note: Some("Lunch".into()), ..state("alice", Status::Away, 3) };

        let at = |second| webhook.request(&state, Date::from_second(second).unwrap());
        let (first, repeat) = (at(1_767_225_601), at(1_767_225_631));

        let header = |request: &Request<_>, name| request.headers()[name].to_str().unwrap().to_owned();
        assert_eq!(header(&first, "webhook-id"), header(&repeat, "webhook-id"));
        assert_eq!(header(&repeat, "webhook-timestamp"), "1767225631");
        assert_ne!(header(&first, "webhook-signature"), header(&repeat, "webhook-signature"));
        assert_eq!(header(&first, "webhook-signature").matches("v1,").count(), 2);
        let body = first.into_body();
        let event: serde_json::Value = serde_json::from_slice(&body).unwrap();
        let expected = json!({
            "specversion": "1.0",
            "id": state.id(),
            "source": "sip:lab.test",
            "type": "vedette.presence.changed",
            "subject": "sip:alice@lab.test",
            "time": "2026-01-01T00:00:00.250Z",
            "datacontenttype": "application/json",
            "data": {
                "presentity": "sip:alice@lab.test",
                "position": "812.3",
                "status": "away",
                "basic": "open",
                "note": "Lunch",
            },
        });
        assert_eq!(event, expected);
    }
}
