//! The dialog of one subscription at another server, and its requests (RFC 6665 section 4.1).

use std::net::SocketAddr;

use bytes::Bytes;
use presence::format::dialog_info::DialogInfo;
use presence::format::pidf::DocumentLimits;
use presence::package::{self, Package};
use sip::remote::SubscriberTag;
use sip::{Addressing, Instant, Message, Name, RequestWriter};

use crate::mutants::{Mutant, broken};

/// What a subscription asks for.
#[derive(Clone, Debug)]
pub(crate) struct Topic {
    /// The URIs of the watched user and of the watcher.
    pub to: String,
    pub from: String,
    pub package: &'static Package,
}

#[derive(Debug)]
pub(super) struct RemoteDialog {
    pub tag: SubscriberTag,
    /// The inner address of the dispatcher whose Contact the server has.
    pub dispatcher: SocketAddr,
    pub notifies: Notifies,
    /// When the server ends the subscription without a refresh.
    pub expires_at: Instant,
    pub has_failed_refresh: bool,
    pub notified_at: Option<Instant>,
    cseq: u32,
    /// `None` until a 2xx or a NOTIFY has arrived.
    server: Option<ServerSide>,
    last_notify: u32,
    /// Of the last NOTIFY: the version of its document, and whether its From had two tags.
    version: Option<u64>,
    had_two_tags: bool,
}

/// When the NOTIFYs of a dialog are expected.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Notifies {
    /// As RFC 6665 section 4.2.1.2 demands.
    AfterEachRefresh,
    OnlyAtChanges,
}

#[derive(Debug)]
struct ServerSide {
    tag: String,
    target: String,
    routes: Vec<String>,
}

/// The most bytes of the tag, Contact and routes of a server. A dialog with more is not established.
const MAX_SERVER_BYTES: usize = 2_048;

impl Topic {
    /// Returns whether not even the first NOTIFY can be expected. FusionPBX reports only the changes of mailboxes and of keys
    /// such as `flow+*30`.
    pub(super) fn may_be_quiet(&self) -> bool {
        let is_feature_key = self.to.contains('+') && !self.to.starts_with("sip:+");
        is_feature_key || self.package.name == package::MAILBOX
    }
}

impl RemoteDialog {
    pub fn new(tag: SubscriberTag, dispatcher: SocketAddr, topic: &Topic) -> RemoteDialog {
        RemoteDialog {
            tag,
            dispatcher,
            notifies: if topic.may_be_quiet() { Notifies::OnlyAtChanges } else { Notifies::AfterEachRefresh },
            expires_at: Instant(0),
            has_failed_refresh: false,
            notified_at: None,
            cseq: 0,
            server: None,
            last_notify: 0,
            version: None,
            had_two_tags: false,
        }
    }

    pub fn is_established(&self) -> bool {
        self.server.is_some()
    }

    /// Returns the Request-URI and the Routes of the next request. They do not decide where it is sent: that is always the
    /// configured server, so a server cannot direct requests to another host.
    pub fn addressing(&self, topic: &Topic) -> Addressing {
        match &self.server {
            Some(server) => Addressing::new(&server.target, &server.routes),
            None => Addressing::new(&topic.to, &[]),
        }
    }

    /// Writes the next request. `first_lines` are its Via and the Route for the dispatcher.
    pub fn request(
        &mut self,
        method: &str,
        topic: &Topic,
        first_lines: [String; 2],
        more: &[(Name, String)],
    ) -> Bytes {
        self.cseq += 1;
        let (Addressing { request_uri, routes }, [via, route]) = (self.addressing(topic), first_lines);
        let request =
            RequestWriter::new(method, &request_uri).header(Name::Via, via).header(Name::MaxForwards, 70);
        let request =
            [route].iter().chain(&routes).fold(request, |request, route| request.header(Name::Route, route));
        let to_tag = self.server.as_ref().map(|server| format!(";tag={}", server.tag)).unwrap_or_default();
        let request = request
            .header(Name::From, format_args!("<{}>;tag={}", topic.from, self.tag))
            .header(Name::To, format_args!("<{}>{to_tag}", topic.to))
            .header(Name::CallId, self.call_id())
            .header(Name::CSeq, format_args!("{} {method}", self.cseq))
            .header(Name::UserAgent, "Vedette");
        more.iter().fold(request, |request, (name, value)| request.header(name, value)).finish()
    }

