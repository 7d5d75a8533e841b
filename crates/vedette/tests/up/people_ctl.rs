//! The directory of people, kept with `vedette ctl`.

use std::io::Write;
use std::process::{Output, Stdio};

use serde_json::Value;
use test_kit::Server;

use crate::VEDETTE;

const STAFF: &str = "Number,FirstName,LastName,Department,Role,VMEnable\n910,Zoë,Quandt,Legal,admin,1\n911,Yan,Xu,Legal,users,1\n";

#[test]
fn people_are_imported_found_by_name_and_erased() {
    let server = VEDETTE.up(&["--managers", "1"]);

    let refused = run(&server, &["people", "import", "-"], &format!("{STAFF}912,One,Cell,Too,Many,1,1\n"));
    assert_eq!(refused.status.code(), Some(1));
    assert!(text(&refused.stdout).contains("line 4: this row has 7 cells"), "{refused:?}");
    assert!(text(&run(&server, &["people", "import", "-", "--preview"], STAFF).stdout).contains("2 to add"));
    for (flag, needs_confirm) in [("--hide-missing", true), ("--complete", false)] {
        let preview = text(&run(&server, &["people", "import", "-", "--preview", flag], STAFF).stdout);
        assert_eq!(preview.ends_with("with --confirm to store them\n"), needs_confirm, "{preview}");
    }
    assert_eq!(server.ctl(&["people", "search", "quandt"]), "no people\n");
    assert_eq!(
        text(&run(&server, &["people", "import", "-"], STAFF).stdout),
        "2 added, 0 changed, 0 unchanged\n"
    );

    let zoe = json(&server.ctl(&["people", "show", "Zoë Quandt", "--json"]));
    assert_eq!([&zoe["address"], &zoe["role"]], ["910@vedette.test", "user"]);
    server.ctl(&["publish", "Zoë Quandt", "away", "--note", "At court"]);
    assert!(server.ctl(&["people", "export", "910"]).contains("At court"));
    let again = run(&server, &["people", "import", "-"], &server.ctl(&["people", "export"]));
    assert!(text(&again.stdout).starts_with("0 added, 0 changed"), "{again:?}");

    let misspelt = json(&text(&run(&server, &["presence", "Quandd", "--json"], "").stderr));
    assert!(
        misspelt["status"] == 404 && misspelt["hint"].to_string().contains("did you mean 910@"),
        "{misspelt}"
    );

    assert_eq!(
        run(&server, &["people", "erase", "910"], "y\n").status.code(),
        Some(2),
        "no terminal, no --yes"
    );
    assert_eq!(server.ctl(&["people", "erase", "910", "--yes"]), "erased 910@vedette.test\n");
    assert!(!server.ctl(&["presence", "910@vedette.test"]).contains("At court"));
}

#[test]
fn a_repeated_erasure_spares_the_colleague_who_has_got_the_number() {
    let server = VEDETTE.up(&["--managers", "1", "--auth", "directory"]);
    let ctl = |line: &str| run(&server, &line.split(' ').collect::<Vec<_>>(), "");
    for line in
        ["people add 903", "people add 904", "people erase 904 --yes", "people set 903 --addresses 904"]
    {
        assert!(ctl(line).status.success(), "{line}");
    }

    for number in ["904", "904@vedette.test"] {
        let refusal = text(&ctl(&format!("people erase {number} --yes")).stderr);

        assert!(refusal.contains("is an alias of 903@vedette.test"), "{refusal}");
    }
    assert!(ctl("people show 903").status.success());
}

#[test]
fn a_number_that_billing_gives_to_another_account_names_nobody_in_the_directory() {
    let folder = tempfile::tempdir().unwrap();
    let [accounts, config] =
        ["accounts.toml", "sip.toml"].map(|name| folder.path().join(name).to_str().unwrap().to_owned());
    let account =
        |user, more| format!("[[account]]\nuri = \"sip:{user}@vedette.test\"\npassword = \"pw\"\n{more}\n");
    let numbers = r#"addresses = ["sip:101@vedette.test", "sip:102@vedette.test"]"#;
    std::fs::write(&accounts, account("anna", "") + &account("bob", numbers)).unwrap();
    std::fs::write(&config, "[manager]\npeople_from_accounts = false\n").unwrap();
    let server = VEDETTE.up(&["--managers", "1", "--accounts", &accounts, "--config", &config]);

    let imported =
        run(&server, &["people", "import", "-"], "user,addresses,name\nanna,101,Anna Berg\n102,,Other Guy\n");

    let report = text(&[imported.stdout, imported.stderr].concat());
    assert!(report.contains("1 added") && report.contains("an alias of the account bob@"), "{report}");
    let preview =
        run(&server, &["people", "import", "-", "--preview"], "user,password\ndora,a-long-secret\n");
    assert!(text(&preview.stderr).contains("of the file are left out"), "{preview:?}");
    for line in [
        "people invite 101@vedette.test",
        "token add phone --role user --scope 101@vedette.test",
        "people set 101@vedette.test --role reception",
        "calls 101",
    ] {
        let refusal = text(&run(&server, &line.split(' ').collect::<Vec<_>>(), "").stderr);
        assert!(refusal.contains("to another account in billing"), "{line}: {refusal}");
    }
    server.ctl(&["people", "add", "bob"]);
    assert!(server.ctl(&["people", "invite", "102@vedette.test", "--json"]).contains("bob@vedette.test"));
}

