//! The phones, one for each user: their requests, and what their subscriptions show (RFC 6665 section 4.1, RFC 4662 section 5.6).

use std::collections::BTreeMap;

use bytes::Bytes;
use proxy::local_addresses::Flow;
use sip::header::Substate;
use sip::{Message, Method, Name, ResponseWriter};

use super::transactions::{Intent, OpenRequest, Request};
use crate::coverage::Seen;
use crate::invariants::Rule;
use crate::names::{Address, DOMAIN, Marker, USERS, User};
use crate::world::World;

#[derive(Default)]
pub struct Phones {
    /// By user.
    pub flows: Vec<Flow>,
    /// By Call-ID and CSeq.
    pub(super) requests: BTreeMap<(String, u32), OpenRequest>,
    /// By Call-ID.
    pub dialogs: BTreeMap<String, Dialog>,
    pub is_registered: [bool; USERS],
    pub absent_until: u64,
    calls: usize,
}

pub struct Dialog {
    pub user: User,
    from: Address,
    pub target: Address,
    pub watch: Watch,
    cseq: u32,
    /// From the 2xx: the value of To, and the remote target.
    confirmed: Option<(String, String)>,
    routes: Vec<String>,
    is_refreshing: bool,
    pub is_refused: bool,
    /// The phone has sent Expires 0.
    pub is_ending: bool,
    /// By the notifier's tag: copies of a SUBSCRIBE create different dialogs if the address changes its user meanwhile.
    shown: BTreeMap<String, Shown>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Watch {
    /// The package `presence` of a user or a stored list.
    Presence,
    /// A list in the SUBSCRIBE.
    Entries(Vec<Address>),
    Fetch,
    /// The package `dialog`.
    Lamp,
    /// The package `dialog` of a list in the SUBSCRIBE.
    Lamps(Vec<Address>),
    /// The package `as-feature-event`.
    Keys,
}

/// In the order of precedence, the lowest first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lamp {
    #[default]
    Idle,
    Talking,
    Ringing,
}

/// What the accepted NOTIFYs of a dialog add up to.
#[derive(Default)]
pub struct Shown {
    cseq: u32,
    /// The version of the last RLMI document; `None` unless the dialog is one of a list.
    pub version: Option<u32>,
    pub is_terminated: bool,
    /// The markers in the document of each presentity.
    pub markers: BTreeMap<Address, Vec<Marker>>,
    pub lamps: BTreeMap<Address, Lamp>,
}

/// The attributes of the RLMI document in the body of a list.
#[derive(Clone, Copy)]
pub struct ListHeader {
    pub version: Option<u32>,
    pub is_full: bool,
}

impl Dialog {
    /// Returns `None` before the 2xx and the first NOTIFY.
    pub fn shown(&self) -> Option<&Shown> {
        self.shown.get(self.remote_tag()?)
    }

    fn remote_tag(&self) -> Option<&str> {
        Some(self.confirmed.as_ref()?.0.split_once(";tag=")?.1)
    }

    fn headers(&self) -> Vec<(&'static str, String)> {
        let (event, accept) = match self.watch {
            Watch::Lamp => ("dialog", "application/dialog-info+xml"),
            Watch::Lamps(_) => {
                ("dialog", "application/dialog-info+xml, application/rlmi+xml, multipart/related")
            }
            Watch::Keys => ("as-feature-event", "application/x-as-feature-event+xml"),
            _ => ("presence", "application/pidf+xml, application/rlmi+xml, multipart/related"),
        };
        // No refresh is needed, so none hides a missing NOTIFY.
        let expires = if self.watch == Watch::Fetch || self.is_ending { "0" } else { "3600" };
        let headers =
            [("Event", event), ("Accept", accept), ("Supported", "eventlist"), ("Expires", expires)];
        let routes = self.routes.iter().map(|route| ("Route", route.as_str()));
        routes.chain(headers).map(|(name, value)| (name, value.to_owned())).collect()
    }
}

impl World {
    pub fn register(&mut self, user: User) {
        let mut draft = self.draft(user, Intent::Register, "REGISTER", Address::Main(user));
        draft.uri = format!("sip:{DOMAIN}");
        draft.headers = vec![("Expires", "3600".into())];
        self.send_request(draft);
    }

