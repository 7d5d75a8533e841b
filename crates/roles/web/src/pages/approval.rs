//! Allows or blocks single watchers, by the rules that `/v1/rules` and XCAP clients change too.
//!
//! Of several rules that name a watcher the most permissive counts, so the name is first removed from all of them. The
//! other conditions and permissions of these rules stay.

use std::sync::Arc;

use axum::body::Bytes;
use placement::PresentityKey;
use presence::policy::{Condition, Handling, Permissions, Rule, Ruleset, Watchers};
use proto::v1;

use crate::api::rules::parsed;
use crate::caller::Caller;
use crate::error::ApiError;
use crate::service::Service;

const RULES: &str = "pres-rules";
/// The ids of the rules with the watchers that were allowed or blocked by this page.
const ALLOWED: &str = "allowed-watchers";
const BLOCKED: &str = "blocked-watchers";

/// What the page can do with a watcher.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Approval {
    Allow,
    Block,
    /// No rule names the watcher any more.
    Forget,
}

impl Approval {
    pub fn parse(name: &str) -> Option<Approval> {
        match name {
            "allow" => Some(Approval::Allow),
            "block" => Some(Approval::Block),
            "forget" => Some(Approval::Forget),
            _ => None,
        }
    }
}

/// Returns the watchers that rules name, each with the handling that counts.
pub async fn named(
    service: &Service,
    caller: &Caller,
    owner: &PresentityKey,
) -> Result<Vec<(PresentityKey, Handling)>, ApiError> {
    let held = service.document(caller, owner, RULES).await?;
    let mut named: Vec<(PresentityKey, Handling)> = Vec::new();
    for rule in parsed(&held.document)?.rules() {
        let handling = rule.handling.unwrap_or(Handling::Block);
        for watcher in rule.conditions.iter().flat_map(identities).filter_map(key) {
            match named.iter_mut().find(|(known, _)| *known == watcher) {
                Some((_, known)) => *known = handling.max(*known),
                None => named.push((watcher, handling)),
            }
        }
    }
    named.sort();
    Ok(named)
}

pub async fn set(
    service: &Arc<Service>,
    caller: &Caller,
    owner: &PresentityKey,
    watcher: &PresentityKey,
    approval: Approval,
) -> Result<(), ApiError> {
    let change = |held: &v1::Document| {
        let rules = changed(parsed(&held.document)?.rules().to_vec(), watcher, approval);
        let rules = Ruleset::new(rules).map_err(|bad| {
            ApiError::bad_request(bad.to_string(), "remove rules that are no longer needed")
        })?;
        let document = if rules.rules().is_empty() { String::new() } else { rules.document() };
        Ok::<_, ApiError>((Bytes::from(document), ()))
    };
    service.change_document(caller, owner, RULES, change).await.map(drop)
}

fn changed(mut rules: Vec<Rule>, watcher: &PresentityKey, approval: Approval) -> Vec<Rule> {
    for rule in &mut rules {
        for condition in &mut rule.conditions {
            if let Condition::Identity(identities) = condition {
                identities.retain(|one| key(one).as_ref() != Some(watcher));
            }
        }
    }
    // A rule without identities applies to nobody.
    rules.retain(|rule| !rule.conditions.contains(&Condition::Identity(Vec::new())));
    let (id, handling, shows) = match approval {
        Approval::Allow => (ALLOWED, Handling::Allow, Permissions::everything()),
        Approval::Block => (BLOCKED, Handling::Block, Permissions::default()),
        Approval::Forget => return rules,
    };
    let one = Watchers::One(watcher.uri());
    // A rule with this id that another program has changed is replaced.
    let is_ours =
        |rule: &Rule| rule.handling == Some(handling) && matches!(*rule.conditions, [Condition::Identity(_)]);
    match rules.iter_mut().find(|rule| rule.id == id) {
        Some(rule) if is_ours(rule) => {
            if let [Condition::Identity(identities)] = &mut *rule.conditions {
                identities.push(one);
            }
        }
        found => {
            let conditions = vec![Condition::Identity(vec![one])];
            let new = Rule { id: id.to_owned(), conditions, handling: Some(handling), shows };
            match found {
                Some(rule) => *rule = new,
                None => rules.push(new),
            }
        }
    }
    rules
}

fn identities(condition: &Condition) -> &[Watchers] {
    match condition {
        Condition::Identity(identities) => identities,
        _ => &[],
    }
}

fn key(one: &Watchers) -> Option<PresentityKey> {
    match one {
        Watchers::One(uri) => PresentityKey::of(uri),
        Watchers::Many { .. } => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bob() -> PresentityKey {
        PresentityKey::of("sip:bob@vedette.test").unwrap()
    }

    fn rule(id: &str, watchers: &[&str], handling: Handling) -> Rule {
        let watchers = watchers.iter().map(|uri| Watchers::One((*uri).into())).collect();
        let conditions = vec![Condition::Identity(watchers)];
        Rule { id: id.into(), conditions, handling: Some(handling), shows: Permissions::everything() }
    }

    fn decision(rules: &[Rule]) -> Option<Handling> {
        let watcher = presence::policy::Watcher {
            further_addresses: &[],
            address: "bob@vedette.test",
            sphere: None,
            now: presence::time::Timestamp(0),
        };
        Ruleset::new(rules.to_vec()).unwrap().decide(&watcher).map(|verdict| verdict.handling)
    }

    #[test]
    fn the_last_decision_about_a_watcher_counts() {
        let colleagues =
            rule("colleagues", &["sip:bob@vedette.test", "sip:carol@vedette.test"], Handling::Allow);
        let only_bob = rule("for_bob", &["sips:bob@vedette.test"], Handling::Allow);

        let blocked = changed(vec![colleagues, only_bob], &bob(), Approval::Block);
        let allowed = changed(blocked.clone(), &bob(), Approval::Allow);
        let forgotten = changed(allowed.clone(), &bob(), Approval::Forget);

        assert_eq!(blocked.iter().map(|rule| &*rule.id).collect::<Vec<_>>(), ["colleagues", BLOCKED]);
        assert_eq!(
            [&blocked, &allowed, &forgotten].map(|rules| decision(rules)),
            [Some(Handling::Block), Some(Handling::Allow), None]
        );
        assert_eq!(forgotten.len(), 1, "carol is still allowed");
    }

    #[test]
    fn watchers_share_one_rule() {
        let carol = PresentityKey::of("sip:carol@vedette.test").unwrap();

        let rules = changed(changed(vec![], &bob(), Approval::Allow), &carol, Approval::Allow);

        assert_eq!(rules.len(), 1);
        assert_eq!(identities(&rules[0].conditions[0]).len(), 2);
    }
}
