//! The lines that each kind of PBX needs in its own configuration. They never contain a password.

use sip::PbxKind;

use super::{CheckFinding, CheckVerdict};
use crate::checked::CheckedPbx;
use crate::settings::PbxSettings;

#[derive(Debug)]
pub struct LinesToPaste {
    /// The purpose and the file.
    pub place: &'static str,
    pub text: String,
}

const ASTERISK_ACCOUNT: &str = "\
[{user}]
type = auth
username = {login}
password = PASSWORD

[{user}]
type = endpoint
auth = {user}
context = no-calls
subscribe_context = from-internal
notify_early_inuse_ringing = yes";

const ASTERISK_AMI: &str = "\
[general]
enabled = yes

[{user}]
secret = PASSWORD
deny = 0.0.0.0/0
permit = NETWORK_OF_THE_MANAGERS
read = {read}
write = {write}";

const FREESWITCH_PROFILE: &str = r#"<param name="auth-calls" value="true"/>
<param name="manage-presence" value="true"/>
<param name="presence-privacy" value="true"/>
<param name="challenge-realm" value="auto_to"/>"#;

const FREESWITCH_ACCOUNT: &str = r#"<user id="{user}">
  <params><param name="password" value="PASSWORD"/></params>
  <variables><variable name="user_context" value="no-calls"/></variables>
</user>"#;

const FREESWITCH_SOCKET: &str = r#"<param name="listen-ip" value="0.0.0.0"/>
<param name="password" value="PASSWORD"/>
<param name="apply-inbound-acl" value="vedette"/>"#;

const FREESWITCH_ACL: &str = r#"<list name="vedette" default="deny">
  <node type="allow" cidr="127.0.0.1/32"/>
  <node type="allow" cidr="NETWORK_OF_THE_MANAGERS"/>
</list>"#;

const KAMAILIO_UPSTREAM: &str = r#"modparam("registrar", "use_path", 1)

failure_route[VEDETTE_FORWARD] {
    if (!t_check_status("302")) exit;
    $ru = $(T_rpl($ct){nameaddr.uri});
    append_hf("Diversion: $T_rpl($hdr(Diversion))\r\n");
    route(LOCATION);
}"#;

const OPENSIPS_UPSTREAM: &str = r#"failure_route[vedette_forward] {
    if (!t_check_status("302")) exit;
    $ru = $(<reply>ct.fields(uri));
    append_hf("Diversion: $(<reply>hdr(Diversion))\r\n");
    if (!lookup("location")) { t_reply(404, "Not Found"); exit; }
    t_relay();
}"#;

/// Returns the lines for the entry, and for the account and the control link that it could have. A part that works needs no lines.
pub fn lines_to_paste(pbx: &CheckedPbx, kind: PbxKind, findings: &[CheckFinding]) -> Vec<LinesToPaste> {
    let works =
        |part: &str| findings.iter().any(|found| found.part == part && found.verdict == CheckVerdict::Works);
    let settings = &pbx.settings;
    let user = settings.user.as_deref().unwrap_or("199");
    let login = settings.auth_user.as_deref().unwrap_or(user);
    let mut all = Vec::new();
    let mut add = |place, text: &str| {
        all.push(LinesToPaste { place, text: text.replace("{user}", user).replace("{login}", login) });
    };
    match kind {
        PbxKind::Asterisk => {
            if settings.upstream {
                add(
                    "In pjsip.conf, in the aor of each extension without rewrite_contact (FreePBX sets that by default)",
                    "support_path = yes",
                );
            }
            if !works("user") {
                add("For an account, in pjsip.conf (FreePBX: pjsip_custom.conf)", ASTERISK_ACCOUNT);
            }
            if !works("ami") {
                add(
                    "For AMI, in manager.conf (FreePBX: manager_custom.conf, without [general])",
                    &ami_user(settings),
                );
            }
        }
        PbxKind::FreeSwitch => {
            add("In the SIP profile of the phones", FREESWITCH_PROFILE);
            add("For an account, in the directory of each domain", FREESWITCH_ACCOUNT);
            if pbx.guard.is_none() && !works("event_socket") {
                add(
                    "For the event socket, in event_socket.conf.xml (FusionPBX: follow docs/pbx-freeswitch.md instead)",
                    FREESWITCH_SOCKET,
                );
                add(
                    "For the event socket, in acl.conf.xml (FusionPBX: Advanced > Access Controls)",
                    FREESWITCH_ACL,
                );
            }
        }
        PbxKind::Kamailio => {
            if settings.upstream {
                add(
                    "In kamailio.cfg, with t_on_failure(\"VEDETTE_FORWARD\") for each new INVITE",
                    KAMAILIO_UPSTREAM,
                );
            }
            let command = format!("kamctl add {user}@{} PASSWORD", pbx.host_in(&settings.domain));
            add("For an account, with the presence modules of docs/pbx-kamailio.md", &command);
        }
        PbxKind::OpenSips => {
            if settings.upstream {
                add(
                    "In opensips.cfg, for a REGISTER after its authentication",
                    r#"save("location", "path-lazy");"#,
                );
                add(
                    "In opensips.cfg, with t_on_failure(\"vedette_forward\") for each new INVITE",
                    OPENSIPS_UPSTREAM,
                );
            }
            let command =
                format!("opensips-cli -x user add {user}@{} PASSWORD", pbx.host_in(&settings.domain));
            add("For an account, with the presence modules of docs/pbx-opensips.md", &command);
        }
        PbxKind::Other => {}
    }
    all
}

/// Grants only the rights that the entry uses.
fn ami_user(settings: &PbxSettings) -> String {
    let ami = settings.ami.as_ref();
    let shares_dnd = ami.is_some_and(|ami| ami.shares_dnd);
    let queues = ami.and_then(|ami| ami.queues.as_ref());
    let read = if queues.is_some() { "call,agent" } else { "call" };
    let rights = [
        ("reporting", true),
        ("call", shares_dnd || ami.is_some_and(|ami| ami.lamps.is_some())),
        ("originate", settings.starts_calls()),
        ("system", shares_dnd),
        ("agent", queues.is_some_and(|queues| queues.dnd_pauses)),
    ];
    let write: Vec<_> = rights.into_iter().filter(|(_, is_used)| *is_used).map(|(right, _)| right).collect();
    let user = ami.map_or("vedette", |ami| &ami.user);
    ASTERISK_AMI.replace("{read}", read).replace("{write}", &write.join(",")).replace("{user}", user)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_user_of_ami_has_the_rights_of_each_feature_of_the_entry() {
        for (mut ami, rights) in [
            (json!({}), "read = call\nwrite = reporting"),
            (json!({ "shares_dnd": true }), "read = call\nwrite = reporting,call,system"),
            (json!({ "queues": {} }), "read = call,agent\nwrite = reporting"),
            (json!({ "queues": { "dnd_pauses": true } }), "read = call,agent\nwrite = reporting,agent"),
        ] {
            ami["server"] = "192.0.2.20".into();
            ami["user"] = "vedette".into();
            let settings = serde_json::from_value(json!({ "domain": "lab.test", "ami": ami })).unwrap();

            let lines = ami_user(&settings);

            assert!(lines.ends_with(rights), "{lines}");
        }
    }
}
