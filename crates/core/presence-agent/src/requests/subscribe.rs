//! Parses SUBSCRIBE and makes the command that records it (RFC 6665 section 4.2.1, RFC 3856 section 6).

use std::num::NonZeroU32;

use bytes::Bytes;
use placement::{NodeId, PresentityKey, Slot};
use presence::format::feature_event::FeatureChange;
use presence::package::{self, Package};
use presence::position::Position;
use presence::repeat::RequestId;
use proto::v1;
use sip::header::Contacts;
use sip::{CheckedHeaders, FlowToken, Message, Name, Scheme, Secret, Uri, uri};

use crate::config::AgentConfig;
use crate::environment::Environment;
use crate::requests::common::{
    at_most, extensions, lifetime, own_contact, own_mailbox, phone_via, resource, served_resource,
};
use crate::requests::dialog_tags::DialogTags;
use crate::requests::list_body::{self, BODY_LISTS};
use crate::requests::rates::Rates;
use crate::requests::responses::Refusal;
use crate::shard::{
    Dialog, DialogFields, Level, PRESENCE_OF_LINPHONE, STORED, SharedValues, WatcherStatus, route_uri,
    route_user,
};
use crate::values::texts::Texts;

#[derive(Debug)]
pub(crate) struct SubscribeRequest {
    pub presentity: PresentityKey,
    pub package: &'static Package,
    pub kind: SubscribeKind,
    /// In seconds; 0 ends the subscription or fetches the state once.
    pub expires: u32,
    /// The form of the documents; see [`Package::form`].
    pub accept: &'static str,
    /// The change of a key that the request contains.
    pub feature_change: Option<FeatureChange>,
    /// The place of that key. It stays when the change is stored, because the NOTIFY must show the key.
    pub pressed_key: Option<usize>,
    /// The limits and state that billing granted.
    pub grant: Grant,
    /// The tag in To: of the dialog, or of the one to be created.
    pub local_tag: String,
    /// The account of the watcher; empty before authentication.
    pub watcher: String,
    /// Our Contact in the dialog.
    pub contact: String,
    /// The flow of the request; see [`flow`].
    pub flow: Option<FlowToken>,
    /// A vouch for the flow has identified the watcher.
    pub is_vouched: bool,
    /// The body is a list, which [`Self::read_list`] reads.
    pub has_list_body: bool,
    /// As [`Dialog::entries`]; empty if the dialog keeps its list.
    entries: String,
    extensions: v1::DialogExtensions,
    /// When the watcher needs no state (RFC 5839).
    pub condition: Option<Condition>,
    /// The position of the present state, if the watcher has it.
    pub known_state: Option<Position>,
    /// The quota has refused the request once; see [`crate::server::quota_wait`].
    pub was_over_quota: bool,
    /// How often that wait has begun again, because the check of the earlier subscription was lost.
    pub repeated_checks: u8,
    /// The dialog is one to a list, which a refresh need not repeat (RFC 5367 section 3.2).
    continues_list: bool,
    /// The NOTIFYs of a list have the form that linphone reads.
    is_of_linphone: bool,
    is_by_alias: bool,
    parties: Parties,
    event_id: String,
}

/// The parties of the dialog as the request names them: the URIs in To and From, the tag in From, and the target in Contact.
#[derive(Debug)]
struct Parties(Texts<4>);

/// What billing granted. The default leaves a dialog unchanged.
#[derive(Debug, Default)]
pub(crate) struct Grant {
    pub state: WatcherStatus,
    /// The longest lifetime in seconds; 0 is unlimited.
    pub max_expires: u32,
    /// The most subscriptions of the watcher; 0 is unlimited.
    pub max_subscriptions: u32,
    pub tenant: String,
    /// The log time, in seconds, at which billing's answer expires.
    pub until: Option<NonZeroU32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SubscribeKind {
    Initial,
    /// Outside a dialog with Expires 0: one NOTIFY, and nothing is stored (RFC 6665 section 4.4.3).
    Fetch,
    InDialog,
}

/// The value of Suppress-If-Match (RFC 5839 section 5.2).
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Condition {
    Always,
    Tag(u64),
}

/// In bytes. A dialog with this route set and the longest other headers fits into a record.
const MAX_ROUTE_SET: usize = 16 * 1024;

/// Option tags that the request may require.
const SUPPORTED: &[&str] = &["gruu", "eventlist", BODY_LISTS];

impl SubscribeRequest {
    /// Returns whether a dialog has a Contact at the same host. A restart may change the port of a phone, but rarely its address.
    pub fn has_host_of(&self, dialog: &Dialog) -> bool {
        let host = |target| Uri::parse(target).ok().map(|uri| uri.host);
        host(self.remote_target()) == host(dialog.remote_target())
    }

