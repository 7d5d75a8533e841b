//! Managers with wrong wall clocks, which libfaketime gives them.

use std::path::PathBuf;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use test_kit::until;

use crate::cluster::Cluster;

const RIGHT: &str = "+0";
const AHEAD: &str = "+730d";
const BEHIND: &str = "-730d";

#[test]
fn one_wrong_clock_is_named_and_changes_no_date() {
    let Some(mut office) = Office::start(Cluster::start) else { return };

    for (error, direction) in [(AHEAD, "ahead"), (BEHIND, "behind")] {
        office.restart([error, RIGHT, RIGHT]);

        office.until_clock("failing", &format!("the clock of manager-1 is 730 days {direction}"));
        assert_eq!(office.days_ahead(), 0);
        office.assert_whole();
    }
}

#[test]
fn clocks_that_are_all_ahead_destroy_nothing_and_the_right_time_heals_the_cluster_and_its_backup() {
    let Some(mut office) = Office::start(Cluster::start) else { return };
    office.restart([AHEAD; 3]);
    office.until_clock("ok", "deletion by age is 730 days behind");
    assert_eq!(office.days_ahead(), 730);
    // A change of the credentials deletes those that are too old.
    office.run(&["token", "add", "later", "--role", "operator", "--expires", "1h"]);
    assert!(!office.run(&["token"]).to_string().contains("crm"), "an ended token counts");
    let backup = office.cluster.backup();

    office.restart([RIGHT; 3]);

    assert_eq!(office.days_ahead(), 0);
    office.assert_whole();
    assert_eq!(days_until(&office.run(&["audit"])["entries"][0]["at"]), 0);
    until("the date of the backup to be dropped", || {
        !office.run(&["status"])["work"].to_string().contains("backup")
    });

    office.cluster.lose();
    office.cluster.restore(&backup);

    assert_eq!(office.days_ahead(), 0);
    office.assert_whole();
}

#[test]
fn a_cluster_that_is_ahead_without_a_recorded_jump_says_so_until_an_operator_confirms_the_time() {
    let Some(mut office) = Office::start(Cluster::start) else { return };
    office.cluster.lose();
    office.restart([AHEAD; 3]);
    office.restart([RIGHT; 3]);
    office.until_clock("failing", "730 days ahead of the managers' clocks");
    assert_eq!(office.days_ahead(), 730);

    office.run(&["clock", "confirm", "--yes"]);

    assert_eq!(office.days_ahead(), 0);
    office.until_clock("ok", "");
}

#[test]
fn an_api_server_with_a_wrong_clock_uses_the_time_of_the_cluster() {
    let Some(mut office) = Office::start(Cluster::start) else { return };
    office.set_clock("dispatcher", BEHIND);
    office.restart([RIGHT; 3]);

    let token = office.run(&["token", "add", "brief", "--role", "operator", "--expires", "1h"]);

    assert_eq!(days_until(&token["ends"]), 0);
}

#[test]
fn a_standby_with_a_wrong_clock_founds_no_cluster() {
    let Some(mut office) = Office::start(|| Cluster::start_with_second_site(1)) else { return };
    for standby in 4..=6 {
        office.cluster.kill(standby);
        office.set_clock(&format!("manager-{standby}"), AHEAD);
        office.cluster.start_manager(standby);
    }
    office.cluster.until_standby(4..=6);
    (1..=3).for_each(|manager| office.cluster.kill(manager));

    let refusal = office.cluster.promote().unwrap_err();

    assert!(refusal.contains("differs from the serving site"), "{refusal}");
}

fn days_until(date: &Value) -> i64 {
    let date: Timestamp = date.as_str().expect("a text").parse().expect("a date");
    (date.duration_since(Timestamp::now()) + SignedDuration::from_hours(12)).as_hours().div_euclid(24)
}

/// A cluster with a status for 14 days and a token for 90.
struct Office {
    cluster: Cluster,
    faketime: PathBuf,
    changes: usize,
}

impl Office {
    fn start(cluster: fn() -> Cluster) -> Option<Office> {
        let folders = std::fs::read_dir("/usr/lib").into_iter().flatten().flatten().map(|entry| entry.path());
        let folders = folders.chain(["/usr/lib", "/usr/lib64"].map(PathBuf::from));
        let Some(faketime) =
            folders.map(|folder| folder.join("faketime/libfaketimeMT.so.1")).find(|file| file.exists())
        else {
            test_inputs::skip("libfaketime is not installed");
            return None;
        };
        let office = Office { cluster: cluster(), faketime, changes: 0 };
        office.run(&["publish", "alice@vedette.test", "away", "--note", "on holiday", "--expires", "14d"]);
        office.run(&["token", "add", "crm", "--role", "operator", "--expires", "90d"]);
        Some(office)
    }

    /// Stops all processes, and starts the managers with these errors of their clocks.
    fn restart(&mut self, errors: [&str; 3]) {
        self.cluster.kill_all();
        for (manager, error) in (1..).zip(errors) {
            self.set_clock(&format!("manager-{manager}"), error);
        }
        self.cluster.start_manager(1);
        self.cluster.start_manager(2);
        self.cluster.start_founder(3);
    }

    /// Takes effect at the next start of the process.
    fn set_clock(&mut self, process: &str, error: &str) {
        let variables = vec![
            ("LD_PRELOAD", self.faketime.display().to_string()),
            ("FAKETIME", error.to_owned()),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
        ];
        self.cluster.environments.insert(process.to_owned(), variables);
    }

    fn until_clock(&self, status: &str, remark: &str) {
        until(&format!("the clock to be {status}: {remark}"), || {
            let health = &self.cluster.ctl(&["clock"])["health"];
            health["status"] == status && health.to_string().contains(remark)
        });
    }

    /// Makes a change, and returns how far the last date in the history is ahead.
    fn days_ahead(&mut self) -> i64 {
        self.changes += 1;
        self.run(&["publish", "bob@vedette.test", "busy", "--note", &self.changes.to_string()]);
        let history = self.run(&["history", "bob@vedette.test"]);
        days_until(&history["changes"].as_array().and_then(|changes| changes.last()).expect("a change")["at"])
    }

    fn assert_whole(&self) {
        assert_eq!(self.run(&["presence", "alice@vedette.test"])["status"], "away");
        until("the token", || self.run(&["token"]).to_string().contains("crm"));
        until("the audit log", || self.run(&["audit"]).to_string().contains("crm"));
        until("the history", || self.cluster.export().concat().contains("on holiday"));
    }

    /// Repeats a command of `ctl` until it succeeds.
    fn run(&self, words: &[&str]) -> Value {
        let mut answer = Value::Null;
        until(&words.join(" "), || {
            answer = self.cluster.ctl(words);
            !answer.is_null()
        });
        answer
    }
}
