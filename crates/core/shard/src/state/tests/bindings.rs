//! Vouches, and the findings of dispatchers about bindings.

use proto::v1::amend_binding::Finding;

use super::*;

const CONTACT: &str = "sip:alice@desk";

#[test]
fn a_vouch_continues_over_its_flow_or_with_its_nonce() {
    for (connection, nonce, flaw, continues) in [
        (1, 0, "unchallenged", true),
        (2, 0, "unchallenged", false),
        (2, 7, "unknown-nonce", true),
        (2, 8, "unknown-nonce", false),
        (1, 0, "proxied", false),
    ] {
        let mut shard = Shard::restore(vouched().snapshot().chunks(), 1).unwrap();

        shard.apply(reported(2, connection, nonce, flaw), at(2), Timestamp(0));

        assert_eq!(
            shard.vouched_routes(&user()),
            Vec::from_iter(continues.then(|| path(connection))),
            "{flaw}"
        );
    }
}

#[test]
fn a_dead_flow_is_not_reachable_and_keeps_its_vouch() {
    let mut shard = vouched();

    shard.apply(found(1, 1, Finding::FlowDead), at(2), Timestamp(0));
    assert!(!alice(&shard).is_reachable());
    assert_eq!(shard.vouched_routes(&user()), [path(1)]);

    shard.apply(found(1, 1, Finding::FlowAlive), at(3), Timestamp(0));
    assert!(alice(&shard).is_reachable());
}

#[test]
fn a_vouch_ends_with_its_binding_but_not_by_a_finding_about_an_earlier_registration() {
    for (command, ends) in [
        (Kind::Expire(v1::Expire { upto: 60_000, term: 0 }), true),
        (found(1, 1, Finding::Unlisted), true),
        (found(0, 1, Finding::Unlisted), false),
        (found(1, 2, Finding::Unlisted), false),
    ] {
        let mut shard = vouched();

        let applied = shard.apply(command, at(2), Timestamp(60_000));

        assert_eq!(applied.effects.contains(&Effect::VouchEnded(user())), ends);
        assert_eq!(shard.vouched_routes(&user()).is_empty(), ends);
    }
}

fn user() -> PresentityKey {
    PresentityKey::restored(ALICE)
}

fn vouched() -> Shard {
    let mut shard = Shard::default();
    shard.apply(reported(1, 1, 7, ""), at(1), Timestamp(0));
    shard
}

fn reported(cseq: u8, connection: u64, nonce: u64, flaw: &str) -> Kind {
    let report = Some(v1::ReportedBinding { nonce: Some(nonce), flaw: flaw.into(), ..Default::default() });
    let binding = v1::Binding {
        contact: CONTACT.into(),
        expires: 60,
        route: path(connection),
        report,
        ..Default::default()
    };
    Kind::Register(v1::Register {
        repeat_key: vec![cseq; 16].into(),
        aor: ALICE.into(),
        cseq: cseq.into(),
        bindings: vec![binding],
        ..Default::default()
    })
}

fn found(cseq: u32, connection: u64, finding: Finding) -> Kind {
    Kind::AmendBinding(v1::AmendBinding {
        aor: ALICE.into(),
        contact: CONTACT.into(),
        route: path(connection),
        cseq,
        finding: finding.into(),
    })
}

fn path(connection: u64) -> String {
    let address = "192.0.2.7:5060".parse().unwrap();
    let flow =
        sip::FlowToken { transport: sip::Transport::Tcp, listener: address, remote: address, connection };
    format!("<sip:{}@10.0.0.1:7000;lr>", flow.seal(&sip::Secret::new("lab")))
}
