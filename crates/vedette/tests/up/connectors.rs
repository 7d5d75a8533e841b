//! Connectors that come through the API, with a local server as the other system.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::Output;
use std::sync::mpsc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use placement::{GroupId, PresentityKey, Slot, SlotTable};
use serde_json::{Value, json};
use sha2::Sha256;
use test_kit::Server;

use crate::VEDETTE;

const KEY: &[u8] = b"the key of the helpdesk's webhook";
const TENANT: &str = "the-token-of-lab.test";
const SOON: Duration = Duration::from_secs(60);
/// Each change is published again until it reaches one connector alone.
const MAX_CHANGES: usize = 100;

/// An HTTP server that accepts every webhook.
struct Receiver {
    address: SocketAddr,
    webhooks: mpsc::Receiver<Webhook>,
}

struct Webhook {
    path: String,
    headers: Vec<(String, String)>,
    body: String,
}

impl Receiver {
    fn start() -> Receiver {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (address, (sender, webhooks)) = (listener.local_addr().unwrap(), mpsc::channel());
        std::thread::spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                let sender = sender.clone();
                std::thread::spawn(move || serve(stream, &sender));
            }
        });
        Receiver { address, webhooks }
    }

    fn next(&self) -> Webhook {
        self.webhooks.recv_timeout(SOON).expect("a webhook arrives")
    }

    /// Waits until `path` has got this note of every user. Returns the paths that got it too.
    fn until_noted(&self, path: &str, users: &[String], note: &str) -> BTreeSet<String> {
        let mut missing: BTreeSet<_> = users.iter().map(|user| format!("sip:{user}")).collect();
        let mut paths = BTreeSet::new();
        while !missing.is_empty() {
            let webhook = self.next();
            webhook.verify();
            let data = &serde_json::from_str::<Value>(&webhook.body).unwrap()["data"];
            if data["note"] == note {
                if webhook.path == path {
                    missing.remove(data["presentity"].as_str().unwrap());
                }
                paths.insert(webhook.path);
            }
        }
        paths
    }
}

/// Answers the requests of one connection, until there is none.
fn serve(stream: TcpStream, webhooks: &mpsc::Sender<Webhook>) -> Option<()> {
    let mut reader = BufReader::new(stream.try_clone().ok()?);
    loop {
        let mut head = Vec::new();
        loop {
            let mut line = String::new();
            if reader.read_line(&mut line).ok()? == 0 {
                return None;
            }
            match line.trim_end() {
                "" => break,
                line => head.push(line.to_owned()),
            }
        }
        let path = head.first()?.split(' ').nth(1)?.to_owned();
        let headers = head.iter().skip(1).filter_map(|line| line.split_once(": "));
        let headers: Vec<_> =
            headers.map(|(name, value)| (name.to_ascii_lowercase(), value.to_owned())).collect();
        let (_, length) = headers.iter().find(|(name, _)| name == "content-length")?;
        let mut body = vec![0; length.parse().ok()?];
        reader.read_exact(&mut body).ok()?;
        (&stream).write_all(b"HTTP/1.1 204 No Content\r\n\r\n").ok()?;
        webhooks.send(Webhook { path, headers, body: String::from_utf8(body).ok()? }).ok()?;
    }
}

impl Webhook {
    fn header(&self, name: &str) -> &str {
        &self.headers.iter().find(|(known, _)| known == name).expect("it is a Standard Webhook").1
    }

    /// Checks the signature as receivers of Standard Webhooks do.
    fn verify(&self) {
        let mut mac = Hmac::<Sha256>::new_from_slice(KEY).unwrap();
        let signed = [self.header("webhook-id"), self.header("webhook-timestamp"), &self.body].join(".");
        mac.update(signed.as_bytes());
        let signature = format!("v1,{}", STANDARD.encode(mac.finalize().into_bytes()));
        assert_eq!(self.header("webhook-signature"), signature);
    }
}

fn write(folder: &Path, name: &str, text: &str) -> String {
    let path = folder.join(name);
    std::fs::write(&path, text).unwrap();
    path.to_str().expect("a plain path").to_owned()
}

/// Returns two users of each group.
fn users() -> Vec<String> {
    let groups = SlotTable::round_robin(2);
    let group_of = |user: &String| groups.group_of(Slot::of(&PresentityKey::restored(user)));
    let of_group = |group| {
        let all = (0..).map(|number| format!("user{number}@vedette.test"));
        all.filter(move |user| group_of(user) == group).take(2)
    };
    [GroupId(1), GroupId(2)].into_iter().flat_map(of_group).collect()
}

/// `ctl` with the token of a tenant.
fn ctl_of_tenant(server: &Server, args: &[&str]) -> Output {
    let api = format!("http://{}", server.http);
    let mut command = VEDETTE.command();
    command.env("VEDETTE_TOKEN", TENANT).args(["ctl", "--json", "--api", &api]).args(args);
    command.output().expect("ctl starts")
}

