//! Compares the scanner with rsip over the whole corpus. Every difference must be a known one.
//!
//! rsip 0.4.0 is not a reference. Messages that it accepts must be parsed the same; messages that only it refuses
//! must be among its known gaps.

use std::collections::BTreeMap;

use rsip::headers::{ToTypedHeader, UntypedHeader};
use rsip::message::{HasHeaders, HeadersExt};
use sip::{Message, Name};
use test_inputs::{Sample, client_messages, outside_files};

use crate::parse;

/// Why rsip refuses a message that the scanner accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Gap {
    FoldedLines,
    Ipv6,
    UnknownMethod,
    NotUtf8,
    SpaceBeforeColon,
    BareLineFeed,
    /// Space in the start line, which the scanner tolerates or leaves to `check`.
    StartLine,
    /// A Request-URI that it cannot parse: other schemes, headers, escapes, unusual characters.
    RequestUri,
    /// Errors that the scanner stores for `check`, and rsip refuses at once.
    OurFault,
}

fn gap(message: &Message, bytes: &[u8]) -> Option<Gap> {
    let head = &bytes[..bytes.windows(4).position(|end| end == b"\r\n\r\n").unwrap_or(bytes.len())];
    let folded = head.windows(2).any(|pair| matches!(pair, b"\n " | b"\n\t"));
    let start_line = head.split(|byte| *byte == b'\r').next().unwrap_or_default();
    let spaced =
        |line: &[u8]| line.split(|byte| *byte == b':').next().is_some_and(|name| name.ends_with(b" "));
    let odd_uri = |uri: &str| !uri.starts_with("sip:") || uri.contains(['?', '<', ';', ',', ' ', '!', '%']);
    let known = [
        (Gap::BareLineFeed, !head.contains(&b'\r')),
        (Gap::FoldedLines, folded),
        (Gap::NotUtf8, std::str::from_utf8(head).is_err()),
        (Gap::Ipv6, message.request_uri().contains('[')),
        (Gap::UnknownMethod, message.is_request() && message.method() == sip::Method::Other),
        (Gap::StartLine, start_line.windows(2).any(|pair| pair == b"  ") || start_line.ends_with(b" ")),
        (Gap::SpaceBeforeColon, head.split(|byte| *byte == b'\n').skip(1).any(spaced)),
        (Gap::RequestUri, message.is_request() && odd_uri(message.request_uri())),
        (Gap::OurFault, message.check().is_err()),
    ];
    known.into_iter().find(|(_, applies)| *applies).map(|(gap, _)| gap)
}

#[test]
fn rsip_refuses_only_what_it_is_known_not_to_read() {
    let mut gaps: BTreeMap<Gap, Vec<String>> = BTreeMap::new();
    for sample in samples() {
        let (Ok(ours), Err(_)) = (parse(&sample.bytes), rsip::SipMessage::try_from(sample.bytes.as_slice()))
        else {
            continue;
        };
        let gap = gap(&ours, &sample.bytes)
            .unwrap_or_else(|| panic!("rsip refuses {} for no known reason", sample.name));
        gaps.entry(gap).or_default().push(sample.name);
    }
    eprintln!("refused by rsip only: {gaps:#?}");
}

#[test]
fn messages_that_rsip_parses_are_parsed_the_same() {
    for sample in samples() {
        let (Ok(ours), Ok(theirs)) =
            (parse(&sample.bytes), rsip::SipMessage::try_from(sample.bytes.as_slice()))
        else {
            continue;
        };
        assert_eq!(ours.is_request(), theirs.is_request(), "{}", sample.name);
        if ours.check().is_ok() {
            compare(&ours, &theirs, &sample.name);
        }
    }
}

fn compare(ours: &Message, theirs: &rsip::SipMessage, name: &str) {
    // rsip does not support compact names, so "missing" is no difference.
    if let Ok(call_id) = theirs.call_id_header() {
        assert_eq!(ours.call_id(), call_id.value(), "{name}");
    }
    if let Ok(cseq) = theirs.cseq_header().and_then(|cseq| cseq.typed()) {
        assert_eq!(ours.cseq().unwrap().number, cseq.seq, "{name}");
    }
    if let Ok(from) = theirs.from_header().and_then(|from| from.typed()) {
        assert_eq!(ours.from().unwrap().tag(), from.tag().map(|tag| tag.value()), "{name}");
    }
    if let Ok(via) = theirs.via_header().and_then(|via| via.typed()) {
        let branch = via.branch().map(|branch| branch.value().to_string());
        assert_eq!(ours.via().unwrap().branch.map(str::to_string), branch, "{name}");
    }
    // rsip takes all bytes after the head as the body, regardless of Content-Length.
    if let Some(length) = ours.text(Name::ContentLength).and_then(|length| length.parse().ok()) {
        let body = theirs.body();
        assert_eq!(&ours.body()[..], &body[..body.len().min(length)], "{name}");
    }
    assert!(theirs.headers().iter().count() >= 5 || !ours.is_request(), "{name}");
}

fn samples() -> Vec<Sample> {
    let mut samples = client_messages();
    samples.extend(outside_files("data/rfc4475"));
    samples.extend(outside_files("data/rfc5118"));
    samples.extend(
        KNOWN.map(|(name, text, _)| Sample { name: name.to_string(), bytes: text.as_bytes().to_vec() }),
    );
    samples
}

/// One message for each difference, so that the list is tested without the files, and whether rsip accepts it.
const KNOWN: [(&str, &str, bool); 9] = [
    (
        "plain",
        "OPTIONS sip:a@b.test SIP/2.0\r\nVia: SIP/2.0/UDP h.test;branch=z9hG4bK1\r\nCSeq: 1 OPTIONS\r\n\r\n",
        true,
    ),
    ("compact", "OPTIONS sip:a@b.test SIP/2.0\r\nv: SIP/2.0/UDP h.test;branch=z9hG4bK1\r\n\r\n", true),
    ("surplus", "OPTIONS sip:a@b.test SIP/2.0\r\nContent-Length: 0\r\n\r\nmore", true),
    ("folded", "OPTIONS sip:a@b.test SIP/2.0\r\nSubject: x\r\n y\r\n\r\n", false),
    ("ipv6", "OPTIONS sip:a@[2001:db8::1] SIP/2.0\r\nSubject: x\r\n\r\n", false),
    ("unknown method", "FROBNICATE sip:a@b.test SIP/2.0\r\nSubject: x\r\n\r\n", false),
    ("space before colon", "OPTIONS sip:a@b.test SIP/2.0\r\nSubject : x\r\n\r\n", false),
    ("tel, read as a host of that name", "OPTIONS tel:+123 SIP/2.0\r\nSubject: x\r\n\r\n", true),
    ("keep-alive in front", "\r\n\r\nOPTIONS sip:a@b.test SIP/2.0\r\nSubject: x\r\n\r\n", false),
];

#[test]
fn the_known_gaps_of_rsip_are_still_there_and_none_of_them_is_ours() {
    for (name, text, read_by_rsip) in KNOWN {
        assert!(parse(text.as_bytes()).is_ok(), "{name}");
        assert_eq!(rsip::SipMessage::try_from(text).is_ok(), read_by_rsip, "{name}");
    }
}
