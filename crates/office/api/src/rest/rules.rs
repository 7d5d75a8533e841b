//! Who may see what of a presentity: rules as JSON, stored as the document that XCAP clients change.

mod review;

use std::collections::{BTreeMap, BTreeSet};

use axum::body::Bytes;
use document_kinds::DocumentKind;
use futures_util::future::join_all;
use http_api::json;
use jiff::Timestamp as Moment;
use notation::{BadInput, DayEdge, Doubt, Party};
use placement::PresentityKey;
use presence::policy::{
    AttributeList, BadDocument, Condition, Except, Granted, Handling, Period, Permissions, PresenceAttribute,
    Rule, Ruleset, Watchers,
};
use presence::time::Timestamp;
use proto::Precondition;
use reasons::Reason;
use xcap::Stored;

use super::input::{Segments, Sent, Shared, accounts, body, time};
use crate::clients::caller::Caller;
use crate::error::{ApiError, ApiResult};
use crate::features::conditions::{self, Conditional, Tagged, TaggedReply, revision};
use crate::gate::addresses::address;
use crate::service::ApiService;

const EVERYTHING: &str = "everything";
/// Whether the presentity can be reached, and how.
const AVAILABILITY: &str = "availability";
const LOCATION: &str = "location";
/// The watchers or exceptions of one rule. Ranges make many of a short text.
const MAX_NAMED: usize = 20_000;

/// The other addresses of users, by the URI of one.
type Aliases = BTreeMap<String, Vec<PresentityKey>>;

pub async fn rules(service: Shared, caller: Caller, Segments(subject): Segments) -> TaggedReply<json::Rules> {
    let subject = service.addresses.user_or_domain(&subject)?;
    let stored = service.documents.get(&caller, &subject, DocumentKind::Rules).await?;
    Ok(Tagged(listed(&subject, &parsed(&stored.document)?), revision(&stored)))
}

pub async fn set_rule(
    service: Shared,
    caller: Caller,
    condition: Conditional,
    path: Segments<(String, String)>,
    sent: Sent<json::Rule>,
) -> TaggedReply<json::Rules> {
    let (Tagged(rules, revision), warning) = store_rule(service, caller, condition, path, sent).await?;
    Ok(Tagged(json::Rules { warning: warning.to_string(), ..rules }, revision))
}

/// Stores a rule. Returns all rules, and the warning as clauses, which a page can translate.
pub async fn store_rule(
    service: Shared,
    caller: Caller,
    Conditional(condition): Conditional,
    Segments((subject, id)): Segments<(String, String)>,
    sent: Sent<json::Rule>,
) -> ApiResult<(Tagged<json::Rules>, Reason)> {
    let subject = service.addresses.user_or_domain(&subject)?;
    let hint =
        r#"send {"watchers": ["bob@vedette.test"], "handling": "allow", "shows": ["availability", "note"]}"#;
    let mut doubts = Vec::new();
    let sent = json::Rule { id, ..body(sent, hint)? };
    let aliases = aliases_of_exceptions(&service, &caller, &subject, &sent.except).await?;
    let rule = rule(sent, subject.domain(), &aliases, &mut doubts)?;
    if !doubts.is_empty() {
        service.documents.check_writer(&caller, &subject).await?;
        accounts::settle(&service, subject.domain(), doubts).await?;
    }
    let set = |present: &Ruleset| {
        let mut rules = present.rules().to_vec();
        match rules.iter_mut().find(|known| known.id == rule.id) {
            Some(known) => *known = rule.clone(),
            None => rules.push(rule.clone()),
        }
        present.with_rules(rules).map_err(refused)
    };
    let Tagged(rules, revision) = change(&service, &caller, &subject, &condition, set).await?;
    let warning = review::warning(&service, &subject, &rule, &rules).await;
    Ok((Tagged(listed(&subject, &rules), revision), warning))
}

