//! Authorisation of watchers and limits of accounts.

use std::assert_matches;

use super::*;

fn set_state(epoch: u32, state: v1::SubscriptionState) -> Kind {
    Kind::SetSubscriptionState(v1::SetSubscriptionState { id: id(), epoch, state: state.into() })
}

fn pending() -> v1::Subscribe {
    v1::Subscribe { state: v1::SubscriptionState::Pending.into(), ..subscribe(1, 1, 600, 1) }
}

#[test]
fn a_pending_watcher_gets_notifys_only_for_its_own_requests() {
    let mut shard = Shard::default();
    shard.apply(Kind::Subscribe(pending()), at(1), Timestamp(0));
    shard.apply(publish(1, "", "open", 600), at(2), Timestamp(0));
    let waiting = shard.due_position(only_subscription(&shard));

    let approved = shard.apply(set_state(1, v1::SubscriptionState::Active), at(3), Timestamp(0));

    let subscription = only_subscription(&shard);
    assert_eq!((waiting, shard.due_position(subscription)), (at(1), at(3)));
    assert_eq!((subscription.may_see_state(), subscription.epoch), (true, 2));
    assert_eq!(approved.effects, [Effect::SubscriptionStateSet(SubscriptionId(id()))]);
}

#[test]
fn a_rejected_subscription_gets_a_final_notify_without_the_state() {
    let mut shard = Shard::default();
    shard.apply(Kind::Subscribe(subscribe(1, 1, 600, 1)), at(1), Timestamp(0));

    shard.apply(set_state(1, v1::SubscriptionState::Rejected), at(2), Timestamp(0));
    let refresh = shard.apply(Kind::Subscribe(subscribe(2, 2, 600, 1)), at(3), Timestamp(0));

    let subscription = only_subscription(&shard);
    assert_eq!(
        (subscription.ended, shard.due_position(subscription), subscription.may_see_state()),
        (Some(Ended::Rejected), at(2), false)
    );
    assert_eq!(refresh.outcome, Outcome::Refused(CommandRefusal::UnknownSubscription));
}

#[test]
fn a_decision_on_an_older_epoch_or_without_a_change_has_no_effect() {
    let mut shard = Shard::default();
    shard.apply(Kind::Subscribe(subscribe(1, 1, 600, 1)), at(1), Timestamp(0));
    shard.apply(Kind::Subscribe(subscribe(2, 2, 600, 3)), at(2), Timestamp(0));

    let late = shard.apply(set_state(1, v1::SubscriptionState::Rejected), at(3), Timestamp(0));
    let same = shard.apply(set_state(2, v1::SubscriptionState::Active), at(4), Timestamp(0));

    assert_eq!((late.effects, same.effects), (vec![], vec![]));
    assert_eq!((only_subscription(&shard).ended, only_subscription(&shard).epoch), (None, 2));
}

#[test]
fn a_refresh_keeps_the_state_of_the_authorisation_unless_it_brings_another() {
    let mut shard = Shard::default();
    shard.apply(Kind::Subscribe(pending()), at(1), Timestamp(0));
    shard.apply(Kind::Subscribe(subscribe(2, 2, 600, 1)), at(2), Timestamp(0));
    let kept = (only_subscription(&shard).is_pending(), only_subscription(&shard).epoch);

    let active = v1::Subscribe { state: v1::SubscriptionState::Active.into(), ..subscribe(3, 3, 600, 1) };
    shard.apply(Kind::Subscribe(active), at(3), Timestamp(0));

    assert_eq!(kept, (true, 1));
    assert_eq!((only_subscription(&shard).is_pending(), only_subscription(&shard).epoch), (false, 2));
}

/// Returns a SUBSCRIBE in bob's dialog number `n`; his account may have two subscriptions.
fn one_of_two(n: u8, cseq: u32) -> Kind {
    let request = subscribe(n, cseq, 600, 1);
    let local_tag = format!("{}-{n}", local_tag());
    let request = with_fields(&request, |fields| fields.local_tag = &local_tag);
    Kind::Subscribe(v1::Subscribe { max_subscriptions: 2, ..request })
}

fn is_refused(applied: &Applied) -> bool {
    applied.outcome == Outcome::Refused(CommandRefusal::QuotaUsedUp(2))
}

#[test]
fn at_its_limit_a_watcher_keeps_its_subscriptions_and_gets_no_new_one() {
    let mut shard = Shard::default();
    shard.apply(one_of_two(1, 1), at(1), Timestamp(0));
    shard.apply(one_of_two(2, 1), at(2), Timestamp(0));

    let third = shard.apply(one_of_two(3, 1), at(3), Timestamp(0));
    let again = shard.apply(one_of_two(2, 1), at(4), Timestamp(0));
    let refresh = shard.apply(one_of_two(2, 2), at(5), Timestamp(0));

    assert_eq!([third, again, refresh].map(|applied| is_refused(&applied)), [true, false, false]);
    assert_eq!(shard.subscription_count(), 2);
}

#[test]
fn ended_expired_and_rejected_subscriptions_do_not_count() {
    // The second epoch, because another node has taken over.
    let tag = format!("{}-1", local_tag());
    let (id, epoch, state) = (SubscriptionId::of(&tag).unwrap().0, 2, v1::SubscriptionState::Rejected.into());
    for end in [
        Kind::EndSubscription(v1::EndSubscription { id, epoch }),
        Kind::SetSubscriptionState(v1::SetSubscriptionState { id, epoch, state }),
        Kind::Expire(v1::Expire { upto: 600_000, term: 0 }),
    ] {
        let mut shard = booted(&[1, 2]);
        shard.apply(one_of_two(1, 1), at(2), Timestamp(0));
        shard.apply(one_of_two(2, 1), at(3), Timestamp(0));
        shard.apply(take_over(1, 1, &[2]), at(4), Timestamp(0));
        let full = shard.clone().apply(one_of_two(3, 1), at(5), Timestamp(0));

        shard.apply(end, at(6), Timestamp(600_000));
        let mut restored = Shard::restore(shard.snapshot().chunks(), 6).unwrap();

        assert!(is_refused(&full));
        assert!(!is_refused(&restored.apply(one_of_two(3, 1), at(7), Timestamp(600_000))));
        assert!(!is_refused(&shard.apply(one_of_two(3, 1), at(7), Timestamp(600_000))));
    }
}

#[test]
fn a_restored_shard_has_the_subscriptions_of_each_watcher() {
    let mut shard = Shard::default();
    shard.apply(one_of_two(1, 1), at(1), Timestamp(0));
    shard.apply(Kind::Subscribe(pending()), at(2), Timestamp(0));

    let restored = Shard::restore(shard.snapshot().chunks(), 2).unwrap();

    assert_eq!((&restored.indexes, &restored.slots), (&shard.indexes, &shard.slots));
    assert_eq!(restored.subscriptions_of("bob@lab.test").count(), 2);
}

#[test]
fn a_subscription_whose_quota_was_counted_before_a_split_is_proposed_again() {
    let mut shard = Shard::default();
    let counted = |moved| Kind::Subscribe(v1::Subscribe { moved_slots: Some(moved), ..pending() });
    shard.forget_slots([(Slot::of_text("somebody@else.test"), GroupId(2))]);

    let before = shard.apply(counted(0), at(1), Timestamp(0)).outcome;
    let after = shard.apply(counted(1), at(2), Timestamp(0)).outcome;

    assert_eq!(before, Outcome::Refused(CommandRefusal::OutdatedId));
    assert_matches!(after, Outcome::Subscribed { .. });
}
