//! Everything that is stored about one person.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine};
use proto::v1;
use serde::Serialize;
use serde_json::Value;
use utoipa::ToSchema;

#[derive(Serialize, ToSchema)]
pub struct PersonExport {
    pub address: String,
    #[schema(format = DateTime)]
    pub exported: String,
    /// Absent if the directory has no person with the address.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub person: Option<super::Person>,
    pub state: super::PresentityState,
    pub sources: Vec<super::Source>,
    /// The stored documents by their names: XML as a text, JSON as an object. Of the URL of a calendar only the server is exported.
    #[schema(value_type = Object)]
    pub documents: BTreeMap<&'static str, Value>,
    /// The messages that no phone has accepted yet.
    pub messages: Vec<ExportedMessage>,
    pub phones: Vec<super::Phone>,
    pub sessions: Vec<super::PersonSession>,
    pub tokens: Vec<super::StoredToken>,
    /// Newest first.
    // Stays the last field, because `export_person` continues its list.
    pub history: Vec<super::Change>,
}

#[derive(Serialize, ToSchema)]
pub struct ExportedMessage {
    pub from: String,
    #[schema(format = DateTime)]
    pub sent: String,
    pub content_type: String,
    /// The body, if it is UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// Any other body.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub base64: Option<String>,
}

impl From<v1::KeptMessage> for ExportedMessage {
    fn from(message: v1::KeptMessage) -> ExportedMessage {
        let text = std::str::from_utf8(&message.body).ok().map(str::to_owned);
        let base64 = text.is_none().then(|| BASE64_STANDARD.encode(&message.body));
        let sent = super::date(message.sent_at.saturating_mul(1_000));
        ExportedMessage { from: message.from, sent, content_type: message.content_type, text, base64 }
    }
}
