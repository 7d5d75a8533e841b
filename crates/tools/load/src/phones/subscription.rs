//! A watcher's subscription to one user (RFC 6665), or to a list that it sends with the SUBSCRIBE (RFC 4662, RFC 5367).

use sip::header::Substate;
use sip::{Message, Method};

use super::dialog::{Dialog, Request, User};
use super::displays::{DisplayId, State};
use super::documents;
use crate::job::{PhoneId, Subject, SubscriptionId};

#[derive(Debug)]
pub struct Subscription {
    pub dialog: Dialog,
    package: Package,
    resource: Resource,
    phase: Phase,
    /// The CSeq of the newest NOTIFY.
    notified: Option<u32>,
}

/// An event package.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Package {
    Presence,
    Dialog,
}

#[derive(Debug)]
pub enum Resource {
    User(DisplayId),
    /// The URI and the display of each entry.
    List(Vec<(String, DisplayId)>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    New,
    Active,
    Ended,
}

/// What a NOTIFY means for its subscription.
#[derive(Debug)]
pub enum Notification {
    /// Not newer than an earlier NOTIFY.
    Repeated,
    States(Vec<(DisplayId, State)>),
    /// The end that the watcher has asked for.
    Unsubscribed,
    /// The server has ended the subscription.
    Terminated,
}

impl Package {
    /// Returns what the watchers of a phone follow in this package.
    pub fn subject(self, phone: PhoneId) -> Subject {
        match self {
            Package::Presence => Subject::Publication(phone),
            Package::Dialog => Subject::Call(phone),
        }
    }
}

impl Subscription {
    pub fn new(
        id: SubscriptionId,
        run: u32,
        watcher: User,
        uri: &str,
        package: Package,
        resource: Resource,
    ) -> Subscription {
        let dialog = Dialog::new(watcher, &uri, id.0, format_args!("s.{run:x}"));
        Subscription { dialog, package, resource, phase: Phase::New, notified: None }
    }

    pub fn is_active(&self) -> bool {
        self.phase == Phase::Active
    }

    pub fn displays(&self) -> Vec<DisplayId> {
        match &self.resource {
            Resource::User(display) => vec![*display],
            Resource::List(entries) => entries.iter().map(|(_, display)| *display).collect(),
        }
    }

    /// Returns the first SUBSCRIBE of a new dialog.
    pub fn begin(&mut self, expires: u32) -> Request {
        self.dialog.renew();
        self.phase = Phase::New;
        self.notified = None;
        self.subscribe(expires)
    }

    /// Returns the first SUBSCRIBE, a refresh, or with `expires` 0 the last SUBSCRIBE.
    pub fn subscribe(&mut self, expires: u32) -> Request {
        let (event, content_type) = match self.package {
            Package::Presence => ("presence", "application/pidf+xml"),
            Package::Dialog => ("dialog", "application/dialog-info+xml"),
        };
        if expires == 0 {
            self.phase = Phase::Ended;
        }
        let request = self.dialog.request(Method::Subscribe).with_contact();
        let request =
            request.header("Event", event).header("Accept", content_type).header("Expires", expires);
        let Resource::List(entries) = &self.resource else { return request };
        let request = request
            .header("Accept", "application/rlmi+xml, multipart/related")
            .header("Supported", "eventlist");
        if self.phase != Phase::New {
            return request;
        }
        let list = documents::resource_list(entries.iter().map(|(uri, _)| uri.as_str()));
        request
            .header("Require", "recipient-list-subscribe")
            .header("Content-Disposition", "recipient-list")
            .body("application/resource-lists+xml", list)
    }

    /// Handles the final response to a SUBSCRIBE.
    pub fn handle_response(&mut self, response: &Message) {
        self.dialog.continue_after(response);
        if let Some(200..300) = response.status() {
            self.dialog.establish(response);
            if self.phase == Phase::New {
                self.phase = Phase::Active;
            }
        } else if response.status() == Some(481) {
            self.phase = Phase::Ended;
        }
    }

    pub fn handle_notify(&mut self, notify: &Message, note_prefix: &str) -> Notification {
        let cseq = notify.cseq().ok().map(|cseq| cseq.number);
        if cseq <= self.notified {
            return Notification::Repeated;
        }
        self.notified = cseq;
        if matches!(notify.subscription_state(), Ok(Some(header)) if header.state == Substate::Terminated) {
            return match std::mem::replace(&mut self.phase, Phase::Ended) {
                Phase::Ended => Notification::Unsubscribed,
                Phase::New | Phase::Active => Notification::Terminated,
            };
        }
        let body = notify.body();
        let body = std::str::from_utf8(&body).unwrap_or_default();
        let state_in = |document| match self.package {
            Package::Presence => documents::status_in(document, note_prefix),
            Package::Dialog => documents::lamp_in(document),
        };
        Notification::States(match &self.resource {
            Resource::User(display) => vec![(*display, state_in(body))],
            Resource::List(entries) => documents::parts(body)
                .filter_map(|(entity, document)| {
                    let (_, display) = entries.iter().find(|(uri, _)| uri == entity)?;
                    Some((*display, state_in(document)))
                })
                .collect(),
        })
    }
}
