//! The call rules as a page shows them.

use std::collections::BTreeMap;

use api::clients::caller::Caller;
use api::error::ApiResult;
use api::managers::clock;
use api::service::ApiService;
use call_rules::{Call, CallRules, Decision, ForwardTarget, TargetLimits};
use document_kinds::DocumentKind;
use placement::PresentityKey;
use presence::status::Status;
use serde_json::{Value, json};

use super::values::{
    CAUSES, DEFAULT, DND_EXCEPT, DND_HOURS, DND_TARGET, edit, edited_week, has_hours, is_target, list,
    office_forward, parsed, ringing_statuses, text, values,
};
use crate::language::{Phrase, t};
use crate::person::Refused;
use crate::person::names::ColleagueNames;
use crate::person::week::{DAYS, WeekHours, day_labels, row_name};
use crate::view::label;

/// The fields of the call rules on a page.
#[derive(Default)]
pub struct CallFields {
    rules: Value,
    stored: BTreeMap<String, String>,
    refused: Refused,
    pub limits: TargetLimits,
    pub names: ColleagueNames,
}

/// A field as a page shows it.
#[derive(Default)]
pub struct Field {
    pub name: String,
    pub value: String,
    pub stored: String,
    pub problem: String,
    /// The tenant has forbidden the stored target since it was stored.
    pub is_forbidden: bool,
    /// The field suggests colleagues.
    pub is_target: bool,
    pub is_required: bool,
}

/// Hours as a page shows them.
pub struct WeekFields {
    pub days: Vec<(Phrase, Field)>,
    /// The hours that fit no day.
    pub rest: Field,
    pub is_used: bool,
}

/// The forwards in one status.
pub struct Forwards {
    pub label: String,
    /// A field has a value or a problem.
    pub is_used: bool,
    /// For each cause: the label, the target, and the forwards with hours in words.
    pub targets: Vec<(Phrase, Field, String)>,
    pub ring_time: Field,
}

impl CallFields {
    pub async fn read(service: &ApiService, caller: &Caller, who: &PresentityKey) -> ApiResult<CallFields> {
        let rules = parsed(&service.documents.get(caller, who, DocumentKind::CallRules).await?);
        Ok(CallFields { stored: values(&rules), rules, ..CallFields::default() })
    }

    /// Shows a refused form again.
    pub fn restore(&mut self, refused: &Refused) {
        self.refused = refused.clone();
    }

    pub fn field(&self, name: &str) -> Field {
        let stored = self.stored.get(name).cloned().unwrap_or_default();
        let is_target = is_target(name);
        let is_forbidden =
            is_target && ForwardTarget::read(&stored).is_ok_and(|target| self.limits.forbid(&target));
        let stored = if is_target { self.names.label(&stored) } else { stored };
        Field {
            name: name.to_owned(),
            value: edit(&self.refused.typed, name).unwrap_or(&stored).to_owned(),
            stored,
            problem: self.refused.problem_of(name).unwrap_or_default(),
            is_forbidden,
            is_target,
            is_required: false,
        }
    }

    pub fn week(&self, name: &str) -> WeekFields {
        let mut rest = self.field(name);
        let hours =
            edited_week(&self.refused.typed, name).unwrap_or_else(|| WeekHours::of_stored(&rest.stored));
        let is_used = hours != WeekHours::default() || !rest.problem.is_empty();
        let row = |(day, value): (&str, String)| Field { value, ..self.field(&row_name(name, day)) };
        let mut days: Vec<_> =
            day_labels().into_iter().zip(DAYS.into_iter().zip(hours.days).map(row)).collect();
        rest.value = hours.rest;
        // Missing hours are asked for in the grid.
        if rest.value.is_empty() && !rest.problem.is_empty() {
            days[0].1.problem = std::mem::take(&mut rest.problem);
        }
        WeekFields { days, rest, is_used }
    }

    pub fn targets(&self) -> Vec<String> {
        self.call_rules().targets().into_iter().collect()
    }