    /// Handles the 2xx to a SUBSCRIBE. Returns whether it is of this dialog: a server that restarted after its first NOTIFY takes
    /// a retransmitted SUBSCRIBE for a new one.
    pub fn handle_accepted(&mut self, response: &Message) -> bool {
        let (tag, routes) = (response.to().ok().and_then(|to| to.tag()), sip::route_set(response));
        self.note_server(response, tag, routes.into_iter().rev().collect());
        self.server.as_ref().is_none_or(|server| tag == Some(&server.tag))
    }

    /// Returns whether a NOTIFY belongs to this dialog. The first NOTIFY chooses among the forks, whichever has sent the 2xx
    /// (RFC 6665 section 4.1.2.4); that of a second fork is refused.
    pub fn is_for(&self, notify: &Message, tag: SubscriberTag) -> bool {
        let from_tag = notify.from().ok().and_then(|from| from.tag());
        tag == self.tag
            && notify.call_id() == self.call_id()
            && (self.notified_at.is_none()
                || self.server.as_ref().is_none_or(|server| from_tag == Some(&server.tag)))
    }

    /// Returns whether the NOTIFY is in order. Asterisk repeats its last CSeq with a new state after a restart.
    pub fn handle_notify(&mut self, notify: &Message) -> bool {
        let cseq = notify.cseq().map_or(0, |cseq| cseq.number);
        let tag = notify.from().ok().and_then(|from| from.tag());
        self.server.take_if(|server| tag != Some(server.tag.as_str()));
        self.note_server(notify, tag, sip::route_set(notify));
        let is_in_order = std::mem::replace(&mut self.last_notify, cseq) <= cseq;
        (is_in_order || broken(Mutant::LateNotifyCounts)) && self.is_established()
    }

    /// Returns whether a NOTIFY has a partial state that continues a document that has not arrived (RFC 4235 section 4.3).
    pub fn has_gap_before(&self, notify: &Message) -> bool {
        let body = notify.body();
        self.version.zip(dialog_version(&body)).is_some_and(|(last, new)| new.saturating_sub(last) > 1)
            && DialogInfo::parse(&body, &DocumentLimits::default()).is_ok_and(|info| info.is_partial())
    }

    /// Returns whether a new NOTIFY shows that the server had forgotten the dialog. FreeSWITCH never answers 481, but takes the refresh for
    /// a new subscription: it counts the versions from 0 again, and adds its tag to the tag in the request.
    pub fn note_version(&mut self, notify: &Message) -> bool {
        let version = dialog_version(&notify.body());
        let has_two_tags = notify.text(Name::From).is_some_and(|from| from.matches(";tag=").count() > 1);
        let has_fallen = version == Some(0) && self.version > version;
        let is_tagged_anew = has_two_tags && (!self.had_two_tags || version == Some(0));
        self.version = version.or(self.version);
        self.had_two_tags = has_two_tags;
        has_fallen || is_tagged_anew
    }

    /// Returns whether the NOTIFY after a refresh would show a restart by its version.
    pub fn shows_restart(&self) -> bool {
        self.version.is_some() && self.notifies != Notifies::OnlyAtChanges
    }

    pub fn is_repeated_by(&self, notify: &Message) -> bool {
        notify.cseq().is_ok_and(|cseq| cseq.number == self.last_notify)
    }

    fn note_server(&mut self, message: &Message, tag: Option<&str>, routes: Vec<String>) {
        let Some((tag, contact)) = tag.zip(message.contact().ok().flatten()) else { return };
        // The next request repeats them, so none may add a line.
        let texts = || [tag, contact.uri].into_iter().chain(routes.iter().map(String::as_str));
        if texts().map(str::len).sum::<usize>() > MAX_SERVER_BYTES
            || texts().any(|text| text.contains(['\r', '\n']))
        {
            return;
        }
        let server =
            self.server.get_or_insert(ServerSide { tag: tag.to_owned(), target: String::new(), routes });
        if server.tag == tag {
            server.target = sip::uri::in_request(contact.uri).to_string();
        }
    }

    fn call_id(&self) -> String {
        format!("{:032x}", self.tag.random)
    }
}

/// Returns the version of a dialog-info document, also if the rest of the document is malformed.
fn dialog_version(document: &[u8]) -> Option<u64> {
    let text = document.utf8_chunks().next()?.valid();
    let (_, root) = text.split_once("<dialog-info")?;
    let (_, value) = root.split_once("version=")?;
    value.split(['"', '\'']).nth(1)?.parse().ok()
}