pub async fn remove_rule(
    service: Shared,
    caller: Caller,
    Conditional(condition): Conditional,
    Segments((subject, id)): Segments<(String, String)>,
) -> TaggedReply<json::Rules> {
    let subject = service.addresses.user_or_domain(&subject)?;
    let remove = |present: &Ruleset| {
        let rules: Vec<_> = present.rules().iter().filter(|rule| rule.id != id).cloned().collect();
        if rules.len() == present.rules().len() {
            let hint = "`GET /v1/rules/{uri}` lists them";
            return Err(ApiError::not_found(format!("there is no rule {id:?}"), hint));
        }
        present.with_rules(rules).map_err(refused)
    };
    let Tagged(rules, revision) = change(&service, &caller, &subject, &condition, remove).await?;
    Ok(Tagged(listed(&subject, &rules), revision))
}

/// Stores the rules that `edit` makes of the present ones, and returns them.
pub async fn change(
    service: &ApiService,
    caller: &Caller,
    subject: &PresentityKey,
    condition: &Precondition,
    edit: impl Fn(&Ruleset) -> ApiResult<Ruleset>,
) -> TaggedReply<Ruleset> {
    let mut rules = Ruleset::default();
    let change = |present: &proto::v1::Document| {
        conditions::check(condition, present)?;
        rules = edit(&parsed(&present.document)?)?;
        // The document of a client stays without rules too: without it every watcher would see everything.
        let is_needed = rules.is_from_client() || !rules.rules().is_empty();
        let document = if is_needed { rules.document() } else { String::new() };
        let stored = Stored { document: document.as_bytes(), ..Stored::parse(&present.document) };
        Ok::<_, ApiError>(Bytes::from(stored.to_bytes()))
    };
    let stored = service.documents.change(caller, subject, DocumentKind::Rules, change).await?;
    Ok(Tagged(rules, revision(&stored)))
}

pub fn parsed(document: &[u8]) -> ApiResult<Ruleset> {
    if document.is_empty() {
        return Ok(Ruleset::default());
    }
    let damaged = |bad: BadDocument| {
        ApiError::bad_gateway(format!("the stored rules cannot be read: {bad}"), "replace them by XCAP")
    };
    Ruleset::parse(document).map_err(damaged)
}

pub fn refused(bad: BadDocument) -> ApiError {
    let hint = match bad {
        BadDocument::BadRuleId(_) => "an id has letters, digits, `-`, `_` and `.`, and begins with a letter",
        _ => "name several watchers or a whole domain in one rule, or remove rules that are not needed",
    };
    ApiError::bad_request(bad.to_string(), hint)
}

fn listed(subject: &PresentityKey, rules: &Ruleset) -> json::Rules {
    json::Rules {
        owner: address(subject),
        from_client: rules.is_from_client(),
        rules: rules.rules().iter().map(written).collect(),
        warning: String::new(),
    }
}

/// Returns the aliases of the users among the exceptions of a rule, which its watchers may name instead.
async fn aliases_of_exceptions(
    service: &ApiService,
    caller: &Caller,
    subject: &PresentityKey,
    except: &[String],
) -> ApiResult<Aliases> {
    let users =
        read_watchers(except, subject.domain(), &mut Vec::new())?.into_iter().filter_map(|one| match one {
            Watchers::One(uri) => {
                PresentityKey::read(&uri).ok().filter(|user| user.domain() == subject.domain())
            }
            Watchers::Many { .. } => None,
        });
    let users: Vec<_> = users.take(service.limits().name_lookups).collect();
    if !users.is_empty() {
        service.documents.check_writer(caller, subject).await?;
    }
    let ask = async |user: PresentityKey| (user.uri(), accounts::aliases(service, &user).await);
    Ok(join_all(users.into_iter().map(ask).collect::<Vec<_>>()).await.into_iter().collect())
}

