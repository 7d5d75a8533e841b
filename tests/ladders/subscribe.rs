//! A subscription from the challenge to the last NOTIFY.

use std::time::Duration;

use presence_agent::auth::{Authorisation, BillingDecision};

use super::harness::{Harness, PHONE};

pub fn subscribe(cseq: u32, expires: u32, to_tag: &str, more: &str) -> String {
    let (uri, to_tag) = match to_tag {
        "" => ("sip:alice@lab.test", String::new()),
        tag => ("sip:192.0.2.1:5060", format!(";tag={tag}")),
    };
    let flow = sip::FlowToken {
        transport: sip::Transport::Udp,
        listener: "192.0.2.1:5060".parse().unwrap(),
        remote: PHONE.parse().unwrap(),
        connection: 0,
    };
    let token = flow.seal(&sip::Secret::new("the secret of the ladders").derive("flow"));
    format!(
        "SUBSCRIBE {uri} SIP/2.0\n\
         Via: SIP/2.0/TCP 127.0.0.1:7000;branch=z9hG4bKd{cseq};alias\n\
         Via: SIP/2.0/UDP {PHONE};branch=z9hG4bKp{cseq};received=192.0.2.7;rport=5062\n\
         Record-Route: <sip:{token}@127.0.0.1:7000;transport=tcp;lr>\n\
         Record-Route: <sip:192.0.2.1:5060;lr>\n\
         Max-Forwards: 69\n\
         From: <sip:bob@lab.test>;tag=b\n\
         To: <sip:alice@lab.test>{to_tag}\n\
         Call-ID: watch\n\
         CSeq: {cseq} SUBSCRIBE\n\
         Contact: <sip:bob@{PHONE}>\n\
         Event: presence\n\
         Expires: {expires}\n\
         {more}\
         Content-Length: 0\n\n",
    )
}

pub fn value<'a>(received: &'a str, after: &str, until: char) -> &'a str {
    let (_, rest) = received.split_once(after).expect("the message has this value");
    rest.split(until).next().unwrap_or(rest)
}

/// Returns an Authorization header without qop, as old phones send it (RFC 2617), and the HA1.
pub fn credentials(nonce: &str) -> (String, String) {
    // Every part of the digest is H(a:b:c); the colon in the URI separates its second and third part.
    let md5 = |a: &str, b: &str, c: &str| sip::digest::ha1(sip::digest::Algorithm::Md5, a, b, c);
    let ha1 = md5("bob", "lab.test", "bobpw");
    let response = md5(&ha1, nonce, &md5("SUBSCRIBE", "sip", "alice@lab.test"));
    let header = format!(
        "Authorization: Digest username=\"bob\", realm=\"lab.test\", nonce=\"{nonce}\", uri=\"sip:alice@lab.test\", \
         response=\"{response}\"\n"
    );
    (header, ha1)
}

/// An HA1 for the agent to verify the digest, valid for a minute.
pub fn verifies(ha1: &str) -> Authorisation {
    let cache = Duration::from_secs(60);
    Authorisation {
        decision: BillingDecision::Verify,
        ha1_md5: ha1.into(),
        cache,
        ..Authorisation::allowed()
    }
}

#[test]
fn a_subscription_is_challenged_recorded_notified_refreshed_and_ended() {
    let mut harness = Harness::new(false);
    harness.comment("Without credentials: a challenge");
    harness.phone(&subscribe(1, 600, "", ""));
    let nonce = value(&harness.received, "nonce=\"", '"').to_owned();

    harness.comment("With credentials: billing, the log, the 200 and its NOTIFY");
    let (authorization, ha1) = credentials(&nonce);
    harness.phone(&subscribe(2, 600, "", &authorization));
    harness.billing_answers(verifies(&ha1));
    harness.commit();
    harness.phone_answers("200 OK");
    let local_tag = value(value(&harness.received, "From: ", '\r'), "tag=", ';').to_owned();

    harness.comment("A refresh in the dialog over the same flow needs no credentials, and the decision of billing is cached");
    harness.pass(59);
    harness.phone(&subscribe(3, 600, &local_tag, ""));
    harness.commit();
    harness.phone_answers("200 OK");

    harness.comment("Later billing is asked again, without a digest");
    harness.pass(300);
    harness.phone(&subscribe(4, 600, &local_tag, ""));
    harness.billing_answers(Authorisation::allowed());
    harness.commit();
    harness.phone_answers("200 OK");

    harness.comment("A late request with a lower CSeq is refused");
    harness.phone(&subscribe(2, 0, &local_tag, "User-Agent: late\n"));
    harness.commit();

    harness.comment("An unsubscribe needs no authorisation");
    harness.phone(&subscribe(5, 0, &local_tag, ""));
    harness.commit();
    harness.phone_answers("200 OK");
    harness.compare("subscribe.ladder");
}

#[test]
fn an_unanswered_notify_is_retransmitted_until_it_times_out() {
    let mut harness = Harness::new(true);
    harness.phone(&subscribe(1, 600, "", ""));
    harness.commit();
    harness.pass(1);
    harness.pass(2);
    harness.comment("Timer F: the subscription stays, and the NOTIFY is retried later");
    harness.pass(32);
    harness.pass(1);
    harness.phone_answers("481 Subscription Does Not Exist");
    harness.comment("481 ends the subscription, which the owner proposes to the log");
    harness.commit();
    harness.compare("silent_watcher.ladder");
}
