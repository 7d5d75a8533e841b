//! The status shows the settings in force, and names those that differ between managers.

use std::net::UdpSocket;

use serde_json::Value;
use test_kit::{http, until};

use crate::VEDETTE;
use crate::cluster::Cluster;

#[test]
fn a_differing_setting_is_a_warning_without_its_value_and_the_printed_settings_are_a_valid_file() {
    let mut cluster = Cluster::start();
    let differences = |cluster: &Cluster| {
        let verdict = cluster.ctl(&["status", "--check"]);
        let mut findings = verdict["findings"].as_array().into_iter().flatten();
        let finding = findings.find(|finding| finding["kind"] == "settings_differ");
        let text = finding.and_then(|finding| finding["text"].as_str()).unwrap_or_default();
        (verdict["is_well"] == true).then(|| text.to_owned())
    };
    until("no difference", || differences(&cluster).is_some_and(|text| text.is_empty()));

    // A reload applies the PBX, and leaves `manager.audit` as it is until the restart.
    let pbx = UdpSocket::bind("127.0.0.1:0").unwrap();
    let file = cluster.settings_file("manager-3");
    let more = format!(
        "audit = false\npbxs = [{{ domain = \"vedette.test\", server = \"{}\", user = \"199\", password = \"hunter2\" }}]\n",
        pbx.local_addr().unwrap()
    );
    std::fs::write(&file, std::fs::read_to_string(&file).unwrap() + &more).unwrap();
    cluster.signal("manager-3", "HUP");
    until("the PBXs to differ", || {
        differences(&cluster)
            .is_some_and(|text| text.starts_with("The setting `manager.pbxs`") && !text.contains("audit"))
    });
    assert!(!cluster.ctl(&["status"]).to_string().contains("hunter2"));

    // The start writes the file again. The second variable only repeats the default.
    let variables = [("VEDETTE_MANAGER__AUDIT", "false"), ("VEDETTE_MANAGER__SEPARATE_TENANTS", "true")];
    cluster
        .environments
        .insert("manager-3".into(), variables.map(|(name, value)| (name, value.into())).into());
    cluster
        .environments
        .insert("dispatcher".into(), vec![("VEDETTE_DISPATCHER__DIRECT_CALLS", "false".into())]);
    cluster.kill(3);
    cluster.restart(3);
    let api = cluster.restart_dispatcher_with("");
    let expected = "The setting `manager.audit` has another value at manager-3 than at manager-1, manager-2. \
                    The setting `manager.audit_calls` has another value at manager-3 than at manager-1, manager-2.";
    until("the audit log to differ", || differences(&cluster).is_some_and(|text| text == expected));

    let config = cluster.settings_file("manager-1");
    let mut printed = String::new();
    until("the setting of the dispatcher", || {
        let output =
            VEDETTE.command().args(["ctl", "status", "--settings", "--config"]).arg(&config).output();
        printed = String::from_utf8(output.unwrap().stdout).unwrap();
        printed.contains("\ndispatcher.direct_calls = false") && !printed.contains("direct_calls = true")
    });
    let words = printed.split_whitespace().collect::<Vec<_>>().join(" ");
    let version = env!("CARGO_PKG_VERSION");
    for line in [
        "dispatcher.direct_calls = false # set ",
        "manager.audit_calls = false # follows manager.audit, at manager-3",
        &format!("manager.end_dead_flows = true # default of a cluster founded by {version} "),
    ] {
        assert!(words.contains(line), "{line} in {printed}");
    }
    let saved = cluster.settings_file("saved");
    std::fs::write(&saved, &printed).unwrap();
    let checked = VEDETTE.command().args(["check", "--config"]).arg(saved).output().unwrap();
    assert!(checked.status.success(), "{checked:?}");
    let for_any_reader = http::send(api, "GET", "/v1/status", "", "").json();
    assert!(for_any_reader["verdict"].is_object());
    assert_eq!(for_any_reader["settings"], Value::Null);
}