    /// `key`: the write of a pressed key, and its document.
    pub fn subscribe(&mut self, user: User, target: Address, watch: Watch, key: Option<(Marker, String)>) {
        let mut draft = self.draft(user, Intent::Subscribe, "SUBSCRIBE", target);
        let from = draft.from;
        let confirmed = None;
        let shown = BTreeMap::new();
        let dialog = Dialog {
            user,
            from,
            target,
            watch,
            cseq: 1,
            confirmed,
            routes: Vec::new(),
            is_refreshing: false,
            is_refused: false,
            is_ending: false,
            shown,
        };
        draft.headers = dialog.headers();
        if let Watch::Entries(entries) | Watch::Lamps(entries) = &dialog.watch {
            let entries: String = entries.iter().map(|entry| format!("<entry uri=\"{entry}\"/>")).collect();
            let list = format!(
                "<resource-lists xmlns=\"urn:ietf:params:xml:ns:resource-lists\"><list>{entries}</list></resource-lists>"
            );
            draft.headers.push(("Require", "recipient-list-subscribe".into()));
            draft.headers.push(("Content-Disposition", "recipient-list".into()));
            draft.body = Some(("application/resource-lists+xml", list));
        }
        if let Some((marker, document)) = key {
            draft.intent = Intent::Write(marker);
            draft.body = Some(("application/x-as-feature-event+xml", document));
        }
        self.trace(|| format!("{} watches {:?}", draft.call_id, dialog.watch));
        self.phones.dialogs.insert(draft.call_id.clone(), dialog);
        self.send_request(draft);
    }

    /// Refreshes any subscription that is live.
    pub fn refresh(&mut self) {
        let number = self.rng.index(self.phones.dialogs.len().max(1));
        if let Some(call_id) = self.phones.dialogs.keys().nth(number).cloned() {
            self.send_in_dialog(&call_id, false);
        }
    }

    /// Ends a subscription if it is live.
    pub fn unsubscribe(&mut self, call_id: &str) {
        self.send_in_dialog(call_id, true);
    }

    fn send_in_dialog(&mut self, call_id: &str, ends: bool) {
        let dialog = self.phones.dialogs.get_mut(call_id).expect("a phone has sent the Call-ID");
        let is_live = dialog.shown().is_some_and(|shown| !shown.is_terminated) && !dialog.is_refreshing;
        let Some((to, uri)) = dialog.confirmed.clone().filter(|_| is_live) else { return };
        dialog.cseq += 1;
        dialog.is_refreshing = true;
        dialog.is_ending |= ends;
        let draft = Request {
            intent: Intent::Subscribe,
            user: dialog.user,
            from: dialog.from,
            method: "SUBSCRIBE",
            uri,
            to,
            call_id: call_id.to_owned(),
            cseq: dialog.cseq,
            headers: dialog.headers(),
            body: None,
        };
        self.send_request(draft);
    }

    /// Sends a text to a user, or a feature code to the sender itself.
    pub fn send_text(&mut self, user: User, to: Option<Address>, marker: Marker, text: String) {
        let mut draft = self.draft(user, Intent::Write(marker), "MESSAGE", to.unwrap_or(Address::Main(user)));
        if to.is_none() {
            draft.uri = format!("sip:*48@{DOMAIN}");
        }
        draft.body = Some(("text/plain", text));
        self.send_request(draft);
    }

    pub fn place_call(&mut self, user: User, called: Address) {
        let draft = self.draft(user, Intent::Call, "INVITE", called);
        self.send_request(draft);
    }

    /// Handles the end of a transaction. `success`: its 2xx.
    pub fn request_ended(&mut self, draft: &Request, success: Option<&Message>) {
        self.phones.is_registered[draft.user] |= draft.intent == Intent::Register && success.is_some();
        if matches!(draft.intent, Intent::Write(_))
            && success.is_some_and(|response| response.status() == Some(200))
        {
            self.seen.count(if draft.method == "MESSAGE" { Seen::CodeDialled } else { Seen::KeyPressed });
        }
        let Some(dialog) = self.phones.dialogs.get_mut(&draft.call_id) else { return };
        match success {
            // After a refused refresh the subscription lasts until it expires (RFC 6665 section 4.1.2.2).
            _ if std::mem::take(&mut dialog.is_refreshing) => {}
            Some(response) => {
                let contact = response.contact().ok().flatten().expect("a 2xx to SUBSCRIBE has a Contact");
                dialog.routes = sip::route_set(response);
                dialog.routes.reverse();
                dialog.confirmed = response.text(Name::To).map(|to| (to.to_owned(), contact.uri.to_owned()));
            }
            None => dialog.is_refused = true,
        }
    }

    /// Returns the response to a request.
    pub fn respond_as(&mut self, user: User, request: &Message) -> Bytes {
        let status = match request.method() {
            Method::Notify => self.notified(request),
            Method::Invite => 486,
            _ if self.now < self.phones.absent_until => {
                self.seen.count(Seen::MessageDeferred);
                480
            }
            _ => self.message_delivered(user, request),
        };
        ResponseWriter::new(request, status).to_tag("phone").finish()
    }

