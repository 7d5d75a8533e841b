//! A new cluster from what one manager has, after the other two are lost.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;
use test_kit::until;

use crate::cluster::Cluster;
use crate::office::Office;

#[test]
fn a_survivors_folder_becomes_a_new_cluster_which_the_old_majority_joins_when_it_comes_back() {
    let mut cluster = Cluster::start();
    let mut office = Office::fill(&mut cluster);
    let refused = cluster.run_restore(&cluster.data(3), 3).unwrap_err();
    assert!(refused.contains("a manager runs on"), "{refused}");
    cluster.kill_all();

    let report = cluster.run_restore(&cluster.data(3), 3).unwrap();
    cluster.start_founder(3);

    assert!(report.contains("Start manager-3") && report.contains("quarantine-1"), "{report}");
    office.assert_whole(&cluster);
    (1..=2).for_each(|manager| cluster.start_manager(manager));
    cluster.until_all_vote();
    assert!(["log", "record"].iter().all(|name| cluster.data(1).join("quarantine-1").join(name).exists()));
    until("the others to have the record", || (1..=2).all(|manager| cluster.backs_up_record(manager)));
    cluster.kill(3);
    office.assert_continues(&cluster, "without the founder");
}

#[test]
fn a_survivors_folder_with_several_groups_and_snapshots_is_restored_to_another_and_stays_unchanged() {
    let mut cluster = Cluster::start_with_groups(3, "[limits]\nsnapshot_every = 25\nlog_kept = 1\n");
    let mut office = Office::fill(&mut cluster);
    cluster.kill_all();
    let disk = cluster.data(3).with_file_name("disk");
    fs::rename(cluster.data(3), &disk).unwrap();
    files(&disk.join("watermark")).iter().for_each(|(file, _)| fs::write(file, "damaged").unwrap());
    let before = files(&disk);

    let report = cluster.run_restore(&disk, 3).unwrap();
    cluster.start_founder(3);

    assert!(files(&disk) == before && report.contains("its watermark cannot be read"), "{report}");
    office.assert_whole(&cluster);
}

#[test]
fn a_manager_that_was_restarted_without_a_majority_gives_a_backup_with_its_whole_log_and_a_warning() {
    let mut cluster = Cluster::start_with_groups(2, "");
    let mut office = Office::fill(&mut cluster);
    cluster.kill(1);
    cluster.kill(3);
    cluster.start_manager(3);
    let folder = cluster.data(3).with_file_name("backups");
    fs::create_dir(&folder).unwrap();
    fs::write(folder.join("vedette-20200101T000000Z.backup"), "an older one").unwrap();

    let mut written = Value::Null;
    until("a backup", || {
        written = cluster.ctl(&["backup", folder.to_str().unwrap(), "--keep", "1"]);
        !written.is_null()
    });
    cluster.lose();
    cluster.restore(Path::new(written["file"].as_str().unwrap()));

    assert!(written["warnings"][0].as_str().unwrap().contains("what manager-3 has stored"), "{written}");
    assert_eq!(fs::read_dir(&folder).unwrap().count(), 2);
    office.assert_whole(&cluster);
}

#[test]
fn a_restored_manager_does_not_start_beside_a_majority_of_the_cluster_that_it_came_from() {
    let mut cluster = Cluster::start();
    until("a change", || cluster.ctl(&["publish", "alice@vedette.test", "away"])["position"].is_string());
    cluster.until_all_have_the_log();
    cluster.kill(3);

    cluster.run_restore(&cluster.data(3), 3).unwrap();
    cluster.start_manager(3);

    assert!(cluster.end_of(3).contains("a majority of that cluster runs"));
    until("a change", || cluster.ctl(&["publish", "alice@vedette.test", "busy"])["position"].is_string());

    cluster.kill(2);
    cluster.start_manager(3);
    assert!(cluster.end_of(3).contains("this restore was refused before"));
}

/// Returns all files below a folder, with their content.
fn files(folder: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut paths: Vec<_> = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.retain(|path| !path.ends_with("reserve"));
    paths.sort();
    let read = |path: PathBuf| {
        if path.is_dir() { files(&path) } else { vec![(path.clone(), fs::read(path).unwrap())] }
    };
    paths.into_iter().flat_map(read).collect()
}