#[test]
fn a_forward_that_was_forbidden_later_hides_no_other_one() {
    let server = VEDETTE.up(&["--managers", "1"]);
    let is_warned = |second: &str| {
        let rules = format!(
            r#"{{"forward": {{"default": {{"always": [{{"to": "+4930123"}}, {{"to": "{second}"}}]}}}}}}"#
        );
        let set = run(&server, &["calls", "alice@vedette.test", "--set", "-"], &rules);
        assert!(set.status.success(), "{set:?}");
        text(&[set.stdout, set.stderr].concat()).contains("follows one without hours")
    };
    assert!(is_warned("102"));

    server.ctl(&["tenant", "set", "vedette.test", "--forbidden-targets", "+*"]);

    assert!(!is_warned("103"));
    let shown = run(&server, &["calls", "alice@vedette.test"], "");
    assert!(text(&shown.stderr).contains("does not allow forwards to +4930123"), "{shown:?}");
}

#[test]
fn a_person_cannot_take_the_address_of_a_list_and_an_erasure_spares_it() {
    let server = VEDETTE.up(&["--managers", "1", "--auth", "directory"]);
    server.ctl(&["list", "600@vedette.test", "alice@vedette.test"]);

    for (line, input) in [
        ("people add 600", ""),
        ("people add 903 --addresses 600", ""),
        ("people import -", "extension\n600\n"),
        ("people erase 600 --yes", ""),
    ] {
        let refusal = text(&run(&server, &line.split(' ').collect::<Vec<_>>(), input).stderr);

        assert!(refusal.contains("600@vedette.test is") && refusal.contains("list"), "{line}: {refusal}");
    }
}

#[test]
fn the_erasure_and_the_export_of_a_mistyped_address_have_a_warning() {
    let server = VEDETTE.up(&["--managers", "1", "--auth", "directory"]);
    server.ctl(&["people", "add", "anna"]);
    let is_warned = |line: &str| {
        let done = run(&server, &line.split(' ').collect::<Vec<_>>(), "");
        assert!(done.status.success(), "{done:?}");
        text(&done.stderr).contains("no person and no account")
    };

    for (address, expected) in [("Anna@vedette.test", true), ("anna@vedette.test", false)] {
        let lines = [format!("people export {address}"), format!("people erase {address} --yes")];

        assert_eq!(lines.map(|line| is_warned(&line)), [expected; 2], "{address}");
    }
    assert_eq!(server.ctl(&["audit", "--json"]).matches("\"person erased\"").count(), 1);
}

#[test]
fn a_token_works_until_it_is_revoked_and_the_audit_log_names_it() {
    let server = VEDETTE.up(&["--managers", "1"]);
    server.ctl(&["tenant", "set", "acme", "--domains", "acme.test"]);
    let token = server.ctl(&["token", "add", "helpdesk", "--role", "administrator", "--scope", "acme"]);
    let add = |user| run(&server, &["--token-file", "-", "people", "add", user], &token);

    assert!(text(&add("anna").stdout).contains("anna@acme.test"));
    server.ctl(&["token", "revoke", "helpdesk"]);

    assert!(text(&add("bert").stderr).contains("(401)"));
    let audit = json(&server.ctl(&["audit", "anna@acme.test", "--json"]));
    assert_eq!([&audit["entries"][0]["who"], &audit["entries"][0]["door"]], ["token helpdesk", "ctl"]);
    assert!(text(&run(&server, &["tenant", "show", "acem"], "").stderr).contains("did you mean acme?"));
}

#[test]
fn the_audit_log_tells_the_removal_of_a_replaced_status_from_that_of_the_present_one() {
    let server = VEDETTE.up(&["--managers", "1"]);
    server.ctl(&["publish", "alice", "away", "--source", "portal"]);
    server.ctl(&["publish", "alice", "busy"]);

    server.ctl(&["publish", "alice", "--remove", "--source", "portal"]);
    server.ctl(&["publish", "alice", "--remove"]);

    let audit = json(&server.ctl(&["audit", "alice@vedette.test", "--json"]));
    let whats = [0, 1, 2].map(|place| &audit["entries"][place]["what"]);
    assert_eq!(whats, ["status removed", "replaced status removed", "status set"]);
}

