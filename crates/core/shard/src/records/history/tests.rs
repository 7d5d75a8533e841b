use std::sync::Arc;

use bytes::Bytes;
use document_kinds::DocumentKind;
use placement::PresentityKey;
use prost::Message as _;
use proto::v1::command::Kind;

use super::*;
use crate::{Applied, Effect, Outcome, Shard};

const ALICE: &str = "alice@lab.test";
const DAY: u32 = 86_400;

/// Applies each command in an entry of its own.
#[derive(Default)]
struct Log {
    shard: Shard,
    last: u64,
    now: Timestamp,
}

impl Log {
    fn at(&mut self, seconds: u64) -> &mut Log {
        self.now = Timestamp(seconds * 1_000);
        self
    }

    fn apply(&mut self, command: Kind) -> Applied {
        self.last += 1;
        self.shard.apply(command, Position::new(self.last, 0), self.now)
    }

    fn source(&mut self, name: &str, status: &str) -> Applied {
        self.apply(Kind::SetSource(source(self.last, name, status)))
    }

    /// Returns the entity-tag.
    fn publish(&mut self, if_match: &str, status: &str, expires: u32) -> String {
        let published = self.apply(Kind::Publish(publish(self.last, if_match, status, expires)));
        match published.outcome {
            Outcome::Published { tag, .. } => tag.to_string(),
            other => format!("{other:?}"),
        }
    }

    fn expire(&mut self) -> Applied {
        self.apply(Kind::Expire(v1::Expire { upto: self.now.0, term: 0 }))
    }

    fn changes(&self) -> &[HistoryEntry] {
        let alice = self.shard.presentity(&PresentityKey::restored(ALICE));
        alice.map_or(&[], |alice| alice.history.changes())
    }

    /// Returns each change as "source: status".
    fn described(&self) -> Vec<String> {
        self.changes().iter().map(|change| describe(&change.event)).collect()
    }
}

fn describe(event: &SourceEvent) -> String {
    match &event.kind {
        SourceEventKind::Published(summary) => {
            format!("{}: {}", event.source, v1::StatusSummary::decode(&**summary).unwrap().status)
        }
        SourceEventKind::Removed => format!("{}: removed", event.source),
        SourceEventKind::Expired => format!("{}: expired", event.source),
    }
}

fn summary(status: &str) -> Bytes {
    v1::StatusSummary { status: status.into(), ..v1::StatusSummary::default() }.encode_to_vec().into()
}

fn source(number: u64, name: &str, status: &str) -> v1::SetSource {
    v1::SetSource {
        presentity: ALICE.into(),
        source: name.into(),
        document: status.to_owned().into(),
        repeat_key: idempotency_key(number),
        summary: summary(status),
        keep: DAY,
        ..v1::SetSource::default()
    }
}

fn idempotency_key(number: u64) -> Bytes {
    u128::from(number).to_be_bytes().to_vec().into()
}

fn publish(number: u64, if_match: &str, status: &str, expires: u32) -> v1::Publish {
    v1::Publish {
        repeat_key: idempotency_key(number),
        presentity: ALICE.into(),
        event: "presence".into(),
        if_match: if_match.into(),
        document: status.to_owned().into(),
        expires,
        source: "192.0.2.7:5060".into(),
        summary: summary(status),
        keep: DAY,
        ..v1::Publish::default()
    }
}

#[test]
fn publications_removals_and_expiries_are_recorded_in_order_with_time_and_position() {
    let mut log = Log::default();
    let tag = log.at(1).publish("", "open", 600);
    log.at(2).publish(&tag, "busy", 600);
    log.at(3).source("portal", "away");
    log.at(4).source("portal", "");
    log.at(602).expire();

    let phone = "phone 192.0.2.7:5060";
    let expected = [
        format!("{phone}: open"),
        format!("{phone}: busy"),
        "portal: away".to_owned(),
        "portal: removed".to_owned(),
        format!("{phone}: expired"),
    ];
    assert_eq!(log.described(), expected);
    let last = log.changes().last().unwrap();
    assert_eq!((last.position, last.at), (Position::new(5, 0), Timestamp(602_000)));
}

#[test]
fn a_removed_publication_is_recorded_and_one_without_a_lifetime_is_not() {
    let mut log = Log::default();
    let tag = log.publish("", "open", 600);
    log.publish("", "busy", 0);
    log.source("portal", "away");
    log.publish(&tag, "", 0);

    let expected = ["phone 192.0.2.7:5060: open", "portal: away", "phone 192.0.2.7:5060: removed"];
    assert_eq!(log.described(), expected);
}

#[test]
fn refreshes_repeats_and_refused_requests_are_not_recorded() {
    let mut log = Log::default();
    let tag = log.publish("", "open", 600);
    log.publish(&tag, "", 600);
    log.apply(Kind::Publish(publish(0, "", "open", 600)));
    log.source("portal", "away");
    log.apply(Kind::SetSource(source(3, "portal", "away")));
    log.publish("unknown", "busy", 600);
    log.source("nobody", "");

    assert_eq!(log.described(), ["phone 192.0.2.7:5060: open", "portal: away"]);
}

#[test]
fn a_repeated_state_is_not_recorded_whatever_other_sources_did_meanwhile() {
    let mut log = Log::default();
    let words = [("a", "busy"), ("b", "away"), ("a", "busy"), ("a", "away"), ("a", "busy")];
    words.iter().for_each(|(name, status)| drop(log.source(name, status)));

    assert_eq!(log.described(), ["a: busy", "b: away", "a: away", "a: busy"]);
}

