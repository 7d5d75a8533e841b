//! The check of each kind of document that clients store.

use bytes::Bytes;
use calendar::UserCalendar;
use call_rules::CallRules;
use presence::package;
use presence::policy::{Rule, Ruleset};
use reasons::Reason;
use xcap::Usage;

use crate::DocumentSubject;

pub type Checked = Result<Bytes, Reason>;

pub fn rules(document: Bytes, owner: &DocumentSubject<'_>) -> Checked {
    let rules = Ruleset::check(&document).map_err(|bad| bad.to_string())?;
    if !owner.key.is_domain() && rules.rules().iter().any(Rule::is_about_own_calls) {
        return Err("own-calls has no effect in the rules of a user; add the rule to the domain".into());
    }
    schema(document, Usage::PresRules, owner)
}

pub fn resource_lists(document: Bytes, owner: &DocumentSubject<'_>) -> Checked {
    schema(document, Usage::ResourceLists, owner)
}

pub fn rls_services(document: Bytes, owner: &DocumentSubject<'_>) -> Checked {
    schema(document, Usage::RlsServices, owner)
}

pub fn permanent_status(document: Bytes, owner: &DocumentSubject<'_>) -> Checked {
    package::presence().check_body(&document, None).map_err(|bad| bad.to_string())?;
    schema(document, Usage::PidfManipulation, owner)
}

/// Returns the full form, which managers of every release read alike.
pub fn call_rules(document: Bytes, owner: &DocumentSubject<'_>) -> Checked {
    let rules = CallRules::parse_for(&document, &owner.all_addresses()).map_err(|bad| bad.reason())?;
    Ok(rules.to_json().into())
}

pub fn calendar(document: Bytes, _: &DocumentSubject<'_>) -> Checked {
    serde_json::from_slice::<UserCalendar>(&document).map_err(|error| error.to_string())?;
    Ok(document)
}

/// XCAP clients must be able to read and change a document, by whichever door it came.
fn schema(document: Bytes, usage: Usage, owner: &DocumentSubject<'_>) -> Checked {
    xcap::check(&document, usage, &owner.all_addresses()).map_err(|refusal| refusal.to_string())?;
    Ok(document)
}
