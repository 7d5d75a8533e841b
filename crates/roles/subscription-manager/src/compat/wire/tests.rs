use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use placement::{GroupId, PresentityKey, Slot};
use presence::status::Status;
use presence_agent::api::{ApiReply, ApiRequest};
use presence_agent::exchange::{
    CallFailure, CallNumber, FeedUpdate, RoutedAnswer, RoutedCall, WatchQuestion,
};
use presence_agent::shard::SubscriptionId;
use proto::v1::from_holder::Kind as Reported;
use proto::v1::to_holder::Kind as Asked;
use proto::v1::{self, FromHolder, GroupCall, ToHolder};
use router::{FromReplica, ToReplica};

use super::{Level3Caller, Level3Replica, frozen, pack, unpack};
use crate::wire::tests::{LIMITS, assert_same, only, sent_from_replica, sent_to_replica};
use crate::wire::{CallerCodec, ReplicaCodec};

const FIRST: CallNumber = CallNumber(1);

#[test]
fn the_frozen_types_write_exactly_the_bytes_of_the_release() {
    for bytes in samples("request") {
        assert_eq!(unpack::<frozen::ApiRequest>(&bytes).and_then(pack), Ok(bytes));
    }
    for bytes in samples("reply") {
        assert_eq!(unpack::<frozen::ApiReply>(&bytes).and_then(pack), Ok(bytes));
    }
    for bytes in samples("group") {
        assert_eq!(unpack::<frozen::GroupMessage>(&bytes).and_then(pack), Ok(bytes));
    }
}

#[test]
fn each_request_of_the_release_is_unchanged_after_both_codecs() {
    for value in samples("request") {
        let call = Asked::Call(GroupCall { number: FIRST.0, value });

        let read = sent_to_replica(only(ask(&mut replica(1), call.clone())));
        let written = Level3Caller::default().encode(read).unwrap();

        assert_eq!(written.kind, Some(call));
    }
}

#[test]
fn each_reply_of_the_release_is_unchanged_after_both_codecs() {
    for value in samples("reply") {
        let expected = GroupCall { number: 70, value: without_unused_values(&value) };
        let mut replica = replica(1);
        ask(&mut replica, Asked::Call(GroupCall { number: 70, value: sample("request recorded Counts") }));

        let read =
            report(&mut Level3Caller::default(), Reported::Reply(GroupCall { number: FIRST.0, value }));
        let written = replica.encode(sent_from_replica(only(read))).unwrap();

        assert_eq!(only(written).kind, Some(Reported::Reply(expected)));
    }
}

#[test]
fn each_report_of_the_release_is_unchanged_after_both_codecs() {
    for bytes in samples("group") {
        let news: frozen::GroupMessage = unpack(&bytes).unwrap();
        if !news.questions.is_empty() || !news.answers.is_empty() {
            continue;
        }

        let read = report(&mut Level3Caller::default(), Reported::News(bytes.clone()));
        let written = replica(news.all_changed.unwrap_or(1)).encode(sent_from_replica(only(read))).unwrap();

        assert_eq!(only(written).kind, Some(Reported::News(bytes)));
    }
}

#[test]
fn each_question_of_the_release_is_unchanged_after_both_codecs() {
    for bytes in samples("group recorded questions") {
        let mut expected: frozen::GroupMessage = unpack(&bytes).unwrap();
        expected.questions[0].0 = 0;

        let read = sent_to_replica(only(ask(&mut replica(1), Asked::Questions(bytes))));
        let written = Level3Caller::default().encode(read).unwrap();

        assert_eq!(written.kind, Some(Asked::Questions(pack(expected).unwrap())));
    }
}

#[test]
fn each_answer_of_the_release_is_unchanged_after_both_codecs() {
    for bytes in samples("group recorded answers") {
        let answer = unpack::<frozen::GroupMessage>(&bytes).unwrap().answers.remove(0);
        let places: Vec<_> = answer.states.iter().map(|(place, _)| *place).collect();
        let mut stream = Stream::new();
        stream.call(FIRST, question(answer.id, answer.generation, &places));

        let read = report(&mut stream.caller, Reported::News(bytes)).remove(0);
        let written = news_in(stream.replica.encode(sent_from_replica(read)).unwrap());

        assert_eq!(pack(only(written.answers)), pack(answer));
    }
}

