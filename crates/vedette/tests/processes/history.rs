//! The record of presence changes when managers lose their disks.

use std::fs;
use std::path::Path;

use proto::v1::{Change, HistoryRequest};
use rpc::v1::presence_client::PresenceClient;
use test_kit::until;
use tonic::transport::Endpoint;

use crate::cluster::Cluster;

/// More than a manager has in memory.
const CHANGES: usize = 40;
const NOTE: &str = "At the clinic";

#[test]
fn replacing_all_managers_one_by_one_loses_no_change_and_restores_no_deleted_one() {
    // New managers get a snapshot, not the log entries with the changes.
    let mut cluster = Cluster::start_also_with("[limits]\nsnapshot_every = 10\nlog_kept = 1\n");
    for number in 0..CHANGES {
        let (user, status) = (["alice", "bob"][number % 2], ["away", "busy"][number / 2 % 2]);
        let done = cluster.ctl(&["publish", &format!("{user}@vedette.test"), status]);
        assert!(done["position"].is_string(), "{done}");
        let done = cluster.ctl(&["publish", "carol@vedette.test", status, "--note", &number.to_string()]);
        assert!(done["position"].is_string(), "{done}");
    }
    assert_eq!(cluster.ctl(&["history", "bob@vedette.test", "--delete"])["deleted"], true);
    let positions =
        |changes: Vec<Change>| changes.into_iter().map(|change| change.position).collect::<Vec<_>>();
    let all = positions(recorded(&cluster, 1, "carol"));
    assert_eq!(all.len(), CHANGES);

    for manager in 1..=3 {
        cluster.replace(manager);

        let has_all = || positions(recorded(&cluster, manager, "carol")) == all;
        until("the new manager to have the record", has_all);
        assert_eq!(recorded(&cluster, manager, "alice").len(), CHANGES / 2);
        assert_eq!(recorded(&cluster, manager, "bob"), []);
    }
}

#[test]
fn a_deleted_history_is_in_no_file_also_of_managers_that_were_down_or_crashed_before_they_removed_it() {
    let mut cluster = Cluster::start();
    for note in [NOTE, "Lunch"] {
        let done = cluster.ctl(&["publish", "alice@vedette.test", "away", "--note", note]);
        assert!(done["position"].is_string(), "{done}");
    }
    until("the note to be in the files", || (1..=3).all(|manager| has_note(&cluster.data(manager))));
    let leader = cluster.leader();
    let (down, crashed) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    cluster.kill(down);

    until("the deletion", || cluster.ctl(&["history", "alice@vedette.test", "--delete"])["deleted"] == true);
    cluster.kill(crashed);
    until("the note to leave the leader's files", || !has_note(&cluster.data(leader)));
    cluster.start_manager(crashed);
    cluster.start_manager(down);

    until("the note to leave all files", || (1..=3).all(|manager| !has_note(&cluster.data(manager))));
    until("the present status", || {
        cluster.ctl(&["presence", "alice@vedette.test"]).to_string().contains("Lunch")
    });
}

fn has_note(path: &Path) -> bool {
    match fs::read_dir(path) {
        Ok(files) => files.flatten().any(|file| !file.path().ends_with("reserve") && has_note(&file.path())),
        Err(_) => fs::read(path).is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains(NOTE)),
    }
}

/// Returns what one manager has of a user.
fn recorded(cluster: &Cluster, manager: usize, user: &str) -> Vec<Change> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let presentity = format!("sip:{user}@vedette.test");
    let request = HistoryRequest { presentity, limit: 1_000, ..HistoryRequest::default() };
    let endpoint = Endpoint::from_shared(cluster.grpc(manager)).expect("a URL");
    let found =
        runtime.block_on(async { PresenceClient::new(endpoint.connect_lazy()).history(request).await });
    found.map_or_else(|_| Vec::new(), |found| found.into_inner().changes)
}
