//! Removing a manager and adding it again.

use test_kit::{Phone, pidf, tag, until};

use crate::cluster::Cluster;

#[test]
fn a_removed_manager_exits_with_the_remedy_and_can_be_added_again() {
    let mut cluster = Cluster::start();
    let mut alice = Phone::new("alice", cluster.sip());
    let first = tag(&alice.publish("", 600, &pidf("alice", "open", "with three")));

    let left = cluster.ctl(&["member", "remove", "manager-3"]);
    assert_eq!(left["members"].as_array().map(Vec::len), Some(2), "{left}");
    assert_eq!(left["removed"][0], "manager-3");
    let said = cluster.end_of(3);
    assert!(
        said.contains("manager-3 was removed from the cluster; `vedette ctl member add manager-3`"),
        "{said}"
    );
    alice.stop_repeating();
    let second = tag(&alice.publish(&first, 600, &pidf("alice", "open", "with two")));

    cluster.ctl(&["member", "add", "manager-3"]);
    cluster.restart(3);
    let check = || cluster.ctl(&["upgrade", "check"])["managers"] == 3;
    until("every manager to vote", check);
    tag(&alice.publish(&second, 600, &pidf("alice", "open", "with three again")));
    until("the audit log", || cluster.ctl(&["audit"]).to_string().contains("member removed"));
}
