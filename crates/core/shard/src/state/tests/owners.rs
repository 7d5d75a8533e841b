//! The owners of subscriptions when managers start, fail and deliver.

use std::assert_matches;

use super::*;

#[test]
fn a_start_of_a_manager_raises_the_epochs_of_its_subscriptions_once() {
    let mut shard = Shard::default();
    shard.apply(Kind::Subscribe(subscribe(1, 1, 600, 1)), at(1), Timestamp(0));

    shard.apply(boot(1, 7), at(2), Timestamp(0));
    shard.apply(boot(1, 7), at(3), Timestamp(0));
    shard.apply(boot(2, 9), at(4), Timestamp(0));

    assert_eq!(only_subscription(&shard).epoch, 2);
}

#[test]
fn the_subscriptions_of_a_silent_node_go_to_a_survivor_in_a_new_epoch() {
    let mut shard = booted(&[1, 2, 3]);
    shard.apply(Kind::Subscribe(subscribe(1, 1, 600, 2)), at(2), Timestamp(0));

    let taken = shard.apply(take_over(2, 1, &[3]), at(3), Timestamp(0));

    let (id, subscription) = shard.subscriptions().next().unwrap();
    let moved = Effect::SubscriptionMoved { id, from: NodeId(2), to: NodeId(3) };
    assert_eq!((subscription.owner, subscription.epoch, taken.effects), (NodeId(3), 2, vec![moved]));
    assert_eq!(shard.owners().collect::<Vec<_>>(), [NodeId(3)]);
}

#[test]
fn a_takeover_finds_the_watchers_of_a_change_until_that_is_delivered() {
    let (mut shard, mut recent) = (booted(&[1, 2, 3]), crate::RecentChanges::default());
    shard.apply(Kind::Subscribe(subscribe(1, 1, 600, 2)), at(2), Timestamp(0));
    shard.apply(delivered(2, at(2)), at(3), Timestamp(0));
    shard.apply(publish(2, "", "open", 60), at(4), Timestamp(0));
    recent.add(PresentityKey::restored(ALICE), at(4));
    let waiting = |shard: &Shard, lost, seen: &mut Option<usize>| {
        recent.waiting(shard, NodeId(lost), &[(NodeId(9), NodeId(3))].into(), seen, &|_| Vec::new())
    };

    let mut seen = None;
    assert_eq!(waiting(&shard, 2, &mut seen), [(NodeId(3), [SubscriptionId(id())].into())].into());
    assert!(waiting(&shard, 2, &mut seen).is_empty() && waiting(&shard, 1, &mut None).is_empty());

    shard.apply(delivered(2, at(4)), at(5), Timestamp(0));
    assert!(waiting(&shard, 2, &mut None).is_empty());
}

#[test]
fn a_takeover_finds_the_lists_that_watch_a_change_until_that_is_delivered() {
    let (mut shard, mut recent) = (booted(&[1, 2, 3]), crate::RecentChanges::default());
    let list = with_fields(&subscribe(1, 1, 600, 2), |fields| fields.entries = ALICE);
    shard.apply(Kind::Subscribe(list), at(2), Timestamp(0));
    shard.apply(publish(2, "", "open", 60), at(4), Timestamp(0));
    recent.add(PresentityKey::restored(ALICE), at(4));

    let moves = [3, 4].map(|upto| {
        shard.apply(delivered(2, at(upto)), at(upto + 2), Timestamp(0));
        let survivors = [(NodeId(9), NodeId(3))].into();
        recent.waiting(&shard, NodeId(2), &survivors, &mut None, &|_| vec![SubscriptionId(id())]).len()
    });

    assert_eq!(moves, [1, 0]);
}

