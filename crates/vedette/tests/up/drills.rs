//! One encrypted backup, which is checked and then restored in three ways: as a drill, under another secret, and over later data.

use std::net::{TcpListener, UdpSocket};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use test_kit::{Phone, Server, until_within};

use crate::VEDETTE;

/// A key pair for tests only.
const PUBLIC: &str = "age14l23nejgtfk6t78e4r83qdgp3m0q9ytlkqdggz9gd6un36vn3q9s36l7j3";
const PRIVATE: &str = "AGE-SECRET-KEY-1MKZESRDP4MCF5T5XD6EFS0XE77VD6YNM2VKUA200TJMTSZ8C5LTS8LW20D";
const ALICE: &str = "alice@vedette.test";

#[test]
fn a_copy_of_production_has_no_effect_outside_and_a_restore_names_what_it_undoes() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    back_up_production(folder);

    let report = run(folder, &["backup", "check", "backup", "--identity", "key"]);
    let report = report.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(report.contains("tokens 1 ") && report.contains("registrations 1 subscriptions 1"), "{report}");

    try_drill(folder);
    try_another_secret(folder);

    let report = restore(folder, "production", &["--replace"]);
    assert!(report.contains("Revoked, and valid again: the token kiosk"), "{report}");
    assert!(report.contains("Erased, and back again: bob@vedette.test"), "{report}");
    assert!(report.contains("Suspension undone: the tenant acme"), "{report}");
    assert!(!report.contains(ALICE), "{report}");
}

#[test]
fn a_drill_or_a_restore_without_a_source_of_accounts_has_the_real_people_and_no_demo_accounts() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    let has_dora = |server: &Server| done(server, &["--json", "people", "search", "dora"]).contains("dora@");
    std::fs::write(path("accounts.csv"), "user,password,domain\ndora,secret,vedette.test\n").unwrap();
    let production = VEDETTE.up(&["--managers", "1", "--accounts", &path("accounts.csv")]);
    until("the person", || has_dora(&production));
    done(&production, &["backup", &path("backup")]);
    run(folder.path(), &["restore", "backup", "--drill", "--data", "drill/manager-1"]);
    std::fs::write(path("manager.toml"), "[tls]\ncert = 'tls.crt'\nkey = 'tls.key'\nca = 'ca.crt'\n")
        .unwrap();

    let drill = VEDETTE.up(&["--managers", "1", "--data", &path("drill"), "--config", &path("manager.toml")]);

    assert_eq!(Phone::new("bob", drill.sip).register(3600).status(), Some(403));
    assert!(has_dora(&drill));

    drop((production, drill));
    // The package starts a demo before the operator restores.
    drop(VEDETTE.up(&["--managers", "1", "--data", &path("former-demo")]));
    for name in ["new", "former-demo"] {
        run(folder.path(), &["restore", "backup", "--replace", "--data", &format!("{name}/manager-1")]);

        let restored =
            VEDETTE.up(&["--managers", "1", "--data", &path(name), "--domain", "empty.test,vedette.test"]);

        assert_eq!(Phone::new("bob", restored.sip).register(3600).status(), Some(403), "{name}");
        assert!(has_dora(&restored), "{name}");
        assert!(!done(&restored, &["--json", "people", "search", "admin"]).contains("admin@"), "{name}");
    }
}

/// Revokes a token, suspends a tenant and erases a person after the backup.
fn back_up_production(folder: &Path) {
    std::fs::write(folder.join("key"), PRIVATE).unwrap();
    let production = VEDETTE.up(&["--managers", "1", "--data", folder.join("production").to_str().unwrap()]);
    let mut bob = Phone::new("bob", production.sip);
    assert_eq!(bob.register(3600).status(), Some(200));
    bob.subscribe("alice");
    bob.notified();
    done(&production, &["publish", ALICE, "away", "--note", "backed up"]);
    done(&production, &["tenant", "set", "acme", "--domains", "acme.test"]);
    change_until(&production, &["token", "add", "kiosk", "--role", "operator"], &["token"], |list| {
        list.contains("kiosk")
    });

    let report = done(
        &production,
        &["backup", folder.join("backup").to_str().unwrap(), "--recipient", PUBLIC, "--check"],
    );

    assert!(report.contains("encrypted") && report.contains("it is complete"), "{report}");
    change_until(&production, &["token", "revoke", "kiosk"], &["token"], |list| !list.contains("kiosk"));
    done(&production, &["tenant", "suspend", "acme"]);
    let erase = ["people", "erase", "bob@vedette.test", "--yes"];
    change_until(&production, &erase, &["--json", "people", "search", "bob"], |list| {
        !list.contains("bob@vedette.test")
    });
}

