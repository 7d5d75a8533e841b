//! What people type into `vedette ctl` is understood or refused, with the help of the accounts.

use crate::VEDETTE;

const ALICE: &str = "alice@vedette.test";

#[test]
fn a_typed_value_works_or_gets_a_message_with_its_cause() {
    let folder = tempfile::tempdir().unwrap();
    let accounts = folder.path().join("accounts.toml");
    let account = |user| format!("[[account]]\nuri = \"sip:{user}@vedette.test\"\npassword = \"pw\"\n");
    std::fs::write(&accounts, ["alice", "bob", "anna.li"].map(account).concat()).unwrap();
    let server = VEDETTE.up(&["--managers", "1", "--accounts", accounts.to_str().unwrap()]);
    let errors = |args: &[&str]| {
        let mut command = VEDETTE.command();
        command.args(["ctl", "--api", &format!("http://{}", server.http)]).args(args);
        let output = command.env("XDG_RUNTIME_DIR", server.folder.path()).output().unwrap();
        (output.status.success(), String::from_utf8(output.stderr).unwrap())
    };

    let rules = server.ctl(&["--json", "policy", ALICE, "block", "bob,anna.li"]);
    assert!(
        rules.contains("\"sip:bob@vedette.test\"") && rules.contains("\"sip:anna.li@vedette.test\""),
        "{rules}"
    );
    for (args, succeeds, message) in [
        (&["policy", ALICE, "block", "partner.solutions"][..], false, "*@partner.solutions"),
        (&["policy", ALICE, "allow", "bob", "--until", "03/01/2027"], false, "2027-03-01"),
        (&["list", "team@vedette.test", "Name,bob"], false, "\"Name\" is not the name of an account"),
        (&["policy", ALICE, "allow", "*", "--except", "bob", "anna.li"], false, "--except bob,anna.li"),
        (&["list", "team@vedette.test", "bbo@vedette.test"], true, "no account sip:bbo@vedette.test"),
        (&["history", "vedete.test"], false, "\"vedete.test\" is not served"),
        (&["history", "alcie@vedette.test", "--format", "csv"], true, "has no recorded changes"),
        (&["history", "vedette.test", "--limit", "2"], false, "--limit needs"),
        (&["list", "team@vedette.test", "bob@vedette.tset"], true, "vedette.tset is another domain"),
        (&["publish", "alcie@vedette.test", "away"], true, "no account sip:alcie@vedette.test"),
    ] {
        let (is_success, errors) = errors(args);

        assert!(is_success == succeeds && errors.contains(message), "{args:?}: {errors}");
    }
    assert_eq!(server.ctl(&["--json", "policy", ALICE]), rules, "a refused rule changes no other rule");
    assert_eq!(errors(&["publish", ALICE, "away", "--expires", "1h"]), (true, String::new()));

    assert_eq!(errors(&["policy", ALICE, "block", "*@partner.test"]), (true, String::new()));
    let calls = folder.path().join("calls.json");
    std::fs::write(&calls, r#"{"ring_through": "Bob@vedette.test, +43, *@vedette.tset"}"#).unwrap();
    for (args, warning) in [
        (&["policy", ALICE, "block", "Bob"][..], "no account sip:Bob@vedette.test"),
        (&["policy", "Alice@vedette.test", "block", "bob"], "no account sip:Alice@vedette.test"),
        (&["policy", ALICE, "block", "*@other.test", "--until", "2020-01-01"], "ended already"),
        (&["policy", ALICE, "block", "*@vedete.test"], "vedete.test is another domain"),
        (&["policy", ALICE, "block", "bob", "--except", "bob"], "leave no watcher"),
        (&["policy", ALICE, "block", "bob@vedette"], "vedette is another domain"),
        (&["policy", ALICE, "block", "team"], "sip:team@vedette.test is a list"),
        (&["policy", ALICE, "allow", "*"], "outweighs for_all_at_partner.test"),
        (&["policy", ALICE, "block", "*@third.test"], "still gets `allow` by the rule for_all"),
        (&["policy", ALICE, "block", "*", "--from", "2999-01-01"], "replaces the earlier `allow`"),
        (&["calls", ALICE, "--set", calls.to_str().unwrap()], "no account sip:Bob@vedette.test"),
        (&["calls", ALICE, "--set", calls.to_str().unwrap()], "vedette.tset is another domain"),
    ] {
        let (is_success, errors) = errors(args);

        assert!(is_success && errors.contains(warning), "{args:?}: {errors}");
    }
}

#[test]
fn a_block_holds_outside_the_time_for_which_the_watcher_is_allowed() {
    let server = VEDETTE.up(&["--managers", "1"]);
    let handling = || server.ctl(&["explain", "bob@vedette.test", ALICE]);
    server.ctl(&["policy", ALICE, "block", "bob", "carol"]);

    for later in ["allow", "block"] {
        server.ctl(&["policy", ALICE, later, "bob", "--from", "2999-01-04", "--until", "2999-01-08"]);
        assert!(handling().contains("block, because"), "{}", handling());
    }

    server.ctl(&["policy", ALICE, "allow", "bob", "--until", "2999-01-08"]);
    assert!(handling().contains("allow, because"), "{}", handling());
    server.ctl(&["policy", ALICE, "block", "bob", "--until", "2998-01-01"]);
    assert!(handling().contains("block, because"), "{}", handling());
    assert!(server.ctl(&["policy", ALICE, "remove", "bob", "carol"]).contains("has no rules"));
}

#[test]
fn an_exception_names_a_user_by_any_address() {
    let server = VEDETTE.up(&["--managers", "1", "--auth", "directory"]);
    server.ctl(&["people", "add", "bob", "--addresses", "902"]);

    server.ctl(&["policy", ALICE, "block", "901..905,carol", "--except", "bob"]);

    let is_blocked = |watcher| server.ctl(&["explain", watcher, ALICE]).contains("block, because");
    assert_eq!(["bob@vedette.test", "carol@vedette.test"].map(is_blocked), [false, true]);
}

#[test]
fn the_number_of_a_colleague_calls_as_a_user_of_the_domain() {
    let server = VEDETTE.up(&["--managers", "1", "--auth", "directory"]);
    let rules = server.folder.path().join("calls.json");
    std::fs::write(
        &rules,
        r#"{"ring_through": "*@vedette.test", "forward": {"default": {"always": "903"}}}"#,
    )
    .unwrap();
    server.ctl(&["calls", ALICE, "--set", rules.to_str().unwrap()]);
    let password = server.folder.path().join("people.csv");
    std::fs::write(&password, "extension,password\n901,a-long-password\n").unwrap();
    server.ctl(&["people", "import", password.to_str().unwrap()]);

    let is_forwarded = |caller| server.ctl(&["calls", ALICE, "--from", caller]).contains("is forwarded");

    assert_eq!(["901", "902"].map(is_forwarded), [false, true]);
}

#[test]
fn a_history_without_a_range_says_when_it_leaves_changes_out() {
    let server = VEDETTE.up(&["--managers", "1"]);
    let publish =
        |note: u32| server.ctl(&["publish", "900@vedette.test", "away", "--note", &note.to_string()]);
    let rows = || {
        let answer = server.get("/v1/history/900@vedette.test?format=csv");
        (
            answer.contains("vedette-warning: these are the latest 32"),
            answer.lines().filter(|row| row.contains(",away,")).count(),
        )
    };
    (0..32).for_each(|note| drop(publish(note)));
    assert_eq!(rows(), (false, 32));

    publish(32);

    assert_eq!(rows(), (true, 32));
}

#[test]
fn publish_names_the_resulting_status_if_another_source_outranks_it() {
    let server = VEDETTE.up(&["--managers", "1"]);
    let remark_of = |source: &str, status: &str| {
        let output =
            server.ctl_command().args(["publish", ALICE, status, "--source", source]).output().unwrap();
        String::from_utf8(output.stderr).unwrap()
    };

    assert_eq!(remark_of("crm", "on-the-phone"), "");
    assert!(remark_of("desk", "away").contains("the resulting status is on-the-phone"));
}

#[test]
fn explain_recommends_the_event_of_blf_keys_only_for_another_event() {
    let server = VEDETTE.up(&["--managers", "1"]);
    let recommends =
        |event| server.ctl(&["explain", "bob", ALICE, "--event", event]).contains("--event dialog");

    assert!(recommends("presence"));
    assert!(!recommends("dialog"));
}

#[test]
fn a_rule_about_own_calls_and_another_rule_about_the_same_users_do_not_replace_each_other() {
    let server = VEDETTE.up(&["--managers", "1"]);
    let policy = |line: &str| {
        let words = ["policy", "vedette.test"].into_iter().chain(line.split(' '));
        let rules = server.ctl(&words.collect::<Vec<_>>());
        (rules.contains("confirm"), rules.contains("own-calls"))
    };

    assert_eq!(policy("confirm *"), (true, false));
    assert_eq!(policy("allow * --shows own-calls"), (true, true));
    assert_eq!(policy("remove *"), (false, true));
    assert_eq!(policy("confirm *"), (true, true));
    assert_eq!(policy("remove * --shows own-calls"), (true, false));
}
