//! All acknowledged state survives kill -9 of the whole process.

use std::io::{BufRead, BufReader};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Command, Stdio};

use test_kit::{Phone, Server, pidf, tag};

use crate::VEDETTE;

#[test]
fn entity_tags_dialogs_and_bindings_survive_kill_9() {
    let data = tempfile::tempdir().expect("a folder");
    let server = VEDETTE.up(&["--data", data.path().to_str().expect("a plain path")]);
    let sip = server.sip;
    let http = server.http;
    let mut alice = Phone::new("alice", sip);
    let mut bob = Phone::new("bob", sip);
    let (_, dialog) = bob.subscribe("alice");
    bob.notified();
    let first = tag(&alice.publish("", 600, &pidf("alice", "open", "before")));
    bob.notified_of("before");
    assert_eq!(alice.register(600).status(), Some(200));
    assert_eq!(alice.bindings().len(), 1);
    let address = bob.address();
    let cseq = bob.cseq();
    drop(bob);

    server.kill();
    let _server = VEDETTE.up_at(sip, http, &["--data", data.path().to_str().expect("a plain path")]);

    let mut bob = Phone::at(address, "bob", sip).with_cseq(cseq);
    // A server that reports to be ready serves at once.
    alice.stop_repeating();
    let second = tag(&alice.publish(&first, 600, &pidf("alice", "open", "after")));
    let notify = bob.notified_of("after");
    assert_ne!(first, second);
    let bindings = alice.bindings();
    assert!(bindings.len() == 1 && bindings[0].contains(&alice.address().to_string()), "{bindings:?}");
    assert_eq!(bob.refresh(&dialog, 600).status(), Some(200));
    let later = bob.notified();
    let number = |message: &sip::Message| message.cseq().expect("a NOTIFY has a CSeq").number;
    assert!(number(&later) > number(&notify));
}

#[test]
fn an_index_that_sled_has_not_finished_is_no_damage() {
    let data = tempfile::tempdir().unwrap();
    let server = one_manager(data.path());
    server.ctl(&["publish", "bob@vedette.test", "away"]);
    server.kill();

    std::fs::write(data.path().join("manager-1/log/snap.7000000000000000.generating"), "").unwrap();

    assert!(one_manager(data.path()).ctl(&["presence", "bob@vedette.test"]).contains("away"));
}

#[test]
#[ignore = "starts about 200 servers"]
fn a_manager_that_is_killed_at_any_write_of_a_start_starts_again_with_its_data() {
    let tools = tempfile::tempdir().unwrap();
    let used = tempfile::tempdir().unwrap();
    let library = tools.path().join("kill_at_write.so");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/up/kill_at_write.c");
    let compiled = Command::new("cc").args(["-shared", "-fPIC", source, "-ldl", "-o"]).arg(&library).status();
    assert!(compiled.unwrap().success());

    for write in 1.. {
        let new = tempfile::tempdir().unwrap();
        if !is_killed_at(write, &library, new.path()) {
            assert!(write > 10, "the library does not see the writes");
            break;
        }
        println!("the first start was killed at write {write}");
        one_manager(new.path()).ctl(&["publish", "bob@vedette.test", "away"]);
        assert!(!new.path().join("manager-1/quarantine-1").exists(), "no damage");
    }

    one_manager(used.path()).ctl(&["publish", "bob@vedette.test", "away"]);
    for write in 1.. {
        // Each round has a copy, because sled writes its index only at the first start after a change.
        let copy = tempfile::tempdir().unwrap();
        let copied = Command::new("cp").arg("-a").arg(used.path().join(".")).arg(copy.path()).status();
        assert!(copied.unwrap().success());
        if !is_killed_at(write, &library, copy.path()) {
            break;
        }
        println!("the second start was killed at write {write}");
        assert!(one_manager(copy.path()).ctl(&["presence", "bob@vedette.test"]).contains("away"));
    }
}

/// Starts a server as the package does. A manager that has no other manager cannot get its data again.
fn one_manager(data: &Path) -> Server {
    VEDETTE.up(&["--managers", "1", "--data", data.to_str().unwrap()])
}

/// Starts a server that is killed before its write with this number. Returns false if the server gets ready with fewer writes.
fn is_killed_at(write: u32, library: &Path, data: &Path) -> bool {
    let runtime = tempfile::tempdir().unwrap();
    let mut process = VEDETTE
        .command()
        .args(["up", "--managers", "1", "--sip", "127.0.0.1:0", "--http", "127.0.0.1:0", "--data"])
        .arg(data)
        .envs([("LD_PRELOAD", library), ("XDG_RUNTIME_DIR", runtime.path())])
        .env("KILL_AT_WRITE", write.to_string())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(process.stdout.take().unwrap()).lines();
    let is_ready = lines.any(|line| line.unwrap().contains("Vedette is ready"));
    if is_ready {
        process.kill().unwrap();
    }
    assert_eq!(process.wait().unwrap().signal(), Some(9), "the start has failed before write {write}");
    !is_ready
}
