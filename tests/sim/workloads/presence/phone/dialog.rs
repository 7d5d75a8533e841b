//! A subscription as its watcher sees it (RFC 6665 section 4.1).

use std::collections::BTreeMap;

use bytes::Bytes;
use sip::header::Substate;
use sip::{Message, Name, route_set};

use super::draft::Call;

#[derive(Debug)]
pub struct Dialog {
    pub call: Call,
    /// The notifier's tag, from the first NOTIFY or the 2xx.
    pub remote_tag: Option<String>,
    /// A 2xx was received.
    confirmed: bool,
    pub remote_target: String,
    pub routes: Vec<String>,
    /// 0 before the first 2xx and after an unsubscribe.
    pub expires_at: u64,
    /// Refused, timed out or ended: further NOTIFYs are answered 481.
    pub over: bool,
    /// CSeq and branch of the last accepted NOTIFY, by remote tag: each dialog has its own CSeqs.
    accepted: BTreeMap<String, (u32, String)>,
    /// The document of the last accepted NOTIFY.
    pub body: Option<Bytes>,
    /// The subscription state in the last accepted NOTIFY.
    pub state: Option<Substate>,
}

/// A NOTIFY that a watcher accepted.
#[derive(Debug)]
pub struct ReceivedNotify {
    pub call_id: String,
    pub id: String,
    pub presentity: String,
    pub cseq: u32,
    pub terminated: bool,
    pub body: Bytes,
    pub is_list: bool,
    /// The phone has missed a NOTIFY before this one, or has received one twice.
    pub follows_loss: bool,
}

impl Dialog {
    pub fn new(call: Call) -> Dialog {
        Dialog {
            call,
            remote_tag: None,
            confirmed: false,
            remote_target: String::new(),
            routes: Vec::new(),
            expires_at: 0,
            over: false,
            accepted: BTreeMap::new(),
            body: None,
            state: None,
        }
    }

    pub fn is_live(&self, now: u64) -> bool {
        !self.over && now < self.expires_at
    }

    /// Handles the 2xx to a SUBSCRIBE.
    pub fn established(&mut self, answer: &Message) {
        let tag = answer.to().ok().and_then(|to| to.tag());
        self.remote_tag = tag.map(str::to_owned);
        self.confirmed = true;
        self.update_target(answer);
        if self.routes.is_empty() {
            self.routes = route_set(answer);
            self.routes.reverse();
        }
    }

    /// Returns the status of the answer, and the NOTIFY if it is accepted and no repeat.
    pub fn notified(&mut self, notify: &Message, presentity: &str) -> (u16, Option<ReceivedNotify>) {
        let (Ok(from), Ok(to), Ok(cseq), Ok(Some(state)), Ok(via)) =
            (notify.from(), notify.to(), notify.cseq(), notify.subscription_state(), notify.via())
        else {
            panic!("agents send well-formed NOTIFYs, not {notify:?}");
        };
        let this = (cseq.number, via.branch.unwrap_or_default().to_owned());
        let id = from.tag().unwrap_or_default();
        let last = self.accepted.get(id).cloned().unwrap_or_default();
        if last == this {
            return (200, None);
        }
        // Before the 2xx, a NOTIFY of any dialog that the SUBSCRIBE created is accepted (RFC 6665 section 4.4.1).
        let is_same = !self.confirmed || self.remote_tag.as_deref() == Some(id);
        if self.over || !is_same || to.tag() != Some(&self.call.from_tag) {
            return (481, None);
        }
        if cseq.number <= last.0 {
            return (500, None);
        }
        self.remote_tag = Some(id.to_owned());
        self.accepted.insert(id.to_owned(), this);
        self.update_target(notify);
        if self.routes.is_empty() {
            self.routes = route_set(notify);
        }
        let terminated = state.state == Substate::Terminated;
        self.over = terminated;
        self.state = Some(state.state);
        let is_list = notify.text(Name::ContentType).is_some_and(|kind| kind.starts_with("multipart/"));
        let body = match is_list {
            true => in_list(&notify.body(), presentity),
            false => Some(notify.body()),
        };
        // A list names only the presentities that have changed.
        let Some(body) = body else { return (200, None) };
        self.body = Some(body.clone());
        let call_id = self.call.id.clone();
        let presentity = presentity.to_owned();
        let id = id.to_owned();
        let cseq = cseq.number;
        let follows_loss = cseq != last.0 + 1;
        (200, Some(ReceivedNotify { call_id, id, presentity, cseq, terminated, body, is_list, follows_loss }))
    }

    fn update_target(&mut self, message: &Message) {
        if let Ok(Some(contact)) = message.contact() {
            self.remote_target = contact.uri.to_owned();
        }
    }
}

/// Returns the document of a presentity in the body of a list.
fn in_list(body: &Bytes, presentity: &str) -> Option<Bytes> {
    let entity = format!("entity=\"sip:{presentity}\"");
    let find = |text: &[u8], from: usize| {
        let found = body.get(from..)?.windows(text.len()).position(|window| window == text)?;
        Some(from + found)
    };
    let at = find(entity.as_bytes(), 0)?;
    let start = body[..at].windows(5).rposition(|window| window == b"<?xml")?;
    let end = find(b"\r\n--", at)?;
    Some(body.slice(start..end))
}
