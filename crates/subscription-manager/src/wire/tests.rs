use std::assert_matches;
use std::fmt::Debug;

use bytes::Bytes;
use placement::{GroupId, PresentityKey};
use presence::position::Position;
use presence_agent::api::{ApiReply, ApiRequest, BoardReader, SetSource, Write};
use presence_agent::exchange::{CallFailure, CallNumber, FeedUpdate, RoutedAnswer, RoutedCall};
use presence_agent::shard::{CommandRefusal, Level};
use prost::Message as _;
use proto::v1::{self, WireFromReplica, WireToReplica};
use router::{FromReplica, ToReplica};
use sip::{Message, MessageLimits};

use super::{
    MAX_MESSAGE_BYTES, WireError, WireFault, decode_from_replica, decode_to_replica, encode_from_replica,
    encode_to_replica,
};

const LIMITS: MessageLimits = MessageLimits { message: 1_000, start_line: 100, headers: 10, header: 100 };
const NUMBER: CallNumber = CallNumber(7);

#[test]
fn each_message_of_the_previous_release_is_read_and_written_with_the_same_bytes() {
    let samples: Vec<_> = include_str!("samples.txt").lines().filter(|line| !line.starts_with('#')).collect();
    assert!(samples.len() > 50);

    for sample in samples {
        let (direction, hex) = sample.split_once(' ').unwrap();
        let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        let bytes: Vec<_> = (0..hex.len()).step_by(2).map(byte).collect();

        let written = if direction == "to" {
            let read =
                decode_to_replica(WireToReplica::decode(&bytes[..]).unwrap(), &MessageLimits::default())
                    .unwrap();
            encode_to_replica(read).unwrap().encode_to_vec()
        } else {
            let read = decode_from_replica(WireFromReplica::decode(&bytes[..]).unwrap()).unwrap();
            encode_from_replica(read).unwrap().unwrap().encode_to_vec()
        };

        assert_eq!(written, bytes, "{sample}");
    }
}

#[test]
fn messages_to_a_replica_arrive_unchanged() {
    let alice = PresentityKey::restored("alice@lab.test");
    let request = Bytes::from("OPTIONS sip:101@lab.test SIP/2.0\r\nContent-Length: 0\r\n\r\n");
    let request = Message::parse(request, &LIMITS).unwrap();
    let state = Box::new(v1::MovePresentity { from: "Alice@lab.test".into(), ..Default::default() });
    let without_domains = ApiRequest::Glance(BoardReader::Colleague([].into()), Vec::new());

    for message in [
        ToReplica::Request { link: 3, message: request.clone(), main: None },
        ToReplica::Request { link: 3, message: request, main: Some(alice) },
        ToReplica::BeginAgain,
        ToReplica::Call(NUMBER, RoutedCall::FlushHistory),
        ToReplica::Call(NUMBER, RoutedCall::ImportName(state)),
        ToReplica::Call(NUMBER, RoutedCall::Api(Box::new(without_domains))),
    ] {
        assert_same(&sent_to_replica(message.clone()), &message);
    }
}

#[test]
fn messages_from_a_replica_arrive_unchanged() {
    let progress = FeedUpdate::Erased(v1::ErasureProgress { upto: 9, ..Default::default() });
    let split = FeedUpdate::Complete { slots: Default::default(), child: Some(GroupId(2)) };
    let deleted = [("alice@lab.test".to_owned(), 5)].into();

    for message in [
        FromReplica::Heartbeat,
        FromReplica::Response { link: 3, message: "SIP/2.0 200 OK".into() },
        FromReplica::Answer(NUMBER, Ok(RoutedAnswer::Done)),
        FromReplica::Answer(NUMBER, Ok(RoutedAnswer::Watches(vec![(4, None)]))),
        FromReplica::Answer(NUMBER, Err(CallFailure::Unreachable)),
        FromReplica::Answer(NUMBER, Err(CallFailure::Overloaded)),
        FromReplica::Answer(NUMBER, Err(CallFailure::Lost)),
        FromReplica::Feed(vec![FeedUpdate::Begin, progress, split]),
        FromReplica::History(v1::RecordPart { deleted, ..Default::default() }),
    ] {
        assert_same(&sent_from_replica(message.clone()), &message);
    }
}