#[test]
fn a_takeover_searches_no_delivered_change_and_still_finds_the_pending_watchers() {
    let (mut shard, mut recent) = (booted(&[1, 2, 3]), crate::RecentChanges::default());
    shard.apply(Kind::Subscribe(subscribe(1, 1, 600, 2)), at(2), Timestamp(0));
    shard.apply(publish(2, "", "open", 60), at(4), Timestamp(0));
    recent.add(PresentityKey::restored(ALICE), at(4));
    let record = v1::Delivered { node: 2, upto: at(4).0, now_pending: vec![id()], ..Default::default() };
    shard.apply(Kind::Delivered(record), at(5), Timestamp(0));
    let survivors = [(NodeId(9), NodeId(3))].into();
    let mut seen = None;

    let moves = [(); 2].map(|()| {
        recent.waiting(&shard, NodeId(2), &survivors, &mut seen, &|key| panic!("{key} was searched"))
    });

    assert_eq!(moves, [[(NodeId(3), [SubscriptionId(id())].into())].into(), [].into()]);
}

#[test]
fn the_record_of_a_new_owner_covers_no_more_than_that_of_the_former_until_it_is_renewed() {
    let moves = Kind::MoveSubscriptions(v1::MoveSubscriptions { term: 0, to: 3, ids: vec![id()] });
    let record = |node, upto: Position, at, sectors| {
        let rechecked = Some(v1::Rechecked { at, sectors });
        Kind::Delivered(v1::Delivered { node, upto: upto.0, rechecked, ..v1::Delivered::default() })
    };
    let of_new_owner = |shard: &Shard| shard.node(NodeId(3)).unwrap().rechecked.map(|it| (it.at, it.sectors));
    for command in [moves, take_over(2, 1, &[3])] {
        let mut shard = booted(&[2, 3]);
        shard.apply(Kind::Subscribe(subscribe(1, 1, 600, 2)), at(2), Timestamp(0));
        shard.level = Level::SIXTH;
        shard.apply(record(2, at(2), 10, 0b011), at(3), Timestamp(0));
        shard.apply(record(3, at(3), 20, 0b110), at(4), Timestamp(0));

        shard.apply(command, at(5), Timestamp(0));
        let mut shard = Shard::restore(shard.snapshot().chunks(), 5).unwrap();
        shard.apply(record(3, at(4), 30, 0b110), at(6), Timestamp(0));
        assert_eq!(of_new_owner(&shard), Some((10, 0b010)));

        shard.apply(record(3, at(5), 40, 0b110), at(7), Timestamp(0));
        assert_eq!(of_new_owner(&shard), Some((40, 0b110)));
    }
}

#[test]
fn the_new_owners_do_not_depend_on_the_order_of_the_survivors() {
    let (mut one, mut other) = (booted(&[1, 2, 3]), booted(&[1, 2, 3]));
    for shard in [&mut one, &mut other] {
        for n in 0..50 {
            let (local_tag, call_id) = (format!("{}{n}", local_tag()), n.to_string());
            let request = with_fields(&subscribe(n, 1, 600, 2), |fields| {
                (fields.local_tag, fields.call_id) = (&local_tag, &call_id);
            });
            shard.apply(Kind::Subscribe(request), at(2 + u64::from(n)), Timestamp(0));
        }
    }

    one.apply(take_over(2, 1, &[1, 3]), at(60), Timestamp(0));
    other.apply(take_over(2, 1, &[3, 2, 1, 3]), at(60), Timestamp(0));

    let owners =
        |shard: &Shard| shard.subscriptions().map(|(_, subscription)| subscription.owner).collect::<Vec<_>>();
    assert_eq!(owners(&one), owners(&other));
    assert_eq!(one.owners().collect::<Vec<_>>(), [NodeId(1), NodeId(3)]);
}

#[test]
fn a_takeover_of_a_restarted_node_has_no_effect() {
    let mut shard = booted(&[1, 2, 3]);
    shard.apply(boot(2, 2), at(2), Timestamp(0));
    shard.apply(Kind::Subscribe(subscribe(1, 1, 600, 2)), at(3), Timestamp(0));

    let void = shard.apply(take_over(2, 1, &[1, 3]), at(4), Timestamp(0));
    let alone = shard.apply(take_over(2, 2, &[2]), at(5), Timestamp(0));

    assert_eq!((only_subscription(&shard).owner, void.effects), (NodeId(2), vec![]));
    assert_matches!(alone.outcome, Outcome::Refused(CommandRefusal::Malformed(_)));
}