    /// `known` is the dialog of the request if this node has it.
    pub fn parse(
        request: &Message,
        checked: &CheckedHeaders<'_>,
        known: Option<&Dialog>,
        id: &RequestId,
        env: &Environment,
        tags: &DialogTags,
    ) -> Result<SubscribeRequest, Refusal> {
        extensions(request, SUPPORTED)?;
        let event = request.event().map_err(Refusal::Fault)?.ok_or(Refusal::UnknownEvent)?;
        let package = package::find(event.package).ok_or(Refusal::UnknownEvent)?;
        let CheckedHeaders { from, to, .. } = checked;
        let quoted = to.tag();
        let from_tag = from.tag().unwrap_or_default();
        // This replica may lag and lack a valid dialog, so only a tag that the cluster has not signed is refused here. A
        // known dialog needs no check of its signature.
        if quoted.is_some_and(|tag| known.is_none() && !tags.verify(tag, request.call_id(), from_tag)) {
            return Err(Refusal::UnknownDialog);
        }
        let presentity = presentity_of(request, checked, known, package, env)?;
        let expires = lifetime(request.expires().map_err(Refusal::Fault)?, env.config.settings.subscribe)?;
        // A refresh without Accept keeps the form of its dialog. Otherwise the documents would change to the default form.
        let accept = match known.filter(|_| request.header(Name::Accept).is_none()) {
            Some(known) => package
                .form([known.accept()].into_iter(), request.text(Name::UserAgent).unwrap_or_default())
                .unwrap_or(package.default_type()),
            None => accepted(request, package)?,
        };
        let target = remote_target(&checked.contacts)?;
        if request.values(Name::RecordRoute).map(|route| route.len() + 16).sum::<usize>() > MAX_ROUTE_SET {
            return Err(Refusal::bad("Route Set Too Long"));
        }
        let kind = match quoted {
            Some(_) => SubscribeKind::InDialog,
            None if expires == 0 => SubscribeKind::Fetch,
            None => SubscribeKind::Initial,
        };
        let local_tag = match quoted {
            Some(tag) => tag.to_owned(),
            None => tags.dialog_tag(Slot::of(&presentity), id, request.call_id(), from_tag),
        };
        let contact = own_contact(request, &presentity);
        let event_id = event.id.unwrap_or_default().to_owned();
        let parties = Parties(Texts::new([to.uri, from.uri, from_tag, &uri::in_request(target)]));
        let has_list_body = list_body::is_present(request, package)?;
        if has_list_body && known.is_some_and(|dialog| !dialog.is_list()) {
            return Err(Refusal::bad("Dialog Is Not For A List"));
        }
        let condition = request.text(Name::SuppressIfMatch).and_then(Condition::parse);
        // The watcher of the package `dialog` may select a single dialog (RFC 4235 section 3.2).
        let selects =
            |name| event.params.unquoted(name).filter(|_| package.name == package::DIALOG).map(String::from);
        let (call_id, selected_tag) = selects("call-id").zip(selects("to-tag")).unwrap_or_default();
        let extensions = v1::DialogExtensions {
            is_dormant: condition == Some(Condition::Always),
            remote_tag: selects("from-tag").filter(|_| !call_id.is_empty()).unwrap_or_default(),
            call_id,
            local_tag: selected_tag,
            ..v1::DialogExtensions::default()
        };
        let grant = Grant::default();
        let feature_change = feature_change(package, request)?;
        let continues_list = known.is_some_and(Dialog::is_list);
        let is_of_linphone = known.map_or_else(|| is_linphone(request, checked), Dialog::is_list_of_linphone);
        Ok(SubscribeRequest {
            presentity,
            package,
            kind,
            expires,
            accept,
            pressed_key: feature_change.as_ref().map(FeatureChange::place),
            feature_change,
            grant,
            local_tag,
            watcher: String::new(),
            contact,
            flow: None,
            is_vouched: known.is_some_and(|dialog| dialog.numbers.is_vouched),
            has_list_body,
            entries: String::new(),
            extensions,
            condition,
            known_state: None,
            was_over_quota: false,
            repeated_checks: 0,
            continues_list,
            is_of_linphone,
            is_by_alias: false,
            parties,
            event_id,
        })
    }

    /// Returns the package as the watcher's NOTIFYs name it, with the rates that it wants.
    fn event_in_notify(&self, request: &Message) -> String {
        let name = match self.package.name {
            package::PRESENCE if self.is_of_linphone && self.is_list() => PRESENCE_OF_LINPHONE,
            name => name,
        };
        let event = request.event().ok().flatten();
        let rates = event.map_or(Rates::default(), |event| Rates::requested(&event).within(self.expires));
        name.to_owned() + &rates.parameters()
    }