/// Checks a rule. Addresses without a domain belong to `domain`. `doubts` gets the names that may be no users.
fn rule(sent: json::Rule, domain: &str, aliases: &Aliases, doubts: &mut Vec<Doubt>) -> ApiResult<Rule> {
    let handling = Handling::parse(&sent.handling.as_str().trim().to_ascii_lowercase()).ok_or_else(|| {
        let hint = "use allow, polite-block, confirm or block";
        ApiError::bad_request(format!("the handling {:?} is unknown", sent.handling.as_str()), hint)
    })?;
    let is_about_own_calls = sent.is_about_own_calls();
    if is_about_own_calls && (handling != Handling::Allow || sent.shows.iter().flatten().count() > 1) {
        let hint = "write a rule that allows only own-calls, and another rule for the rest";
        return Err(ApiError::bad_request("own-calls is not about what other watchers see", hint));
    }
    let mut watchers = read_watchers(&sent.watchers, domain, doubts)?;
    if watchers.is_empty() {
        // A program that removes the last name from its list means nobody.
        let hint = "name them in `watchers`, with * for everybody, or remove the rule";
        return Err(ApiError::bad_request("the rule has no watchers", hint));
    }
    let except = read_watchers(&sent.except, domain, doubts)?;
    let from_named = apply_exceptions(&mut watchers, except, aliases)?;
    let mut conditions = vec![Condition::Identity(watchers)];
    if is_about_own_calls {
        conditions.push(Condition::OwnCalls);
    }
    if !sent.spheres.is_empty() {
        conditions.push(Condition::Sphere(sent.spheres));
    }
    if !sent.from.is_empty() || !sent.until.is_empty() {
        let from = moment("from", &sent.from, DayEdge::Begin)?.unwrap_or(Timestamp(0));
        let until = moment("until", &sent.until, DayEdge::End)?.unwrap_or(END_OF_TIME);
        if from >= until {
            return Err(ApiError::bad_request(reasons::rule_reversed(), reasons::swap_times()));
        }
        conditions.push(Condition::Validity(vec![Period { from, until }]));
    }
    if !from_named.is_empty() {
        conditions.push(Condition::excluding(from_named));
    }
    let shows = match &sent.shows {
        _ if is_about_own_calls => Permissions::default(),
        None if handling == Handling::Allow => Permissions::everything(),
        shows => permissions(shows.as_deref().unwrap_or_default())?,
    };
    Ok(Rule { id: sent.id, conditions, handling: Some(handling), shows })
}

/// The year 9999, the last one that XML Schema can write with four digits.
const END_OF_TIME: Timestamp = Timestamp(253_402_300_799_000);

fn moment(field: &str, text: &str, edge: DayEdge) -> ApiResult<Option<Timestamp>> {
    let at = (!text.is_empty()).then(|| time(field, text, edge)).transpose()?;
    Ok(at.map(Timestamp).map(|at| if is_endless(at) { END_OF_TIME } else { at }))
}

/// A stored rule without an end has the last moment of the calendar.
fn is_endless(end: Timestamp) -> bool {
    end.date().as_second() == Moment::MAX.as_second()
}

fn read_watchers(texts: &[String], domain: &str, doubts: &mut Vec<Doubt>) -> ApiResult<Vec<Watchers>> {
    let mut watchers = Vec::new();
    for text in texts {
        for listed in notation::parties(text)? {
            doubts.extend(listed.doubt(domain));
            let many = |domain| Watchers::Many { domain, except: Vec::new() };
            match listed.party {
                Party::Everybody => watchers.push(many(None)),
                Party::Domain(domain) => watchers.push(many(Some(domain))),
                _ => watchers.extend(listed.users(domain)?.iter().map(|user| Watchers::One(user.uri()))),
            }
            if watchers.len() > MAX_NAMED {
                let error = format!("the rule names more than {MAX_NAMED} addresses");
                return Err(ApiError::bad_request(error, "name a whole domain"));
            }
        }
    }
    Ok(watchers)
}

