//! kill -9 of the leader and of a follower.

use sip::Message;
use test_kit::{Dialog, Phone, pidf, tag};

use crate::cluster::{Cluster, Number};

const ALICE: &str = "alice@vedette.test";

#[test]
fn entity_tags_and_dialogs_survive_a_killed_leader_which_votes_again_after_a_restart() {
    let mut cluster = Cluster::start();
    let mut alice = Phone::new("alice", cluster.sip());
    let first = tag(&alice.publish("", 600, &pidf("alice", "open", "before")));
    let leader = cluster.leader();
    let (mut bob, dialog, before) = watcher_of(leader, &cluster);

    cluster.kill(leader);
    let second = tag(&alice.publish(&first, 600, &pidf("alice", "open", "without it")));
    cluster.restart(leader);

    let after = bob.notified_of("without it");
    assert!(number(&after) > number(&before));
    assert_eq!(bob.refresh(&dialog, 600).status(), Some(200));
    // With another manager killed, a majority needs the restarted one.
    let other = (1..=3).find(|manager| *manager != leader).expect("there are three");
    cluster.kill(other);
    let third = tag(&alice.publish(&second, 600, &pidf("alice", "open", "with it")));
    assert!(third != second && second != first);
}

#[test]
fn a_killed_follower_does_not_delay_other_watchers_and_catches_up() {
    let mut cluster = Cluster::start();
    let (mut alice, mut bob) = (Phone::new("alice", cluster.sip()), Phone::new("bob", cluster.sip()));
    let first = tag(&alice.publish("", 600, &pidf("alice", "open", "before")));
    let (_, dialog) = bob.subscribe("alice");
    bob.notified_of("before");
    let spared = [cluster.leader(), cluster.owner(ALICE, &dialog.call_id)];
    let follower = (1..=3).find(|manager| !spared.contains(manager)).expect("there are three");

    cluster.kill(follower);
    let second = tag(&alice.publish(&first, 600, &pidf("alice", "open", "without it")));
    bob.notified_of("without it");
    cluster.restart(follower);

    // With the leader killed, a majority needs the restarted follower.
    cluster.kill(spared[0]);
    let third = tag(&alice.publish(&second, 600, &pidf("alice", "open", "with it")));
    assert!(third != second && second != first);
}

/// Returns a phone whose subscription is owned by `manager`. The Call-ID determines the owner, so several are tried.
fn watcher_of(manager: Number, cluster: &Cluster) -> (Phone, Dialog, Message) {
    for _ in 0..60 {
        let mut bob = Phone::new("bob", cluster.sip());
        let (_, dialog) = bob.subscribe("alice");
        let notify = bob.notified_of("before");
        if cluster.owner(ALICE, &dialog.call_id) == manager {
            return (bob, dialog, notify);
        }
        assert_eq!(bob.refresh(&dialog, 0).status(), Some(200));
    }
    panic!("manager {manager} gets no subscriptions");
}

pub fn number(notify: &Message) -> u32 {
    notify.cseq().expect("a NOTIFY has a CSeq").number
}
