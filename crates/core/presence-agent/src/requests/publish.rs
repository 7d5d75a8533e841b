//! Parses PUBLISH and makes the command that records it (RFC 3903 section 6, in the order of its steps).
//!
//! Voicemail servers send a NOTIFY outside a dialog instead. It is checked in the same way, and stored as a source, because they do
//! not refresh it.

use std::borrow::Cow;
use std::net::SocketAddr;

use bytes::Bytes;
use placement::PresentityKey;
use presence::document_summary::{DocumentSummary, tuple_ids};
use presence::entity_tag::EntityTag;
use presence::format::dialog_info::{self, Previous};
use presence::package::{self, CheckedBody, Package};
use presence::publication::Publication;
use presence::time::{Lifetime, Timestamp};
use proto::v1;
use sip::{Message, Method, Name};

use crate::config::{AgentConfig, Expires};
use crate::environment::Environment;
use crate::requests::client_request::ClientRequest;
use crate::requests::common::{extensions, lifetime, served_resource};
use crate::requests::responses::Refusal;
use crate::requests::summary;
use crate::shard::Shard;

#[derive(Debug)]
pub(crate) struct PublishRequest {
    pub presentity: PresentityKey,
    pub package: &'static Package,
    /// The request is the NOTIFY of a voicemail server.
    pub is_notify: bool,
    /// SIP-If-Match; empty for an initial publication.
    pub if_match: String,
    /// In seconds; 0 removes the publication.
    pub expires: u32,
    /// The request has Expires 0 and no entity-tag, and its document says that calls have ended.
    ends_calls: bool,
    /// The summary of the body, once that was checked.
    pub summary: DocumentSummary,
    /// As in [`CheckedBody`].
    subject: String,
    /// The body in UTF-8, if it was sent in another encoding.
    converted: Option<Bytes>,
    /// A refusal that waits for the check of the entity-tag, because a 412 takes precedence (RFC 3903 section 6, step 3), and only the
    /// log has the current tag.
    pub flaw: Option<Refusal>,
}

/// How long the publication of a PBX outlasts its lifetime, in seconds. Asterisk refreshes at the expiry, and does not publish
/// the state again after a 412.
const GRACE: u32 = 10;
/// How long the end of a call is stored if it was published with Expires 0, in seconds. Without an entity-tag such a request removes
/// nothing, so its document must replace the one in which the call rings.
const END_OF_CALL: u32 = 1;
/// How long after a document an earlier one of its sender can arrive: the lifetime of a transaction.
const MAX_REORDERING: Lifetime = Lifetime(32);

/// The source of the NOTIFYs of voicemail servers.
const VOICEMAIL: &str = "voicemail-server";

impl PublishRequest {
    /// Returns whether a NOTIFY is one of a voicemail server.
    pub fn is_of_voicemail_server(request: &Message) -> bool {
        let is_mailbox =
            request.event().ok().flatten().is_some_and(|event| event.package == package::MAILBOX);
        is_mailbox && request.to().is_ok_and(|to| to.tag().is_none())
    }

    pub fn parse(request: &Message, env: &Environment) -> Result<PublishRequest, Refusal> {
        extensions(request, &[])?;
        let presentity = served_resource(request.request_uri(), env)?;
        let event = request.event().map_err(Refusal::Fault)?.ok_or(Refusal::UnknownEvent)?;
        let package = package::find(event.package)
            .filter(|package| package.reports_on.is_none() && package.name != package::REGISTRATIONS);
        let package = package.ok_or(Refusal::UnknownEvent)?;
        let is_notify = request.method() == Method::Notify;
        let if_match = if is_notify { String::new() } else { if_match(request)? };
        let summary = DocumentSummary::default();
        let mut publish = PublishRequest {
            presentity,
            package,
            is_notify,
            if_match,
            expires: 0,
            ends_calls: false,
            summary,
            subject: String::new(),
            converted: None,
            flaw: None,
        };
        match expires(request, package, &publish.if_match, &env.config) {
            Ok(expires) => publish.expires = expires,
            Err(flaw) => publish.refuse_after_tag_check(flaw)?,
        }
        Ok(publish)
    }

