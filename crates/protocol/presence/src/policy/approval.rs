//! Allows or blocks one watcher, as a person does with a button, and leaves the other rules as they are.
//!
//! Of several rules that name a watcher the most permissive counts. So a block also makes the watcher an exception of these rules,
//! and lifting the block removes the exception: the watcher sees what it saw before, and not more.

use super::address::Party;
use super::{
    BadDocument, Condition, Except, Handling, Permissions, Rule, Ruleset, Verdict, Watcher, Watchers,
};

/// The ids of the rules that collect the watchers. Each further set of permissions has a rule with a number behind the id.
const ALLOWED: &str = "allowed-watchers";
const BLOCKED: &str = "blocked-watchers";

/// A decision about one watcher.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Approval {
    /// Lifts a block. If no rule then allows the watcher, it is allowed by name.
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

impl Ruleset {
    /// Returns the rules after a decision about `watcher`. `defaults`: the rules of the presentity's domain.
    pub fn with_approval(
        &self,
        watcher: &Watcher<'_>,
        approval: Approval,
        defaults: &Ruleset,
    ) -> Result<Ruleset, BadDocument> {
        let uri = format!("sip:{}", watcher.address);
        let addresses = watcher.aliases.iter().chain([&watcher.address]);
        let parties: Vec<_> = addresses.filter_map(|address| Party::of(address)).collect();
        let is_watcher = |uri: &str| parties.iter().any(|party| party.is(uri));
        let (mut rules, mut was_blocked) = (self.rules.clone(), false);
        rules.retain_mut(|rule| {
            if !rule.names().any(is_watcher) {
                return true;
            }
            rule.change_exceptions(|except| {
                except.retain(|one| !matches!(one, Except::Id(uri) if is_watcher(uri)))
            });
            let blocks = matches!(rule.handling, Some(Handling::Block | Handling::PoliteBlock));
            was_blocked |= blocks;
            if blocks || approval == Approval::Forget {
                return rule.remove_names(is_watcher);
            }
            if approval == Approval::Block {
                let names: Vec<_> = rule
                    .names()
                    .filter(|name| is_watcher(name))
                    .map(|name| Except::Id(name.to_owned()))
                    .collect();
                rule.change_exceptions(|except| except.extend(names));
            }
            true
        });
        let changed = self.with_rules(rules)?;
        let (id, handling, shows) = match approval {
            Approval::Forget => return Ok(changed),
            Approval::Block => (BLOCKED, Handling::Block, Permissions::default()),
            Approval::Allow => {
                let mut verdicts =
                    [changed.decide(watcher), defaults.decide(watcher)].into_iter().flatten().peekable();
                let is_allowed = |verdict: &Verdict| verdict.handling == Handling::Allow;
                let is_named = changed.rules.iter().any(|rule| rule.names().any(is_watcher));
                if verdicts.peek().is_some_and(is_allowed) && (was_blocked || is_named) {
                    return self.with_rules(changed.rules.clone());
                }
                // An approval does not widen what wider rules show.
                let limit =
                    verdicts.find(|verdict| is_allowed(verdict) || verdict.shows != Permissions::default());
                (
                    ALLOWED,
                    Handling::Allow,
                    limit.map_or_else(Permissions::everything, |verdict| verdict.shows),
                )
            }
        };
        let conditions = vec![Condition::Identity(vec![Watchers::One(uri)])];
        let rule = Rule { id: id.to_owned(), conditions, handling: Some(handling), shows };
        self.with_rules(joined(changed.rules, rule))
    }

    /// Returns the URIs that rules name by `<one>` without excepting them, each with the handling of its rule.
    pub fn handlings_by_name(&self) -> impl Iterator<Item = (&str, Handling)> {
        self.rules.iter().flat_map(|rule| {
            let except = rule.conditions.last().and_then(Condition::exclusions).unwrap_or_default();
            let applies = |uri: &&str| {
                let party = Party::of(uri);
                !party.is_some_and(|party| except.iter().any(|except| except.excludes(&party)))
            };
            rule.names().filter(applies).map(|uri| (uri, rule.handling.unwrap_or(Handling::Block)))
        })
    }
}

/// Adds the watcher of `new` to the rule that collects watchers with its handling and permissions, or adds `new` itself.
fn joined(mut rules: Vec<Rule>, mut new: Rule) -> Vec<Rule> {
    let collects = |rule: &&mut Rule| {
        rule.id.starts_with(&new.id)
            && (rule.handling, &rule.shows) == (new.handling, &new.shows)
            && rule.conditions.iter().skip(1).all(|condition| condition.exclusions().is_some())
    };
    let known = rules.iter_mut().find(collects).and_then(|rule| rule.conditions.first_mut());
    if let (Some(Condition::Identity(known)), [Condition::Identity(watcher)]) = (known, &new.conditions[..]) {
        known.extend_from_slice(watcher);
        return rules;
    }
    let ids = std::iter::once(new.id.clone()).chain((2..).map(|number| format!("{}-{number}", new.id)));
    let free = ids.into_iter().find(|id| rules.iter().all(|rule| rule.id != *id));
    new.id = free.unwrap_or_default();
    rules.push(new);
    rules
}

