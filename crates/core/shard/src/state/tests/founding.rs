//! The state of a lost cluster in a new one that is started from its backup.

use std::assert_matches;
use std::time::Duration;

use super::*;

const INDEX: u64 = 1 << 47;
/// One hour after the changes of these tests.
const FOUNDED: Timestamp = Timestamp(3_600_000);

#[test]
fn a_watcher_keeps_its_dialog_and_gets_the_state_of_the_new_cluster() {
    let mut lost = booted(&[1, 2]);
    lost.apply(Kind::Subscribe(subscribe(1, 1, 7_200, 2)), at(2), Timestamp(0));
    let tag = tag_of(&lost.apply(publish(2, "", "open", 7_200), at(3), Timestamp(0)));
    lost.apply(delivered(2, at(9)), at(9), Timestamp(0));

    let mut new = founded(&lost);
    new.apply(boot(9, 1), at(INDEX + 1), FOUNDED);

    let subscription = only_subscription(&new);
    assert_eq!(subscription.owner, NodeId(9));
    assert!(subscription.epoch > only_subscription(&lost).epoch + 900, "{}", subscription.epoch);
    assert!(new.node(NodeId(9)).unwrap().may_be_due(SubscriptionId(id()), new.due_position(subscription)));
    let refreshed = new.apply(Kind::Subscribe(subscribe(3, 2, 600, 9)), at(INDEX + 2), FOUNDED);
    assert_matches!(refreshed.outcome, Outcome::Subscribed { .. }, "{refreshed:?}");
    let published = new.apply(publish(4, &tag, "closed", 600), at(INDEX + 3), FOUNDED);
    assert_ne!(tag_of(&published), tag);
}

#[test]
fn programs_with_a_newer_state_than_the_backup_get_that_of_the_new_cluster() {
    let mut lost = booted(&[1]);
    lost.apply(publish(1, "", "open", 7_200), at(3), Timestamp(0));

    let new = founded(&lost);

    assert!(alice(&new).position > at(1_000_000) && alice(&new).position <= new.position());
}

#[test]
fn records_that_expired_meanwhile_are_removed() {
    let mut lost = booted(&[1]);
    lost.apply(publish(1, "", "open", 60), at(2), Timestamp(0));
    lost.apply(Kind::Subscribe(subscribe(2, 1, 60, 1)), at(3), Timestamp(0));

    let mut new = founded(&lost);
    new.apply(Kind::Expire(v1::Expire { upto: FOUNDED.0, term: 1 }), at(INDEX + 1), FOUNDED);

    assert!(alice(&new).publications.is_empty());
    assert_eq!(only_subscription(&new).ended, Some(Ended::Timeout));
}

#[test]
fn a_publication_that_ran_out_meanwhile_can_be_refreshed_for_two_minutes() {
    let with_branch = |repeat, tag: &str, document| {
        let Kind::Publish(publish) = publish(repeat, tag, document, 60) else { unreachable!() };
        Kind::Publish(v1::Publish { repeat_key: vec![repeat; 20].into(), ..publish })
    };
    let mut lost = Shard::default();
    lost.apply(
        Kind::Boot(v1::Boot { node: 1, incarnation: 1, level: 3, ..v1::Boot::default() }),
        at(1),
        Timestamp(0),
    );
    let tag = tag_of(&lost.apply(with_branch(1, "", "open"), at(2), Timestamp(0)));
    let is_refreshed = |seconds| {
        let mut new = founded(&lost);
        new.apply(boot(9, 1), at(INDEX + 1), FOUNDED);
        let refresh = new.apply(with_branch(2, &tag, ""), at(INDEX + 2), FOUNDED + Lifetime(seconds));
        matches!(refresh.outcome, Outcome::Published { .. })
    };

    assert_eq!([119, 120].map(is_refreshed), [true, false]);
}

#[test]
fn an_erasure_is_performed_although_the_lost_cluster_had_used_its_version_of_the_catalogue() {
    let erase = |address: &str| {
        Kind::Erase(v1::Erase { upto: 7, addresses: vec![address.into()], ..v1::Erase::default() })
    };
    let mut lost = booted(&[1]);
    lost.apply(publish(1, "", "open", 7_200), at(2), Timestamp(0));
    lost.apply(erase("zoe@lab.test"), at(3), Timestamp(0));
    let mut new = founded(&lost);
    assert_eq!([lost.erased(), new.erased()], [7, 0]);
    assert_eq!(alice(&new).publications.len(), 1);

    new.apply(erase(ALICE), at(INDEX + 1), FOUNDED);

    assert!(alice(&new).publications.is_empty());
}

#[test]
fn a_person_gets_no_revision_that_the_lost_cluster_has_used() {
    let rename = |shard: &mut Shard, name: &str, index| {
        let revision = shard.catalogue().person(ALICE).map_or(0, |person| person.revision);
        let person =
            v1::Person { id: 1, address: ALICE.into(), name: name.into(), revision, ..v1::Person::default() };
        let changes = vec![::catalogue::change(v1::catalogue_change::Kind::SetPerson(person))];
        shard.apply(
            Kind::ChangeCatalogue(v1::ChangeCatalogue {
                changes,
                repeat_key: name.as_bytes().to_vec().into(),
                ..v1::ChangeCatalogue::default()
            }),
            at(index),
            FOUNDED,
        );
        shard.catalogue().person(ALICE).unwrap().revision
    };
    let mut lost = booted(&[1]);
    let backed_up = rename(&mut lost, "Alice", 2);
    let mut new = founded(&lost);

    let forgotten = rename(&mut lost, "Alice Lost", 3);
    let newest = rename(&mut new, "Alice New", INDEX + 1);

    assert!(backed_up < forgotten && forgotten < newest, "{backed_up} {forgotten} {newest}");
}

fn founded(lost: &Shard) -> Shard {
    let hour = Duration::from_millis(FOUNDED.0);
    let founding = Founding { founder: NodeId(9), index: INDEX, at: hour, since_backup: hour, restores: 0 };
    let chunks: Vec<_> = lost.snapshot().chunks().map(|chunk| founding.carry_over(chunk).unwrap()).collect();
    Shard::restore(chunks, INDEX).unwrap()
}