    /// Replaces the requested address by the main address of its user.
    pub fn set_presentity(&mut self, main: PresentityKey) {
        let [local_party, ..] = self.parties.0.all();
        let to = PresentityKey::of_uri_in(local_party, main.domain());
        self.is_by_alias |= main != self.presentity && to.as_ref() == Some(&self.presentity);
        self.presentity = main;
    }

    /// Makes this a subscription to the list stored under the presentity's address (RFC 4662 section 4.1).
    pub fn watch_stored_list(&mut self, request: &Message) -> Result<(), Refusal> {
        if !supports_lists(request) {
            return Err(Refusal::NeedsExtension("eventlist"));
        }
        STORED.clone_into(&mut self.entries);
        Ok(())
    }

    /// Reads the list in the body, if there is one. That takes long, so it follows the authentication of `watcher`.
    pub fn read_list(
        &mut self,
        request: &Message,
        watcher: &str,
        config: &AgentConfig,
    ) -> Result<(), Refusal> {
        if self.has_list_body {
            (self.entries, self.extensions.list) = list_body::read(request, watcher, config)?;
        }
        self.extensions.accepts_deflate = self.is_list() && list_body::accepts_deflate(request);
        Ok(())
    }

    /// Returns whether the watcher subscribes to a list.
    pub fn is_list(&self) -> bool {
        self.continues_list || self.has_list_body || !self.entries.is_empty()
    }

    /// Applies the limits of billing.
    pub fn apply(&mut self, grant: Grant) {
        self.expires = at_most(self.expires, grant.max_expires);
        self.grant = grant;
    }

    /// Returns whether the watcher waits for approval.
    pub fn is_pending(&self) -> bool {
        self.grant.state == WatcherStatus::Pending
    }

    /// Returns the address to which NOTIFYs are sent.
    pub fn remote_target(&self) -> &str {
        let [.., remote_target] = self.parties.0.all();
        remote_target
    }