#[test]
fn at_the_limit_the_oldest_entry_is_removed() {
    let mut log = Log::default();
    for n in 0..=Presentity::MAX_CHANGES {
        log.source("portal", &n.to_string());
    }

    assert_eq!(log.changes().len(), Presentity::MAX_CHANGES);
    assert_eq!(log.described()[0], "portal: 1");
}

#[test]
fn an_entry_expires_without_notifying_watchers() {
    let mut log = Log::default();
    log.at(0).source("portal", "away");
    log.at(60).source("portal", "");
    let day = u64::from(DAY);

    log.at(day - 1).expire();
    let all = log.described();
    let first_gone = log.at(day).expire();
    let left = log.described();
    log.at(day + 60).expire();

    assert_eq!((all.len(), left, first_gone.effects), (2, vec!["portal: removed".to_owned()], vec![]));
    assert_eq!((log.shard.presentities().count(), log.shard.next_deadline()), (0, None));
}

#[test]
fn an_expiry_is_recorded_although_the_entry_of_the_published_state_has_expired() {
    let mut log = Log::default();
    let tag = log.at(0).publish("", "open", 2 * DAY);
    log.at(u64::from(DAY)).expire();
    log.publish(&tag, "", 2 * DAY);
    assert_eq!(log.described(), [""; 0]);

    log.at(3 * u64::from(DAY)).expire();

    assert_eq!(log.described(), ["phone 192.0.2.7:5060: expired"]);
}

#[test]
fn without_a_time_to_keep_no_entry_and_no_presentity_is_left() {
    let mut log = Log::default();
    for (number, status) in [(0, "away"), (1, "")] {
        log.apply(Kind::SetSource(v1::SetSource { keep: 0, ..source(number, "portal", status) }));
    }

    assert_eq!(log.shard.presentities().count(), 0);
}

#[test]
fn a_source_without_expiry_outlives_its_history() {
    let mut log = Log::default();
    log.at(0).source("portal", "away");
    log.at(1_000 * u64::from(DAY)).expire();
    log.shard = Shard::restore(log.shard.snapshot().chunks(), log.last).unwrap();
    log.expire();

    let kept = log.shard.source_count();
    log.source("portal", "");

    assert_eq!((kept, log.shard.source_count()), (1, 0));
}

#[test]
fn a_history_survives_a_snapshot() {
    let mut log = Log::default();
    let tag = log.at(0).publish("", "open", 600);
    log.at(61).source("portal", "away");
    log.at(62).publish(&tag, "busy", 600);
    log.at(63).source("portal", "");
    let mut restored = Log { shard: restored(&log), ..log };

    for log in [&mut log, &mut restored] {
        log.at(700).expire();
        log.at(u64::from(DAY) + 60).expire();
    }

    assert_eq!(log.changes(), restored.changes());
    assert_eq!(
        log.described(),
        ["portal: away", "phone 192.0.2.7:5060: busy", "portal: removed", "phone 192.0.2.7:5060: expired"]
    );
    assert!(restored.shard.snapshot().chunks().eq(log.shard.snapshot().chunks()));
}

#[test]
fn equal_states_share_their_memory() {
    let mut log = Log::default();
    (0..8).for_each(|n| drop(log.source("portal", ["away", "busy"][n % 2])));

    for shard in [restored(&log), log.shard] {
        let entries: Vec<_> = shard.presentities().flat_map(|(_, state)| state.history.changes()).collect();
        assert!(
            entries.len() == 8
                && entries.iter().skip(2).zip(&entries).all(|(a, b)| Arc::ptr_eq(&a.event, &b.event))
        );
    }
}

fn restored(log: &Log) -> Shard {
    Shard::restore(log.shard.snapshot().chunks(), log.last).unwrap()
}

#[test]
fn each_new_entry_is_an_effect_of_its_command() {
    let mut log = Log::default();
    let recorded = |applied: Applied| {
        let effects = applied.effects.into_iter().filter_map(|effect| match effect {
            Effect::Recorded(key, entry) => {
                Some(format!("{key} {} {}", entry.position, describe(&entry.event)))
            }
            _ => None,
        });
        effects.collect::<Vec<_>>()
    };

    assert_eq!(recorded(log.source("portal", "away")), ["alice@lab.test 1.0 portal: away"]);
    assert_eq!(recorded(log.source("portal", "away")), [""; 0]);
    for _ in 0..2 {
        log.publish("", "busy", 60);
    }
    let expired = recorded(log.at(60).expire());
    assert_eq!(expired.len(), 1, "{expired:?}");
    assert!(expired[0].starts_with("alice@lab.test 5.0 phone "), "{expired:?}");
}

#[test]
fn a_deleted_history_is_empty_and_the_state_stays() {
    let mut log = Log::default();
    log.source("portal", "away");
    let delete = |replaces, document: &'static str| {
        let (name, document) = (DocumentKind::HistoryDeleted.name().to_owned(), document.into());
        Kind::SetDocument(v1::SetDocument {
            presentity: ALICE.to_owned(),
            name,
            document,
            replaces,
            ..Default::default()
        })
    };

    let deleted = log.apply(delete(0, "first"));

    assert_eq!(deleted.outcome, Outcome::Done);
    assert_eq!(log.described(), [""; 0]);
    assert_eq!(log.shard.presentity(&PresentityKey::restored(ALICE)).unwrap().sources.len(), 1);

    // A repeated command does not delete what came after the first copy.
    log.source("portal", "busy");
    log.apply(delete(0, "first"));
    assert_eq!(log.described(), ["portal: busy"]);
}