    /// Returns whether some callers ring through at present. Do not disturb has its own list of them.
    pub fn has_exceptions(&self, status: Status) -> bool {
        let part = match self.call_rules().without_forwards().decide(&present_call(status), None) {
            Decision::Refuse { .. } => &self.rules["do_not_disturb"],
            _ => &self.rules,
        };
        !list(&part["ring_through"]).is_empty()
    }

    /// Returns the target of the office hours if the office is closed at present.
    pub fn target_after_hours(&self) -> Option<ForwardTarget> {
        let forwards = json!({ DEFAULT: { "always": office_forward(&self.rules) } });
        let rules = json!({ "time_zone": self.rules["time_zone"], "forward": forwards });
        let rules = CallRules::parse(rules.to_string().as_bytes()).ok()?;
        match rules.decide(&present_call(Status::Available), None) {
            Decision::Forward(target) => Some(target),
            _ => None,
        }
    }

    /// Returns whether a field has a value or a problem.
    pub fn is_used(&self, name: &str) -> bool {
        self.refused.problem_of(name).is_some() || !self.field(name).value.is_empty()
    }

    /// Returns whether do not disturb has a target, and refuses calls nevertheless.
    pub fn has_idle_redirection(&self) -> bool {
        !self.field(DND_TARGET).stored.is_empty() && self.rules["do_not_disturb"]["redirects"] != true
    }

    /// Returns whether do not disturb stops calls only at some times.
    pub fn has_quiet_hours(&self) -> bool {
        !self.stored[DND_HOURS].is_empty() || !self.stored[DND_EXCEPT].is_empty()
    }

    pub fn default_forwards(&self) -> Forwards {
        self.forwards(DEFAULT, String::new())
    }

    pub fn forwards_by_status(&self) -> Vec<Forwards> {
        ringing_statuses().map(|status| self.forwards(status.name(), label(status))).collect()
    }

    pub fn has_forwards_by_status(&self) -> bool {
        self.forwards_by_status().iter().any(|forwards| forwards.is_used)
    }

    fn forwards(&self, status: &str, label: String) -> Forwards {
        let office = office_forward(&self.rules);
        let ring_time = self.field(&format!("{status}-after"));
        let mut is_used = self.is_used(&ring_time.name);
        let mut targets = Vec::new();
        for (cause, label) in CAUSES.into_iter().zip([t("me-always"), t("me-busy"), t("me-unanswered")]) {
            let all = list(&self.rules["forward"][status][cause]).iter();
            let timed = all.filter(|forward| has_hours(forward) && !std::ptr::eq(*forward, office));
            let timed: Vec<_> = timed.map(|forward| in_words(forward, &self.names)).collect();
            let field = self.field(&format!("{status}-{cause}"));
            is_used |= self.is_used(&field.name) || !timed.is_empty();
            targets.push((label, field, timed.join("; ")));
        }
        Forwards { label, is_used, targets, ring_time }
    }

    fn call_rules(&self) -> CallRules {
        CallRules::parse(self.rules.to_string().as_bytes()).unwrap_or_default()
    }
}

fn present_call(status: Status) -> Call<'static> {
    Call { caller: "", aliases: &[], visited: &[], status, now: clock::now() }
}

fn in_words(forward: &Value, names: &ColleagueNames) -> String {
    let hours = text(&forward["hours"], ", ");
    let except = text(&forward["except"], ", ");
    let words = match (hours.is_empty(), except.is_empty()) {
        (_, true) => t("me-timed-during"),
        (true, false) => t("me-timed-except"),
        (false, false) => t("me-timed-during-except"),
    };
    words
        .with("target", names.label(&text(&forward["to"], "")))
        .with("hours", hours)
        .with("except", except)
        .into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forward_with_hours_is_shown_in_words() {
        let timed = json!({ "to": "200", "hours": ["Mon-Fri 08:00-18:00"] });

        assert_eq!(in_words(&timed, &ColleagueNames::default()), "to 200 during Mon-Fri 08:00-18:00");
    }
}
