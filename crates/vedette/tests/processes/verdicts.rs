//! The verdict follows processes that fail and return.

use serde_json::Value;
use test_kit::until;

use crate::cluster::Cluster;

#[test]
fn the_check_names_killed_processes_and_passes_after_their_return() {
    let mut cluster = Cluster::start();
    let api = cluster.start_api();
    let check = |cluster: &Cluster| {
        let output = cluster.asking(api).args(["status", "--check"]).output().expect("ctl starts");
        (output.status.code(), serde_json::from_slice(&output.stdout).unwrap_or(Value::Null))
    };
    // The dispatcher, its API server, and the other API server.
    let is_well = |cluster: &Cluster| {
        let (code, verdict) = check(cluster);
        code == Some(0)
            && verdict["can_fail"]["managers"] == 1
            && verdict["processes"].as_array().map(Vec::len) == Some(3)
    };
    until("the cluster to be well", || is_well(&cluster));

    cluster.kill(3);
    until("the manager to be named", || {
        let (code, verdict) = check(&cluster);
        code == Some(1)
            && names(&verdict, "manager_down") == ["manager-3"]
            && verdict["can_fail"]["managers"] == 0
    });
    cluster.restart(3);
    until("the cluster to be well again", || is_well(&cluster));

    cluster.kill_role("dispatcher");
    until("the dispatcher and its API server to be named", || {
        let (_, verdict) = check(&cluster);
        verdict["phones_served"] == "no"
            && ["dispatcher_down", "api_server_down"].iter().all(|kind| names(&verdict, kind).len() == 1)
    });
    until("the removed dispatcher to be forgotten", || {
        let (_, verdict) = check(&cluster);
        let failed = names(&verdict, "dispatcher_down");
        for address in &failed {
            cluster.asking(api).args(["member", "remove", *address]).output().expect("ctl starts");
        }
        failed.is_empty() && names(&verdict, "api_server_down").len() == 1
    });
}

/// Returns the parts that the findings of a kind name.
fn names<'a>(verdict: &'a Value, kind: &str) -> Vec<&'a str> {
    let findings = verdict["findings"].as_array().into_iter().flatten();
    findings
        .filter(|finding| finding["kind"] == kind)
        .filter_map(|finding| finding["name"].as_str())
        .collect()
}