#[test]
fn a_denial_arrives_with_its_clauses() {
    let denied = ApiReply::Denied(reasons::forbidden(&"0043").and("plain"));
    let message = FromReplica::Answer(NUMBER, Ok(RoutedAnswer::Api(denied.into())));

    assert_same(&sent_from_replica(message.clone()), &message);
}

#[test]
fn admissions_and_their_refusals_arrive_unchanged() {
    let presentity = PresentityKey::restored("alice@lab.test");
    let write = Write { admitted_at: Some(0), ..Write::internal() };
    let change = SetSource { presentity, source: "desk".into(), state: None, credentials: None, write };

    for request in [ApiRequest::AllLists, ApiRequest::SetSource(change)] {
        let message = ToReplica::Call(NUMBER, RoutedCall::Api(Box::new(request)));
        assert_same(&sent_to_replica(message.clone()), &message);
    }
    for reply in [
        ApiReply::Refused(CommandRefusal::Erased),
        ApiReply::Refused(CommandRefusal::Frozen),
        ApiReply::NeedsLevel(Level::HIGHEST),
    ] {
        let message = FromReplica::Answer(NUMBER, Ok(RoutedAnswer::Api(Box::new(reply))));
        assert_same(&sent_from_replica(message.clone()), &message);
    }
}

#[test]
fn an_unknown_call_fails_alone() {
    // call { number: 7, field 15: {} }
    let message = WireToReplica::decode(&b"\x1a\x04\x08\x07\x7a\x00"[..]).unwrap();

    let error = decode_to_replica(message, &LIMITS).unwrap_err();

    assert_eq!((error.call, error.fault.label()), (Some(NUMBER), "unknown"));
}

#[test]
fn an_unknown_enum_value_is_not_read_as_a_known_one() {
    // answer { number: 7, failure: 99 }
    let error = refusal_of(b"\x1a\x04\x08\x07\x28\x63");

    assert_eq!((error.call, error.fault.label()), (Some(NUMBER), "unknown"));
}

#[test]
fn an_unknown_message_or_update_ends_the_stream() {
    // field 15: {}, and feed { updates { field 15: {} } }
    for bytes in [&b"\x7a\x00"[..], b"\x22\x04\x0a\x02\x7a\x00"] {
        let error = refusal_of(bytes);

        assert_eq!((error.call, error.fault.label()), (None, "unknown"));
    }
}

#[test]
fn an_answer_above_the_limit_fails_alone() {
    let reply = ApiReply::Document(vec![0; MAX_MESSAGE_BYTES].into(), Position(1));
    let answer = FromReplica::Answer(NUMBER, Ok(RoutedAnswer::Api(Box::new(reply))));

    let error = encode_from_replica(answer).err();

    assert_matches!(error, Some(WireError { call: Some(NUMBER), fault: WireFault::TooLarge(_) }));
}

/// Returns the message as the other end reads it from the bytes.
fn sent_to_replica(message: ToReplica) -> ToReplica {
    let bytes = encode_to_replica(message).unwrap().encode_to_vec();
    let received = WireToReplica::decode(&bytes[..]).unwrap();
    decode_to_replica(received, &LIMITS).unwrap()
}

fn sent_from_replica(message: FromReplica) -> FromReplica {
    let bytes = encode_from_replica(message).unwrap().unwrap().encode_to_vec();
    let received = WireFromReplica::decode(&bytes[..]).unwrap();
    decode_from_replica(received).unwrap()
}

/// The messages of the router have no `PartialEq`.
#[track_caller]
fn assert_same<T: Debug>(found: &T, expected: &T) {
    assert_eq!(format!("{found:?}"), format!("{expected:?}"));
}

fn refusal_of(bytes: &[u8]) -> WireError {
    decode_from_replica(WireFromReplica::decode(bytes).unwrap()).unwrap_err()
}
