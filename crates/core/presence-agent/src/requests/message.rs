//! Messages for users whose phones and PBX did not take them (RFC 3428 section 7): accepted with 202 and kept for the user.
//!
//! Only authenticated senders may leave one, and only for users whose presence they may watch. `notifier/messages.rs` delivers them.

use bytes::Bytes;
use call_rules::Decision;
use placement::PresentityKey;
use prost::Message as _;
use proto::v1::{self, Standing};
use sip::{Name, NameAddr};

use crate::agent::pending::ClientRequest;
use crate::agent::{Agent, Now};
use crate::config::Config;
use crate::requests::common::{extensions, presentity};
use crate::requests::responses::Refusal;
use crate::shard::StoredDocuments;

#[derive(Debug)]
pub(crate) struct MessageRequest {
    /// The recipient.
    pub presentity: PresentityKey,
    kept: v1::KeptMessage,
}

/// The longest text that is kept, in bytes. RFC 3428 section 8 allows 1300 over UDP; encrypted ones are longer.
const MAX_TEXT: usize = 8_192;
/// Says that the sender is typing (RFC 3994), which is of no use later.
const IS_COMPOSING: &str = "application/im-iscomposing+xml";

impl MessageRequest {
    pub fn parse(client: &ClientRequest, config: &Config) -> Result<MessageRequest, Refusal> {
        let request = &client.request;
        extensions(request, &[])?;
        let presentity = presentity(request.request_uri(), config)?;
        let content_type = request.text(Name::ContentType).unwrap_or_default();
        // Without accounts there are no authenticated senders.
        let is_keepable =
            !config.open && config.limits.message_seconds > 0 && !content_type.starts_with(IS_COMPOSING);
        if !is_keepable {
            return Err(Refusal::Denied { status: 480, reason: String::new() });
        }
        if request.body().len() > MAX_TEXT {
            return Err(Refusal::BodyTooLarge);
        }
        let kept = v1::KeptMessage {
            from: party(request.text(Name::From).unwrap_or_default()),
            call_id: request.call_id().to_owned(),
            content_type: content_type.to_owned(),
            body: request.body(),
            sent_at: 0,
        };
        Ok(MessageRequest { presentity, kept })
    }

    pub fn command(&self, client: &ClientRequest) -> v1::SetDocument {
        v1::SetDocument {
            presentity: self.presentity.to_string(),
            name: StoredDocuments::message(client.id.key),
            document: Bytes::from(self.kept.encode_to_vec()),
            replaces: 0,
        }
    }
}

impl Agent {
    /// Checks whether the recipient accepts messages of this sender at present.
    pub(crate) fn accept_message(
        &mut self,
        message: &mut MessageRequest,
        sender: &str,
        now: Now,
    ) -> Result<(), Refusal> {
        let recipient = message.presentity.as_str();
        if self.standing_by_rules(sender, recipient, Standing::Active, now) == Standing::Rejected {
            return Err(Refusal::Denied { status: 403, reason: String::new() });
        }
        match self.decide_call(&message.presentity, sender, now) {
            Decision::Refuse { reason } => Err(Refusal::Denied { status: 480, reason }),
            _ => {
                // The clock of one machine may be wrong.
                message.kept.sent_at = now.log.0 / 1_000;
                Ok(())
            }
        }
    }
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
