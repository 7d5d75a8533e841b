//! Every role reloads on SIGHUP, and sends its part of a support archive.

use serde_json::{Value, json};
use test_kit::until;

use crate::VEDETTE;
use crate::cluster::Cluster;

#[test]
fn every_role_survives_sighup_and_is_in_the_support_archive_or_is_named_as_missing() {
    let mut cluster = Cluster::start_over_tls();
    cluster.start_api();
    let file = cluster.settings_file("support").with_extension("zip");
    // With `--config` no running process adds its own report, so all reports come through the managers.
    let config = cluster.settings_file("dispatcher");
    let take = || {
        let mut ctl = VEDETTE.command();
        ctl.args(["ctl", "--json", "--config"]).arg(&config).arg("support").arg(&file);
        serde_json::from_slice(&ctl.output().unwrap().stdout).unwrap_or(Value::Null)
    };
    until("seven reports", || {
        let written = take();
        written["processes"] == 7 && written["missing"] == json!([])
    });

    for name in ["manager-1", "dispatcher", "auth-1", "http"] {
        cluster.signal(name, "HUP");
        until("the reload", || {
            std::fs::read_to_string(cluster.log(name)).unwrap().contains("Read the settings again")
        });
    }
    for name in ["manager-3", "dispatcher", "auth-2"] {
        cluster.kill_role(name);
    }

    until("the names of the killed processes", || {
        let written = take();
        let missing = written["missing"].to_string();
        written["processes"] == 4
            && ["manager-3", "dispatcher", "auth_adapter"].iter().all(|part| missing.contains(part))
    });
}
