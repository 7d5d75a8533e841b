//! The data folder and the backup of release ff99d2f, with every kind of stored state. `tests/released/make_level_2.py` wrote them.

use super::fixture::Fixture;
use super::office::Office;
use super::{assert_upgrade_unfinished, back_up, finish_upgrade, restore, restore_in_place};

const ARCHIVE: &str = "ff99d2f.tar.gz";

#[test]
fn the_data_folder_is_complete_before_the_upgrade_is_finished() {
    let mut fixture = Fixture::unpack(ARCHIVE);

    let server = fixture.start();

    assert_upgrade_unfinished(&server);
    fixture.assert_contents(&server);
    fixture.assert_whole_record(&server);
    fixture.assert_effects(&server);
}

#[test]
fn the_data_folder_is_complete_after_the_upgrade_a_snapshot_and_a_restart() {
    let mut fixture = Fixture::unpack(ARCHIVE);
    let server = fixture.start();

    finish_upgrade(&server);
    fixture.assert_contents(&server);
    // A backup takes a snapshot.
    back_up(&server, &fixture.path("new.backup"));
    server.kill();
    let server = fixture.start();

    fixture.assert_contents(&server);
    fixture.assert_whole_record(&server);
    fixture.assert_effects(&server);
}

#[test]
fn the_backup_is_complete_and_an_earlier_record_shows_no_deleted_history() {
    let mut fixture = Fixture::unpack(ARCHIVE);

    restore(&fixture.path("vedette.backup"), &fixture.path("data"));
    fixture.rename("early-record", HISTORY_FOLDER);
    let server = fixture.start();

    fixture.assert_contents(&server);
    // Dialogs do not continue from a backup that is older than 24 days; see `Founding`.
    fixture.offices.iter_mut().for_each(Office::subscribe_again);
    fixture.assert_effects(&server);
}

#[test]
fn dialogs_of_the_data_folder_continue_from_a_new_backup() {
    let mut fixture = Fixture::unpack(ARCHIVE);
    let server = fixture.start();
    back_up(&server, &fixture.path("new.backup"));
    server.kill();

    restore(&fixture.path("new.backup"), &fixture.path("data"));
    let server = fixture.start();

    fixture.assert_contents(&server);
    fixture.assert_whole_record(&server);
    fixture.assert_effects(&server);
}

#[test]
fn the_data_folder_is_complete_in_a_new_cluster_that_is_restored_from_it() {
    let mut fixture = Fixture::unpack(ARCHIVE);

    restore_in_place(&fixture.path("data"));
    let server = fixture.start();

    fixture.assert_contents(&server);
    fixture.assert_whole_record(&server);
    // The last entry of the folder is older than 24 days.
    fixture.offices.iter_mut().for_each(Office::subscribe_again);
    fixture.assert_effects(&server);
}

#[test]
fn the_histories_in_a_backup_without_a_record_are_in_the_export() {
    let fixture = Fixture::unpack(ARCHIVE);

    restore(&fixture.path("vedette.backup"), &fixture.path("data"));
    let server = fixture.start();

    let of_user = server.ctl(&["history", "alice1@vedette.test", "--format", "ndjson"]);
    let export = server.ctl(&["history", "--from", "2020-01-01", "--format", "ndjson"]);
    assert!(of_user.contains("Besprechung"), "{of_user}");
    assert_eq!(export.matches("\"sip:alice1@").count(), of_user.lines().count(), "{export}");
}

const HISTORY_FOLDER: &str = "data/manager-1/record";