/// Gives the exceptions to the domains among the watchers. Returns the exceptions from the named watchers, which RFC 4745 has only
/// as a further condition; a block on the page makes them too.
fn apply_exceptions(
    watchers: &mut [Watchers],
    except: Vec<Watchers>,
    aliases: &Aliases,
) -> Result<Vec<Except>, BadInput> {
    let (mut uris, mut domains, mut groups) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
    for watchers in &*watchers {
        match watchers {
            Watchers::One(uri) => {
                uris.insert(uri.clone());
                domains.insert(uri.rsplit('@').next().unwrap_or_default().to_owned());
            }
            Watchers::Many { domain, .. } => drop(groups.insert(domain.clone())),
        }
    }
    let nobody = |text: &str| BadInput::new(text, reasons::except_all(), reasons::remove_exception());
    let (mut all, mut from_named) = (Vec::new(), Vec::new());
    let (mut groups_left, mut domains_left) = (groups.clone(), domains.clone());
    for one in except {
        // Beside a domain, a named watcher stays although its own domain is excepted.
        let (text, is_named, one) = match one {
            Watchers::One(uri) => {
                let mut others = aliases.get(&uri).into_iter().flatten();
                let is_named = uris.contains(&uri) || others.any(|other| uris.contains(&other.uri()));
                (uri.clone(), is_named, Except::Id(uri))
            }
            Watchers::Many { domain: None, .. } => return Err(nobody("*")),
            Watchers::Many { domain: Some(domain), .. } => {
                let is_named = groups.is_empty() && domains.contains(&domain);
                if is_named {
                    domains_left.remove(&domain);
                }
                groups_left.remove(&Some(domain.clone()));
                if groups_left.is_empty() && domains_left.is_empty() {
                    return Err(nobody(&format!("*@{domain}")));
                }
                (format!("*@{domain}"), is_named, Except::Domain(domain))
            }
        };
        let domain = text.rsplit('@').next().map(str::to_owned);
        if !(is_named || groups.contains(&None) || groups.contains(&domain)) {
            let remedy = reasons::correct_exception();
            return Err(BadInput::new(&text, reasons::except_stranger(), remedy));
        }
        from_named.extend(is_named.then(|| one.clone()));
        all.push(one);
    }
    if watchers.iter().filter(|one| matches!(one, Watchers::Many { .. })).count() * all.len() > MAX_NAMED {
        let remedy = "write a rule for each domain, with its own exceptions";
        return Err(BadInput::new("except", "has too many entries for so many domains", remedy));
    }
    for watchers in watchers {
        if let Watchers::Many { except, .. } = watchers {
            except.clone_from(&all);
        }
    }
    Ok(from_named)
}

fn permissions(shows: &[String]) -> ApiResult<Permissions> {
    let mut permissions = Permissions::default();
    let mut list = AttributeList::default();
    for name in shows.iter().flat_map(|text| text.split([',', ';'])) {
        match name.trim().to_ascii_lowercase().as_str() {
            EVERYTHING => {
                permissions = Permissions { location: permissions.location, ..Permissions::everything() };
            }
            AVAILABILITY => permissions.services = Granted::All,
            LOCATION => permissions.location = true,
            name => {
                let attribute = PresenceAttribute::parse(name).ok_or_else(|| {
                    let hint = "use everything, or some of availability, activities, note, mood, place-type, sphere, location; or own-calls alone";
                    ApiError::bad_request(format!("{name:?} is nothing that a rule can show"), hint)
                })?;
                list.named.insert(attribute);
                (permissions.services, permissions.persons) = (Granted::All, Granted::All);
            }
        }
    }
    if !permissions.attributes.is_all() {
        permissions.attributes = Granted::Only(list);
    }
    Ok(permissions)
}

