//! What the log of a service says at its start.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use test_kit::free_address;

use crate::VEDETTE;

#[test]
fn the_log_names_doubtful_settings_and_the_addresses_but_no_token() {
    let (sip, http, folder) =
        (free_address().to_string(), free_address().to_string(), tempfile::tempdir().unwrap());
    let mut process = VEDETTE
        .command()
        .args(["up", "--managers", "1", "--sip", &sip, "--http", &http, "--upstream", &sip])
        .env("VEDETTE_HTTP__TRUSTED_PROXIES", "127.0.0.77/24")
        .env("VEDETTE_HTTP__TOKEN", "the-operator-of-this-test")
        .envs([("TMPDIR", folder.path()), ("XDG_RUNTIME_DIR", folder.path())])
        .env_remove("VEDETTE_LOG")
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();

    let mut log = String::new();
    let mut lines = BufReader::new(process.stderr.take().unwrap());
    while !log.contains("Vedette is serving") && lines.read_line(&mut log).unwrap() > 0 {}
    process.kill().and_then(|()| process.wait()).unwrap();

    for part in
        ["means the whole network 127.0.0.0/24", "this dispatcher's own address", &http, "the demo accounts"]
    {
        assert!(log.contains(part), "{part} in {log}");
    }
    assert!(!log.contains("the-operator") && !log.contains("alicepw"), "{log}");
}

#[test]
fn the_banner_has_the_ports_that_the_system_has_chosen() {
    let folder = tempfile::tempdir().unwrap();
    let mut process = VEDETTE
        .command()
        .args(["up", "--managers", "1", "--sip", "127.0.0.1:0", "--http", "127.0.0.1:0"])
        .envs([("TMPDIR", folder.path()), ("XDG_RUNTIME_DIR", folder.path())])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();

    let mut banner = String::new();
    let mut lines = BufReader::new(process.stdout.take().unwrap());
    while !banner.contains("Stop it with Ctrl-C") && lines.read_line(&mut banner).unwrap() > 0 {}
    let http = banner.split_once("HTTP      http://").and_then(|(_, rest)| rest.split_once(','));
    let listens = http.is_some_and(|(address, _)| std::net::TcpStream::connect(address).is_ok());
    process.kill().and_then(|()| process.wait()).unwrap();

    assert!(listens && !banner.contains("127.0.0.1:0"), "{banner}");
}
