//! Checks that every manager accepts every entity-tag: refreshes each at each manager over the TCP port that dispatchers use,
//! so that no dispatcher chooses another manager.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::thread;

use anyhow::anyhow;
use sip::Name;
use test_kit::{Phone, SipRequest};

use crate::cluster::Number;
use crate::request::LIFETIME;

/// The current entity-tag of a presentity; it changes with each refresh.
#[derive(Clone, Debug)]
pub struct Publication {
    pub uri: String,
    pub tag: String,
}

/// A refresh that was not answered 200.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Refused {
    pub manager: Number,
    pub status: u16,
}

/// Refreshes all entity-tags at all managers. A refused refresh keeps the old tag.
pub fn refresh_everywhere(
    managers: &BTreeMap<Number, SocketAddr>,
    publications: &mut [Publication],
) -> anyhow::Result<Vec<Refused>> {
    let mut refused = Vec::new();
    for (&manager, &address) in managers {
        // The kit's phone panics if it gets no connection or no answer. Its own thread turns that into an error, for exit status 2.
        let ended = thread::scope(|scope| scope.spawn(|| refresh_at(manager, address, publications)).join());
        refused.extend(
            ended.map_err(|_| anyhow!("the manager at {address} did not answer a refresh properly"))?,
        );
    }
    Ok(refused)
}

fn refresh_at(manager: Number, address: SocketAddr, publications: &mut [Publication]) -> Vec<Refused> {
    let phone = Phone::over_tcp("probe", address).with_account(None);
    let mut refused = Vec::new();
    for publication in publications {
        let Publication { uri, tag } = &*publication;
        let answer = phone.request(&SipRequest {
            method: "PUBLISH".into(),
            uri: uri.clone(),
            from: format!("<{uri}>;tag=probe"),
            to: format!("<{uri}>"),
            // With the Call-ID of a refresh that another manager has refused, this request would count as its repetition.
            call_id: format!("probe-{tag}-{manager}"),
            headers: format!("Event: presence\r\nExpires: {LIFETIME}\r\nSIP-If-Match: {tag}\r\n"),
            body: Vec::new(),
        });
        match answer.status().unwrap_or_default() {
            200 => publication.tag = answer.text(Name::SipEtag).expect("a 200 has a SIP-ETag").to_owned(),
            status => refused.push(Refused { manager, status }),
        }
    }
    refused
}
