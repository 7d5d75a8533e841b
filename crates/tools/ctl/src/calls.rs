//! `vedette ctl calls`: what happens to the calls of a user.

use std::collections::BTreeSet;
use std::io::Read;
use std::path::{Path, PathBuf};

use http_api::json::{CallAction, CallDecision, CallRulesDocument, ExplainedCause, RuleHandling};
use http_api::names::JSON;
use http_api::query::{CallQuery, ExplainQuery};
use http_api::routes;

use super::client::Client;
use super::failure::Failure;
use super::names;
use super::output::Output;
use super::table::printable;

/// The users of the demo that have a public password.
const DEMO_USERS: [&str; 5] = ["alice", "bob", "carol", "reception", "admin"];

#[derive(Debug, clap::Args)]
pub struct Calls {
    /// An address such as alice@vedette.test
    uri: String,
    /// The caller, a number or an address
    #[arg(long, value_name = "CALLER", default_value = "", hide_default_value = true)]
    from: String,
    /// Replace the rules by those in a JSON file; - is the standard input
    #[arg(long, value_name = "FILE", conflicts_with = "remove")]
    set: Option<PathBuf>,
    /// Remove the rules
    #[arg(long, alias = "delete")]
    remove: bool,
}

pub async fn run(client: &Client, args: Calls, out: &mut Output<'_>) -> Result<(), Failure> {
    let Calls { uri, from, set, remove } = args;
    let uri = names::address(client, uri).await?;
    if remove {
        client.call(routes::REMOVE_CALL_RULES.at([&uri])).await?;
    }
    let CallRulesDocument { rules, warning } = match set {
        Some(file) => client.call(routes::SET_CALL_RULES.at([&uri]).file(JSON, text(&file)?)).await?,
        None => client.call(routes::CALL_RULES.at([&uri])).await?,
    };
    super::warn(&warning);
    let query = CallQuery { called: uri.clone(), caller: from.clone() };
    let decision = client.call(routes::DECIDE_CALL.query(&query)).await?;
    let all = serde_json::json!({ "rules": rules, "decision": decision });
    let mut notes = String::new();
    for account in demo_addresses(&uri, &from) {
        if !out.as_json && is_refused_beside_pbx(client, &account).await {
            notes += &format!(
                "\nthe account {account} is refused; if it is a demo account, it needs another SIP password to work beside a PBX"
            );
        }
    }
    let from = if from.is_empty() { String::new() } else { format!(" from {}", printable(&from)) };
    let rules = if rules.is_empty() {
        "no rules".to_owned()
    } else {
        format!("rules: {}", serde_json::to_string_pretty(&rules)?)
    };
    out.answer(&all, |_| format!("a call to {}{from} {}{notes}\n\n{rules}", printable(&uri), view(&decision)))
}

/// Returns the addresses of the called user and the caller, if they have the name of a demo account.
fn demo_addresses(called: &str, caller: &str) -> BTreeSet<String> {
    let domain = called.split_once('@').map_or("", |(_, domain)| domain);
    let of_demo = |party: &str| {
        let party = party.trim_start_matches("sip:");
        let (user, domain) = party.split_once('@').unwrap_or((party, domain));
        DEMO_USERS.contains(&user).then(|| format!("{user}@{domain}"))
    };
    [called, caller].into_iter().filter_map(of_demo).collect()
}

/// A decision gives a caller no reason about accounts, so this asks the managers separately. Returns false if a request fails.
async fn is_refused_beside_pbx(client: &Client, account: &str) -> bool {
    if !client.call(routes::PBXS).await.is_ok_and(|all| !all.pbxs.is_empty()) {
        return false;
    }
    let query = ExplainQuery {
        watcher: account.to_owned(),
        presentity: account.to_owned(),
        event: "presence".to_owned(),
    };
    let found = client.call(routes::EXPLAIN.query(&query)).await;
    found.is_ok_and(|found| {
        found.decided_by == ExplainedCause::Billing && found.handling == RuleHandling::Block
    })
}

/// Reads a file; - is the standard input.
pub fn text(file: &Path) -> Result<String, Failure> {
    let bytes = bytes(file)?;
    let decoded =
        settings::decode(&bytes).map_err(|error| Failure::Usage(format!("{}: {error}", file.display())))?;
    Ok(decoded.text.into_owned())
}

/// Like [`text`], for a file in any format.
pub fn bytes(file: &Path) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    let read = match file.as_os_str() == "-" {
        true => std::io::stdin().read_to_end(&mut bytes).map(drop),
        false => std::fs::read(file).map(|content| bytes = content),
    };
    read.map(|()| bytes).map_err(|error| Failure::Usage(format!("{}: {error}", file.display())))
}

fn view(decision: &CallDecision) -> String {
    let CallDecision {
        action, target, reason, if_busy, if_unanswered, answer_seconds, forward_at_pbx, ..
    } = decision;
    match action {
        _ if !forward_at_pbx.is_empty() => {
            format!("is forwarded to {} by the PBX; that forward ends only there", printable(forward_at_pbx))
        }
        CallAction::Refuse => format!("is refused: {}", printable(reason)),
        _ if decision.do_not_disturb_at_pbx => {
            let by_rules = view(&CallDecision { do_not_disturb_at_pbx: false, ..decision.clone() });
            format!("meets do not disturb at the PBX, which comes first; without that it {by_rules}")
        }
        CallAction::Forward => format!("is forwarded to {}", printable(target)),
        _ => {
            let busy = (!if_busy.is_empty()).then(|| format!("if busy it goes to {}", printable(if_busy)));
            let unanswered = (!if_unanswered.is_empty()).then(|| {
                format!("after {answer_seconds} s without an answer to {}", printable(if_unanswered))
            });
            ["rings".to_owned()].into_iter().chain(busy).chain(unanswered).collect::<Vec<_>>().join("; ")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_caller_without_a_domain_is_a_demo_account_of_the_called_domain() {
        let found = |called, caller| Vec::from_iter(demo_addresses(called, caller));

        assert_eq!(found("sip:alice@a.test", "bob"), ["alice@a.test", "bob@a.test"]);
        assert_eq!(found("731@a.test", "100"), [""; 0]);
    }

    #[test]
    fn a_decision_is_a_sentence() {
        let rings = CallDecision {
            action: "ring".into(),
            if_unanswered: "sip:201@a.test".into(),
            answer_seconds: 20,
            ..CallDecision::default()
        };
        let refused = CallDecision {
            action: "refuse".into(),
            reason: "In a meeting".into(),
            ..CallDecision::default()
        };

        assert_eq!(view(&rings), "rings; after 20 s without an answer to sip:201@a.test");
        assert_eq!(view(&refused), "is refused: In a meeting");
        let quiet = CallDecision { do_not_disturb_at_pbx: true, ..rings };
        assert!(view(&quiet).starts_with("meets do not disturb at the PBX"));
        let forwarded = CallDecision { forward_at_pbx: "0171".into(), ..refused };
        assert!(view(&forwarded).starts_with("is forwarded to 0171 by the PBX"));
    }
}
