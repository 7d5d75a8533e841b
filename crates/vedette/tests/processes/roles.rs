//! Several auth-adapters, and `vedette ctl` with the settings of a role.

use serde_json::Value;
use test_kit::{Phone, pidf, tag};

use crate::cluster::Cluster;

#[test]
fn one_of_two_auth_adapters_may_fail_and_ctl_works_with_the_settings_of_any_role() {
    let mut cluster = Cluster::start_over_tls();
    let mut alice = Phone::new("alice", cluster.sip());
    tag(&alice.publish("", 600, &pidf("alice", "open", "here")));

    cluster.kill_role("auth-1");
    for _ in 0..6 {
        // The Call-IDs distribute the subscriptions to all managers, each of which authorises bob once.
        assert_eq!(Phone::new("bob", cluster.sip()).subscribe("alice").0.status(), Some(200));
    }

    for role in ["manager-2", "dispatcher"] {
        assert_eq!(answering(&cluster.ctl_as(role, &["status"])), 3, "{role}");
        let done = cluster.ctl_as(role, &["publish", "alice@vedette.test", "busy"]);
        assert_eq!(done["source"], "ctl", "{role}");
    }
    let api = cluster.start_api();
    let mut found = 0;
    while found < 3 {
        let status = cluster.asking(api).arg("status").output().expect("ctl starts");
        found = answering(&serde_json::from_slice(&status.stdout).expect("it answers with JSON"));
    }
}

fn answering(status: &Value) -> usize {
    let managers = status["managers"].as_array().into_iter().flatten();
    managers.filter(|manager| manager["reachable"] == true).count()
}