#[test]
fn what_a_lost_node_may_not_have_delivered_is_pending_at_the_new_owner() {
    for (claimed, pending) in [(at(4), false), (at(3), true)] {
        let mut shard = booted(&[1, 2]);
        shard.apply(Kind::Subscribe(subscribe(1, 1, 600, 2)), at(2), Timestamp(0));
        shard.apply(publish(2, "", "open", 600), at(4), Timestamp(0));
        // The new owner has delivered more of its own than the lost node had.
        shard.apply(delivered(1, at(9)), at(9), Timestamp(0));
        shard.apply(delivered(2, claimed), at(10), Timestamp(0));

        shard.apply(take_over(2, 1, &[1]), at(11), Timestamp(0));

        let (id, subscription) = shard.subscriptions().next().unwrap();
        let new_owner = shard.node(NodeId(1)).unwrap();
        assert_eq!(new_owner.may_be_due(id, shard.due_position(subscription)), pending, "claimed {claimed}");
        assert!(shard.node(NodeId(2)).unwrap().pending.is_empty());
    }
}

#[test]
fn a_takeover_has_the_same_result_after_a_snapshot() {
    let mut shard = booted(&[1, 2, 3]);
    shard.apply(Kind::Subscribe(subscribe(1, 1, 600, 2)), at(2), Timestamp(0));
    shard.apply(take_over(2, 1, &[3]), at(3), Timestamp(0));

    let mut restored = Shard::restore(shard.snapshot().chunks(), 3).unwrap();
    for shard in [&mut shard, &mut restored] {
        shard.apply(take_over(3, 1, &[1]), at(4), Timestamp(0));
    }

    assert_eq!(only_subscription(&restored), only_subscription(&shard));
    assert_eq!(restored.owners().collect::<Vec<_>>(), [NodeId(1)]);
}

#[test]
fn a_late_copy_of_a_delivered_command_does_not_clear_what_became_pending_since() {
    let mut shard = Shard::default();
    let claim = |upto, pending: &[u64], index_change: &[u64]| {
        let (now_pending, no_longer_pending) = (pending.to_vec(), index_change.to_vec());
        Kind::Delivered(v1::Delivered { node: 1, upto, now_pending, no_longer_pending, rechecked: None })
    };
    shard.apply(claim(2, &[], &[7]), at(1), Timestamp(0));
    shard.apply(claim(4, &[7], &[]), at(2), Timestamp(0));

    shard.apply(claim(2, &[], &[7]), at(3), Timestamp(0));

    assert!(shard.node(NodeId(1)).unwrap().pending.contains(&SubscriptionId(7)));
}

#[test]
fn the_epochs_of_many_subscriptions_rise_in_several_commands_before_the_manager_serves() {
    let mut shard = booted(&[1, 2]);
    for n in 0..50 {
        let presentity = format!("user{n}@lab.test");
        let local_tag = format!("{}-{n}", Slot::of_text(&presentity));
        let request = with_fields(&subscribe(n, 1, 600, 2), |fields| {
            (fields.presentity, fields.local_tag) = (&presentity, &local_tag);
        });
        shard.apply(Kind::Subscribe(request), at(2 + u64::from(n)), Timestamp(0));
    }
    shard.apply(
        Kind::Boot(v1::Boot { node: 1, incarnation: 2, level: 2, ..v1::Boot::default() }),
        at(1),
        Timestamp(0),
    );
    let (mut from_slot, mut commands) = (0, 0);

    while shard.node(NodeId(2)).unwrap().incarnation == 1 {
        let boot = v1::Boot { node: 2, incarnation: 2, level: 2, from_slot, ..v1::Boot::default() };
        let applied = shard.apply(Kind::Boot(boot), at(60 + commands), Timestamp(0));
        commands += 1;
        if let [Effect::EpochsRaised { node: NodeId(2), incarnation: 2, next_slot }] = applied.effects[..] {
            from_slot = next_slot.into();
        }
    }

    assert!(shard.subscriptions().all(|(_, subscription)| subscription.epoch == 2), "{commands} commands");
    assert!(commands > 1);
}
