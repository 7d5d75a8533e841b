//! A new cluster from the backup of one that lost all its disks.

use test_kit::{Phone, pidf, tag, until};

use crate::cluster::Cluster;
use crate::kill::number;

#[test]
fn after_a_restore_dialogs_continue_and_no_entity_tag_or_cseq_is_reused() {
    let mut cluster = Cluster::start();
    let (mut alice, mut bob) = (Phone::new("alice", cluster.sip()), Phone::new("bob", cluster.sip()));
    let mut tags = vec![tag(&alice.publish("", 600, &pidf("alice", "open", "before")))];
    let (_, dialog) = bob.subscribe("alice");
    let mut last = number(&bob.notified_of("before"));

    let backup = cluster.backup();
    // Each change of the owner advances the CSeqs.
    for _ in 0..2 {
        let owner = cluster.owner("alice@vedette.test", &dialog.call_id);
        cluster.kill(owner);
        let before = tags.last().expect("there is one").clone();
        let without = alice.publish(&before, 600, &pidf("alice", "open", "without it"));
        tags.push(tag(&without));
        bob.notified_of("without it");
        cluster.restart(owner);
    }
    for note in ["after it", "and later"] {
        let before = tags.last().expect("there is one").clone();
        tags.push(tag(&alice.publish(&before, 600, &pidf("alice", "closed", note))));
        last = number(&bob.notified_of(note));
    }
    cluster.lose();
    cluster.restore(&backup);

    // The state of the backup is valid again, and watchers with a later state are notified of it.
    let restored = number(&bob.notified_of("before"));
    assert!(restored > last, "{restored} after {last}");
    assert_eq!(bob.refresh(&dialog, 600).status(), Some(200));
    let latest = tags.last().expect("there is one").clone();
    assert_eq!(alice.publish(&latest, 600, "").status(), Some(412));
    for note in ["later", "and again"] {
        let fresh = tag(&alice.publish("", 600, &pidf("alice", "open", note)));
        assert!(!tags.contains(&fresh), "{fresh} in {tags:?}");
        tags.push(fresh);
        let next = number(&bob.notified_of(note));
        assert!(next > restored, "{next} after {restored}");
    }

    // The manager with the restored folder can fail like any other.
    cluster.grow();
    cluster.kill(1);
    let latest = tags.last().expect("there is one").clone();
    tag(&alice.publish(&latest, 600, &pidf("alice", "open", "without the founder")));
    bob.notified_of("without the founder");
}

#[test]
fn a_backup_has_the_record_and_the_managers_that_join_read_it() {
    let mut cluster = Cluster::start_with_groups(2, "");
    // More than the state has of a user.
    for note in (0..40).map(|note| note.to_string()) {
        until("a change", || {
            !cluster.ctl(&["publish", "carol@vedette.test", "away", "--note", &note]).is_null()
        });
    }
    let backup = cluster.backup();
    cluster.lose();

    cluster.restore(&backup);

    let export = cluster.export();
    assert_eq!(export.len(), 40, "{export:?}");
    cluster.grow();
    until("the others to have the record", || (2..=3).all(|manager| cluster.backs_up_record(manager)));
    cluster.kill(1);
    until("the export of the others", || cluster.export() == export);
    until("the audit log", || cluster.ctl(&["audit"]).to_string().contains("cluster restored"));
}

#[test]
fn the_time_of_the_last_backup_outlasts_a_restart_and_the_manager_that_took_it() {
    let mut cluster = Cluster::start();
    let health = |cluster: &Cluster| {
        let status = cluster.ctl(&["status"]);
        let mut work = status["work"].as_array().into_iter().flatten();
        work.find(|work| work["kind"] == "backup").map(|work| work["health"].clone())
    };
    assert_eq!(health(&cluster), None);

    cluster.backup();

    until("the health", || health(&cluster).is_some_and(|health| health["status"] == "ok"));
    let before = health(&cluster);
    until("the files", || (1..=3).all(|manager| cluster.data(manager).join("backup-health").exists()));
    (1..=3).for_each(|manager| cluster.kill(manager));
    for manager in 1..=3 {
        cluster.start_manager(manager);
        until("the health at one manager alone", || health(&cluster) == before);
        cluster.kill(manager);
    }
}
