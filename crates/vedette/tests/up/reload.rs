//! A changed ConfigMap reaches the running roles.

use std::net::UdpSocket;
use std::os::unix::fs::symlink;
use std::path::Path;

use test_kit::{MAX_WAIT, until};

use crate::VEDETTE;

#[test]
fn a_reload_replaces_the_series_of_each_pbx_by_sums_and_brings_them_back() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("vedette.toml");
    symlink("..data/vedette.toml", &file).unwrap();
    let silent_pbxs = [0; 2].map(|_| UdpSocket::bind("127.0.0.1:0").unwrap());
    let mut customers = "domains = [\"c0.test\", \"c1.test\"]\n".to_owned();
    for (number, pbx) in silent_pbxs.iter().enumerate() {
        let server = pbx.local_addr().unwrap();
        customers += &format!(
            "[[manager.pbxs]]\ndomain = \"c{number}.test\"\nserver = \"{server}\"\nupstream = true\n"
        );
    }
    save_config_map(folder.path(), &customers);
    let server = VEDETTE.up(&["--managers", "1", "--config", file.to_str().unwrap()]);
    let shows = |metric: &str| server.get("/metrics").lines().any(|line| line == metric);
    let of_one = r#"vedette_dispatcher_upstreams_live{upstream="c1.test"} 0"#;
    until("the silence", || shows(of_one) && shows("vedette_dispatcher_pbxs_silent 2"));

    save_config_map(folder.path(), &format!("http.sum_pbx_metrics = true\n{customers}"));

    until("the sum", || shows(r#"vedette_dispatcher_upstreams_live{upstream="(operator)"} 0"#));
    let page = server.get("/metrics");
    assert!(!page.contains("c1.test") && page.contains("vedette_dispatcher_pbxs_silent 2\n"), "{page}");

    save_config_map(folder.path(), customers.rsplit_once("[[manager.pbxs]]").unwrap().0);

    until("the remaining PBX", || {
        shows(&of_one.replace("c1", "c0")) && shows("vedette_dispatcher_pbxs_silent 1")
    });
}

#[test]
fn a_changed_config_map_reaches_every_role_and_a_wrong_file_changes_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("vedette.toml");
    symlink("..data/vedette.toml", &file).unwrap();
    let save = |text: &str| save_config_map(folder.path(), text);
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

/// Replaces the file as Kubernetes does it.
fn save_config_map(folder: &Path, text: &str) {
    let version = tempfile::tempdir_in(folder).unwrap().keep();
    std::fs::write(version.join("vedette.toml"), text).unwrap();
    symlink(version, folder.join("..data_tmp")).unwrap();
    std::fs::rename(folder.join("..data_tmp"), folder.join("..data")).unwrap();
}
