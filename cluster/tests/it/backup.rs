//! Backup of a running cluster, and a restore as a new one.

use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

use cluster::{
    BackupDecoder, BackupOrder, BackupPart, Founder, GroupStart, LostGroup, SnapshotChunks, restore,
};

use crate::harness::{Cluster, GROUP, patient, until};

#[test]
fn a_restored_cluster_has_everything_committed_before_the_backup_and_continues_above_it() {
    let lost = Cluster::start(2, patient());
    lost.propose(0, GROUP, 0..50);
    let before = lost.ledger(1, GROUP).until("the commands", |page| page.state.len() == 50);
    let (reached, _) = *before.entries.last().unwrap();
    let backup = lost.backup(1, reached).expect("no other backup is being taken");
    drop(lost);

    let mut new = Cluster::prepare_many(1, 1, patient());
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64;
    let founder = Founder {
        data: &new.config(0).data,
        replace: false,
        name: None,
        now,
        purpose: cluster::RestorePurpose::Recovery,
    };
    restore(&backup[..], founder, unchanged, |_| {}).unwrap();
    new.run(0);

    // Restarts once more, since the first start changes what is on the disk.
    for start in 1..=2 {
        new.propose(0, GROUP, 0..1);
        let page = new.ledger(0, GROUP).until("a new command", |page| page.state.len() == 50 + start);
        assert_eq!(page.state[..50], before.state);
        assert!(page.entries.last().unwrap().0 > reached + 1_000_000_000);
        until("the birth", || new.topology(0).is_bootstrapped());
        assert_eq!(new.topology(0).members.values().next().unwrap().grpc, new.nodes[0].address.to_string());
        new.stop(0);
        new.run(0);
    }
}

#[test]
fn a_former_member_joins_a_founder_that_is_not_in_its_settings() {
    let mut cluster = Cluster::start(1, patient());
    let undeclared = cluster.newcomer();
    cluster.run(undeclared);
    cluster.until_voters(&[0, 1, 2, undeclared]);
    cluster.commit(0, GROUP, 0..1);
    let page = cluster.ledger(0, GROUP).until("the command", |page| page.state.len() == 1);
    let backup = cluster.backup(0, page.entries.last().unwrap().0).expect("no other backup is being taken");
    (0..=undeclared).for_each(|at| cluster.stop(at));
    cluster.wipe(undeclared);
    let (config, now) = (cluster.config(undeclared), UNIX_EPOCH.elapsed().unwrap().as_millis() as u64);
    let founder = Founder {
        data: &config.data,
        replace: false,
        name: Some(&config.name),
        now,
        purpose: cluster::RestorePurpose::Recovery,
    };
    restore(&backup[..], founder, unchanged, |_| {}).unwrap();

    cluster.run(undeclared);
    until("the birth", || cluster.topology(undeclared).is_bootstrapped());
    cluster.run(0);

    cluster.until_voters(&[0, undeclared]);
}

#[test]
fn a_repeat_replaces_the_snapshots_of_a_backup() {
    let cluster = Cluster::start(1, patient());
    cluster.commit(0, GROUP, 0..1);
    let (written, first_snapshots) = std::sync::mpsc::channel();
    let (repeat, later) = tokio::sync::oneshot::channel::<u64>();
    let repeats = futures_util::stream::once(async move {
        written.send(()).unwrap();
        Ok::<_, String>(BTreeMap::from([(GROUP, later.await.unwrap())]))
    });
    let order = BackupOrder {
        reached: Some([(GROUP, 0)].into()),
        repeats: Box::pin(repeats),
        release: String::new(),
        lacks: Vec::new(),
        open_history: Box::new(|| Ok(Vec::new())),
    };
    let mut pieces = {
        let _runtime = cluster.runtime(0).enter();
        cluster.node(0).backups().begin(order, drop).unwrap()
    };
    first_snapshots.recv().unwrap();
    cluster.commit(0, GROUP, 1..2);
    let page = cluster.ledger(0, GROUP).until("the commands", |page| page.state.len() == 2);
    let (reached, _) = *page.entries.last().unwrap();

    repeat.send(reached).unwrap();

    let mut decoder = BackupDecoder::default();
    while let Some(piece) = pieces.blocking_recv() {
        decoder.push(&piece);
    }
    while let Some(part) = decoder.next_part().unwrap() {
        if let BackupPart::Group(group) = part {
            assert!(group.index >= reached);
        }
    }
    decoder.finish().unwrap();
}

#[test]
fn a_node_takes_one_backup_at_a_time() {
    let cluster = Cluster::start(1, patient());
    // More bytes than may wait for a reader.
    cluster.propose(0, GROUP, 0..20);
    cluster.ledger(0, GROUP).until_outcomes(0..20);
    let unread = cluster.begin_backup(0, 0).unwrap();

    assert!(cluster.backup(0, 0).is_err());

    drop(unread);
    until("room for another one", || cluster.backup(0, 0).is_ok());
}

fn unchanged(lost: LostGroup, _: &GroupStart<'_>) -> Result<SnapshotChunks, !> {
    Ok(Box::new(lost.chunks.into_iter()))
}
