//! A second site that follows the first one and replaces it.

use test_kit::until;

use crate::cluster::Cluster;
use crate::office::Office;

#[test]
#[ignore = "long: .ci/full ignored"]
fn a_switchover_and_back_keeps_the_data_and_the_dialogs() {
    let mut cluster = Cluster::start_with_second_site(2);
    let mut office = Office::fill(&mut cluster);
    cluster.start_manager(2);

    for (site, standbys) in [("second", 1..=3), ("-", 4..=6)] {
        // The command is refused while a manager is slow.
        until("the switchover", || cluster.ctl(&["site", "switchover", "--to", site])["to"].is_string());

        cluster.until_standby(standbys);
        office.assert_continues(&cluster, &format!("served by {site}"));
    }
    assert!((1..=6).all(|manager| !cluster.data(manager).join("quarantine-1").exists()));
}

#[test]
fn a_promoted_site_continues_the_dialogs_and_the_former_one_returns_as_its_standby() {
    let mut cluster = Cluster::start_with_second_site(2);
    let mut office = Office::fill(&mut cluster);
    // With only two managers, one slow answer would permit the promotion.
    cluster.start_manager(2);
    cluster.until_standby(4..=6);
    until("the refusal", || {
        cluster.promote().unwrap_err().contains("a majority of the managers of the serving site answers")
    });
    until("the standbys to have the record", || (4..=6).all(|manager| cluster.backs_up_record(manager)));
    cluster.until_all_have_the_log();
    (1..=3).for_each(|manager| cluster.kill(manager));

    let report = promote(&cluster);

    assert_eq!(report.matches("complete_until").count(), 2, "{report}");
    office.assert_whole(&cluster);
    until("the audit log", || cluster.ctl(&["audit"]).to_string().contains("site promoted"));
    (1..=3).for_each(|manager| cluster.start_manager(manager));
    cluster.until_standby(1..=3);
    assert!(cluster.data(1).join("quarantine-1/log").exists());

    until("the standbys to have the record", || (1..=3).all(|manager| cluster.backs_up_record(manager)));
    cluster.until_all_have_the_log();
    (4..=6).for_each(|manager| cluster.kill(manager));
    promote(&cluster);
    office.assert_continues(&cluster, "back at the first site");
}

#[test]
fn restarted_standbys_refuse_a_second_founder_until_an_operator_withdraws_the_promotion() {
    let mut cluster = Cluster::start_with_second_site(1);
    (1..=3).for_each(|manager| cluster.kill(manager));
    // A file in the place of the restore's folder makes the founder fail.
    let obstacles = [4, 5, 6].map(|standby| cluster.data(standby).join("restored.unfinished"));
    obstacles.iter().for_each(|obstacle| std::fs::write(obstacle, "").unwrap());
    let mut founder = None;
    until("the promotion to begin", || {
        founder = cluster.begin_promotion();
        founder.is_some()
    });
    let founder = founder.unwrap();
    assert!(cluster.end_of(founder).contains("the promotion failed"));
    obstacles.iter().for_each(|obstacle| std::fs::remove_file(obstacle).unwrap());

    for standby in (4..=6).filter(|standby| *standby != founder) {
        cluster.kill(standby);
        cluster.start_manager(standby);
    }

    until("the refusal", || cluster.promote().unwrap_err().contains("vedette ctl site withdraw"));
    until("the withdrawal", || cluster.ctl(&["site", "withdraw", "--yes"])["withdrawn"] == true);
    assert!(!promote(&cluster).contains(&format!("manager-{founder}")));
}

/// Returns the report. Repeats the command, which is refused while standbys are slow.
fn promote(cluster: &Cluster) -> String {
    let mut report = None;
    until("the promotion", || {
        report = cluster.promote().inspect_err(|refusal| eprintln!("{refusal}")).ok();
        report.is_some()
    });
    report.expect("the promotion has succeeded")
}
