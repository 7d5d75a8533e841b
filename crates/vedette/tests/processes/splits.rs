//! Groups that are split while they serve.

use serde_json::Value;
use test_kit::{Phone, pidf, tag, until};

use crate::cluster::Cluster;
use crate::kill::number;
use crate::office::Office;

/// Some of them are in each half of a group.
const USERS: [&str; 8] = ["carol", "dave", "erin", "frank", "grace", "heidi", "ivan", "judy"];

#[test]
fn dialogs_and_entity_tags_continue_through_splits_without_a_refusal() {
    let cluster = Cluster::start_also_with("[limits]\ngroup_subscriptions = 0\n");
    let mut watched: Vec<_> = USERS
        .into_iter()
        .map(|name| {
            let (mut phone, mut watcher) =
                (Phone::new(name, cluster.sip()), Phone::new("bob", cluster.sip()));
            let etag = tag(&phone.publish("", 600, &pidf(name, "open", "before")));
            let (_, dialog) = watcher.subscribe(name);
            let cseq = number(&watcher.notified_of("before"));
            phone.stop_repeating();
            watcher.stop_repeating();
            (name, phone, etag, watcher, dialog, cseq)
        })
        .collect();

    for groups in 2..=3 {
        std::thread::scope(|scope| {
            let split = scope.spawn(|| cluster.ctl(&["group", "split"]));
            for round in (0..).take_while(|round| *round == 0 || !split.is_finished()) {
                for (name, phone, etag, watcher, dialog, cseq) in &mut watched {
                    let note = format!("{groups} groups, round {round}.");
                    let published = phone.publish(etag, 600, &pidf(name, "open", &note));
                    assert_eq!(published.status(), Some(200), "{name}: {note}");
                    let notified = number(&watcher.notified_of(&note));
                    assert!(notified > *cseq, "{name}: {note}");
                    assert_eq!(watcher.refresh(dialog, 600).status(), Some(200), "{name}: {note}");
                    (*etag, *cseq) = (tag(&published), notified);
                }
            }
            assert_eq!(column(&split.join().unwrap(), "slots").len(), groups);
        });
    }

    let groups = cluster.ctl(&["group"]);
    assert_eq!(column(&groups, "slots").iter().sum::<u64>(), 1_024);
    assert_eq!(column(&groups, "subscriptions").iter().sum::<u64>(), USERS.len() as u64);
    assert!(column(&groups, "subscriptions").iter().filter(|count| **count > 0).count() > 1, "{groups}");
    until("the audit log", || cluster.ctl(&["audit"]).to_string().contains("group split"));
}

#[test]
fn a_manager_that_missed_a_split_gets_both_groups_and_their_backup_is_whole() {
    let mut cluster = Cluster::start_also_with("[limits]\nsnapshot_every = 25\nlog_kept = 1\n");
    let mut office = Office::fill(&mut cluster);

    assert_eq!(column(&cluster.ctl(&["group", "split", "1"]), "slots"), [512, 512]);
    let of_parent = |position: &str| -> Vec<_> {
        let status = cluster.ctl(&["status"]);
        let managers = status["managers"].as_array().into_iter().flatten();
        managers.filter_map(|manager| manager["status"]["groups"][1][position].as_u64()).collect()
    };
    let after_split = of_parent("applied").into_iter().max().unwrap() + 1;
    let mut watcher = Phone::new("bob", cluster.sip());
    until("the parent to drop the entry of the split", || {
        USERS.into_iter().for_each(|user| drop(watcher.subscribe(user)));
        of_parent("snapshot").into_iter().min() > Some(after_split)
    });
    cluster.start_manager(2);
    cluster.until_all_vote();
    until("manager 2 to have the record", || cluster.backs_up_record(2));
    let backup = cluster.backup();
    cluster.lose();
    cluster.restore(&backup);

    office.assert_whole(&cluster);
    assert_eq!(column(&cluster.ctl(&["group"]), "slots"), [512, 512]);
}

#[test]
fn a_survivors_folder_from_just_after_a_split_has_every_user_once() {
    let mut cluster = Cluster::start();
    let mut office = Office::fill(&mut cluster);
    let before = column(&cluster.ctl(&["group"]), "presentities")[0];
    cluster.ctl(&["group", "split"]);
    cluster.kill_all();

    cluster.run_restore(&cluster.data(3), 3).unwrap();
    cluster.start_founder(3);

    office.assert_whole(&cluster);
    let after = column(&cluster.ctl(&["group"]), "presentities");
    assert_eq!((after.len(), after.iter().sum::<u64>()), (2, before));
}

#[test]
fn a_group_above_its_limit_is_split_without_an_operator() {
    let cluster = Cluster::start_also_with(&format!("[limits]\ngroup_subscriptions = {}\n", USERS.len() - 1));
    let mut bob = Phone::new("bob", cluster.sip());

    USERS.into_iter().for_each(|user| drop(bob.subscribe(user)));

    until("a second group", || {
        let counts = column(&cluster.ctl(&["group"]), "subscriptions");
        counts.len() == 2 && counts.iter().sum::<u64>() == USERS.len() as u64
    });
}

#[test]
fn the_quota_of_an_account_counts_its_subscriptions_in_all_groups() {
    let cluster = Cluster::start_over_tls_with("[limits]\nsubscriptions_per_account = 4\n");
    let subscribe = |user| {
        cluster.until_all_have_applied();
        let mut bob = Phone::new("bob", cluster.sip());
        let (answer, dialog) = bob.subscribe(user);
        (answer.status(), bob, dialog)
    };
    let (_, mut first, dialog) = subscribe("alice");
    cluster.ctl(&["group", "split"]);

    let statuses = ["carol", "dave", "erin", "frank", "grace", "heidi"].map(|user| subscribe(user).0);

    assert_eq!(statuses, [200, 200, 200, 480, 480, 480].map(Some));
    assert!(!column(&cluster.ctl(&["group"]), "subscriptions").contains(&0));
    assert_eq!(first.refresh(&dialog, 0).status(), Some(200));
    assert_eq!(subscribe("bob").0, Some(200));

    cluster.until_all_have_applied();
    std::thread::scope(|scope| {
        let splits = scope.spawn(|| ["1", "2"].map(|group| cluster.ctl(&["group", "split", group])));
        for user in ["frank", "grace", "heidi", "ivan"].iter().cycle().take_while(|_| !splits.is_finished()) {
            let mut bob = Phone::new("bob", cluster.sip());
            bob.stop_repeating();
            let (answer, _) = bob.subscribe(user);
            assert_eq!(answer.status(), Some(480), "{user}, during a split");
        }
        assert!(!splits.join().unwrap().contains(&Value::Null));
    });
}

/// Returns a number of each group from the answer of `ctl group`.
fn column(answer: &Value, name: &str) -> Vec<u64> {
    answer["groups"].as_array().into_iter().flatten().filter_map(|group| group[name].as_u64()).collect()
}
