//! The default rules of a domain, which decide about a watcher whom no rule of the user matches.

use askama::Template;
use http_api::json;

use super::form::{Done, Form, Outcome, answer};
use super::{Editor, Scope, Visit, taken, texts};
use crate::api::input::Segments;
use crate::api::rules;
use crate::error::ApiError;
use crate::features::conditions::Conditional;
use crate::pages::view::short;
use crate::pages::visitor::{Answer, Fields, Frame};

const PATH: &str = "/admin/rules";
const HANDLINGS: [(&str, &str); 4] = [
    ("allow", "May watch"),
    ("confirm", "Waits until the user allows it"),
    ("polite-block", "Sees the user as unavailable"),
    ("block", "Is refused"),
];

/// `rule` in the query is the id of the rule in the form; without it the form adds a rule.
pub struct RulesEditor;

#[derive(Template)]
#[template(path = "admin/rules.html")]
struct RulesPage {
    frame: Frame,
    form: Form,
    scope: Scope,
    rules: Vec<Rule>,
    edited: Rule,
}

/// A rule as texts that can be typed.
#[derive(Clone, Default)]
struct Rule {
    id: String,
    watchers: String,
    except: String,
    handling: String,
    shows: String,
    spheres: String,
    from: String,
    until: String,
    has_more: bool,
}

impl Editor for RulesEditor {
    async fn show(visit: &Visit, form: Form) -> Answer {
        let rules: Vec<_> = stored(visit).await?.into_iter().map(Rule::of).collect();
        let edited =
            rules.iter().find(|rule| rule.id == visit.query.get("rule")).cloned().unwrap_or_default();
        let scope = visit.scope().await;
        answer(form, |form| RulesPage { frame: visit.visitor.frame(), form, scope, rules, edited })
    }

    async fn change(visit: &Visit, fields: &Fields) -> Result<Outcome, ApiError> {
        let (domain, caller) = (visit.domain(), visit.caller().clone());
        let id = fields.all("id").next().unwrap_or(visit.query.get("rule"));
        let path = Segments((format!("@{domain}"), id.to_owned()));
        if fields.get("do") == "remove" {
            drop(rules::remove_rule(visit.api(), caller, Conditional::default(), path).await?);
            return Ok(Outcome::done(Done::Removed, PATH, &[("domain", &domain)]));
        }
        if id != visit.query.get("rule") && stored(visit).await?.iter().any(|rule| rule.id == id) {
            return Err(taken("rule", id));
        }
        let handling = json::RuleHandling::from(fields.get("handling"));
        let shows = match fields.get("shows") {
            "nothing" => Some(Vec::new()),
            shows => {
                Some(texts(shows)).filter(|shows| !shows.is_empty() && handling == json::RuleHandling::Allow)
            }
        };
        let spheres = fields.get("spheres").split([',', ' ']).flat_map(texts).collect();
        let rule = json::Rule {
            watchers: texts(fields.get("watchers")),
            except: texts(fields.get("except")),
            handling,
            shows,
            spheres,
            from: fields.get("from").to_owned(),
            until: fields.get("until").to_owned(),
            ..json::Rule::default()
        };
        let sent = Ok(serde_json::json!(rule).to_string().into());
        let warning =
            rules::set_rule(visit.api(), caller, Conditional::default(), path, sent).await?.0.warning;
        Ok(Outcome::saved(&warning, PATH, &[("domain", &domain)]))
    }
}

async fn stored(visit: &Visit) -> Result<Vec<json::Rule>, ApiError> {
    let owner = Segments(format!("@{}", visit.domain()));
    Ok(rules::rules(visit.api(), visit.caller().clone(), owner).await?.0.rules)
}

impl Rule {
    fn of(rule: json::Rule) -> Rule {
        let joined = |texts: &[String]| texts.iter().map(|text| short(text)).collect::<Vec<_>>().join(", ");
        Rule {
            watchers: joined(&rule.watchers),
            except: joined(&rule.except),
            shows: match rule.shows.as_deref() {
                Some([]) => "nothing".to_owned(),
                shows => joined(shows.unwrap_or_default()),
            },
            spheres: joined(&rule.spheres),
            id: rule.id,
            handling: rule.handling.into(),
            from: rule.from,
            until: rule.until,
            has_more: rule.has_more,
        }
    }

    fn effect(&self) -> &'static str {
        HANDLINGS.iter().find(|(name, _)| *name == self.handling).map_or("", |(_, effect)| effect)
    }
}
