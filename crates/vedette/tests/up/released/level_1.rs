//! The data folder of release f011ab3 after a crash, which `tests/released/make.py` wrote. That release has no backups.

use std::path::Path;

use test_kit::{Dialog, Phone, Server, free_address, tag};
use toml::Table;

use super::{
    assert_upgrade_unfinished, back_up, defaults, finish_upgrade, restore, restore_in_place, unpack,
};
use crate::VEDETTE;

#[test]
fn data_of_the_first_release_is_complete_before_and_after_the_upgrade_is_finished() {
    let data = tempfile::tempdir().expect("a folder");
    unpack("f011ab3.tar.gz", data.path());
    let mut known = readdress(data.path());
    let sip = known.sip.parse().expect("an address");
    let flags = ["--managers", "1", "--data", data.path().to_str().expect("a plain path")];

    let server = VEDETTE.up_at(sip, free_address(), &flags);

    let (mut alice, mut bob) =
        (Phone::new("alice", sip).with_cseq(100), Phone::new("bob", sip).with_cseq(100));
    assert_upgrade_unfinished(&server);
    known.assert_complete(&server, &mut alice, &mut bob);
    finish_upgrade(&server);
    known.assert_complete(&server, &mut alice, &mut bob);
    // A program published this for `jörg`; phones subscribe to `j%C3%B6rg`.
    let mut carol = Phone::new("carol", sip);
    carol.subscribe("j%C3%B6rg");
    carol.notified_of("Zahnarzt");
    known.assert_complete(&server, &mut alice, &mut bob);
}

#[test]
fn data_of_the_first_release_is_complete_in_a_backup_taken_before_the_upgrade_is_finished() {
    let (data, backups) = (tempfile::tempdir().expect("a folder"), tempfile::tempdir().expect("a folder"));
    unpack("f011ab3.tar.gz", data.path());
    let mut known = readdress(data.path());
    let sip = known.sip.parse().expect("an address");
    let flags = ["--managers", "1", "--data", data.path().to_str().expect("a plain path")];
    let backup = backups.path().join("vedette.backup");
    back_up(&VEDETTE.up_at(sip, free_address(), &flags), &backup);

    restore(&backup, data.path());
    // The phones have the demo accounts, which a restored cluster gets only by this step of the manual.
    std::fs::remove_file(data.path().join("manager-1").join(cluster::RESTORE_MARK))
        .expect("the restore has marked the folder");
    let server = VEDETTE.up_at(sip, free_address(), &flags);

    let (mut alice, mut bob) =
        (Phone::new("alice", sip).with_cseq(100), Phone::new("bob", sip).with_cseq(100));
    known.assert_complete(&server, &mut alice, &mut bob);
}

#[test]
fn data_of_the_first_release_is_restored_from_its_folder_and_its_history_is_in_the_export() {
    let data = tempfile::tempdir().expect("a folder");
    unpack("f011ab3.tar.gz", data.path());
    let sip = readdress(data.path()).sip.parse().expect("an address");
    let path = data.path().to_str().expect("a plain path");
    let config = format!("{path}/vedette.toml");
    std::fs::write(&config, "history.keep_days = 36500\n").expect("the folder takes files");

    restore_in_place(data.path());
    let server =
        VEDETTE.up_at(sip, free_address(), &["--managers", "1", "--data", path, "--config", &config]);

    assert!(server.ctl(&["presence", "alice@vedette.test"]).contains("At work 11"));
    let export = server.ctl(&["history", "--from", "2020-01-01"]);
    assert!(export.contains("At work 0") && export.contains("büro"), "{export}");
}

/// The phones' side of the state in the data folder.
struct Known {
    sip: String,
    tag: String,
    contact: String,
    dialog: Dialog,
}

impl Known {
    fn assert_complete(&mut self, server: &Server, alice: &mut Phone, bob: &mut Phone) {
        defaults::assert_kept(server, "f011ab3.tar.gz", "");
        let shows = |words: &[&str], texts: &[&str]| {
            let shown = server.ctl(words);
            texts.iter().for_each(|text| assert!(shown.contains(text), "{words:?}, {text}: {shown}"));
        };
        let counts = "1 publication, 1 API source, 1 binding";
        shows(&["presence", "alice@vedette.test"], &[counts, "At work 11", "Besprechung"]);
        shows(&["presence", "carol@vedette.test"], &["donotdisturb", "On leave"]);
        shows(&["presence", "jörg@vedette.test"], &["away", "Zahnarzt"]);
        shows(&["watchers", "alice@vedette.test"], &["1 subscription", "sip:bob@vedette.test"]);
        shows(&["history", "alice@vedette.test"], &["calendar", "removed", "büro", "At work 0"]);

        self.tag = tag(&alice.publish(&self.tag, 600, ""));
        let contact = format!("Contact: <{}>\r\n", self.contact);
        assert_eq!(alice.register_at(&contact, 600).status(), Some(200));
        let bindings = alice.bindings();
        assert!(bindings.len() == 1 && bindings[0].contains(&self.contact), "{bindings:?}");
        assert_eq!(bob.refresh_from_elsewhere(&self.dialog, 600).status(), Some(200));
        bob.notified_of("At work 11");
    }
}

/// Replaces the ports in the data folder by free ones. Returns the state of the phones with the new ports.
fn readdress(data: &Path) -> Known {
    let read = |file| std::fs::read_to_string(data.join(file)).expect("the archive holds it");
    let (mut up, mut phones) = (read("up.toml"), read("phones.toml"));
    let old: Table = up.parse().expect("it is TOML");
    let public = phones.parse::<Table>().expect("it is TOML")["sip"].clone();
    let manager = &old["managers"][0];
    for address in [&public, &old["dispatcher"], &old["auth"], &manager["sip"], &manager["grpc"]] {
        let (old, new) = (address.as_str().expect("an address is a text"), free_address().to_string());
        (up, phones) = (up.replace(old, &new), phones.replace(old, &new));
    }
    std::fs::write(data.join("up.toml"), up).expect("the folder takes files");

    let phones: Table = phones.parse().expect("it is TOML");
    let text = |table: &str, key: &str| phones[table][key].as_str().expect("it is a text").to_owned();
    let routes = phones["subscription"]["routes"].as_array().expect("there are routes");
    Known {
        sip: phones["sip"].as_str().expect("it is a text").to_owned(),
        tag: text("publication", "tag"),
        contact: text("registration", "contact"),
        dialog: Dialog {
            call_id: "s-bob".to_owned(),
            to: text("subscription", "to"),
            target: text("subscription", "target"),
            routes: routes.iter().filter_map(|route| Some(route.as_str()?.to_owned())).collect(),
        },
    }
}
