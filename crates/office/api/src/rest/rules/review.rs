//! Finds why a stored rule probably does not have the effect that its author means.

use futures_util::future::join_all;
use http_api::json;
use placement::PresentityKey;
use presence::policy::{Condition, Handling, Rule, Ruleset, Watcher};
use presence::time::Timestamp;
use reasons::Reason;

use super::written;
use crate::managers::clock;
use crate::rest::input::accounts;
use crate::service::ApiService;

/// A user and a domain that no rule names.
const STRANGER: (&str, &str) = ("any.other", "other.invalid");
/// The other rules that are examined. Each costs a decision over all rules.
const MAX_COMPARED: usize = 32;

/// A watcher of a rule, or a stranger from one of its domains.
struct Sample {
    /// As the rule has it.
    text: String,
    address: String,
    aliases: Vec<PresentityKey>,
}

/// Returns the warning about one of the subject's rules; empty if there is none.
pub async fn warning(service: &ApiService, subject: &PresentityKey, rule: &Rule, rules: &Ruleset) -> Reason {
    let json::Rule { watchers, except, until, .. } = written(rule);
    let now = clock::now().date();
    if until.parse::<jiff::Timestamp>().is_ok_and(|until| until < now) {
        return reasons::rule_ended(&until);
    }
    let named = watchers.iter().chain(&except).filter_map(|text| match text.strip_prefix("*@") {
        Some(domain) => Some(PresentityKey::of_domain(domain)),
        None => PresentityKey::read(text).ok().filter(|_| text != "*"),
    });
    let users = [subject.clone()].into_iter().chain(named);
    let samples = watchers.iter().take(service.limits().name_lookups).map(async |text| {
        let mut sample = Sample::of(text);
        let user = PresentityKey::restored(&sample.address);
        if !text.starts_with('*') && user.domain() == subject.domain() {
            sample.aliases = accounts::aliases(service, &user).await;
        }
        sample
    });
    let samples = join_all(samples.collect::<Vec<_>>());
    let (unknown, samples) =
        tokio::join!(accounts::warning(service, subject.domain(), users.collect()), samples);
    let now = Timestamp(now.as_millisecond().unsigned_abs());
    let conflict = outweighed(rule, rules, &samples, now).or_else(|| outweighs_domain(rule, rules, now));
    let is_excepted = |sample: &Sample| {
        except.contains(&sample.text) || sample.aliases.iter().any(|other| except.contains(&other.uri()))
    };
    let is_empty = samples.len() == watchers.len() && samples.iter().all(is_excepted);
    match conflict {
        Some(conflict) => unknown.and(conflict),
        None if is_empty => unknown.and(reasons::rule_empty()),
        None => unknown,
    }
}

/// Describes the first watcher to whom another rule gives more.
fn outweighed(rule: &Rule, rules: &Ruleset, samples: &[Sample], now: Timestamp) -> Option<Reason> {
    samples.iter().find_map(|sample| {
        let Rule { id, handling, .. } = sample.stronger_rule(rule, rules, now)?;
        let effect = match handling.unwrap_or(Handling::Block) {
            _ if *handling == rule.handling => reasons::rule_shows_more(&sample.text, &id),
            handling => reasons::rule_handles(&sample.text, &handling.as_str(), &id),
        };
        Some(effect.because(reasons::remove_or_except()))
    })
}

/// Describes the first rule about a domain that this rule about everybody outweighs.
fn outweighs_domain(rule: &Rule, rules: &Ruleset, now: Timestamp) -> Option<Reason> {
    let is_outweighed = |other: &&Rule| {
        let domain = written(other).watchers.into_iter().find(|text| text.starts_with("*@"));
        domain
            .and_then(|domain| Sample::of(&domain).stronger_rule(other, rules, now))
            .is_some_and(|stronger| stronger.id == rule.id)
    };
    let others = rules.rules().iter().filter(|other| grants_more(rule, other));
    let other =
        (written(rule).watchers == ["*"]).then(|| others.take(MAX_COMPARED).find(is_outweighed))??;
    Some(reasons::rule_outweighs(&other.id))
}

/// Returns whether `rule` has a higher handling than `other`, or shows a watcher what `other` does not.
fn grants_more(rule: &Rule, other: &Rule) -> bool {
    let mut both = other.shows.clone();
    both.add(&rule.shows);
    let are_allowed = [rule, other].iter().all(|one| one.handling == Some(Handling::Allow));
    rule.handling > other.handling || are_allowed && both != other.shows && !other.shows.is_everything()
}