    fn notified(&mut self, notify: &Message) -> u16 {
        let (Ok(from), Ok(cseq), Ok(Some(state))) =
            (notify.from(), notify.cseq(), notify.subscription_state())
        else {
            panic!("agents send well-formed NOTIFYs, not {notify:?}");
        };
        let dialog = self.phones.dialogs.get_mut(notify.call_id()).expect("a phone has sent the Call-ID");
        if dialog.is_refused || dialog.remote_tag().is_some_and(|tag| Some(tag) != from.tag()) {
            return 481;
        }
        let shown = dialog.shown.entry(from.tag().unwrap_or_default().to_owned()).or_default();
        if shown.is_terminated {
            return 481;
        }
        if cseq.number <= shown.cseq {
            return 500;
        }
        shown.cseq = cseq.number;
        shown.is_terminated = state.state == Substate::Terminated;
        match state.state {
            Substate::Pending => self.seen.count(Seen::Pending),
            Substate::Terminated if dialog.watch != Watch::Fetch => self.seen.count(Seen::Terminated),
            _ => {}
        }

        let before = shown.markers.clone();
        let body = notify.body();
        let mut follows = true;
        if is_of_list(notify) {
            follows = shown.apply_list(&String::from_utf8_lossy(&body));
        } else {
            shown.markers = [(dialog.target, Marker::all_in(&body))].into();
            shown.lamps = Lamp::of(&String::from_utf8_lossy(&body))
                .map(|lamp| (dialog.target, lamp))
                .into_iter()
                .collect();
        }
        let after = shown.markers.clone();
        if !follows {
            self.violated(Rule::InOrder, format!("the list {} skips or repeats a version", notify.call_id()));
        }
        self.check_order(notify.call_id(), &before, &after);
        200
    }

    /// Returns a request outside a dialog. The phone uses either address of its user.
    fn draft(&mut self, user: User, intent: Intent, method: &'static str, to: Address) -> Request {
        self.phones.calls += 1;
        Request {
            intent,
            user,
            from: self.pick(&[Address::Main(user), Address::Main(user), Address::Number(user)]),
            method,
            uri: to.to_string(),
            to: format!("<{to}>"),
            call_id: format!("call{}", self.phones.calls),
            cseq: 1,
            headers: Vec::new(),
            body: None,
        }
    }
}

impl Shown {
    /// Applies the body of a list. Returns whether its version follows the last one.
    fn apply_list(&mut self, body: &str) -> bool {
        let header = ListHeader::of(body);
        if header.is_full {
            (self.markers, self.lamps) = Default::default();
        }
        for resource in rlmi_document(body).split("<resource").skip(1) {
            let Some(address) = attribute(resource, "uri").and_then(Address::parse) else { continue };
            let part = attribute(resource, "cid").and_then(|id| body.split_once(&format!("<{id}>")));
            let document = part.and_then(|(_, rest)| rest.split("\r\n--").next()).unwrap_or_default();
            self.markers.insert(address, Marker::all_in(document.as_bytes()));
            self.lamps.remove(&address);
            self.lamps.extend(Lamp::of(document).map(|lamp| (address, lamp)));
        }
        header.follows(std::mem::replace(&mut self.version, header.version))
    }
}

impl ListHeader {
    pub fn of(body: &str) -> ListHeader {
        let document = rlmi_document(body);
        ListHeader {
            version: attribute(document, "version").and_then(|version| version.parse().ok()),
            is_full: attribute(document, "fullState") == Some("true"),
        }
    }

    /// Returns whether the version follows the last one; a full state may skip versions.
    pub fn follows(self, last: Option<u32>) -> bool {
        if self.is_full {
            self.version > last
        } else {
            last.is_some_and(|last| self.version == Some(last + 1))
        }
    }
}

impl Lamp {
    /// Returns the state of the first dialog in a document.
    fn of(document: &str) -> Option<Lamp> {
        let (_, state) = document.split_once("</state>")?.0.rsplit_once('>')?;
        Some(match state {
            "terminated" => Lamp::Idle,
            "confirmed" => Lamp::Talking,
            _ => Lamp::Ringing,
        })
    }
}

pub fn is_of_list(notify: &Message) -> bool {
    notify.text(Name::ContentType).is_some_and(|kind| kind.starts_with("multipart/"))
        && notify.text(Name::Require).is_some()
}

/// Returns the user whose phone gets a request of a manager.
pub fn user_of_phone(request: &Message) -> User {
    let user = request.request_uri().strip_prefix("sip:").and_then(|uri| uri.split('@').next()?.parse().ok());
    user.expect("a request goes to the Contact of a phone")
}

fn rlmi_document(body: &str) -> &str {
    let (_, rest) = body.split_once("<list").expect("the body has an RLMI document");
    rest.split("</list>").next().unwrap_or_default()
}

fn attribute<'a>(element: &'a str, name: &str) -> Option<&'a str> {
    element.split_once(&format!(" {name}=\""))?.1.split('"').next()
}
