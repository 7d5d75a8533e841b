//! Mutated messages and arbitrary bytes cause no panic in any code that parses, edits or answers them.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use sip::{Message, MessageLimits, StreamFramer};
use test_inputs::{client_messages, outside_files};

use crate::exercise::exercise;

const SEEDS: [&str; 3] = [
    "SUBSCRIBE sip:bob@lab.test;x=%41 SIP/2.0\r\nv: SIP / 2.0 / UDP [2001:db8::1]:5062 ;branch=z9hG4bK1;rport;received=[::1],SIP/2.0/TCP h\r\n\
     Route: <sip:a;lr>, \"q, <\" <sip:b>\r\nRecord-Route: <sip:c;lr>\r\nFrom: \"A \\\" ,;\" <sip:alice@lab.test>;tag=1\r\nTo :\r\n sip:bob@lab.test;tag=\r\n\
     i: x@y\r\nCSeq: 0009 SUBSCRIBE\r\nMax-Forwards: 70\r\no: presence;id=1\r\nExpires: 600\r\nSubscription-State: active;expires=9\r\n\
     m: <sip:a@b>;q=1, *\r\nAuthorization: Digest username=\"a\",realm=\"r\",nonce=\"n\",uri=\"u\",response=\"x\",qop=auth,nc=1,cnonce=\"c\"\r\nContent-Length: 4\r\n\r\nbody",
    "SIP/2.0 200 OK\r\nVia: SIP/2.0/UDP h;branch=z9hG4bK1\r\nFrom: sip:a;tag=1\r\nTo: <sip:b>;tag=2\r\nCall-ID: c\r\nCSeq: 1 NOTIFY\r\n\r\n",
    "PUBLISH sip:a SIP/2.0\nVia: SIP/2.0/WSS x.invalid\nContent-Length: 1\n\nx",
];

const HOSTILE: [&[u8]; 24] = [
    b"\r\n",
    b"\n",
    b"\r",
    b"\0",
    b" ",
    b"\t",
    b"\x0c",
    b"\"",
    b"\\",
    b"<",
    b">",
    b",",
    b";",
    b":",
    b"=",
    b"/",
    b"@",
    b"%",
    b"\xff",
    b"\xc3\xa9",
    b"\r\n ",
    b"\r\n\r\n",
    b"Via: ",
    b"99999999999999999999",
];

fn seeds() -> Vec<Vec<u8>> {
    let samples = [outside_files("data/rfc4475"), outside_files("data/rfc5118"), client_messages()];
    let samples = samples.into_iter().flatten().map(|sample| sample.bytes);
    SEEDS.iter().map(|seed| seed.as_bytes().to_vec()).chain(samples).collect()
}

#[derive(Clone, Debug)]
enum Change {
    Insert(prop::sample::Index, usize),
    Remove(prop::sample::Index, usize),
    Flip(prop::sample::Index, u8),
    Repeat(prop::sample::Index, usize),
}

fn change() -> impl Strategy<Value = Change> {
    let at = any::<prop::sample::Index>();
    prop_oneof![
        (at.clone(), 0..HOSTILE.len()).prop_map(|(at, what)| Change::Insert(at, what)),
        (at.clone(), 1..40usize).prop_map(|(at, length)| Change::Remove(at, length)),
        (at.clone(), any::<u8>()).prop_map(|(at, byte)| Change::Flip(at, byte)),
        (at, 1..60usize).prop_map(|(at, length)| Change::Repeat(at, length)),
    ]
}

fn apply(bytes: &mut Vec<u8>, change: &Change) {
    let (Change::Insert(at, _) | Change::Remove(at, _) | Change::Flip(at, _) | Change::Repeat(at, _)) =
        change;
    let at = at.index(bytes.len() + 1);
    let until = |length: usize| (at + length).min(bytes.len());
    match change {
        Change::Insert(_, what) => drop(bytes.splice(at..at, HOSTILE[*what].iter().copied())),
        Change::Remove(_, length) => drop(bytes.drain(at..until(*length))),
        Change::Repeat(_, length) => bytes.splice(at..at, bytes[at..until(*length)].to_vec()).for_each(drop),
        Change::Flip(_, byte) => bytes.iter_mut().skip(at).take(1).for_each(|old| *old = *byte),
    }
}

/// A fixed seed, so that every run tests the same cases.
fn config() -> ProptestConfig {
    ProptestConfig {
        cases: test_inputs::cases(500, 4_000),
        rng_seed: RngSeed::Fixed(0x5e17),
        failure_persistence: None,
        ..ProptestConfig::default()
    }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn a_mutated_message_causes_no_panic(
        seed in prop::sample::select(seeds()),
        changes in prop::collection::vec(change(), 1..12),
    ) {
        let mut bytes = seed;
        for change in &changes {
            apply(&mut bytes, change);
        }
        exercise(&bytes);
    }

    #[test]
    fn arbitrary_bytes_cause_no_panic(bytes in prop::collection::vec(any::<u8>(), 0..600)) {
        exercise(&bytes);
        exercise(&[b"OPTIONS sip:x SIP/2.0\r\n", bytes.as_slice()].concat());
        exercise(&[b"SIP/2.0 200 OK\n", bytes.as_slice()].concat());
    }

    #[test]
    fn fragments_of_sip_in_any_order_cause_no_panic(
        pieces in prop::collection::vec(prop::sample::select(
            [HOSTILE.as_slice(), &[b"sip:a@b", b"SIP/2.0", b"To: ", b"tag=1", b"INVITE ", b"[::1]", b"x"]].concat()), 0..60),
    ) {
        exercise(&pieces.concat());
        exercise(&[b"OPTIONS sip:x SIP/2.0\r\n", pieces.concat().as_slice()].concat());
    }

    #[test]
    fn arbitrary_streams_cause_no_panic_and_need_limited_memory(
        chunks in prop::collection::vec(prop::collection::vec(prop::sample::select(HOSTILE.concat()), 0..50), 0..30),
    ) {
        let limits = MessageLimits { message: 300, ..MessageLimits::default() };
        let mut framer = StreamFramer::new(limits);
        let mut out = 0;
        for chunk in &chunks {
            framer.push(chunk);
            while let Some(frame) = framer.next() {
                if let Ok(sip::Frame::Message(framed)) = frame {
                    let message = framed.bytes().clone();
                    let as_one = Message::parse(message.clone(), &limits).map(|message| message.bytes().clone());
                    let framed = framed.parse(&limits).map(|message| message.bytes().clone());
                    prop_assert_eq!(framed, as_one);
                    prop_assert!(message.len() <= limits.message);
                    out += message.len();
                    exercise(&message);
                }
            }
        }
        prop_assert!(out <= chunks.iter().map(Vec::len).sum());
    }
}