    /// Checks the body. This is done after authentication because it is costly.
    pub fn check_body(&mut self, request: &Message) -> Result<(), Refusal> {
        let body = request.body();
        self.ends_calls = self.expires == 0
            && self.if_match.is_empty()
            && self.package.name == package::DIALOG
            && dialog_info::is_idle(&body);
        // The body of a removal is ignored: it is never stored.
        if body.is_empty() || self.stored_lifetime() == 0 {
            return Ok(());
        }
        let content_type = request.text(Name::ContentType).unwrap_or_default();
        match self.package.check_body(&body, charset(content_type)) {
            Ok(CheckedBody { document, summary, subject }) => {
                (self.summary, self.subject) = (summary, subject);
                self.converted = match document {
                    Cow::Borrowed(_) => None,
                    Cow::Owned(document) => Some(document.into()),
                };
            }
            Err(bad) if bad.is_too_intricate() => {
                self.refuse_after_tag_check(Refusal::IntricateBody(bad.to_string()))?
            }
            Err(bad) => self.refuse_after_tag_check(Refusal::BadBody(bad.to_string()))?,
        }
        Ok(())
    }

    /// Returns for how many seconds the document is stored.
    fn stored_lifetime(&self) -> u32 {
        if self.ends_calls { END_OF_CALL } else { self.expires }
    }

    /// Refuses an initial publication at once. With SIP-If-Match the refusal waits in `flaw`, because a 412 takes
    /// precedence.
    fn refuse_after_tag_check(&mut self, flaw: Refusal) -> Result<(), Refusal> {
        if self.if_match.is_empty() {
            return Err(flaw);
        }
        self.flaw = Some(flaw);
        Ok(())
    }

    /// Returns the command for the authenticated `account`. An account that publishes for another presentity counts as a PBX.
    pub fn command(
        &self,
        client: &ClientRequest,
        account: &str,
        shard: &Shard,
        now: Timestamp,
    ) -> v1::Publish {
        let pbx = Some(account).filter(|account| *account != self.presentity.as_str());
        let mut document = match self.stored_lifetime() {
            0 => Bytes::new(),
            _ => self.converted.clone().unwrap_or_else(|| client.request.body()),
        };
        // `Shard::apply` replaces the publication of the same client, which is known by `call`, and orders its requests by `cseq`.
        let (mut call, mut cseq) = client.call();
        let is_dialog = self.package.name == package::DIALOG;
        if call != 0 && (is_dialog || pbx.is_some()) {
            let quoted = self.find_stored(shard, |tag, _| tag.as_str() == self.if_match);
            // These senders may lose their entity-tag and begin with a new Call-ID. So the subject of the document stands for the client;
            // otherwise the old publication would stay beside the new one until it expires.
            let of_subject = if document.is_empty() {
                quoted.and_then(|quoted| quoted.client).map(|last| (last.call, last.cseq))
            } else {
                self.subject_key(&document, &client.source, pbx).map(|key| (key, 1))
            };
            (call, cseq) = of_subject.unwrap_or((call, cseq));

            let replaced = quoted.or_else(|| {
                self.find_stored(shard, |_, other| {
                    other.event == package::DIALOG && other.client.is_some_and(|last| last.call == call)
                })
            });
            if is_dialog
                && !document.is_empty()
                && let Some(replaced) = replaced
            {
                let changed_at = Timestamp(u64::from(replaced.changed_by.applied_at()) * 1_000);
                let previous = Previous {
                    document: &replaced.document,
                    is_same_publication: quoted.is_some(),
                    is_recent: now < changed_at + MAX_REORDERING,
                };
                document = dialog_info::published(previous, &document).unwrap_or(document);
            }
        }
        v1::Publish {
            repeat_key: client.idempotency_key(),
            presentity: self.presentity.as_str().to_owned(),
            event: self.package.name.to_owned(),
            if_match: self.if_match.clone(),
            document,
            expires: self.stored_lifetime(),
            source: client.source.clone(),
            summary: summary::encode(&self.summary),
            call,
            cseq,
            grace: if pbx.is_some() { GRACE } else { 0 },
            ..v1::Publish::default()
        }
    }