#[test]
fn a_connector_reports_the_presentities_of_all_groups_until_it_is_removed() {
    let (folder, receiver, users) = (tempfile::tempdir().unwrap(), Receiver::start(), users());
    let settings = "[manager]\ngroups = 2\nconnector_networks = [\"127.0.0.1/32\"]\n";
    let server = VEDETTE.up(&["--config", &write(folder.path(), "vedette.toml", settings)]);
    let set = |name: &str| {
        let (url, secret) = (format!("http://{}/{name}", receiver.address), STANDARD.encode(KEY));
        let sent = json!({ "kind": "webhook", "url": url, "secret": format!("whsec_{secret}") });
        let file = write(folder.path(), "connector.json", &sent.to_string());
        let answer = server.ctl(&["connectors", name, "--set", &file]);
        assert!(answer.contains(&url) && !answer.contains(&secret), "{answer}");
    };
    let publish = |note: &str| {
        users.iter().for_each(|user| drop(server.ctl(&["publish", user, "away", "--note", note])));
    };

    set("helpdesk");
    publish("first");
    receiver.until_noted("/helpdesk", &users, "first");

    // A connector that is added gets the present states, and one that is removed gets no more.
    set("other");
    receiver.until_noted("/other", &users, "first");
    server.ctl(&["connectors", "helpdesk", "--remove"]);
    let changes = (0..MAX_CHANGES).map(|change| format!("change {change}"));
    let reached = changes.map(|note| {
        publish(&note);
        receiver.until_noted("/other", &users, &note)
    });
    let alone = BTreeSet::from(["/other".to_owned()]);
    assert!(reached.into_iter().any(|paths| paths == alone), "it was not removed");
    publish("last");
    assert_eq!(receiver.until_noted("/other", &users, "last"), alone);

    // The manager notes a delivery after the receiver has it.
    let has_delivered = || {
        let all: Value = serde_json::from_str(&server.ctl(&["--json", "connectors"])).unwrap();
        let [other] = &all["connectors"].as_array().unwrap()[..] else { panic!("there is one: {all}") };
        other["state"]["last_delivery"].is_string()
    };
    assert!((0..MAX_CHANGES).any(|_| has_delivered()), "no delivery was noted");
}

#[test]
fn stored_connectors_run_after_a_restart() {
    let (folder, receiver, users) = (tempfile::tempdir().unwrap(), Receiver::start(), users());
    let settings = "[manager]\ngroups = 2\nconnector_networks = [\"127.0.0.1/32\"]\n";
    let settings = write(folder.path(), "vedette.toml", settings);
    let data = folder.path().join("data");
    let flags = ["--config", &settings, "--managers", "1", "--data", data.to_str().unwrap()];
    let server = VEDETTE.up(&flags);
    let sent = json!({
        "kind": "webhook",
        "url": format!("http://{}/helpdesk", receiver.address),
        "secret": format!("whsec_{}", STANDARD.encode(KEY)),
    });
    server.ctl(&["connectors", "helpdesk", "--set", &write(folder.path(), "a.json", &sent.to_string())]);
    server.kill();

    let server = VEDETTE.up(&flags);
    users.iter().for_each(|user| drop(server.ctl(&["publish", user, "away", "--note", "again"])));

    receiver.until_noted("/helpdesk", &users, "again");
}

#[test]
fn a_tenant_manages_its_own_connectors_and_reaches_no_inner_server() {
    let (folder, receiver) = (tempfile::tempdir().unwrap(), Receiver::start());
    let settings = format!(
        "domains = [\"vedette.test\", \"lab.test\"]\n[manager]\nconnector_networks = [\"127.0.0.1/32\"]\n\
         [http]\ntokens = [{{ token = \"{TENANT}\", domain = \"lab.test\" }}]\n"
    );
    let settings = write(folder.path(), "vedette.toml", &settings);
    let server = VEDETTE.up(&["--managers", "1", "--config", &settings]);
    let file = |url: &str, domains: Value| {
        let sent = json!({ "kind": "http", "url": url, "domains": domains });
        write(folder.path(), "connector.json", &sent.to_string())
    };
    let inner = format!("http://{}/", receiver.address);
    server.ctl(&["connectors", "operators", "--set", &file(&inner, json!([]))]);
    let refused = |args: &[&str], expected: &str| {
        let output = ctl_of_tenant(&server, args);
        let refusal: Value = serde_json::from_slice(&output.stderr).unwrap();
        let error = ["error", "hint"].map(|field| refusal[field].as_str().unwrap_or_default()).join(": ");
        assert!(!output.status.success() && error.contains(expected), "{args:?}: {error}");
    };

    let set = |name: &'static str, file: String| ["connectors".into(), name.into(), "--set".into(), file];
    let try_set = |name, file, expected| {
        let args: [String; 4] = set(name, file);
        refused(&args.each_ref().map(String::as_str), expected);
    };
    try_set("own", file(&inner, json!([])), "127.0.0.1 is not public");
    try_set("own", file("https://a.test/", json!(["vedette.test"])), "use lab.test");
    try_set("own~vedette.test", file(&inner, json!([])), "`name` must have");
    refused(&["connectors", "operators"], "there is no connector \"operators\"");
    refused(&["connectors", "operators", "--remove"], "there is no connector \"operators\"");
    let own = ctl_of_tenant(&server, &["connectors", "own", "--set", &file("https://a.test/", json!([]))]);
    let own: Value = serde_json::from_slice(&own.stdout).unwrap();

    assert_eq!(own["domains"], json!(["lab.test"]));
    let seen: Value = serde_json::from_slice(&ctl_of_tenant(&server, &["connectors"]).stdout).unwrap();
    assert_eq!(seen["connectors"].as_array().unwrap().len(), 1, "{seen}");
    assert!(server.ctl(&["connectors"]).contains("operators"));
}