#[test]
fn a_reply_of_the_release_is_read_with_its_meaning() {
    let reply = GroupCall { number: FIRST.0, value: sample("reply recorded State") };

    let read = only(report(&mut Level3Caller::default(), Reported::Reply(reply)));

    let FromReplica::Answer(FIRST, Ok(RoutedAnswer::Api(reply))) = read else { panic!("{read:?}") };
    let ApiReply::State(state) = *reply else { panic!("{reply:?}") };
    assert_eq!((state.presentity.as_str(), state.status), ("bob@lab.test", Status::Away));
    assert_eq!((state.position.0, state.as_of.0), (98_304, 128_001));
}

#[test]
fn the_pieces_of_a_whole_feed_become_one_message() {
    let mut replica = replica(4);

    let early = replica.encode(FromReplica::Feed(vec![FeedUpdate::Begin, lists("a@lab.test"), quota(7, 2)]));
    let news = news_in(replica.encode(FromReplica::Feed(vec![lists("b@lab.test"), complete()])).unwrap());

    assert_eq!(early, Ok(Vec::new()));
    assert_eq!(Vec::from_iter(news.stored.keys()), ["a@lab.test", "b@lab.test"]);
    assert_eq!((news.complete, news.all_changed), (vec![5], Some(4)));
    let accounts = news.accounts.unwrap();
    assert_eq!((accounts.begins, accounts.changes), (Some(0), [(7, 2)].into()));
}

#[test]
fn counts_travel_as_differences() {
    let mut stream = Stream::new();
    stream.send(FromReplica::Feed(vec![quota(7, 5)]));

    let news = news_in(stream.replica.encode(FromReplica::Feed(vec![quota(7, 3)])).unwrap());
    let read = report(&mut stream.caller, Reported::News(pack(&news).unwrap()));

    assert_eq!(news.accounts.unwrap().changes, [(7, -2)].into());
    assert_same(&only(read), &FromReplica::Feed(vec![quota(7, 3)]));
}

#[test]
fn counts_stay_when_the_release_repeats_its_lists_and_end_when_it_counts_again() {
    let mut stream = Stream::new();
    stream.send(FromReplica::Feed(vec![quota(7, 5)]));
    let lists = frozen::GroupMessage { complete: vec![5], ..Default::default() };
    let accounts = Some(frozen::AccountNews { begins: Some(0), ..Default::default() });
    let counts = frozen::GroupMessage { accounts, ..Default::default() };

    let repeated = only(report(&mut stream.caller, Reported::News(pack(lists).unwrap())));
    let counted = only(report(&mut stream.caller, Reported::News(pack(counts).unwrap())));

    let scope = FeedUpdate::QuotaScope(GroupId(0));
    assert_same(
        &repeated,
        &FromReplica::Feed(vec![FeedUpdate::Begin, scope.clone(), quota(7, 5), complete()]),
    );
    assert_same(&counted, &FromReplica::Feed(vec![scope, quota(7, 0)]));
}

#[test]
fn the_heartbeat_has_the_progress_of_erasures() {
    let mut stream = Stream::new();
    let progress = v1::ErasureProgress { upto: 9, ..Default::default() };
    let feed = FromReplica::Feed(vec![FeedUpdate::Erased(progress)]);
    stream.send(feed.clone());

    assert_same(&stream.send(FromReplica::Heartbeat), &vec![FromReplica::Heartbeat, feed]);
    assert_same(&stream.send(FromReplica::Heartbeat), &vec![FromReplica::Heartbeat]);
}

#[test]
fn an_answer_finds_its_question_and_fails_those_of_older_generations() {
    let mut stream = Stream::new();
    stream.call(CallNumber(10), question(3, 1, &[1]));
    stream.call(CallNumber(11), question(3, 2, &[0]));
    let last = stream.call(CallNumber(12), question(3, 2, &[1]));
    let states = Ok(RoutedAnswer::Watches(vec![(1, None)]));

    let read = stream.send(FromReplica::Answer(last, states.clone()));

    let obsolete = FromReplica::Answer(CallNumber(10), Err(CallFailure::Lost));
    assert_same(&read, &vec![obsolete, FromReplica::Answer(CallNumber(12), states)]);
}

#[test]
fn a_failed_question_makes_the_release_ask_again() {
    let mut stream = Stream::new();
    let number = stream.call(FIRST, question(3, 1, &[4]));

    let news = news_in(stream.replica.encode(FromReplica::Answer(number, Err(CallFailure::Lost))).unwrap());

    assert!(matches!(only(news.answers).states[..], [(4, None)]));
    assert_eq!(news.changed, BTreeSet::from(["4@lab.test".to_owned()]));
}