fn written(rule: &Rule) -> json::Rule {
    let mut written = json::Rule {
        id: rule.id.clone(),
        handling: rule.handling.unwrap_or(Handling::Block).as_str().into(),
        ..json::Rule::default()
    };
    let mut excepted = BTreeSet::new();
    let mut add_exceptions = |written: &mut json::Rule, except: &[Except]| {
        let texts = except.iter().map(|except| match except {
            Except::Id(uri) => uri.clone(),
            Except::Domain(domain) => format!("*@{domain}"),
        });
        written.except.extend(texts.filter(|text| excepted.insert(text.clone())));
    };
    let mut has_identity = false;
    for condition in &rule.conditions {
        match condition {
            // All conditions must hold, so a further identity narrows the first.
            Condition::Identity(_) if has_identity => match condition.exclusions() {
                Some(except) => add_exceptions(&mut written, except),
                None => written.has_more = true,
            },
            Condition::Identity(watchers) => {
                has_identity = true;
                written.has_more |= watchers.is_empty();
                for watchers in watchers {
                    match watchers {
                        Watchers::One(uri) => written.watchers.push(uri.clone()),
                        Watchers::Many { domain, except } => {
                            let of = domain.as_ref().map_or(String::new(), |domain| format!("@{domain}"));
                            written.watchers.push(format!("*{of}"));
                            add_exceptions(&mut written, except);
                        }
                    }
                }
            }
            Condition::Sphere(spheres) => written.spheres.clone_from(spheres),
            Condition::Validity(periods) => {
                written.has_more |= periods.len() != 1;
                if let Some(Period { from, until }) = periods.first() {
                    written.from =
                        if *from == Timestamp(0) { String::new() } else { from.date().to_string() };
                    written.until = if is_endless(*until) { String::new() } else { until.date().to_string() };
                }
            }
            Condition::OtherIdentity | Condition::ExternalList { .. } | Condition::Anonymous => {
                (has_identity, written.has_more) = (true, true);
            }
            Condition::OwnCalls => {}
            Condition::Unsupported => written.has_more = true,
        }
    }
    if !has_identity {
        written.watchers.push("*".to_owned());
    }
    if rule.is_about_own_calls() {
        return json::Rule { shows: Some(vec![json::Rule::OWN_CALLS.to_owned()]), ..written };
    }
    let shows = shown(&rule.shows);
    written.has_more |= permissions(&shows).ok().as_ref() != Some(&rule.shows);
    written.shows = Some(shows).filter(|shows| !shows.is_empty() || rule.handling == Some(Handling::Allow));
    written
}

