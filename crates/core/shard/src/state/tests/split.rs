//! The state of a group that is split.

use placement::{GroupId, Split};

use super::*;

const SPLIT_AT: u64 = 9;

#[test]
fn the_new_group_continues_a_publication_and_a_dialog_and_the_parent_refuses_them() {
    let (mut parent, tag) = with_alice();
    let epoch = only_subscription(&parent).epoch;

    let mut child = split_off_alice(&mut parent);

    assert_eq!((only_subscription(&child).owner, only_subscription(&child).epoch), (NodeId(2), epoch + 1));
    for command in
        [publish(3, &tag, "closed", 600), Kind::Subscribe(subscribe(4, 2, 600, 2)), register(5, 1, 60)]
    {
        let refused = parent.apply(command.clone(), at(SPLIT_AT + 1), Timestamp(0));
        assert_eq!((refused.outcome, refused.effects), (Outcome::Refused(CommandRefusal::Moved), Vec::new()));
        let applied = child.apply(command, at(SPLIT_AT + 1), Timestamp(0));
        assert!(!matches!(applied.outcome, Outcome::Refused(_)), "{applied:?}");
    }
}

#[test]
fn a_snapshot_that_is_written_during_the_split_keeps_the_old_epoch() {
    let (mut parent, _) = with_alice();
    let epoch = only_subscription(&parent).epoch;
    let snapshot = parent.snapshot();

    let child = split_off_alice(&mut parent);

    let written = Shard::restore(snapshot.chunks(), SPLIT_AT).unwrap();
    assert_eq!([only_subscription(&written).epoch, only_subscription(&child).epoch], [epoch, epoch + 1]);
}

#[test]
fn a_repeat_of_a_request_from_before_the_split_gets_its_first_answer() {
    let (mut parent, tag) = with_alice();

    let repeated =
        split_off_alice(&mut parent).apply(publish(2, "", "open", 600), at(SPLIT_AT + 1), Timestamp(0));

    assert_eq!((tag_of(&repeated), repeated.effects), (tag, Vec::new()));
}

#[test]
fn the_parent_keeps_nothing_of_a_moved_slot_and_refuses_it_after_a_snapshot_too() {
    let (mut parent, _) = with_alice();

    split_off_alice(&mut parent);

    let mut restored = Shard::restore(parent.snapshot().chunks(), SPLIT_AT).unwrap();
    assert_eq!((parent.presentities().count(), parent.next_deadline()), (0, None));
    assert_eq!(parent.indexes, restored.indexes);
    let refused = restored.apply(publish(3, "", "open", 600), at(SPLIT_AT + 1), Timestamp(0));
    assert_eq!(refused.outcome, Outcome::Refused(CommandRefusal::Moved));
}

#[test]
fn a_subscription_from_another_domain_is_found_by_its_domains_only_in_the_group_of_its_slot() {
    let mut parent = booted(&[1]);
    let request = with_fields(&subscribe(1, 1, 600, 1), |fields| fields.watcher = "bob@branch.test");
    parent.apply(Kind::Subscribe(request), at(2), Timestamp(0));

    let child = split_off_alice(&mut parent);

    let found = |shard: &Shard| {
        ["branch.test", "lab.test"].map(|domain| shard.subscriptions_in_domain(domain).count())
    };
    assert_eq!([found(&parent), found(&child)], [[0, 0], [1, 1]]);
}

#[test]
fn both_groups_keep_the_rules_of_a_domain_and_the_owners_of_addresses() {
    let (domain, number) = (PresentityKey::of_domain("lab.test"), PresentityKey::restored("201@lab.test"));
    let stored = [(&domain, DocumentKind::Rules, "<ruleset/>"), (&number, DocumentKind::AddressOf, ALICE)];
    for moved in [&domain, &number] {
        let mut parent = booted(&[1]);
        for (key, kind, document) in stored {
            let (presentity, name) = (key.to_string(), kind.name().to_owned());
            let set = v1::SetDocument { presentity, name, document: document.into(), ..Default::default() };
            parent.apply(Kind::SetDocument(set), at(2), Timestamp(0));
        }

        let child = split_off(&mut parent, Slot::of(moved));

        for shard in [&parent, &child] {
            assert_eq!(shard.main_address(number.as_str()).map(PresentityKey::as_str), Some(ALICE));
            assert_eq!(
                shard.document(&domain, DocumentKind::Rules).map(|rules| rules.changed_at),
                Some(at(2))
            );
        }
    }
}

#[test]
fn a_position_from_before_the_split_belongs_to_the_parent() {
    let origin = split_off_alice(&mut with_alice().0).snapshot().origins(GroupId(2));

    assert_eq!([at(SPLIT_AT), at(SPLIT_AT + 1)].map(origin), [GroupId(1), GroupId(2)]);
}

/// Returns a shard with a watcher of alice, and the entity-tag of her publication.
fn with_alice() -> (Shard, String) {
    let mut shard = booted(&[1, 2]);
    shard.apply(Kind::Subscribe(subscribe(1, 1, 600, 2)), at(3), Timestamp(0));
    let tag = tag_of(&shard.apply(publish(2, "", "open", 600), at(4), Timestamp(0)));
    (shard, tag)
}

fn split_off_alice(parent: &mut Shard) -> Shard {
    split_off(parent, Slot::of_text(ALICE))
}

fn split_off(parent: &mut Shard, slot: Slot) -> Shard {
    let split = Split { parent: GroupId(1), child: GroupId(2), slots: vec![slot] };
    let child = parent.split(&split, SPLIT_AT);
    for shard in [&*parent, &child] {
        let restored = Shard::restore(shard.snapshot().chunks(), SPLIT_AT).unwrap();
        assert_eq!((&shard.slots, &shard.indexes), (&restored.slots, &restored.indexes));
    }
    child
}