impl Sample {
    fn of(text: &str) -> Sample {
        let address = match text.strip_prefix('*') {
            Some(domain) => format!("{}@{}", STRANGER.0, domain.strip_prefix('@').unwrap_or(STRANGER.1)),
            None => PresentityKey::read(text).map(|key| key.to_string()).unwrap_or_default(),
        };
        Sample { text: text.to_owned(), address, aliases: Vec::new() }
    }

    /// Returns the rule that decides instead of `rule`, at the first moment and in the first sphere in which `rule` applies.
    fn stronger_rule<'r>(&self, rule: &Rule, rules: &'r Ruleset, now: Timestamp) -> Option<&'r Rule> {
        let aliases: Vec<_> = self.aliases.iter().map(PresentityKey::as_str).collect();
        let mut watcher = Watcher { address: &self.address, aliases: &aliases, sphere: None, now };
        for condition in &rule.conditions {
            match condition {
                Condition::Validity(periods) => {
                    watcher.now = periods.first().map_or(now, |period| period.from.max(now))
                }
                Condition::Sphere(spheres) => watcher.sphere = spheres.first().map(String::as_str),
                _ => {}
            }
        }
        let verdict = rules.decide(&watcher).filter(|verdict| verdict.rules.contains(&rule.id.as_str()))?;
        let decides = |other: &&Rule| {
            other.handling == Some(verdict.handling) && verdict.rules.contains(&other.id.as_str())
        };
        rules.rules().iter().filter(|other| grants_more(other, rule)).find(decides)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the conflict of the last rule. A rule is its handling, its watchers, and further fields.
    fn conflict(rules: &[(&str, &str, &str)]) -> Option<String> {
        let rule = |(place, (handling, watchers, more)): (usize, &(&str, &str, &str))| {
            let sent =
                format!(r#"{{"id": "r{place}", "handling": "{handling}", "watchers": "{watchers}"{more}}}"#);
            super::super::rule(
                serde_json::from_str(&sent).unwrap(),
                "x",
                &Default::default(),
                &mut Vec::new(),
            )
            .unwrap()
        };
        let rules = Ruleset::new(rules.iter().enumerate().map(rule).collect()).unwrap();
        let last = rules.rules().last().unwrap();
        let samples: Vec<_> = written(last).watchers.iter().map(|text| Sample::of(text)).collect();
        outweighed(last, &rules, &samples, Timestamp(1))
            .or_else(|| outweighs_domain(last, &rules, Timestamp(1)))
            .map(|found| found.to_string())
    }

    #[test]
    fn a_rule_that_another_one_outweighs_is_named() {
        let later = r#", "from": "2030-01-01""#;
        for (rules, warning) in [
            (
                [("allow", "bob, carol", ""), ("block", "eve, bob", "")],
                "sip:bob@x still gets `allow` by the rule r0",
            ),
            ([("allow", "bob", ""), ("block", "bob", later)], "sip:bob@x still gets"),
            ([("allow", "bob", ""), ("allow", "bob", r#", "shows": ["note"]"#)], "sip:bob@x still sees more"),
            ([("allow", "*", ""), ("allow", "*@y", r#", "shows": ["note"]"#)], "*@y still sees more"),
            ([("polite-block", "*", ""), ("block", "*@y", "")], "*@y still gets `polite-block`"),
            ([("block", "*@y", ""), ("allow", "*", "")], "the rule outweighs r0"),
        ] {
            assert!(conflict(&rules).is_some_and(|found| found.starts_with(warning)), "{rules:?}");
        }
    }

    #[test]
    fn rules_that_each_apply_get_no_warning() {
        for rules in [
            [("allow", "*", ""), ("block", "bob", "")],
            [("block", "*@y", ""), ("allow", "*", r#", "shows": ["own-calls"]"#)],
            [("allow", "bob", r#", "shows": ["note"]"#), ("allow", "bob", "")],
            [("allow", "*", r#", "except": "*@y""#), ("block", "*@y", "")],
            [("block", "*@y", ""), ("allow", "*", r#", "except": "*@y""#)],
            [("allow", "bob", r#", "until": "2029-01-01""#), ("block", "bob", r#", "from": "2030-01-01""#)],
        ] {
            assert_eq!(conflict(&rules), None, "{rules:?}");
        }
    }
}
