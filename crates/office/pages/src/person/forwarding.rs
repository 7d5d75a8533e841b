//! The call rules of a person as the fields of forms: forwards, ring times, office hours, do not disturb and callers who ring through.
//!
//! Each field has a twin `was-NAME` with the value that the page showed. Only edited fields change the stored rules, so a form keeps
//! what another program has changed since, and what no field shows. The field of a forward stands for the forward without hours, as
//! the key of a phone does.

mod change;
mod fields;
mod values;

use api::clients::caller::Caller;
use api::error::{ApiError, ApiResult};
use api::rest::calls::{self, checked};
use api::service::ApiService;
use axum::body::Bytes;
use axum::http::StatusCode;
use call_rules::ForwardTarget;
use document_kinds::DocumentKind;
use placement::PresentityKey;
use proto::v1;
use reasons::{ClauseCode, Reason};
use serde_json::Value;

pub use self::change::BadField;
use self::change::{bad_values, changed, check};
pub use self::fields::{CallFields, Field};
use self::values::{DND_HOURS, OFFICE_HOURS, edit, edited_week, is_target, parsed, values};
use super::names::{ColleagueNames, is_name};
use super::week::{BadDay, row_name};
use super::{Refused, back, user_of_form};
use crate::Shared;
use crate::visitor::{Answer, Fields, Visitor, see_other, sentence};

/// The names in one list of callers. Each costs a search.
const MAX_NAMES: usize = 20;

/// Why a form changes nothing.
enum BadForm {
    Fields(Vec<BadField>),
    Api(ApiError),
}

impl From<BadField> for BadForm {
    fn from(field: BadField) -> BadForm {
        BadForm::Fields(vec![field])
    }
}

impl From<ApiError> for BadForm {
    fn from(error: ApiError) -> BadForm {
        BadForm::Api(error)
    }
}

pub async fn set(pages: Shared, visitor: Visitor, body: Bytes) -> Answer {
    let caller = visitor.logged_in()?;
    let typed = Fields::of_form(&visitor, &body)?;
    let who = user_of_form(&pages, caller, &typed)?;
    let mut sent = Value::Null;
    let save = async {
        let plain = in_notation(&pages.service, caller, &who, &typed).await?;
        let change = |stored: &v1::Document| {
            sent = changed(parsed(stored), &plain, &who)?;
            let document = checked(sent.to_string().as_bytes(), &who)?.to_json();
            Ok::<_, BadForm>(Bytes::from(if document == "{}" { String::new() } else { document }))
        };
        pages.service.documents.change(caller, &who, DocumentKind::CallRules, change).await
    };
    let (fields, error) = match save.await {
        Ok(_) => return Ok(see_other(&back(caller, &who, "forwards"))),
        Err(BadForm::Fields(fields)) => {
            let problems = Vec::from_iter(fields.iter().map(|field| field.problem.as_str())).join(" ");
            (fields, ApiError::bad_request(problems, ""))
        }
        Err(BadForm::Api(error)) => (Vec::from_iter(forbidden(&sent, &error)), error),
    };
    let refused = if !fields.is_empty() {
        Refused::at(typed, fields)
    } else if error.status() == StatusCode::BAD_REQUEST {
        Refused::by(typed, &error)
    } else {
        return Err(error.into());
    };
    refused.show(&visitor, &who, error).await
}

/// Returns why a part of a person's call rules probably has no effect; empty if there is no such part.
pub async fn warning(service: &ApiService, caller: &Caller, who: &PresentityKey) -> ApiResult<Reason> {
    match checked(&service.documents.get(caller, who, DocumentKind::CallRules).await?.document, who) {
        Ok(rules) => Ok(calls::warning(service, who, &rules).await),
        Err(_) => Ok(Reason::default()),
    }
}

/// Returns the form with its grids and names replaced by the notation of the call rules, or else all fields with a wrong value.
async fn in_notation(
    service: &ApiService,
    caller: &Caller,
    who: &PresentityKey,
    typed: &Fields,
) -> Result<Fields, BadForm> {
    let mut plain = typed.clone();
    let mut bad = Vec::new();
    for name in [OFFICE_HOURS, DND_HOURS] {
        match edited_week(typed, name).map(|week| week.to_notation()) {
            Some(Ok(hours)) => plain.set(name, &hours),
            Some(Err(BadDay { day, reason })) => bad.push(BadField::new(&row_name(name, day), reason)),
            None => plain.set(name, typed.get(&format!("was-{name}"))),
        }
    }
    for field in values(&Value::Null).into_keys() {
        let Some(value) = edit(typed, &field) else { continue };
        let mut parts = vec![value.to_owned()];
        if field.ends_with("ring_through") && check(&field, value, who).is_err() {
            parts = value.split([',', ';']).map(|part| part.trim().to_owned()).collect();
        } else if !is_target(&field) {
            continue;
        }
        let mut searches = 0;
        for part in &mut parts {
            // A pattern of callers, such as `_1XX`, has letters too.
            let is_pattern = !is_target(&field) && !part.starts_with(char::is_alphabetic);
            if is_pattern || !is_name(part) || searches == MAX_NAMES {
                continue;
            }
            searches += 1;
            match ColleagueNames::search(service, caller, who, part).await?.target_named(part) {
                Ok(target) => *part = target,
                Err(problem) => bad.push(BadField::new(&field, problem)),
            }
        }
        plain.set(&field, &parts.join(", "));
    }
    bad.extend(bad_values(&plain, who));
    if bad.is_empty() { Ok(plain) } else { Err(BadForm::Fields(bad)) }
}

/// Returns the field with the target that a manager has refused because the tenant forbids it.
fn forbidden(rules: &Value, error: &ApiError) -> Option<BadField> {
    let refused = error.reason().argument(ClauseCode::forbidden, "target")?;
    let mut targets = values(rules).into_iter().filter(|(name, _)| is_target(name));
    let (name, _) =
        targets.find(|(_, text)| ForwardTarget::read(text).is_ok_and(|target| target.as_str() == refused))?;
    Some(BadField::new(&name, sentence(error.reason())))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_forbidden_target_is_found_as_it_was_typed() {
        let rules = json!({ "forward": { "away": { "busy": [{ "to": "+43 1 23456" }], "always": [{ "to": "+431234" }] } } });
        let refusal = ApiError::bad_request(call_rules::BadRules::Forbidden("+43123456".into()).reason(), "");

        assert_eq!(forbidden(&rules, &refusal).unwrap().name, "away-busy");
    }
}
