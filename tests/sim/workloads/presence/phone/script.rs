//! The role of a phone.

use sip::Message;

use super::dialog::Dialog;
use super::draft::Draft;
use super::publisher::Publisher;
use super::registrant::Registrant;
use super::watcher::Watcher;
use crate::rng::Rng;

pub enum Script {
    Publisher(Publisher),
    Watcher(Box<Watcher>),
    Registrant(Registrant),
}

pub enum Answer<'a> {
    Final(&'a Message),
    /// No response was received; the request may have been performed or not.
    None,
}

impl Script {
    pub fn publisher(presentity: &str) -> Script {
        Script::Publisher(Publisher::new(presentity))
    }

    pub fn watcher(presentity: &str, number: usize, by_list: bool) -> Script {
        Script::Watcher(Box::new(Watcher::new(presentity, number, by_list)))
    }

    pub fn registrant(presentity: &str) -> Script {
        Script::Registrant(Registrant::new(presentity))
    }

    /// Returns the current subscription of a watcher.
    pub fn dialog(&self) -> Option<&Dialog> {
        match self {
            Script::Watcher(watcher) => watcher.current(),
            _ => None,
        }
    }

    /// Returns the next request, if one is due.
    pub fn next_request(&mut self, user: &str, now: u64, faults_ended: bool, rng: &mut Rng) -> Option<Draft> {
        match self {
            Script::Publisher(_) | Script::Registrant(_) if faults_ended => None,
            Script::Publisher(publisher) => Some(publisher.next_request(user, rng)),
            Script::Watcher(watcher) => watcher.next_request(now, faults_ended, rng),
            Script::Registrant(registrant) => Some(registrant.next_request(user, rng)),
        }
    }

    pub fn next_request_at(&self, now: u64, faults_ended: bool, rng: &mut Rng) -> u64 {
        match self {
            Script::Watcher(watcher) => watcher.next_request_at(now, faults_ended, rng),
            _ if faults_ended => u64::MAX,
            _ => now + rng.between(100, 2_500),
        }
    }

    pub fn answered(&mut self, draft: &Draft, answer: Answer<'_>, now: u64) {
        match self {
            Script::Publisher(publisher) => publisher.answered(draft, answer),
            Script::Watcher(watcher) => watcher.answered(draft, answer, now),
            Script::Registrant(_) => {}
        }
    }

    /// Returns the CSeq for a request that is sent again as a new one.
    pub fn next_cseq(&mut self, draft: &Draft) -> u32 {
        match self {
            Script::Publisher(publisher) => publisher.call.next(),
            Script::Watcher(watcher) => watcher.next_cseq(draft),
            Script::Registrant(registrant) => registrant.call.next(),
        }
    }

    pub fn moved(&mut self) {
        if let Script::Watcher(watcher) = self {
            watcher.refresh_soon();
        }
    }
}
