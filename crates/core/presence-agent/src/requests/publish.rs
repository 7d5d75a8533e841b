//! Parses PUBLISH and makes the command that records it (RFC 3903 section 6, in the order of its steps).

use std::borrow::Cow;

use bytes::Bytes;
use placement::PresentityKey;
use presence::document_summary::DocumentSummary;
use presence::package::{self, Checked, Package};
use proto::v1;
use sip::{Message, Name};

use crate::agent::pending::ClientRequest;
use crate::config::{Config, Expires};
use crate::requests::common::{extensions, lifetime, presentity};
use crate::requests::responses::Refusal;
use crate::requests::summary;

#[derive(Debug)]
pub(crate) struct PublishRequest {
    pub presentity: PresentityKey,
    pub package: &'static Package,
    /// SIP-If-Match; empty for an initial publication.
    pub if_match: String,
    /// In seconds; 0 removes the publication.
    pub expires: u32,
    /// The summary of the body, once that was checked.
    pub summary: DocumentSummary,
    /// As in [`Checked`].
    subject: String,
    /// The body in UTF-8, if it was sent in another encoding.
    converted: Option<Bytes>,
    /// The response if the entity-tag is valid. The tag is checked first (step 3), and only the log has the current
    /// one.
    pub flaw: Option<Refusal>,
}

impl PublishRequest {
    pub fn parse(request: &Message, config: &Config) -> Result<PublishRequest, Refusal> {
        extensions(request, &[])?;
        let presentity = presentity(request.request_uri(), config)?;
        let event = request.event().map_err(Refusal::Fault)?.ok_or(Refusal::UnknownEvent)?;
        let package = package::find(event.package).filter(|package| package.reports_on.is_none());
        let package = package.ok_or(Refusal::UnknownEvent)?;
        let if_match = if_match(request)?;
        let summary = DocumentSummary::default();
        let mut publish = PublishRequest {
            presentity,
            package,
            if_match,
            expires: 0,
            summary,
            subject: String::new(),
            converted: None,
            flaw: None,
        };
        match expires(request, package, &publish.if_match, config) {
            Ok(expires) => publish.expires = expires,
            Err(flaw) => publish.flawed(flaw)?,
        }
        Ok(publish)
    }

    /// Checks the body. This is done after authentication because it is costly.
    pub fn check_body(&mut self, request: &Message) -> Result<(), Refusal> {
        let body = request.body();
        // The body of a removal is ignored: it is never stored.
        if body.is_empty() || self.expires == 0 {
            return Ok(());
        }
        let content_type = request.text(Name::ContentType).unwrap_or_default();
        match self.package.check_body(&body, charset(content_type)) {
            Ok(Checked { document, summary, subject }) => {
                (self.summary, self.subject) = (summary, subject);
                self.converted = match document {
                    Cow::Borrowed(_) => None,
                    Cow::Owned(document) => Some(document.into()),
                };
            }
            Err(bad) if bad.is_too_intricate() => self.flawed(Refusal::IntricateBody(bad.to_string()))?,
            Err(bad) => self.flawed(Refusal::BadBody(bad.to_string()))?,
        }
        Ok(())
    }

    fn flawed(&mut self, flaw: Refusal) -> Result<(), Refusal> {
        if self.if_match.is_empty() {
            return Err(flaw);
        }
        self.flaw = Some(flaw);
        Ok(())
    }

    pub fn command(&self, client: &ClientRequest) -> v1::Publish {
        let (mut call, mut cseq) = client.call();
        if call != 0 && !self.subject.is_empty() {
            let subject = [&*client.source, &self.subject].join("\n");
            (call, cseq) = (placement::hash(subject.as_bytes()).max(1), 1);
        }
        let document = || self.converted.clone().unwrap_or_else(|| client.request.body());
        v1::Publish {
            repeat_key: client.repeat_key(),
            presentity: self.presentity.as_str().to_owned(),
            event: self.package.name.to_owned(),
            if_match: self.if_match.clone(),
            document: if self.expires == 0 { Bytes::new() } else { document() },
            expires: self.expires,
            source: client.source.clone(),
            summary: summary::encode(&self.summary),
            call,
            cseq,
            ..v1::Publish::default()
        }
    }
}

/// Steps 4 and 5 without the body's content. Returns the granted lifetime.
fn expires(
    request: &Message,
    package: &'static Package,
    if_match: &str,
    config: &Config,
) -> Result<u32, Refusal> {
    let min = if package.is_brief { 0 } else { config.settings.publish.min };
    let expires =
        lifetime(request.expires().map_err(Refusal::Fault)?, Expires { min, ..config.settings.publish })?;
    check_type(request, package)?;
    if request.body().is_empty() && if_match.is_empty() {
        return Err(Refusal::BadBody("an initial publication needs a body".into()));
    }
    if request.body().len() > config.limits.document {
        return Err(Refusal::BodyTooLarge);
    }
    Ok(expires)
}

/// Step 3: at most one entity-tag.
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

/// Step 5: a supported type and encoding of the body.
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
    known.then_some(()).ok_or(Refusal::UnsupportedBody(package.default_type()))
}

/// Returns the `charset` parameter of a Content-Type.
pub(crate) fn charset(content_type: &str) -> Option<&str> {
    let parameters = content_type.split(';').skip(1).filter_map(|parameter| parameter.split_once('='));
    let (_, value) = parameters.into_iter().find(|(name, _)| name.trim().eq_ignore_ascii_case("charset"))?;
    Some(value.trim().trim_matches('"')).filter(|value| !value.is_empty())
}
