//! The data folder and the backup of release ff99d2f, with every kind of stored state. `tests/released/make_level_2.py` wrote them.
//!
//! Each kind is there twice: for office 1 in a snapshot, for office 2 in the log behind it. The checks use only what clients can
//! see, so they hold however the state is stored.

mod http;
mod office;

use std::fs::File;
use std::net::SocketAddr;
use std::path::PathBuf;

use serde_json::Value;
use tempfile::TempDir;

use self::http::{TOKEN, WebServer};
use self::office::Office;
use super::{back_up, finish_upgrade, restore, restore_in_place, unpack};
use crate::ports::free_address;
use crate::server::Server;

#[test]
fn the_data_folder_is_complete_before_the_upgrade_is_finished() {
    let mut fixture = Fixture::unpack();

    let server = fixture.start();

    assert!(server.ctl(&["upgrade"]).starts_with("the cluster is at level 2"));
    fixture.assert_contents(&server);
    fixture.assert_whole_record(&server);
    fixture.assert_effects(&server);
}

#[test]
fn the_data_folder_is_complete_after_the_upgrade_a_snapshot_and_a_restart() {
    let mut fixture = Fixture::unpack();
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
    let mut fixture = Fixture::unpack();

    restore(&fixture.path("vedette.backup"), &fixture.path("data"));
    fixture.rename("early-record", RECORD);
    let server = fixture.start();

    fixture.assert_contents(&server);
    // Dialogs do not continue from a backup that is older than 24 days; see `Founding`.
    fixture.offices.iter_mut().for_each(Office::subscribe_again);
    fixture.assert_effects(&server);
}

#[test]
fn dialogs_of_the_data_folder_continue_from_a_new_backup() {
    let mut fixture = Fixture::unpack();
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
    let mut fixture = Fixture::unpack();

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
    let fixture = Fixture::unpack();

    restore(&fixture.path("vedette.backup"), &fixture.path("data"));
    let server = fixture.start();

    let of_user = server.ctl(&["history", "alice1@vedette.test", "--format", "ndjson"]);
    let export = server.ctl(&["history", "--from", "2020-01-01", "--format", "ndjson"]);
    assert!(of_user.contains("Besprechung"), "{of_user}");
    assert_eq!(export.matches("\"sip:alice1@").count(), of_user.lines().count(), "{export}");
}

const RECORD: &str = "data/manager-1/record";

/// The unpacked archive, and the phones and the web server at the addresses that its data contains.
struct Fixture {
    folder: TempDir,
    sip: SocketAddr,
    offices: Vec<Office>,
    web: WebServer,
    /// The last field, so that it is released after the sockets are closed.
    _addresses: File,
}

impl Fixture {
    fn unpack() -> Fixture {
        let folder = tempfile::tempdir().expect("a folder");
        unpack("ff99d2f.tar.gz", folder.path());
        let known = std::fs::read(folder.path().join("known.json")).expect("the archive has it");
        let known: Value = serde_json::from_slice(&known).expect("it is JSON");
        let addresses = lock_addresses();
        let (sip, web) = (address(&known["sip"]), WebServer::start(address(&known["web"])));
        let offices = (1..).zip(known["offices"].as_array().expect("a list"));
        let offices = offices.map(|(number, known)| Office::new(number, known, sip)).collect();
        Fixture { folder, sip, offices, web, _addresses: addresses }
    }

    fn start(&self) -> Server {
        let text = |name| self.path(name).to_str().expect("a plain path").to_owned();
        let (data, accounts, config) = (text("data"), text("accounts.toml"), text("vedette.toml"));
        let host = self.web.address.ip();
        let settings = format!(
            "domains = [\"vedette.test\", \"lab.test\"]\nhttp.token = \"{TOKEN}\"\n\
             history.keep_days = 36500\nmessages.keep_days = 36500\n\
             manager.connector_networks = [\"{host}/32\"]\nmanager.calendar_networks = [\"{host}/32\"]\n"
        );
        std::fs::write(&config, settings).expect("the folder takes files");
        let entries: String = self.offices.iter().map(Office::accounts).collect();
        std::fs::write(&accounts, entries).expect("the folder takes files");
        let flags = ["--managers", "1", "--data", &data, "--accounts", &accounts, "--config", &config];
        Server::up_at(self.sip, free_address(), &flags)
    }

    fn assert_contents(&self, server: &Server) {
        self.offices.iter().for_each(|office| office.assert_contents(server, self.web.address));
    }

    fn assert_whole_record(&self, server: &Server) {
        self.offices.iter().for_each(|office| office.assert_whole_record(server));
    }

    /// Changes the state, so it is the last step of a test.
    fn assert_effects(&mut self, server: &Server) {
        self.offices.iter_mut().for_each(|office| office.assert_effects(server, &mut self.web));
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn rename(&self, from: &str, to: &str) {
        std::fs::rename(self.path(from), self.path(to)).expect("the folder exists");
    }
}

/// Waits until no other test on this machine uses the addresses in the data.
fn lock_addresses() -> File {
    let path = "/tmp/vedette-released-level-2.lock";
    // The file of another user can only be read, which is enough for a lock.
    let file = File::open(path).or_else(|_| File::create(path)).expect("/tmp takes files");
    file.lock().expect("a file can be locked");
    file
}

fn address(known: &Value) -> SocketAddr {
    known.as_str().and_then(|address| address.parse().ok()).expect("an address")
}