fn try_drill(folder: &Path) {
    restore(folder, "drill", &["--drill"]);
    // This upstream never answers, so the tester's REGISTER succeeds only if it is not relayed.
    let pbx = UdpSocket::bind("127.0.0.1:0").unwrap();
    let upstream = format!("sip:{}", pbx.local_addr().unwrap());
    let (drill, webhook) = start_with_webhook(folder, "drill", &["--upstream", &upstream]);

    assert!(done(&drill, &["--json", "sources", ALICE]).contains("backed up"));
    assert!(!done(&drill, &["watchers", ALICE]).contains("bob"));
    let mut tester = Phone::new("bob", drill.sip);
    assert_eq!(tester.bindings(), [""; 0]);
    tester.subscribe("alice");
    done(&drill, &["publish", ALICE, "busy", "--note", "rehearsed"]);
    tester.notified_of("rehearsed");

    until("the refusal", || {
        drill.try_ctl(&["hold", "release"]).is_err_and(|error| error.contains("never released"))
    });
    pbx.set_nonblocking(true).unwrap();
    assert!(pbx.recv(&mut [0; 16]).is_err(), "the upstream got a request");
    assert!(webhook.accept().is_err());
}

fn try_another_secret(folder: &Path) {
    assert!(restore(folder, "spare", &[]).contains("vedette ctl hold release"));
    let (spare, webhook) = start_with_webhook(folder, "spare", &[]);
    done(&spare, &["publish", ALICE, "busy"]);
    assert!(done(&spare, &["--json", "connectors"]).contains("another secret"));
    assert!(webhook.accept().is_err());

    done(&spare, &["hold", "release"]);

    until("the webhook", || webhook.accept().is_ok());
}

fn restore(folder: &Path, name: &str, flags: &[&str]) -> String {
    let data = format!("{name}/manager-1");
    run(folder, &[&["restore", "backup", "--identity", "key", "--data", &data], flags].concat())
}

/// Starts a restored folder, for which `vedette up` draws a new secret.
fn start_with_webhook(folder: &Path, name: &str, flags: &[&str]) -> (Server, TcpListener) {
    let webhook = TcpListener::bind(test_kit::free_address()).unwrap();
    webhook.set_nonblocking(true).unwrap();
    let address = webhook.local_addr().unwrap();
    let config = folder.join("vedette.toml");
    std::fs::write(
        &config,
        format!("[manager]\nconnector_networks = ['127.0.0.1/32']\n[[manager.connectors]]\nname = 'crm'\nkind = 'http'\nurl = 'http://{address}/'\n"),
    )
    .unwrap();
    let data = folder.join(name);
    let paths = ["--config", config.to_str().unwrap(), "--data", data.to_str().unwrap()];
    (VEDETTE.up(&[flags, &["--managers", "1", "--auth", "directory"], &paths].concat()), webhook)
}

/// Repeats a change until a list shows it, because the repetition of a change that has timed out may be refused.
fn change_until(server: &Server, change: &[&str], list: &[&str], shows: impl Fn(&str) -> bool) {
    until(&change.join(" "), || server.try_ctl(change).is_ok() || shows(&done(server, list)));
}

/// Repeats a command until it succeeds, and returns its output.
fn done(server: &Server, words: &[&str]) -> String {
    let mut output = None;
    until(&words.join(" "), || {
        output = server.try_ctl(words).inspect_err(|error| eprint!("{error}")).ok();
        output.is_some()
    });
    output.unwrap()
}

fn run(folder: &Path, words: &[&str]) -> String {
    output_of(VEDETTE.command().current_dir(folder).args(words)).unwrap()
}

fn output_of(command: &mut Command) -> Result<String, String> {
    let output = command.output().unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
}

fn until(what: &str, is_done: impl FnMut() -> bool) {
    until_within(Duration::from_secs(120), what, is_done);
}