fn shown(permissions: &Permissions) -> Vec<String> {
    let mut shows = Vec::new();
    if permissions.is_everything() {
        shows.push(EVERYTHING.to_owned());
    } else {
        if permissions.services.is_all() {
            shows.push(AVAILABILITY.to_owned());
        }
        if let Granted::Only(list) = &permissions.attributes {
            shows.extend(list.named.iter().map(|attribute| attribute.as_str().to_owned()));
        }
    }
    if permissions.location {
        shows.push(LOCATION.to_owned());
    }
    shows
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sent(text: &str) -> json::Rule {
        serde_json::from_str(text).unwrap()
    }

    fn rule(sent: json::Rule, domain: &str) -> Result<Rule, ApiError> {
        super::rule(sent, domain, &Aliases::new(), &mut Vec::new())
    }

    #[test]
    fn watchers_and_dates_are_answered_as_they_were_understood() {
        let typed = r#"{"watchers": ["sip:*@a.test,*@b.test", "bob; 101-102", 7.0], "handling": "Block", "until": "2027-03-01"}"#;

        let written = written(&rule(sent(typed), "x").unwrap());

        assert_eq!(
            written.watchers,
            ["*@a.test", "*@b.test", "sip:bob@x", "sip:101@x", "sip:102@x", "sip:7@x"]
        );
        assert_eq!(written.until, "2027-03-02T00:00:00Z");
    }

    #[test]
    fn an_exception_applies_or_is_refused() {
        let applies = |watchers: &str, except: &str, address: &str| {
            let text = format!(
                r#"{{"id": "a", "watchers": "{watchers}", "except": "{except}", "handling": "allow"}}"#
            );
            let rules = Ruleset::new(vec![rule(sent(&text), "x").ok()?]).unwrap();
            let watcher =
                presence::policy::Watcher { address, aliases: &[], sphere: None, now: Timestamp(1) };
            Some(parsed(rules.document().as_bytes()).unwrap().decide(&watcher).is_some())
        };

        assert_eq!(
            ["a@x", "b@y"].map(|address| applies("a@x, b@y", "*@y", address)),
            [Some(true), Some(false)]
        );
        assert_eq!(
            ["b@y", "c@y"].map(|address| applies("*, b@y", "*@y", address)),
            [Some(true), Some(false)]
        );
        for (watchers, except) in [
            ("*@x", "b@y"),
            ("*@x", "*@y"),
            ("a@x", "b@x"),
            ("a@x", "*@y"),
            ("a@x", "*@x"),
            ("*@x", "*@x"),
            ("*", "*"),
        ] {
            assert_eq!(applies(watchers, except, "a@x"), None, "{watchers} except {except}");
        }
    }

    #[test]
    fn a_rule_is_written_as_it_was_sent() {
        for text in [
            r#"{"id":"a","watchers":["sip:bob@lab.test"],"handling":"allow","shows":["everything"]}"#,
            r#"{"id":"a","watchers":["*@lab.test"],"except":["sip:eve@lab.test"],"handling":"polite-block"}"#,
            r#"{"id":"a","watchers":["*"],"handling":"allow","shows":["availability","activities","note","location"]}"#,
            r#"{"id":"a","watchers":["*"],"handling":"confirm","spheres":["work"],"from":"2026-03-01T08:00:00Z"}"#,
            r#"{"id":"a","watchers":["*"],"handling":"allow","shows":[]}"#,
            r#"{"id":"a","watchers":["*"],"except":["sip:b@x"],"handling":"allow","shows":["own-calls"]}"#,
            r#"{"id":"a","watchers":["sip:a@x","sip:b@x"],"except":["sip:b@x"],"handling":"confirm"}"#,
        ] {
            let stored = Ruleset::new(vec![rule(sent(text), "lab.test").unwrap()]).unwrap().document();

            assert_eq!(written(&parsed(stored.as_bytes()).unwrap().rules()[0]), sent(text), "{text}");
        }
    }

    #[test]
    fn people_write_names_without_a_domain_and_leave_out_what_is_shown() {
        let rule = rule(sent(r#"{"id":"a","watchers":["bob"],"handling":"allow"}"#), "lab.test").unwrap();

        assert!(rule.shows.is_everything());
        assert_eq!(written(&rule).watchers, ["sip:bob@lab.test"]);
    }

    #[test]
    fn an_error_names_the_value_and_the_remedy() {
        for (text, value) in [
            (r#"{"id":"a","handling":"deny"}"#, "deny"),
            (r#"{"id":"a","watchers":[],"handling":"allow"}"#, "no watchers"),
            (r#"{"id":"a","watchers":["*"],"handling":"allow","shows":["all"]}"#, "all"),
            (r#"{"id":"a","handling":"allow","shows":["own-calls","note"]}"#, "own-calls"),
            (r#"{"id":"a","handling":"block","shows":["own-calls"]}"#, "own-calls"),
            (r#"{"id":"a","watchers":["*"],"handling":"allow","until":"tomorrow"}"#, "tomorrow"),
        ] {
            let error = rule(sent(text), "lab.test").unwrap_err().to_string();
            assert!(error.contains(value) && error.contains(':'), "{error}");
        }
    }
}
