//! Erased entries are in no file.

use std::fs;
use std::path::Path;

use bytes::Bytes;

use crate::harness::{Cluster, GROUP, patient, until};

/// The ledger's snapshots leave out such commands, as those of a consumer that has deleted them.
pub const DELETED: &str = "deleted: at the clinic";

#[test]
fn erased_entries_leave_all_files_also_while_a_node_is_down_and_at_that_node_when_it_is_back() {
    let mut cluster = Cluster::start(2, patient());
    let index = commit_deleted(&cluster, 0);
    let leader = cluster.leader(GROUP);
    let down = (leader + 1) % 3;
    cluster.kill(down);
    cluster.commit(leader, GROUP, 1..2);

    for at in cluster.alive() {
        erase(&cluster, at, index);
    }
    cluster.run(down);
    cluster
        .ledger(down, GROUP)
        .until("the later command", |page| page.state.iter().any(|text| text != DELETED));
    erase(&cluster, down, index);

    (0..3).for_each(|at| cluster.kill(at));
    (0..3).for_each(|at| cluster.run(at));
    cluster.commit(cluster.leader(GROUP), GROUP, 2..3);
    for at in 0..3 {
        cluster.ledger(at, GROUP).until("both other commands", |page| page.state.len() == 2);
    }
}

#[test]
fn later_erasures_share_a_snapshot_that_is_written_after_a_pause_or_at_the_stop() {
    let cluster = Cluster::start(1, patient());
    erase(&cluster, 0, commit_deleted(&cluster, 0));
    let group = cluster.group(0, GROUP);
    let snapshot = group.status().snapshot;

    (1..20).for_each(|ticket| group.erase(commit_deleted(&cluster, ticket)));
    assert!(!group.is_erased() && group.status().snapshot == snapshot);

    group.hurry_erasure();
    until("the erasure", || group.is_erased());
    assert!(!has_deleted(cluster.nodes[0].folder.path()));
}

#[test]
fn an_erasure_that_is_repeated_after_a_start_writes_no_snapshot() {
    let mut cluster = Cluster::start(1, patient());
    let index = commit_deleted(&cluster, 0);
    erase(&cluster, 0, index);
    let snapshot = cluster.group(0, GROUP).status().snapshot;
    cluster.stop(0);
    cluster.run(0);
    cluster.commit(0, GROUP, 0..1);

    erase(&cluster, 0, index);

    assert_eq!(cluster.group(0, GROUP).status().snapshot, snapshot);
}

/// Returns the index of the entry, once it is in the files of all nodes.
fn commit_deleted(cluster: &Cluster, ticket: u64) -> u64 {
    let last = |at| cluster.ledger(at, GROUP).page().entries.last().map_or(0, |(index, _)| *index);
    let before = last(0);
    cluster.group(0, GROUP).propose(ticket, Bytes::from_static(DELETED.as_bytes())).unwrap();
    until("the entry", || (0..3).all(|at| last(at) > before));
    assert!(cluster.nodes.iter().all(|node| has_deleted(node.folder.path())));
    last(0)
}

fn erase(cluster: &Cluster, at: usize, index: u64) {
    let group = cluster.group(at, GROUP);
    group.erase(index);
    until("the erasure", || group.is_erased());
    assert!(!has_deleted(cluster.nodes[at].folder.path()), "node {at}");
}

fn has_deleted(path: &Path) -> bool {
    match fs::read_dir(path) {
        Ok(files) => files.flatten().any(|file| has_deleted(&file.path())),
        Err(_) => fs::read(path).is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains(DELETED)),
    }
}
