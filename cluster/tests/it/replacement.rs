//! A node with a lost disk joins under its name with a new id.

use cluster::NodeLimits;
use placement::GroupId;
use test_kit::free_address;
use tonic::Code;

use crate::harness::{Cluster, GROUP, patient, until};

#[test]
fn a_node_with_an_empty_disk_replaces_its_old_id_and_commands_continue() {
    let mut cluster = Cluster::start(2, patient());
    let lost = follower(&cluster);
    let (old, others) = (cluster.id(lost), others(lost));
    cluster.propose(others[0], GROUP, 0..100);
    cluster.ledger(others[0], GROUP).until_outcomes(0..100);
    cluster.kill(lost);
    cluster.wipe(lost);

    cluster.run(lost);

    let new = cluster.id(lost);
    assert_ne!(new, old);
    let state = cluster.ledger(others[0], GROUP).page().state;
    let page = cluster.ledger(lost, GROUP).until("the old commands", |page| page.state.len() >= state.len());
    assert_eq!(page.state, state);
    cluster.until_voters(&[0, 1, 2]);
    let topology = cluster.topology(lost);
    assert!(topology.gone.contains_key(&old) && topology.id_of(&cluster.nodes[lost].name) == Some(new));
    // Its vote counts now, so another one of the three may stop.
    cluster.kill(others[1]);
    cluster.commit(lost, GROUP, 0..50);
}

#[test]
fn a_new_member_behind_the_purged_log_gets_the_snapshot() {
    let often = NodeLimits { snapshot_every: 20, log_kept: 2, ..patient() };
    let mut cluster = Cluster::start(1, often);
    let lost = follower(&cluster);
    cluster.kill(lost);
    cluster.wipe(lost);
    let leader = cluster.leader(GROUP);
    cluster.commit_one_by_one(leader, 0..60);
    let state = cluster.ledger(leader, GROUP).page().state;

    cluster.run(lost);

    let page = cluster.ledger(lost, GROUP).until("60 commands", |page| page.state.len() == 60);
    assert_eq!(page.state, state);
    assert!(!page.restored.is_empty(), "it cannot have had all of it from the log");
    cluster.until_voters(&[0, 1, 2]);
}

#[test]
fn a_node_with_an_empty_disk_never_votes_with_its_old_id() {
    let mut cluster = Cluster::start(1, patient());
    let lost = follower(&cluster);
    let old = cluster.id(lost);
    let others = others(lost);
    for at in 0..3 {
        cluster.kill(at);
    }
    cluster.wipe(lost);

    // One of the two others is stopped, so its vote would be needed, and the empty node has none.
    cluster.begin(lost).unwrap();
    cluster.run(others[0]);
    until("the new node asks for admission", || cluster.waiting(lost).starts_with("waiting to be admitted"));
    assert!(cluster.topology(others[0]).members.contains_key(&old));
    assert!(cluster.group(others[0], GROUP).voters().contains(&old));

    cluster.run(others[1]);
    cluster.entered(lost).unwrap();
    let asked = cluster.asks_for_vote(others[0], lost, old);
    assert_eq!(asked.unwrap_err().code(), Code::FailedPrecondition);
    cluster.until_voters(&[0, 1, 2]);
}

#[test]
fn a_new_member_with_a_lost_disk_is_replaced_too() {
    let mut cluster = Cluster::start(1, patient());
    let lost = follower(&cluster);
    for _ in 0..2 {
        cluster.kill(lost);
        cluster.wipe(lost);
        // It takes part, and is lost before it can have become a voter in all groups.
        cluster.run(lost);
    }

    cluster.until_voters(&[0, 1, 2]);

    assert_eq!(cluster.topology(lost).gone.len(), 2);
    cluster.commit(lost, GROUP, 0..5);
}

#[test]
fn a_node_that_was_replaced_while_it_was_stopped_joins_with_a_new_id() {
    let mut cluster = Cluster::start(1, patient());
    let lost = follower(&cluster);
    cluster.kill(lost);
    let old_folder = std::mem::replace(&mut cluster.nodes[lost].folder, tempfile::tempdir().unwrap());
    cluster.run(lost);
    cluster.until_voters(&[0, 1, 2]);
    cluster.stop(lost);
    cluster.nodes[lost].folder = old_folder;

    cluster.run(lost);

    cluster.until_voters(&[0, 1, 2]);
    assert_eq!(cluster.topology(lost).gone.len(), 2);
    assert!(cluster.nodes[lost].folder.path().join("data/quarantine-1/log").exists());
}

#[test]
fn a_running_node_that_is_replaced_ends_with_the_reason() {
    let mut cluster = Cluster::start(1, patient());
    let lost = follower(&cluster);
    cluster.stop(lost);
    // It reaches the others, but they do not reach it.
    cluster.nodes[lost].hidden = Some(free_address());
    cluster.run(lost);

    let twin = cluster.twin(lost);
    cluster.run(twin);

    let reason = cluster.ended(lost);
    assert!(reason.contains("was replaced or removed"), "{reason}");
    cluster.stop(lost);
    let [one, other] = others(lost);
    cluster.until_voters(&[one, other, twin]);
}

#[test]
fn a_second_node_with_the_name_of_a_running_one_is_not_admitted() {
    let mut cluster = Cluster::start(1, patient());
    let at = follower(&cluster);
    let twin = cluster.twin(at);
    cluster.nodes[twin].hidden = Some(free_address());

    cluster.begin(twin).unwrap();

    let name = cluster.nodes[at].name.clone();
    until("its reason to wait", || cluster.waiting(twin).contains(&format!("{name} is still running at")));
    assert!(cluster.topology(at).gone.is_empty());
}

#[test]
fn an_old_copy_of_a_data_folder_is_refused_until_the_others_can_admit_it_as_a_new_member() {
    let mut cluster = Cluster::start(1, patient());
    let at = follower(&cluster);
    let old = cluster.id(at);
    let absent = others(at)[0];
    cluster.stop(at);
    let copy = cluster.copy_of_folder(at);
    cluster.run(at);
    until("its new start is known", || (0..3).all(|other| cluster.knows_start_of(other, at)));
    cluster.stop(at);
    cluster.stop(absent);
    cluster.nodes[at].folder = copy;
    // A node that gets no answer in time starts on what it has. Such a start is undone.
    let start = |cluster: &mut Cluster| {
        for _ in 0..20 {
            let copy = cluster.copy_of_folder(at);
            let started = cluster.try_run(at);
            if started.is_err() || cluster.id(at) != old {
                return started;
            }
            cluster.kill(at);
            cluster.nodes[at].folder = copy;
        }
        panic!("the old copy takes part with its old id")
    };

    for _ in 0..3 {
        let refused = start(&mut cluster).expect_err("that start was seen before");

        let (refused, name) = (refused.to_string(), &cluster.nodes[at].name);
        let expected =
            format!("is an old copy: it ends before start 2 of {name}, and the cluster has seen start 2;");
        assert!(refused.contains(&expected), "{refused}");
    }
    cluster.run(absent);
    until("it joins", || start(&mut cluster).is_ok());

    cluster.until_voters(&[0, 1, 2]);
    assert!(cluster.topology(at).gone.contains_key(&old));
}

/// Returns a node that leads neither `GROUP` nor the system group.
fn follower(cluster: &Cluster) -> usize {
    let leaders = [GROUP, GroupId::SYSTEM].map(|group| cluster.leader(group));
    (0..3).find(|at| !leaders.contains(at)).unwrap()
}

fn others(of: usize) -> [usize; 2] {
    [(of + 1) % 3, (of + 2) % 3]
}