    /// Returns the command that records this subscription with the owner `owner`.
    pub fn command(&self, request: &Message, idempotency_key: Bytes, owner: NodeId) -> v1::Subscribe {
        let [local_party, remote_party, remote_tag, remote_target] = self.parties.0.all();
        let routes = request.values(Name::RecordRoute);
        let event = self.event_in_notify(request);
        let fields = DialogFields {
            event_id: &self.event_id,
            remote_target,
            local_party,
            local_tag: &self.local_tag,
            remote_party,
            remote_tag,
            call_id: request.call_id(),
            presentity: self.presentity.as_str(),
            watcher: &self.watcher,
            shared: SharedValues {
                contact: &self.contact,
                event: &event,
                content_type: self.accept,
                tenant: &self.grant.tenant,
            },
            // In the order of the Record-Route (RFC 3261 section 12.1.1).
            route_set: routes.filter_map(|route| std::str::from_utf8(route).ok()).collect(),
            entries: &self.entries,
        };
        let mut command = v1::Subscribe {
            repeat_key: idempotency_key,
            cseq: request.cseq().map_or(0, |cseq| cseq.number),
            expires: self.expires,
            owner: owner.0,
            in_dialog: self.kind == SubscribeKind::InDialog,
            max_expires: self.grant.max_expires,
            state: self.grant.state.into(),
            max_subscriptions: self.grant.max_subscriptions,
            granted_until: self.grant.until.map_or(0, NonZeroU32::get),
            is_informed: self.known_state.is_some(),
            is_vouched: self.is_vouched,
            is_by_further_address: self.is_by_alias,
            extensions: (self.extensions != v1::DialogExtensions::default()).then(|| self.extensions.clone()),
            ..v1::Subscribe::default()
        };
        fields.write(&mut command, Level::LOWEST);
        command
    }
}

pub(crate) fn supports_lists(request: &Message) -> bool {
    let has_tag = |name| request.values(name).any(|tag| tag.eq_ignore_ascii_case(b"eventlist"));
    has_tag(Name::Supported) || has_tag(Name::Require)
}

impl Condition {
    /// Returns `None` for an entity-tag that no manager has made.
    pub fn parse(value: &str) -> Option<Condition> {
        match value.trim() {
            "*" => Some(Condition::Always),
            tag => u64::from_str_radix(tag, 16)
                .ok()
                .filter(|hash| format!("{hash:x}") == tag)
                .map(Condition::Tag),
        }
    }
}

/// Parses the change in a SUBSCRIBE, if there is one. Its type may be that of the package or of CSTA.
fn feature_change(package: &Package, request: &Message) -> Result<Option<FeatureChange>, Refusal> {
    let body = request.body();
    if package.name != package::FEATURE_KEYS || body.is_empty() {
        return Ok(None);
    }
    let content_type = request.text(Name::ContentType).unwrap_or_default();
    if !content_type.is_empty() && !content_type.to_ascii_lowercase().contains("xml") {
        return Err(Refusal::UnsupportedBody(package.default_type()));
    }
    FeatureChange::parse(&body).map(Some).map_err(|bad| Refusal::BadBody(bad.to_string()))
}

/// Returns the flow that the dispatcher signed into the Record-Route. A flow with another signature is refused,
/// because recorded routes are trusted later.
pub(crate) fn flow(request: &Message, key: &Secret) -> Result<Option<FlowToken>, Refusal> {
    let route = request.values(Name::RecordRoute).next();
    let Some(token) = route.and_then(route_uri).and_then(route_user) else { return Ok(None) };
    match FlowToken::open(token, key) {
        None if FlowToken::read(token).is_some() => Err(Refusal::UnknownSecret),
        flow => Ok(flow),
    }
}

/// Returns the address that a SUBSCRIBE is about. Whether its dialog still exists is decided when the command is applied.
fn presentity_of(
    request: &Message,
    checked: &CheckedHeaders<'_>,
    known: Option<&Dialog>,
    package: &Package,
    env: &Environment,
) -> Result<PresentityKey, Refusal> {
    if checked.to.tag().is_none() {
        let uri = request.request_uri();
        return match mailbox_of_sender(request, uri, package, env) {
            Some(mailbox) => Ok(mailbox),
            None => watched(uri, env),
        };
    }
    let Some(known) = known else {
        // In a dialog the Request-URI is our Contact, so only To names the presentity.
        let uri = checked.to.uri;
        let mailbox = mailbox_of_sender(request, uri, package, env);
        return mailbox.or_else(|| resource(uri, &env.config.domains)).ok_or(Refusal::UnknownDialog);
    };
    if request.expires().ok() == Some(Some(0)) {
        return Ok(PresentityKey::restored(known.presentity()));
    }
    // A refresh asks billing about the address that the watcher has named. That may be an alias which has passed to another user.
    Ok(known.address())
}

/// Returns the sender, if the request subscribes to the sender's own mailbox by the voicemail code.
fn mailbox_of_sender(
    request: &Message,
    uri: &str,
    package: &Package,
    env: &Environment,
) -> Option<PresentityKey> {
    if package.name != package::MAILBOX {
        return None;
    }
    let sender = own_mailbox(request, uri, &env.config.settings.voicemail_code)?;
    env.serves(sender.domain()).then_some(sender)
}

/// Returns the presentity of a first SUBSCRIBE, which may be a user of a peer.
fn watched(uri: &str, env: &Environment) -> Result<PresentityKey, Refusal> {
    match PresentityKey::of(uri) {
        Some(key) if env.serves(key.domain()) || env.config.peer_of(key.domain()).is_some() => Ok(key),
        _ => served_resource(uri, env),
    }
}

/// Requires one Contact with a SIP or SIPS URI (RFC 3261 section 8.1.1.8).
fn remote_target<'a>(contacts: &Contacts<'a>) -> Result<&'a str, Refusal> {
    let contact = match contacts {
        Contacts::List(contacts) if contacts.is_empty() => return Err(Refusal::NoContact),
        Contacts::List(contacts) if contacts.len() == 1 => contacts[0].uri,
        Contacts::List(_) | Contacts::Star => "",
    };
    match Scheme::of(contact) {
        Scheme::Sip | Scheme::Sips => Ok(contact),
        _ => Err(Refusal::bad("Bad Contact")),
    }
}

/// Apps on the SDK of liblinphone have names of their own, but the branches of its SIP stack: the cookie, a dot and nine characters.
/// A back-to-back user agent may keep User-Agent only.
fn is_linphone(request: &Message, checked: &CheckedHeaders<'_>) -> bool {
    let token = phone_via(checked).branch.and_then(|branch| branch.strip_prefix("z9hG4bK."));
    let is_named =
        |agent: &str| agent.as_bytes().windows(8).any(|word| word.eq_ignore_ascii_case(b"linphone"));
    token.is_some_and(|token| token.len() == 9) || request.text(Name::UserAgent).is_some_and(is_named)
}

fn accepted(request: &Message, package: &'static Package) -> Result<&'static str, Refusal> {
    let values = request.values(Name::Accept).filter_map(|value| std::str::from_utf8(value).ok());
    let agent = request.text(Name::UserAgent).unwrap_or_default();
    package.form(values, agent).ok_or(Refusal::NotAcceptable(package.default_type()))
}
