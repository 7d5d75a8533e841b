//! Mutual TLS between the processes.

use test_kit::{Phone, pidf, tag};

use crate::cluster::Cluster;

#[test]
fn over_tls_phones_are_served_also_after_a_restart_of_the_leader() {
    let mut cluster = Cluster::start_over_tls();
    let (mut alice, mut bob) = (Phone::new("alice", cluster.sip()), Phone::new("bob", cluster.sip()));
    let first = tag(&alice.publish("", 600, &pidf("alice", "open", "before")));
    assert_eq!(bob.subscribe("alice").0.status(), Some(200));
    bob.notified_of("before");
    let leader = cluster.leader();

    cluster.kill(leader);
    let second = tag(&alice.publish(&first, 600, &pidf("alice", "open", "without it")));
    bob.notified_of("without it");
    cluster.restart(leader);

    let other = (1..=3).find(|manager| *manager != leader).expect("there are three");
    cluster.kill(other);
    tag(&alice.publish(&second, 600, &pidf("alice", "open", "with it")));
    bob.notified_of("with it");
}
