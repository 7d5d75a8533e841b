//! An archive with two offices, of level 2 or later.
//!
//! Each kind of state is there twice: for office 1 in a snapshot, for office 2 in the log behind it, as a crash left it. The checks use
//! only what clients can see, so they hold however the state is stored.

use std::fs::File;
use std::net::SocketAddr;
use std::path::PathBuf;

use serde_json::Value;
use tempfile::TempDir;
use test_kit::{Server, free_address};

use super::http::{TOKEN, WebServer};
use super::office::Office;
use super::{defaults, unpack};
use crate::VEDETTE;

/// The unpacked archive, and the phones and the web server at the addresses that its data contains.
pub struct Fixture {
    archive: String,
    folder: TempDir,
    sip: SocketAddr,
    pub offices: Vec<Office>,
    /// Further lines of the settings file.
    pub settings: &'static str,
    /// Further entries of the accounts file.
    pub accounts: String,
    web: WebServer,
    /// The last field, so that it is released after the sockets are closed.
    _addresses: File,
}

impl Fixture {
    pub fn unpack(archive: &str) -> Fixture {
        let folder = tempfile::tempdir().expect("a folder");
        unpack(archive, folder.path());
        let known = std::fs::read(folder.path().join("known.json")).expect("the archive has it");
        let known: Value = serde_json::from_slice(&known).expect("it is JSON");
        let addresses = lock_addresses();
        let (sip, web) = (address(&known["sip"]), WebServer::start(address(&known["web"])));
        let offices = (1..).zip(known["offices"].as_array().expect("a list"));
        let offices = offices.map(|(number, known)| Office::new(number, known, sip)).collect();
        let archive = archive.to_owned();
        Fixture {
            archive,
            folder,
            sip,
            offices,
            settings: "",
            accounts: String::new(),
            web,
            _addresses: addresses,
        }
    }

    pub fn start(&self) -> Server {
        let text = |name| self.path(name).to_str().expect("a plain path").to_owned();
        let (data, accounts, config) = (text("data"), text("accounts.toml"), text("vedette.toml"));
        let host = self.web.address.ip();
        let settings = format!(
            "domains = [\"vedette.test\", \"lab.test\"]\nhttp.token = \"{TOKEN}\"\n\
             history.keep_days = 36500\nmessages.keep_days = 36500\n\
             manager.connector_networks = [\"{host}/32\"]\nmanager.calendar_networks = [\"{host}/32\"]\n"
        );
        std::fs::write(&config, settings + self.settings).expect("the folder takes files");
        let entries: String = self.offices.iter().map(Office::accounts).collect();
        std::fs::write(&accounts, entries + &self.accounts).expect("the folder takes files");
        let flags = ["--managers", "1", "--data", &data, "--accounts", &accounts, "--config", &config];
        VEDETTE.up_at(self.sip, free_address(), &flags)
    }

    pub fn assert_contents(&self, server: &Server) {
        self.offices.iter().for_each(|office| office.assert_contents(server, self.web.address));
        defaults::assert_kept(server, &self.archive, self.settings);
    }

    pub fn assert_whole_record(&self, server: &Server) {
        self.offices.iter().for_each(|office| office.assert_whole_record(server));
    }

    /// Changes the state, so it is the last step of a test.
    pub fn assert_effects(&mut self, server: &Server) {
        self.offices.iter_mut().for_each(|office| office.assert_effects(server, &mut self.web));
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub fn rename(&self, from: &str, to: &str) {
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

pub fn address(known: &Value) -> SocketAddr {
    known.as_str().and_then(|address| address.parse().ok()).expect("an address")
}
