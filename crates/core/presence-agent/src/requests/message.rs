//! Messages for users whose phones and PBX did not take them (RFC 3428 section 7): accepted with 202 and kept for the user.
//!
//! Only authenticated senders may leave one, and only for users whose presence they may watch. `features/messages.rs` delivers them.

use placement::PresentityKey;
use prost::Message as _;
use proto::v1;
use sip::{Message, Name, NameAddr};

use crate::environment::Environment;
use crate::requests::client_request::ClientRequest;
use crate::requests::common::{extensions, presentity};
use crate::requests::responses::Refusal;

#[derive(Debug)]
pub(crate) struct MessageRequest {
    /// The recipient.
    pub presentity: PresentityKey,
    pub kept: v1::KeptMessage,
    /// It is of no use later, so it goes to the phones that are online and is never kept.
    pub is_transient: bool,
    /// The sender may see whether the recipient is online. Set after the authorisation.
    pub sees_recipient: bool,
}

/// The longest text that is kept, in bytes. RFC 3428 section 8 allows 1300 over UDP; encrypted ones are longer.
const MAX_TEXT: usize = 8_192;
/// The types of typing notices (RFC 3994) and of receipts (RFC 5438).
const TRANSIENT: [&str; 2] = ["application/im-iscomposing+xml", "message/imdn+xml"];
/// The longest header that is kept, in bytes.
const MAX_HEADER: usize = 512;

impl MessageRequest {
    pub fn parse(client: &ClientRequest, env: &Environment) -> Result<MessageRequest, Refusal> {
        let request = &client.request;
        extensions(request, &[])?;
        let presentity = presentity(request.request_uri(), env)?;
        let content_type = request.text(Name::ContentType).unwrap_or_default();
        // Without accounts there are no authenticated senders.
        if env.config.open || env.config.limits.message_seconds == 0 {
            return Err(Refusal::Denied { status: 480, reason: String::new() });
        }
        if request.body().len() > MAX_TEXT {
            return Err(Refusal::BodyTooLarge);
        }
        let expires = request.expires().map_err(Refusal::Fault)?;
        let kept = v1::KeptMessage {
            from: party(request.text(Name::From).unwrap_or_default()),
            call_id: request.call_id().to_owned(),
            content_type: content_type.to_owned(),
            body: request.body(),
            sent_at: 0,
            headers: headers(request)?,
            expires: expires.unwrap_or(0),
        };
        let is_transient = expires == Some(0) || is_transient(content_type, &kept.body);
        Ok(MessageRequest { presentity, kept, is_transient, sees_recipient: false })
    }

    pub fn command(&self, client: &ClientRequest) -> v1::SetDocument {
        v1::SetDocument {
            presentity: self.presentity.to_string(),
            name: document_kinds::message_name(client.id.key.0),
            document: self.kept.encode_to_vec().into(),
            repeat_key: client.idempotency_key(),
            ..v1::SetDocument::default()
        }
    }
}

/// Returns the headers that belong to the body (RFC 3261 section 7.4), and the subject and priority.
fn headers(request: &Message) -> Result<Vec<String>, Refusal> {
    let header = |name: &str| {
        let values: Vec<_> = match Name::parse(name.as_bytes()) {
            Name::Other => request.extension(name).into_iter().collect(),
            known => request.headers(known).collect(),
        };
        let value = String::from_utf8_lossy(&values.join(&b", "[..])).replace(char::is_control, " ");
        (!value.is_empty()).then(|| format!("{name}: {value}"))
    };
    let names = ["Content-Encoding", "Content-Language", "Content-Disposition", "Subject", "Priority"];
    let headers: Vec<_> = names.into_iter().filter_map(header).collect();
    if headers.iter().all(|header| header.len() <= MAX_HEADER) {
        Ok(headers)
    } else {
        Err(Refusal::bad("Header Too Long"))
    }
}

/// Returns whether a body is a typing notice or a receipt, also within CPIM, whose second block of headers has the type
/// (RFC 3862 section 3.1).
fn is_transient(content_type: &str, body: &[u8]) -> bool {
    let is = |value: &str, kind: &str| value.trim_start().to_ascii_lowercase().starts_with(kind);
    let text = String::from_utf8_lossy(if is(content_type, "message/cpim") { body } else { b"" });
    let headers = text.split("\r\n\r\n").take(2).flat_map(str::lines).filter_map(|line| line.split_once(':'));
    let inner = headers.filter(|(name, _)| name.eq_ignore_ascii_case("content-type")).map(|(_, value)| value);
    inner.chain([content_type]).any(|value| TRANSIENT.iter().any(|kind| is(value, kind)))
}

/// Returns a From or To without its parameters.
fn party(value: &str) -> String {
    let Some(party) = NameAddr::parse(value.as_bytes()) else { return String::new() };
    match value.trim_end().strip_suffix(party.params.as_str()) {
        Some(party) if party.trim_end().ends_with('>') => party.trim_end().to_owned(),
        _ => format!("<{}>", party.uri),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_party_loses_its_tag() {
        assert_eq!(party("\"A > B\" <sip:a@lab.test;x=1>;tag=7"), "\"A > B\" <sip:a@lab.test;x=1>");
        assert_eq!(party("sip:a@lab.test;tag=7"), "<sip:a@lab.test>");
        assert_eq!(party("<sip:a@lab.test> ;tag=7;x=\"a>b\""), "<sip:a@lab.test>");
    }
}
