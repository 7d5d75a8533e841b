//! The lines that each kind of PBX needs in its own configuration. They never contain a password.

use sip::PbxKind;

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
[{user}]
secret = PASSWORD
deny = 0.0.0.0/0.0.0.0
permit = NETWORK_OF_THE_MANAGERS
read = call
write = {write}";

const FREESWITCH_PROFILE: &str = r#"<param name="manage-presence" value="true"/>
<param name="presence-privacy" value="true"/>
<param name="challenge-realm" value="auto_to"/>"#;

const FREESWITCH_ACCOUNT: &str = r#"<user id="{user}">
  <params><param name="password" value="PASSWORD"/></params>
  <variables><variable name="user_context" value="no-calls"/></variables>
</user>"#;

const FREESWITCH_SOCKET: &str = r#"<param name="listen-ip" value="PRIVATE_ADDRESS_OF_THE_PBX"/>
<param name="password" value="PASSWORD"/>
<param name="apply-inbound-acl" value="NETWORK_OF_THE_MANAGERS"/>"#;

const KAMAILIO_UPSTREAM: &str = r#"modparam("registrar", "use_path", 1)

failure_route[VEDETTE_FORWARD] {
    if (!t_check_status("302")) exit;
    $ru = $(T_rpl($ct){nameaddr.uri});
    append_hf("Diversion: $T_rpl($hdr(Diversion))\r\n");
    route(LOCATION);
}"#;

/// Returns the lines for the entry, and for the account and the control link that it could have.
pub fn lines_to_paste(pbx: &CheckedPbx, kind: PbxKind) -> Vec<LinesToPaste> {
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
                    "In pjsip.conf, in the aor of each extension without rewrite_contact (FreePBX needs nothing)",
                    "support_path = yes",
                );
            }
            add("For an account, in pjsip.conf (FreePBX: pjsip_custom.conf)", ASTERISK_ACCOUNT);
            add("For AMI, in manager.conf (FreePBX: manager_custom.conf)", &ami_user(settings));
        }
        PbxKind::FreeSwitch => {
            add("In the SIP profile of the phones", FREESWITCH_PROFILE);
            add("For an account, in the directory of each domain", FREESWITCH_ACCOUNT);
            if pbx.guard.is_none() {
                add("For the event socket, in event_socket.conf.xml", FREESWITCH_SOCKET);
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
            add("For an account, if Kamailio runs its presence modules", &command);
        }
        PbxKind::OpenSips => {
            if settings.upstream {
                add(
                    "In opensips.cfg, for a REGISTER after its authentication",
                    r#"save("location", "path-lazy");"#,
                );
            }
            let command =
                format!("opensips-cli -x user add {user}@{} PASSWORD", pbx.host_in(&settings.domain));
            add("For an account, if OpenSIPS runs its presence modules", &command);
        }
        PbxKind::Other => {}
    }
    all
}

/// Grants only the rights that the entry uses.
fn ami_user(settings: &PbxSettings) -> String {
    let ami = settings.ami.as_ref();
    let mut write = vec!["reporting"];
    if ami.is_some_and(|ami| ami.lamps.is_some()) {
        write.push("call");
    }
    if settings.starts_calls() {
        write.push("originate");
    }
    let user = ami.map_or("vedette", |ami| &ami.user);
    ASTERISK_AMI.replace("{write}", &write.join(",")).replace("{user}", user)
}
