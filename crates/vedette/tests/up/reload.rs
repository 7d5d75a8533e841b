//! A changed ConfigMap reaches the running roles.

use std::net::UdpSocket;
use std::os::unix::fs::symlink;

use test_kit::{MAX_WAIT, until};

use crate::VEDETTE;

#[test]
fn a_changed_config_map_reaches_every_role_and_a_wrong_file_changes_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("vedette.toml");
    symlink("..data/vedette.toml", &file).unwrap();
    // As Kubernetes does it.
    let save = |text: &str| {
        let version = tempfile::tempdir_in(folder.path()).unwrap().keep();
        std::fs::write(version.join("vedette.toml"), text).unwrap();
        symlink(version, folder.path().join("..data_tmp")).unwrap();
        std::fs::rename(folder.path().join("..data_tmp"), folder.path().join("..data")).unwrap();
    };
    save("");
    let server = VEDETTE.up(&["--managers", "1", "--config", file.to_str().unwrap()]);
    let shows = |metric: &str| server.get("/metrics").lines().any(|line| line == metric);
    let is_throttled = || server.get("/v1/members").split(' ').nth(1) == Some("429");
    let pbx = UdpSocket::bind("127.0.0.1:0").unwrap();
    pbx.set_read_timeout(Some(MAX_WAIT)).unwrap();

    save(&format!(
        "dispatcher.upstream = \"{}\"\nhttp.rate.reads = {{ per_second = 0.0001, burst = 1 }}\n\
         limits.memory = \"128MiB\"\nlimits.links = 7\n",
        pbx.local_addr().unwrap()
    ));

    until("the rate of the API", is_throttled);
    until("the manager's limit", || shows("vedette_process_memory_limit_bytes 134217728"));
    until("the setting that needs a restart", || shows("vedette_settings_awaiting_restart 1"));
    assert_eq!(pbx.recv_from(&mut [0; 2_000]).unwrap().1.ip(), server.sip.ip(), "the upstream gets OPTIONS");

    save("dispatcher.trusted_peers = [\"no network\"]\n");

    until("the refusal", || shows("vedette_settings_refused 1"));
    assert!(is_throttled());

    save("# Only defaults.\n");

    until("the defaults", || shows("vedette_settings_refused 0") && !is_throttled());
}
