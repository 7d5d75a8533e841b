//! The default rules of a domain, which decide about a watcher whom no rule of the user matches.

use std::collections::BTreeSet;

use api::error::{ApiError, ApiResult};
use api::features::conditions::Conditional;
use api::rest::input::Segments;
use api::rest::rules;
use askama::Template;
use axum::http::StatusCode;
use http_api::json;

use super::form::{Done, Form, Outcome, answer};
use super::{Editor, Scope, Visit, login, texts};
use crate::frame::Frame;
use crate::language::{Phrase, t, translated};
use crate::view::short;
use crate::visitor::{Answer, Fields};

const PATH: &str = "/admin/rules";
/// Each with the id of its label.
const AUDIENCES: [(&str, &str); 3] = [
    ("colleagues", "admin-rules-colleagues"),
    ("everybody", "admin-rules-everybody"),
    ("named", "admin-rules-named"),
];
/// The handling, and after a colon what the rule shows; each with the id of its label.
const EFFECTS: [(&str, &str); 8] = [
    ("allow:everything", "admin-rules-sees-note"),
    ("allow:everything, location", "admin-rules-sees-location"),
    ("allow:availability, activities", "admin-rules-sees-status"),
    ("allow:availability", "admin-rules-sees-reachable"),
    ("confirm", "admin-rules-sees-after-consent"),
    ("polite-block", "admin-rules-sees-unavailable"),
    ("block", "admin-rules-refused"),
    ("allow:own-calls", "admin-rules-sees-own-calls"),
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
    /// A name of [`AUDIENCES`].
    audience: &'static str,
    /// Empty unless the audience is `named`.
    watchers: String,
    except: String,
    /// As in [`EFFECTS`].
    effect: String,
    spheres: String,
    from: String,
    until: String,
    has_more: bool,
}

impl Editor for RulesEditor {
    async fn show(visit: &Visit, form: Form) -> Answer {
        let colleagues = colleagues(visit).await.unwrap_or_default();
        let rules: Vec<_> =
            stored(visit).await?.into_iter().map(|rule| Rule::of(rule, &colleagues)).collect();
        let edited =
            rules.iter().find(|rule| rule.id == visit.query.get("rule")).cloned().unwrap_or_default();
        let scope = visit.scope().await;
        answer(form, |form| RulesPage { frame: visit.visitor.frame(), form, scope, rules, edited })
    }

    async fn change(visit: &Visit, fields: &Fields) -> ApiResult<Outcome> {
        let (domain, caller) = (visit.domain(), visit.caller().clone());
        let id = match visit.query.get("rule") {
            "" => format!("rule-{:08x}", rand::random::<u32>()),
            id => id.to_owned(),
        };
        let path = Segments((format!("@{domain}"), id));
        if fields.get("do") == "remove" {
            drop(rules::remove_rule(visit.api(), caller, Conditional::default(), path).await?);
            return Ok(Outcome::done(Done::Removed, PATH, &[("domain", &domain)]));
        }
        let watchers = match fields.get("who") {
            "colleagues" => Vec::from_iter(colleagues(visit).await?),
            "everybody" => vec!["*".to_owned()],
            _ => visit.with_names_resolved(&domain, fields.get("watchers")).await?,
        };
        if watchers.is_empty() {
            return Err(ApiError::bad_request(t("admin-rules-no-people"), t("admin-rules-enter-people")));
        }
        let mut effect = fields.get("effect").split(':');
        let handling = json::RuleHandling::from(effect.next().unwrap_or_default());
        let shows = effect.next().map(texts);
        let spheres = fields.get("spheres").split([',', ' ']).flat_map(texts).collect();
        let rule = json::Rule {
            watchers,
            except: visit.with_names_resolved(&domain, fields.get("except")).await?,
            handling,
            shows,
            spheres,
            from: fields.get("from").to_owned(),
            until: fields.get("until").to_owned(),
            ..json::Rule::default()
        };
        let sent = Ok(serde_json::json!(rule).to_string().into());
        let (_, warning) = rules::store_rule(visit.api(), caller, Conditional::default(), path, sent).await?;
        Ok(Outcome::saved(&translated(&warning), PATH, &[("domain", &domain)]))
    }
}

async fn stored(visit: &Visit) -> ApiResult<Vec<json::Rule>> {
    let owner = Segments(format!("@{}", visit.domain()));
    Ok(rules::rules(visit.api(), visit.caller().clone(), owner).await?.0.rules)
}

/// Returns the watchers that stand for all colleagues: each domain of the tenant.
async fn colleagues(visit: &Visit) -> ApiResult<BTreeSet<String>> {
    let domains = match login::tenant(visit).await {
        Ok(shown) => shown.tenant.unwrap_or_default().domains,
        // Rights for a part of a tenant do not list that tenant.
        Err(error) if error.status() == StatusCode::NOT_FOUND => {
            vec![visit.domain()]
        }
        Err(error) => return Err(error),
    };
    Ok(domains.iter().map(|domain| format!("*@{domain}")).collect())
}

impl RulesPage {
    /// Programs choose the ids of rules, so the page shows an id only to explain a message that has it.
    fn is_named_in_message(&self, rule: &Rule) -> bool {
        self.form.warning.contains(&rule.id) || self.form.problem.contains(&rule.id)
    }
}

impl Rule {
    fn of(rule: json::Rule, colleagues: &BTreeSet<String>) -> Rule {
        let joined = |texts: &[String]| texts.iter().map(|text| short(text)).collect::<Vec<_>>().join(", ");
        let is_for_colleagues =
            !colleagues.is_empty() && BTreeSet::from_iter(rule.watchers.clone()) == *colleagues;
        let (audience, watchers) = match joined(&rule.watchers) {
            all if all == "*" => ("everybody", String::new()),
            _ if is_for_colleagues => ("colleagues", String::new()),
            named => ("named", named),
        };
        let effect = match rule.handling {
            json::RuleHandling::Allow => format!("allow:{}", rule.shows.unwrap_or_default().join(", ")),
            handling => handling.into(),
        };
        Rule {
            audience,
            watchers,
            except: joined(&rule.except),
            effect,
            spheres: joined(&rule.spheres),
            id: rule.id,
            from: rule.from,
            until: rule.until,
            has_more: rule.has_more,
        }
    }

    fn title(&self) -> String {
        if self.watchers.is_empty() {
            label_in(&AUDIENCES, self.audience).map(String::from).unwrap_or_default()
        } else {
            self.watchers.clone()
        }
    }

    fn effect_label(&self) -> String {
        let shows = self.effect.trim_start_matches("allow:");
        match label_in(&EFFECTS, &self.effect) {
            Some(label) => label.into(),
            None if shows.is_empty() => t("admin-rules-sees-nothing").into(),
            None => shows.to_owned(),
        }
    }

    /// Returns whether the API or XCAP has given the rule an effect that the form must offer too, in order to keep it.
    fn has_other_effect(&self) -> bool {
        !self.effect.is_empty() && label_in(&EFFECTS, &self.effect).is_none()
    }

    fn is_permanent(&self) -> bool {
        self.from.is_empty() && self.until.is_empty() && self.spheres.is_empty()
    }
}

fn label_in(table: &[(&str, &'static str)], name: &str) -> Option<Phrase> {
    table.iter().find(|(known, _)| *known == name).map(|(_, label)| t(label))
}
