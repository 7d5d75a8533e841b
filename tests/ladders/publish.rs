//! A publication from its creation to its removal, and a refresh with an outdated entity-tag.

use super::harness::{Harness, PHONE};

pub const OPEN: &str = r#"<presence xmlns="urn:ietf:params:xml:ns:pidf" entity="sip:alice@lab.test"><tuple id="t1"><status><basic>open</basic></status></tuple></presence>"#;

pub fn publish(cseq: u32, expires: u32, if_match: &str, body: &str) -> String {
    let if_match = if if_match.is_empty() { String::new() } else { format!("SIP-If-Match: {if_match}\n") };
    let content = if body.is_empty() { String::new() } else { "Content-Type: application/pidf+xml\n".into() };
    format!(
        "PUBLISH sip:alice@lab.test SIP/2.0\n\
         Via: SIP/2.0/TCP 127.0.0.1:7000;branch=z9hG4bKd{cseq};alias\n\
         Via: SIP/2.0/UDP {PHONE};branch=z9hG4bKp{cseq};received=192.0.2.7;rport=5062\n\
         Max-Forwards: 69\n\
         From: <sip:alice@lab.test>;tag=a\n\
         To: <sip:alice@lab.test>\n\
         Call-ID: publish\n\
         CSeq: {cseq} PUBLISH\n\
         Event: presence\n\
         Expires: {expires}\n\
         {if_match}{content}\
         Content-Length: {}\n\n{body}",
        body.len(),
    )
}

fn tag(received: &str) -> String {
    let line = received
        .lines()
        .find_map(|line| line.strip_prefix("SIP-ETag: "))
        .expect("the answer has an entity-tag");
    line.to_owned()
}

#[test]
fn a_publication_is_created_refreshed_modified_and_removed() {
    let mut harness = Harness::new(true);
    harness.comment("The first PUBLISH is answered when it is committed");
    harness.phone(&publish(1, 120, "", OPEN));
    harness.commit();
    let first = tag(&harness.received);

    harness.comment("A retransmission gets the same answer, without the log");
    harness.phone(&publish(1, 120, "", OPEN));

    harness.comment("A refresh has no body");
    harness.phone(&publish(2, 120, &first, ""));
    harness.commit();
    let second = tag(&harness.received);

    harness.comment("An outdated entity-tag is refused");
    harness.phone(&publish(3, 120, &first, ""));
    harness.commit();

    harness.comment("A modification and the removal");
    harness.phone(&publish(4, 120, &second, &OPEN.replace("open", "closed")));
    harness.commit();
    let third = tag(&harness.received);
    harness.phone(&publish(5, 0, &third, ""));
    harness.commit();
    harness.compare("publish.ladder");
}