impl Rule {
    fn names(&self) -> impl Iterator<Item = &str> {
        let identities = self.conditions.iter().flat_map(|condition| match condition {
            Condition::Identity(identities) => &identities[..],
            _ => &[],
        });
        identities.filter_map(|identity| match identity {
            Watchers::One(uri) => Some(uri.as_str()),
            Watchers::Many { .. } => None,
        })
    }

    /// Returns whether the rule can still apply to a watcher.
    fn remove_names(&mut self, is_removed: impl Fn(&str) -> bool) -> bool {
        for condition in &mut self.conditions {
            if let Condition::Identity(identities) = condition {
                identities.retain(|identity| !matches!(identity, Watchers::One(uri) if is_removed(uri)));
            }
        }
        !self.conditions.contains(&Condition::Identity(Vec::new()))
    }

    /// Changes the exceptions from the named watchers, which are the last condition.
    fn change_exceptions(&mut self, change: impl FnOnce(&mut Vec<Except>)) {
        let present = self.conditions.pop_if(|last| last.exclusions().is_some());
        let mut except = present.as_ref().and_then(Condition::exclusions).unwrap_or_default().to_vec();
        change(&mut except);
        if !except.is_empty() {
            self.conditions.push(Condition::excluding(except));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::Granted;
    use crate::time::Timestamp;

    #[test]
    fn a_block_and_its_lifting_apply_to_rules_that_name_an_alias() {
        let before = Ruleset::new(vec![rule("by_number", &["sip:202@lab.test"])]).unwrap();
        let bob = Watcher { aliases: &["202@lab.test"], ..watcher("bob@lab.test") };

        let blocked = before.with_approval(&bob, Approval::Block, &Ruleset::default()).unwrap();
        let allowed = blocked.with_approval(&bob, Approval::Allow, &Ruleset::default()).unwrap();

        assert_eq!(blocked.decide(&bob).unwrap().handling, Handling::Block);
        assert_eq!(allowed.decide(&bob), before.decide(&bob));
    }

    #[test]
    fn lifting_a_block_restores_the_rules_that_named_the_watcher() {
        let colleagues = rule("colleagues", &["sip:bob@lab.test", "sip:carol@lab.test"]);
        let before = Ruleset::new(vec![colleagues, rule("for_bob", &["sips:bob@lab.test"])]).unwrap();

        let blocked =
            after(&before, "bob@lab.test", &[Approval::Block, Approval::Block], &Ruleset::default());
        let allowed = after(&blocked, "bob@lab.test", &[Approval::Allow], &Ruleset::default());

        let named: Vec<_> = blocked.handlings_by_name().collect();
        assert_eq!(named, [("sip:carol@lab.test", Handling::Allow), ("sip:bob@lab.test", Handling::Block)]);
        assert_eq!(blocked.decide(&watcher("bob@lab.test")).unwrap().handling, Handling::Block);
        assert_eq!(blocked.decide(&watcher("carol@lab.test")).unwrap().handling, Handling::Allow);
        assert_eq!(blocked.decide(&watcher("dave@lab.test")), None);
        assert_eq!(allowed, before);
    }

    #[test]
    fn neither_lifting_a_block_nor_an_approval_widens_the_rule_of_the_domain() {
        let domain = Ruleset::new(vec![Rule { conditions: vec![], ..rule("all", &[]) }]).unwrap();

        let lifted = after(&Ruleset::default(), "bob@lab.test", &[Approval::Block, Approval::Allow], &domain);
        let approved = after(&Ruleset::default(), "bob@lab.test", &[Approval::Allow], &domain);

        assert_eq!(lifted, Ruleset::default());
        assert_eq!(approved.decide(&watcher("bob@lab.test")).unwrap().shows, domain.rules[0].shows);
    }

    #[test]
    fn approved_watchers_share_one_rule_until_they_are_forgotten() {
        let none = Ruleset::default();

        let one = after(&none, "bob@lab.test", &[Approval::Allow, Approval::Allow], &none);
        let both = after(&one, "carol@lab.test", &[Approval::Block, Approval::Allow], &none);
        let forgotten = after(&both, "carol@lab.test", &[Approval::Block, Approval::Forget], &none);

        assert_eq!((both.rules.len(), both.handlings_by_name().count()), (1, 2));
        assert!(both.decide(&watcher("carol@lab.test")).unwrap().shows.is_everything());
        assert_eq!(forgotten, one);
    }

    /// A rule that shows these watchers the availability only.
    fn rule(id: &str, watchers: &[&str]) -> Rule {
        let watchers = watchers.iter().map(|uri| Watchers::One((*uri).into())).collect();
        let shows = Permissions { services: Granted::All, ..Permissions::default() };
        Rule {
            id: id.into(),
            conditions: vec![Condition::Identity(watchers)],
            handling: Some(Handling::Allow),
            shows,
        }
    }

    fn watcher(address: &str) -> Watcher<'_> {
        Watcher { address, aliases: &[], sphere: None, now: Timestamp(0) }
    }

    /// Each step is stored and read again.
    fn after(rules: &Ruleset, address: &str, steps: &[Approval], domain: &Ruleset) -> Ruleset {
        steps.iter().fold(rules.clone(), |rules, approval| {
            let changed = rules.with_approval(&watcher(address), *approval, domain).unwrap();
            Ruleset::check(changed.document().as_bytes()).unwrap()
        })
    }
}
