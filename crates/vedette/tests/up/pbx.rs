//! A PBX that comes through the API, with three managers and several groups.

use serde_json::{Value, json};
use tempfile::TempDir;
use test_kit::{Asterisk, Server, http, until};

use crate::VEDETTE;

const OPERATOR: &str = "the-token-of-the-operator";
const TENANT: &str = "the-token-of-the-tenant";
const ALICE: &str = "the-token-of-alice";
const PBX: &str = "/v1/pbxs/vedette.test";

#[test]
fn states_and_lamps_follow_the_pbx_until_it_is_lost_also_after_a_restart() {
    let (folder, asterisk) = (tempfile::tempdir().unwrap(), Asterisk::start());
    let server = start(&folder, "[\"127.0.0.1\"]");
    set_pbx(&server, &asterisk);
    let lamp = || asterisk.state().devices.get("Custom:DND201").cloned().unwrap_or_default();

    asterisk.state().set_device("PJSIP/201", "NOT_INUSE");
    until_status(&server, "available");
    ctl_as_operator(&server, &["publish", "alice@vedette.test", "donotdisturb"]);
    until("the lamp is lit", || lamp() == "INUSE");
    server.kill();
    let server = start(&folder, "[\"127.0.0.1\"]");
    ctl_as_operator(&server, &["publish", "alice@vedette.test", "--remove"]);
    until("the lamp is dark", || lamp() == "UNAVAILABLE");
    until_status(&server, "available");

    asterisk.state().set_device("Custom:DND201", "BUSY");
    until_status(&server, "donotdisturb");
    let work = || {
        serde_json::from_str::<Value>(&send(&server, OPERATOR, "GET", "/v1/status", "").1).unwrap()["work"]
            .take()
    };
    let of_pbx = || {
        work()
            .as_array()
            .into_iter()
            .flatten()
            .find(|work| work["kind"] == "pbx")
            .map_or(Value::Null, |work| work["health"].clone())
    };
    until("the status shows the link", || of_pbx()["status"] == "ok");
    asterisk.set_down();
    until_status(&server, "unreachable");
    until("the API shows the loss", || {
        send(&server, TENANT, "GET", PBX, "").1.contains(r#""status":"down""#)
    });
    let metric = r#"vedette_pbx_down{pbx="(tenants)",link="ami"} 3"#;
    until("a metric shows the loss", || send(&server, OPERATOR, "GET", "/metrics", "").1.contains(metric));
    assert!(ctl_as_operator(&server, &["status"]).contains("vedette.test, AMI: "));
    until("the status shows the loss", || {
        of_pbx()["status"] == "failing" && of_pbx()["last_success"].is_string()
    });
    assert!(of_pbx()["last_error"].is_string(), "{}", of_pbx());
    let for_guest = send(&server, "", "GET", "/v1/status", "").1;
    assert!(for_guest.contains("billing") && !for_guest.contains("pbx"), "{for_guest}");
    let value = |series: &str| {
        let metrics = send(&server, OPERATOR, "GET", "/metrics", "").1;
        metrics.lines().find_map(|line| line.strip_prefix(series)?.trim().parse::<f64>().ok()).expect(series)
    };
    assert!(value(r#"vedette_work_failing{kind="pbx",name="(tenants)"}"#) >= 1.0);
    assert_eq!(value(r#"vedette_work_failing{kind="billing",name=""}"#), 0.0);
    assert!(value(r#"vedette_work_last_success_timestamp_seconds{kind="pbx",name="(tenants)"}"#) > 1.7e9);
}

#[test]
fn each_dead_relayed_pbx_is_down_also_if_one_ping_cannot_name_all() {
    let folder = tempfile::tempdir().unwrap();
    let server = start(&folder, "[]");
    let silent = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let pbx =
        json!({ "server": silent.local_addr().unwrap().to_string(), "upstream": true, "kind": "other" });
    // With such long names, 40 domains exceed the header.
    let domain = |number: usize| format!("c{number}.{0}.{0}.{0}.test", "x".repeat(60));
    let store = |method: &str, path: String, body: &Value| {
        until(&path, || send(&server, OPERATOR, method, &path, &body.to_string()).0 == 200);
    };

    for number in 0..40 {
        store("PATCH", format!("/v1/tenants/c{number}"), &json!({ "domains": [domain(number)] }));
        store("PUT", format!("/v1/pbxs/{}", domain(number)), &pbx);
    }

    until("all PBXs are down", || ctl_as_operator(&server, &["pbx"]).starts_with("40 PBXs: 40 down."));
    assert!(ctl_as_operator(&server, &["pbx", &domain(39)]).contains("does not answer"));
    assert!(ctl_as_operator(&server, &["tenant"]).starts_with("41 tenants: 40 pbx_failing, 1 active."));
    assert_eq!(ctl_as_operator(&server, &["status"]).matches("40 PBXs: ").count(), 1);
}

#[test]
fn a_call_needs_the_right_and_is_started_once() {
    let (folder, asterisk) = (tempfile::tempdir().unwrap(), Asterisk::start());
    let server = start(&folder, "[\"127.0.0.1\"]");
    let call = |token, user: &str, to: &str| {
        start_call(&server, token, &format!("{user}@vedette.test"), &json!({ "to": to }))
    };
    let pick_up = || start_call(&server, ALICE, "201@vedette.test/pickup", &json!({ "of": 202 }));
    until("a leader answers", || call(ALICE, "alice", "202") == 409);
    set_pbx(&server, &asterisk);

    assert_eq!(
        [call(TENANT, "alice", "202"), call(ALICE, "202", "201"), call(ALICE, "alice", "0900")],
        [403; 3]
    );
    assert_eq!([call(ALICE, "alice", "202"), call(OPERATOR, "202", "201")], [202; 2]);
    assert_eq!(pick_up(), 202);
    let block = r#"{"watchers": ["alice@vedette.test"], "handling": "block"}"#;
    assert_eq!(send(&server, OPERATOR, "PUT", "/v1/rules/202@vedette.test/no", block).0 / 100, 2);
    assert_eq!(pick_up(), 403);
    asterisk.state().crashes_at_calls = true;
    assert_eq!(call(ALICE, "alice", "203"), 504);
    until("AMI is up again", || call(ALICE, "alice", "204") == 429);

    assert_eq!(
        asterisk.state().calls,
        ["PJSIP/201 202", "PJSIP/202 201", "PJSIP/201 **202", "PJSIP/201 203"]
    );
    until("the calls are audited", || {
        let (_, audit) = send(&server, TENANT, "GET", "/v1/audit?search=alice+202", "");
        audit.contains("call started") && audit.contains("call picked up")
    });
}

#[test]
fn a_tenants_pbx_is_not_reached_in_a_network_that_is_not_granted() {
    let (folder, asterisk) = (tempfile::tempdir().unwrap(), Asterisk::start());
    let server = start(&folder, "[]");
    let ami = |host: &str| {
        json!({ "ami": { "server": format!("{host}:{}", asterisk.address.port()), "user": "u", "password": "hunter2" } }).to_string()
    };

    let (status, refusal) = send(&server, TENANT, "PUT", PBX, &ami("127.0.0.1"));
    assert!(status == 400 && refusal.contains("pbx_networks"), "{refusal}");
    let (status, answer) = send(&server, TENANT, "PUT", PBX, &ami("localhost"));
    assert!(status == 200 && !answer.contains("hunter2"), "{answer}");

    until("the lookup is refused", || {
        send(&server, TENANT, "GET", PBX, "").1.contains("has no address that is public")
    });
    assert_eq!(send(&server, TENANT, "DELETE", PBX, "").0, 204);
    assert_eq!(send(&server, TENANT, "GET", PBX, "").0, 404);
}

fn start(folder: &TempDir, networks: &str) -> Server {
    let path = |name: &str| folder.path().join(name).to_str().expect("a plain path").to_owned();
    let settings = format!(
        "tenants = [{{ name = \"acme\", domains = [\"vedette.test\"], pbx_networks = {networks} }}]\n[manager]\ngroups = 3\n\
         [http]\ntoken = \"{OPERATOR}\"\n\
         tokens = [{{ token = \"{TENANT}\", tenant = \"acme\" }}, {{ token = \"{ALICE}\", user = \"sip:alice@vedette.test\" }}]\n"
    );
    let account = "[[account]]\nuri = \"sip:alice@vedette.test\"\npassword = \"pw\"\naddresses = [\"sip:201@vedette.test\"]\n\
        [[account]]\nuri = \"sip:202@vedette.test\"\npassword = \"pw\"\n";
    std::fs::write(path("vedette.toml"), settings)
        .and(std::fs::write(path("accounts.toml"), account))
        .unwrap();
    VEDETTE.up(&[
        "--config",
        &path("vedette.toml"),
        "--accounts",
        &path("accounts.toml"),
        "--data",
        &path("data"),
    ])
}

fn set_pbx(server: &Server, asterisk: &Asterisk) {
    let ami = json!({
        "server": asterisk.address.to_string(),
        "user": "vedette",
        "password": "pw",
        "lamps": { "device": "Custom:DND{user}" },
        "calls": { "context": "phones", "allowed": ["_2XX"], "pickup": "**", "per_minute": 3 },
    });
    assert_eq!(send(server, TENANT, "PUT", PBX, &json!({ "ami": ami }).to_string()).0, 200);
    until("AMI is up", || send(server, TENANT, "GET", PBX, "").1.contains(r#""status":"up""#));
}

/// Returns the status. Repeats the request after 503, with which no call is started: on a busy machine a lease can lapse.
fn start_call(server: &Server, token: &str, path: &str, body: &Value) -> u16 {
    let status = std::cell::Cell::new(0);
    until("a leader decides about the call", || {
        status.set(send(server, token, "POST", &format!("/v1/calls/{path}"), &body.to_string()).0);
        status.get() != 503
    });
    status.get()
}

fn until_status(server: &Server, status: &str) {
    let state = || send(server, ALICE, "GET", "/v1/presence/alice@vedette.test", "").1;
    until(status, || serde_json::from_str::<Value>(&state()).is_ok_and(|state| state["status"] == status));
}

/// Returns the status and the body.
pub fn send(server: &Server, token: &str, method: &str, path: &str, body: &str) -> (u16, String) {
    let authorization = if token.is_empty() { String::new() } else { http::bearer(token) };
    let response = http::send(server.http, method, path, &authorization, body);
    (response.status(), response.body)
}

fn ctl_as_operator(server: &Server, args: &[&str]) -> String {
    let output = server.ctl_command().env("VEDETTE_TOKEN", OPERATOR).args(args).output().expect("ctl starts");
    assert!(output.status.success(), "ctl {args:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}