#[test]
fn a_reception_and_a_screen_see_the_statuses_of_their_tenant_only() {
    let server = VEDETTE.up(&["--managers", "1"]);
    server.ctl(&["tenant", "add", "acme", "--domains", "acme.test"]);
    for user in ["anna@acme.test", "alice@vedette.test"] {
        server.ctl(&["publish", user, "away", "--note", "At court"]);
    }

    for (role, flags) in [("reception", &[][..]), ("screen", &["--notes"][..])] {
        let token =
            server.ctl(&[&["token", "add", role, "--role", role, "--scope", "acme"][..], flags].concat());
        let sees = |user| {
            text(&run(&server, &["--token-file", "-", "presence", user], &token).stdout).contains("At court")
        };

        assert_eq!([sees("anna@acme.test"), sees("alice@vedette.test")], [true, false], "{role}");
    }
}

#[test]
fn the_next_tenant_of_a_domain_gets_nothing_of_the_former_one() {
    let server = VEDETTE.up(&["--managers", "1"]);
    let ctl = |line: &str| server.ctl(&line.split(' ').collect::<Vec<_>>());
    ctl("tenant add old --domains used.test");
    ctl("list team@used.test anna@used.test");
    ctl("policy @used.test block anna@used.test");
    ctl("publish anna@used.test away");

    let refusal = text(&run(&server, &["tenant", "remove", "old"], "").stderr);
    for thing in ["default rules", "team@used.test", "anna@used.test"] {
        assert!(refusal.contains(thing), "{refusal}");
    }
    ctl("policy @used.test remove anna@used.test");
    ctl("list team@used.test --remove");
    ctl("people erase anna@used.test --yes");
    ctl("tenant remove old");
    ctl("tenant add new --domains used.test");

    let token = ctl("token add desk --role administrator --scope new");
    let audit = json(&text(&run(&server, &["--token-file", "-", "audit", "--json"], &token).stdout));
    let entries: Vec<_> = audit["entries"].as_array().unwrap().iter().map(|entry| &entry["whom"]).collect();
    assert_eq!(entries, ["desk", "new"]);
    assert!(ctl("audit").contains("team@used.test"), "operators read all entries");
}

#[test]
fn a_calendar_is_set_from_a_file_shown_and_removed() {
    let server = VEDETTE.up(&["--managers", "1"]);

    let set = run(
        &server,
        &["calendar", "set", "alice", "-", "--do-not-disturb"],
        "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nEND:VCALENDAR\r\n",
    );

    assert!(set.status.success(), "{set:?}");
    let shown = server.ctl(&["calendar", "show", "alice"]);
    assert!(shown.contains("do not disturb") && shown.contains("health         ok"), "{shown}");
    assert!(shown.contains("at present     no meeting"), "{shown}");
    server.ctl(&["calendar", "remove", "alice"]);
    assert!(text(&run(&server, &["calendar", "show", "alice"], "").stderr).contains("has no calendar"));
}

#[test]
fn a_removal_of_nothing_and_a_date_that_is_a_position_are_reported() {
    let server = VEDETTE.up(&["--managers", "1"]);
    server.ctl(&["publish", "alice", "away", "--source", "Calendar"]);

    for (line, expected) in [
        ("publish alice --remove --source calendar", "had no source \"calendar\"; did you mean Calendar?"),
        ("list nolist --remove", "nolist@vedette.test had no entries"),
        ("history alcie@vedette.test --delete", "had no recorded changes"),
        ("history alice --from 24.12", "24.12 is read as a log position"),
    ] {
        let output = run(&server, &line.split(' ').collect::<Vec<_>>(), "");

        assert!(output.status.success() && text(&output.stderr).contains(expected), "{line}: {output:?}");
    }
    assert_eq!(text(&run(&server, &["publish", "alice", "--remove", "--source", "Calendar"], "").stderr), "");
}

#[test]
fn wrong_usage_is_json_too() {
    let output = VEDETTE.command().args(["ctl", "--json", "poeple"]).output().unwrap();

    let error = json(&text(&output.stderr));
    assert!(
        error["exit_code"] == 2 && error["error"].to_string().contains("did you mean 'people'?"),
        "{error}"
    );
}

/// Runs `vedette ctl` with this standard input.
fn run(server: &Server, args: &[&str], input: &str) -> Output {
    let mut command = server.ctl_command();
    command.args(args);
    let mut process =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // The command may end without reading.
    let _ = process.stdin.take().unwrap().write_all(input.as_bytes());
    process.wait_with_output().unwrap()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|error| panic!("{error}: {text}"))
}
