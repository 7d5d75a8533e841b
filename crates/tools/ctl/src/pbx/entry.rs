//! `vedette ctl pbx add` and `check`. A manager performs the check.

use std::path::{Path, PathBuf};

use http_api::json::{BackgroundWork, PbxCheck, PbxVerdict};
use http_api::names::JSON;
use http_api::routes;
use serde_json::{Value, json};

use crate::calls::text;
use crate::client::Client;
use crate::failure::Failure;
use crate::output::Output;
use crate::table::printable;

#[derive(Debug, clap::Args)]
pub struct Add {
    /// A served domain
    domain: String,
    /// The PBX: a host, host:port, or a SIP URI with a transport
    server: String,
    /// asterisk, freeswitch, kamailio, opensips or other [default: detected from its responses]
    #[arg(long)]
    kind: Option<String>,
    /// The other domains of a switch; '*' is every served domain without another PBX
    #[arg(long, value_name = "DOMAIN,...", value_delimiter = ',')]
    domains: Option<Vec<String>>,
    /// Trust a phone once the PBX has accepted its password, so that it needs no account at Vedette
    #[arg(long)]
    vouch: bool,
    /// The networks of SBCs and edge proxies. Many phones share their connections, so --vouch does not trust them
    #[arg(long, value_name = "NETWORK,...", value_delimiter = ',')]
    proxies: Option<Vec<String>>,
    /// Relay nothing: phones register and call at the PBX directly. A tenant's token needs this
    #[arg(long, conflicts_with = "vouch")]
    beside: bool,
    /// The account at the PBX, for subscriptions
    #[arg(long)]
    user: Option<String>,
    /// The file with its password; - is the standard input
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// Asterisk's AMI: host, host:port or tls://host:port
    #[arg(long, value_name = "HOST", requires = "ami_user")]
    ami: Option<String>,
    /// The user in manager.conf
    #[arg(long, value_name = "USER")]
    ami_user: Option<String>,
    /// The file with the secret of that user
    #[arg(long, value_name = "FILE")]
    ami_password_file: Option<PathBuf>,
    /// FreeSWITCH's event socket: host or host:port
    #[arg(long, value_name = "HOST", conflicts_with = "ami")]
    event_socket: Option<String>,
    /// The file with the password of the event socket
    #[arg(long, value_name = "FILE")]
    event_socket_password_file: Option<PathBuf>,
    /// Store the entry although a part fails, as for a PBX that starts later
    #[arg(long)]
    force: bool,
}

pub async fn add(client: &Client, args: Add, out: &mut Output<'_>) -> Result<(), Failure> {
    let domain = &args.domain;
    let present = match client.call(routes::PBX.at([domain])).await {
        Ok(pbx) => Value::Object(pbx.settings),
        Err(Failure::Refused { status: 404, .. }) => json!({}),
        Err(failure) => return Err(failure),
    };
    let mut settings = args.laid_over(present)?;
    // Beside a PBX the kind decides the host in the URI of the account, so the kind must be known before the log-in is tried.
    if args.beside && settings["kind"].is_null() {
        let address_alone = json!({ "server": args.server }).to_string();
        if let Some(kind) = client.call(routes::CHECK_PBX.at([domain]).file(JSON, address_alone)).await?.kind
        {
            settings["kind"] = json!(kind);
        }
    }
    let check = client.call(routes::CHECK_PBX.at([domain]).file(JSON, settings.to_string())).await?;
    if failed(&check) > 0 && !args.force {
        out.answer(&check, report)?;
        return Err(Failure::NotDone(
            "a part fails, so nothing was stored; correct it, or add --force".into(),
        ));
    }
    if let Some(kind) = &check.kind {
        settings["kind"] = json!(kind);
    }
    let status = client.call(routes::STATUS).await;
    let has_demo =
        status.is_ok_and(|status| status.work.iter().any(|work| work.kind == BackgroundWork::Demo));
    client.call(routes::SET_PBX.at([domain]).file(JSON, settings.to_string())).await?;
    if has_demo {
        crate::warn(
            "a PBX ends the demo accounts, such as alice and admin, because their passwords are public",
        );
    }
    out.answer(&check, |check| format!("{}\nthe PBX of {} is stored", report(check), check.domain))
}

pub async fn check(client: &Client, domain: Option<String>, out: &mut Output<'_>) -> Result<(), Failure> {
    let domain = match domain {
        Some(domain) => domain,
        None => match &client.call(routes::PBXS).await?.pbxs[..] {
            [only] => only.domain().to_owned(),
            [] => return Err(Failure::NotDone("there is no PBX; `vedette ctl pbx add` adds one".into())),
            _ => {
                return Err(Failure::Usage(
                    "there are several PBXs; name a domain that `vedette ctl pbx` lists".into(),
                ));
            }
        },
    };
    let check = client.call(routes::CHECK_PBX.at([&domain]).file(JSON, "{}")).await?;
    out.answer(&check, report)?;
    let worked = check.findings.iter().filter(|finding| finding.verdict == PbxVerdict::Works).count();
    match failed(&check) {
        0 => Ok(()),
        failed => Err(Failure::ChecksFailed { failed, of: failed + worked }),
    }
}

impl Add {
    /// Returns the settings with the values of the flags. Other fields stay.
    fn laid_over(&self, mut settings: Value) -> Result<Value, Failure> {
        // Another server may be of another kind.
        if let Some(fields) = settings.as_object_mut()
            && fields.insert("server".to_owned(), json!(self.server)) != Some(json!(self.server))
        {
            fields.remove("kind");
        }
        settings["upstream"] = json!(!self.beside);
        if self.vouch || self.beside {
            settings["vouches"] = json!(self.vouch);
        }
        for (path, value) in [
            ("kind", json!(self.kind)),
            ("domains", json!(crate::list_flag(self.domains.clone()))),
            ("proxies", json!(crate::list_flag(self.proxies.clone()))),
            ("user", json!(self.user)),
            ("password", password(self.password_file.as_deref())?),
            ("ami.server", json!(self.ami)),
            ("ami.user", json!(self.ami_user)),
            ("ami.password", password(self.ami_password_file.as_deref())?),
            ("event_socket.server", json!(self.event_socket)),
            ("event_socket.password", password(self.event_socket_password_file.as_deref())?),
        ] {
            match path.split_once('.') {
                _ if value.is_null() => {}
                Some((link, field)) if settings[link].is_object() => settings[link][field] = value,
                Some((link, field)) => settings[link] = json!({ field: value }),
                None => settings[path] = value,
            }
        }
        Ok(settings)
    }
}

fn password(file: Option<&Path>) -> Result<Value, Failure> {
    let Some(file) = file else { return Ok(Value::Null) };
    Ok(text(file)?.trim_end_matches(['\r', '\n']).into())
}

fn failed(check: &PbxCheck) -> usize {
    check.findings.iter().filter(|finding| finding.verdict == PbxVerdict::Fails).count()
}

/// No table, in which the texts would be cut. The lines to paste are not indented, so that they can be copied.
fn report(check: &PbxCheck) -> String {
    let width = check.findings.iter().map(|finding| finding.part.len()).max().unwrap_or_default();
    let mut report = String::new();
    for finding in &check.findings {
        report += &format!(
            "{:7}  {:width$}  {}\n",
            finding.verdict.as_str(),
            finding.part,
            printable(&finding.text)
        );
    }
    for lines in &check.lines {
        report += &format!("\n--- {}\n{}\n", lines.place, lines.text);
    }
    report
}
