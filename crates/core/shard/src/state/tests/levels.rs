//! The differences between the levels.

use prost::Message as _;

use super::*;
use crate::Level;

fn raise(level: u32) -> Kind {
    Kind::Boot(v1::Boot { node: 1, incarnation: 1, level, ..v1::Boot::default() })
}

#[test]
fn a_boot_raises_the_level_permanently_and_a_snapshot_keeps_it() {
    let mut shard = Shard::default();
    assert_eq!(shard.level(), Level::FIRST);

    shard.apply(raise(2), at(1), Timestamp(0));
    shard.apply(raise(0), at(2), Timestamp(0));

    let restored = Shard::restore(shard.snapshot().chunks(), 2).unwrap();
    assert_eq!([shard.level(), restored.level()], [Level::SECOND; 2]);
}

#[test]
fn a_snapshot_of_the_first_level_has_the_bytes_of_the_first_release() {
    let mut shard = Shard::default();
    shard.apply(raise(0), at(1), Timestamp(0));
    shard.apply(publish(1, "", "open", 60), at(2), Timestamp(0));

    let chunks: Vec<_> = shard.snapshot().chunks().collect();

    let header = v1::SnapshotChunk::decode(chunks[0].clone()).unwrap();
    let Some(v1::snapshot_chunk::Kind::Header(header)) = header.kind else { panic!("no header") };
    assert_eq!(header.level, 0);
    let slot = v1::SnapshotChunk::decode(chunks[1].clone()).unwrap();
    let Some(v1::snapshot_chunk::Kind::Slot(slot)) = slot.kind else { panic!("no slot") };
    let publication = &slot.presentities[0].publications[0];
    assert_eq!((publication.made_by.len(), publication.changed_by.len(), publication.call), (16, 16, 0));
}

#[test]
fn a_request_identified_before_the_level_rose_changes_nothing_afterwards() {
    let mut shard = Shard::default();
    let first = shard.apply(publish(1, "", "open", 60), at(1), Timestamp(0));
    shard.apply(raise(2), at(2), Timestamp(0));

    let copy = shard.apply(publish(1, "", "open", 60), at(3), Timestamp(0));
    let late = shard.apply(publish(2, "", "open", 60), at(4), Timestamp(0));

    assert_eq!(copy.outcome, first.outcome);
    assert_eq!(late.outcome, Outcome::Refused(CommandRefusal::OutdatedId));
    assert_eq!(alice(&shard).publications.len(), 1);
}

#[test]
fn decisions_of_an_earlier_leader_are_refused() {
    let mut shard = booted(&[1, 2]);
    shard.apply(Kind::Subscribe(subscribe(1, 1, 600, 2)), at(2), Timestamp(0));
    shard.apply(publish(1, "", "open", 60), at(3), Timestamp(0));
    let take = |term| {
        Kind::TakeOver(v1::TakeOver {
            node: 2,
            incarnation: 1,
            survivors: vec![1],
            term,
            ..Default::default()
        })
    };
    let expire = |term| Kind::Expire(v1::Expire { upto: 60_000, term });

    shard.begin_entry(7, Default::default());
    shard.apply(take(6), at(4), Timestamp(60_000));
    shard.apply(expire(6), at(5), Timestamp(60_000));
    let outdated = (only_subscription(&shard).owner, alice(&shard).publications.len());
    shard.apply(take(7), at(6), Timestamp(60_000));
    shard.apply(expire(7), at(7), Timestamp(60_000));

    assert_eq!(outdated, (NodeId(2), 1));
    assert_eq!((only_subscription(&shard).owner, alice(&shard).publications.len()), (NodeId(1), 0));
}

#[test]
fn a_subscribe_repeated_through_another_dispatcher_is_notified_through_that() {
    let mut shard = booted(&[1]);
    let branch = [&[1; 16][..], &2_u32.to_be_bytes()].concat();
    let through = |route: &str| {
        let mut fields =
            with_fields(&subscribe(1, 1, 600, 1), |fields| fields.route_set = [route].into_iter().collect());
        fields.repeat_key = branch.clone().into();
        Kind::Subscribe(fields)
    };
    shard.apply(through("<sip:one@10.0.0.1:7060;lr>"), at(2), Timestamp(0));
    let epoch = only_subscription(&shard).epoch;

    let copy = shard.apply(through("<sip:one@10.0.0.1:7060;lr>"), at(3), Timestamp(1_000));
    let elsewhere = shard.apply(through("<sip:two@10.0.0.2:7060;lr>"), at(4), Timestamp(2_000));

    assert_eq!((copy.effects.len(), elsewhere.effects.len()), (0, 1));
    let subscription = only_subscription(&shard);
    assert_eq!(
        (subscription.dialog.route_set().next(), subscription.epoch),
        (Some("<sip:two@10.0.0.2:7060;lr>"), epoch + 1)
    );
}

#[test]
fn the_maker_of_a_token_is_stored_from_level_4_on() {
    let plain = v1::Pass { key: "key".into(), ..v1::Pass::default() };
    let token = v1::Pass {
        maker_token: "maker".into(),
        starts_no_calls: true,
        sees_colleagues: true,
        ..plain.clone()
    };
    for (level, stored) in [(3, &plain), (4, &token)] {
        let mut shard = Shard::default();
        shard.apply(raise(level), at(1), Timestamp(0));
        let changes = vec![::catalogue::change(v1::catalogue_change::Kind::AddPass(token.clone()))];

        shard.apply(
            Kind::ChangeCatalogue(v1::ChangeCatalogue { changes, ..Default::default() }),
            at(2),
            Timestamp(0),
        );

        assert_eq!(shard.catalogue().credential(b"key", 0), Some(stored));
    }
}

#[test]
fn a_write_of_the_call_rules_replaces_the_forwards_of_keys_but_from_level_5_not_that_of_the_pbx() {
    const OF_PBX: &str = "vedette-ami:alice:as-feature-event";
    for (level, expected) in [(Level::FOURTH, vec![]), (Level::FIFTH, vec![OF_PBX])] {
        let mut shard = Shard::default();
        shard.apply(raise(level.recorded()), at(1), Timestamp(0));
        for (index, source) in [(2, "forwardImmediate"), (3, OF_PBX)] {
            let forward = v1::SetSource {
                presentity: ALICE.into(),
                source: source.into(),
                event: presence::package::FEATURE_KEYS.into(),
                document: "forward".into(),
                repeat_key: vec![index; 16].into(),
                ..Default::default()
            };
            shard.apply(Kind::SetSource(forward), at(index.into()), Timestamp(0));
        }
        assert_eq!(alice(&shard).sources.len(), 2);
        let rules = v1::SetDocument {
            presentity: ALICE.into(),
            name: "call-rules".into(),
            document: "{}".into(),
            ..Default::default()
        };

        shard.apply(Kind::SetDocument(rules), at(4), Timestamp(0));

        assert_eq!(alice(&shard).sources.keys().collect::<Vec<_>>(), expected);
    }
}
