//! A phone that subscribes, refreshes and sometimes unsubscribes, or fetches the state once (RFC 6665).

use std::collections::BTreeMap;

use sip::{Addressing, Message};

use super::dialog::{Dialog, ReceivedNotify};
use super::draft::{Call, Draft, Purpose};
use super::script::Answer;
use crate::names::DOMAIN;
use crate::rng::Rng;

pub struct Watcher {
    pub presentity: String,
    number: usize,
    /// It subscribes to a list with the presentity and others.
    by_list: bool,
    /// All dialogs of the run, by Call-ID.
    dialogs: BTreeMap<String, Dialog>,
    current: Option<String>,
    refresh_at: u64,
}

impl Watcher {
    pub fn new(presentity: &str, number: usize, by_list: bool) -> Watcher {
        Watcher {
            presentity: presentity.into(),
            number,
            by_list,
            dialogs: BTreeMap::new(),
            current: None,
            refresh_at: 0,
        }
    }

    pub fn current(&self) -> Option<&Dialog> {
        self.dialogs.get(self.current.as_ref()?)
    }

    pub fn next_request(&mut self, now: u64, faults_ended: bool, rng: &mut Rng) -> Option<Draft> {
        let live = self.current.clone().filter(|id| self.dialogs[id].is_live(now));
        let Some(id) = live else { return Some(self.begin(faults_ended, rng)) };
        if !faults_ended && rng.percent(6) {
            return Some(self.draft(&id, Purpose::Unsubscribe, rng));
        }
        let refreshes = now >= self.refresh_at || !faults_ended && rng.percent(10);
        refreshes.then(|| self.draft(&id, Purpose::Subscribe, rng))
    }

    pub fn next_request_at(&self, now: u64, faults_ended: bool, rng: &mut Rng) -> u64 {
        match self.current() {
            Some(dialog) if dialog.is_live(now) && faults_ended => self.refresh_at.max(now + 1),
            Some(dialog) if dialog.is_live(now) => {
                self.refresh_at.min(now + rng.between(200, 3_000)).max(now + 1)
            }
            _ => now + rng.between(20, 1_000),
        }
    }

    pub fn refresh_soon(&mut self) {
        self.refresh_at = 0;
    }

    pub fn next_cseq(&mut self, draft: &Draft) -> u32 {
        self.dialog(&draft.call.id).call.next()
    }

    pub fn answered(&mut self, draft: &Draft, answer: Answer<'_>, now: u64) {
        let mut refresh_at = self.refresh_at;
        let dialog = self.dialog(&draft.call.id);
        match answer {
            Answer::Final(message) if message.status() == Some(200) => {
                dialog.established(message);
                if draft.purpose == Purpose::Subscribe {
                    let granted = message.expires().ok().flatten().expect("a 2xx to SUBSCRIBE has Expires");
                    dialog.expires_at = now + u64::from(granted) * 1_000;
                    refresh_at = now + u64::from(granted) * 600;
                }
            }
            // A 500 for the order of CSeqs does not end the subscription (RFC 5057 section 5.1).
            Answer::Final(message) if message.status() == Some(500) => refresh_at = now,
            // Refused, or the outcome is unknown. The phone starts a new dialog; NOTIFYs of the old one get 481.
            _ => dialog.over = true,
        }
        if draft.purpose == Purpose::Unsubscribe {
            dialog.expires_at = 0;
            self.current = None;
        }
        self.refresh_at = refresh_at;
    }

    /// Returns the status of the answer, and the NOTIFY if it is accepted and no repeat.
    pub fn notified(&mut self, notify: &Message) -> (u16, Option<ReceivedNotify>) {
        match self.dialogs.get_mut(notify.call_id()) {
            Some(dialog) => dialog.notified(notify, &self.presentity),
            None => (481, None),
        }
    }

    fn begin(&mut self, faults_ended: bool, rng: &mut Rng) -> Draft {
        let id = format!("watch-{}-{}-{}", self.number, self.dialogs.len(), rng.next() % 1_000);
        let fetch = !faults_ended && rng.percent(15);
        self.dialogs.insert(id.clone(), Dialog::new(Call::new(id.clone())));
        self.current = (!fetch).then(|| id.clone());
        self.draft(&id, if fetch { Purpose::Fetch } else { Purpose::Subscribe }, rng)
    }

    fn draft(&mut self, id: &str, purpose: Purpose, rng: &mut Rng) -> Draft {
        let expires = match purpose {
            Purpose::Subscribe if rng.percent(40) => rng.between(3, 15),
            Purpose::Subscribe => rng.between(30, 120),
            _ => 0,
        };
        let mut headers = vec![("Event", "presence".to_owned()), ("Expires", expires.to_string())];
        let presentity = self.presentity.clone();
        let by_list = self.by_list;
        let aor = if by_list { format!("sip:friends@{DOMAIN}") } else { format!("sip:{presentity}") };
        let body = by_list.then(|| {
            headers.push(("Supported", "eventlist".to_owned()));
            format!(
                "<resource-lists xmlns=\"urn:ietf:params:xml:ns:resource-lists\"><list><entry uri=\"sip:alice@{DOMAIN}\"/>\
                 <entry uri=\"sip:bob@{DOMAIN}\"/></list></resource-lists>"
            )
        });
        let dialog = self.dialog(id);
        let call = dialog.call.advanced();
        let (addressing, to) = match &dialog.remote_tag {
            Some(tag) => {
                (Addressing::new(&dialog.remote_target, &dialog.routes), format!("<{aor}>;tag={tag}"))
            }
            None => (Addressing { request_uri: aor.clone(), routes: Vec::new() }, format!("<{aor}>")),
        };
        let uri = addressing.request_uri;
        let routes = addressing.routes;
        // A refresh need not repeat the list.
        let body = body.filter(|_| !to.contains(";tag="));
        Draft { purpose, presentity, uri, to, call, routes, headers, body }
    }

    fn dialog(&mut self, id: &str) -> &mut Dialog {
        self.dialogs.get_mut(id).expect("requests are only made for dialogs in the map")
    }
}