#[test]
fn an_unreadable_request_fails_alone() {
    let mut stream = Stream::new();
    let unknown = Asked::Call(GroupCall { number: 70, value: pack("Teleport").unwrap() });

    let error = stream.replica.decode(ToHolder { kind: Some(unknown) }, &LIMITS).unwrap_err();
    let read = stream.send(FromReplica::Answer(error.call.unwrap(), Err(CallFailure::Lost)));

    assert_same(&only(read), &FromReplica::Answer(CallNumber(70), Err(CallFailure::Lost)));
    assert_eq!(stream.call(FIRST, RoutedCall::Api(Box::new(ApiRequest::Counts))), CallNumber(2));
}

/// Both ends of a stream.
struct Stream {
    caller: Level3Caller,
    replica: Level3Replica,
}

impl Stream {
    fn new() -> Stream {
        Stream { caller: Level3Caller::default(), replica: replica(1) }
    }

    /// Returns the number of the call at the replica.
    fn call(&mut self, number: CallNumber, call: RoutedCall) -> CallNumber {
        let sent = self.caller.encode(ToReplica::Call(number, call)).unwrap();
        match only(self.replica.decode(sent, &LIMITS).unwrap()) {
            ToReplica::Call(number, _) => number,
            other => panic!("{other:?}"),
        }
    }

    fn send(&mut self, message: FromReplica) -> Vec<FromReplica> {
        let sent = self.replica.encode(message).unwrap();
        sent.into_iter().flat_map(|message| self.caller.decode(message).unwrap()).collect()
    }
}

/// Returns the bytes of the lines that begin with `start`.
fn samples(start: &str) -> Vec<Bytes> {
    let bytes = |line: &str| {
        let (_, hex) = line.rsplit_once(' ').unwrap();
        (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect()
    };
    let lines = include_str!("samples.txt").lines().filter(|line| line.starts_with(start));
    let samples: Vec<Bytes> = lines.map(bytes).collect();
    assert!(!samples.is_empty(), "no line begins with {start:?}");
    samples
}

fn sample(start: &str) -> Bytes {
    samples(start).remove(0)
}

fn without_unused_values(reply: &[u8]) -> Bytes {
    use frozen::Capability::{Deadlines, PhoneRoutes, RequestBranches};

    let mut reply = unpack(reply).unwrap();
    match &mut reply {
        frozen::ApiReply::History(entries) => {
            for entry in entries {
                entry.kept_until = 0;
                entry.fingerprint = 0;
            }
        }
        frozen::ApiReply::NeedsLevel(needed) if *needed <= PhoneRoutes => *needed = RequestBranches,
        frozen::ApiReply::NeedsLevel(needed) => *needed = Deadlines,
        _ => {}
    }
    pack(reply).unwrap()
}

fn replica(group: u32) -> Level3Replica {
    Level3Replica::accept(Level3Caller::begin(v1::FollowGroup { group, ..Default::default() })).unwrap().0
}

fn ask(replica: &mut Level3Replica, kind: Asked) -> Vec<ToReplica> {
    replica.decode(ToHolder { kind: Some(kind) }, &LIMITS).unwrap()
}

fn report(caller: &mut Level3Caller, kind: Reported) -> Vec<FromReplica> {
    caller.decode(FromHolder { kind: Some(kind) }).unwrap()
}

fn news_in(messages: Vec<FromHolder>) -> frozen::GroupMessage {
    match only(messages).kind {
        Some(Reported::News(news)) => unpack(&news).unwrap(),
        other => panic!("{other:?}"),
    }
}

fn question(id: u64, generation: u64, places: &[u16]) -> RoutedCall {
    let recorded = only(ask(&mut replica(1), Asked::Questions(sample("group recorded questions"))));
    let ToReplica::Call(_, RoutedCall::Watches(recorded)) = recorded else { panic!("{recorded:?}") };
    let billing = recorded.watches[0].2;
    let watch = |place: &u16| (*place, PresentityKey::restored(&format!("{place}@lab.test")), billing);
    let watches = places.iter().map(watch).collect();
    RoutedCall::Watches(WatchQuestion { id: SubscriptionId(id), generation, watches, ..recorded })
}

fn lists(address: &str) -> FeedUpdate {
    FeedUpdate::Lists(PresentityKey::restored(address), Some(Arc::default()))
}

fn quota(account: u64, subscriptions: u32) -> FeedUpdate {
    FeedUpdate::Quota { account, subscriptions }
}

fn complete() -> FeedUpdate {
    FeedUpdate::Complete { slots: Arc::new(BTreeSet::from_iter(Slot::new(5))), child: None }
}