    /// Returns the command for a NOTIFY.
    pub fn source(&self, client: &ClientRequest) -> v1::SetSource {
        v1::SetSource {
            presentity: self.presentity.as_str().to_owned(),
            source: VOICEMAIL.to_owned(),
            document: client.request.body(),
            repeat_key: client.idempotency_key(),
            event: self.package.name.to_owned(),
            ..v1::SetSource::default()
        }
    }

    /// Returns the first publication of the presentity that matches.
    fn find_stored<'a>(
        &self,
        shard: &'a Shard,
        matches: impl Fn(&EntityTag, &Publication) -> bool,
    ) -> Option<&'a Publication> {
        let mut stored = shard.presentity(&self.presentity)?.publications.iter();
        let (_, publication) = stored.find(|(tag, publication)| matches(tag, publication))?;
        Some(publication)
    }

    /// Returns a hash of the sender and of what the document is about. It stands for the client, so that a new publication replaces
    /// the one whose entity-tag the sender has lost. A PBX may have another port after a restart.
    fn subject_key(&self, document: &[u8], source: &str, pbx: Option<&str>) -> Option<u64> {
        let subject = match self.package.name {
            package::PRESENCE => &tuple_ids(document),
            package::MAILBOX => package::MAILBOX,
            _ => &self.subject,
        };
        let key = match pbx.zip(source.parse::<SocketAddr>().ok()) {
            Some((account, source)) => format!("{account} {}\n{subject}", source.ip()),
            None => [source, subject].join("\n"),
        };
        (!subject.is_empty()).then(|| placement::hash(key.as_bytes()).max(1))
    }
}

/// Returns the granted lifetime, after steps 4 and 5 except for the content of the body.
fn expires(
    request: &Message,
    package: &'static Package,
    if_match: &str,
    config: &AgentConfig,
) -> Result<u32, Refusal> {
    let min = if package.is_brief { 0 } else { config.settings.publish.min };
    let expires = match request.method() {
        Method::Notify => u32::MAX,
        _ => {
            lifetime(request.expires().map_err(Refusal::Fault)?, Expires { min, ..config.settings.publish })?
        }
    };
    check_type(request, package)?;
    if request.body().is_empty() && if_match.is_empty() {
        return Err(Refusal::BadBody("an initial publication needs a body".into()));
    }
    if request.body().len() > config.limits.document {
        return Err(Refusal::BodyTooLarge);
    }
    Ok(expires)
}

/// Returns the entity-tag in SIP-If-Match, or an empty text. Refuses more than one (step 3).
fn if_match(request: &Message) -> Result<String, Refusal> {
    let bad = Refusal::bad("Bad SIP-If-Match");
    let mut values = request.values(Name::SipIfMatch);
    let Some(tag) = values.next() else { return Ok(String::new()) };
    let token = |byte: &u8| byte.is_ascii_alphanumeric() || b"-.!%_`'~+".contains(byte);
    if values.next().is_some() || tag.is_empty() || !tag.iter().all(token) {
        return Err(bad);
    }
    String::from_utf8(tag.to_vec()).map_err(|_| bad)
}

/// Refuses a body of an unsupported type or encoding (step 5).
fn check_type(request: &Message, package: &'static Package) -> Result<(), Refusal> {
    if request.body().is_empty() {
        return Ok(());
    }
    let encoded =
        request.values(Name::ContentEncoding).any(|encoding| !encoding.eq_ignore_ascii_case(b"identity"));
    if encoded {
        return Err(Refusal::UnsupportedEncoding);
    }
    let content_type = request.text(Name::ContentType).unwrap_or_default();
    let content_type = content_type.split(';').next().unwrap_or_default().trim();
    let known = package.content_types.iter().any(|known| known.eq_ignore_ascii_case(content_type));
    if !known {
        return Err(Refusal::UnsupportedBody(package.default_type()));
    }
    Ok(())
}

/// Returns the `charset` parameter of a Content-Type.
pub(crate) fn charset(content_type: &str) -> Option<&str> {
    let parameters = content_type.split(';').skip(1).filter_map(|parameter| parameter.split_once('='));
    let (_, value) = parameters.into_iter().find(|(name, _)| name.trim().eq_ignore_ascii_case("charset"))?;
    Some(value.trim().trim_matches('"')).filter(|value| !value.is_empty())
}
