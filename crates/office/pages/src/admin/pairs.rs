//! Pairs the people without a number with the numbers without a person, and names the people who share a mail address.

use api::error::ApiResult;
use askama::Template;
use catalogue::MAX_PAIRS;
use http_api::json::{PersonPair, UnpairedPeople, UnpairedPerson};

use super::form::{Form, Outcome, answer};
use super::{Editor, Visit};
use crate::frame::Frame;
use crate::visitor::{Answer, Fields};

pub struct PairsEditor;

#[derive(Template)]
#[template(path = "admin/pairs.html")]
struct PairsPage {
    frame: Frame,
    form: Form,
    unpaired: UnpairedPeople,
}

impl PairsPage {
    /// Returns what was typed into a refused form, or else the suggestion.
    fn number_of(&self, row: &UnpairedPerson) -> String {
        let suggested = row.suggestion.as_ref().map_or("", |entry| &entry.address);
        self.form.value(&format!("entry:{}", row.person.address), suggested)
    }
}

impl Editor for PairsEditor {
    async fn show(visit: &Visit, form: Form) -> Answer {
        let mut unpaired = visit.service().people.unpaired(visit.caller()).await?;
        unpaired.people.truncate(MAX_PAIRS);
        answer(form, |form| PairsPage { frame: visit.visitor.frame(), form, unpaired })
    }

    async fn change(visit: &Visit, fields: &Fields) -> ApiResult<Outcome> {
        let pairs = chosen_pairs(fields);
        visit.service().people.merge_pairs(visit.caller(), &pairs).await?;
        Ok(Outcome::Show(Box::new(Form::noting(format!("Pairs merged: {}.", pairs.len())))))
    }
}

/// Returns the pairs of a form. The form has the suggestions as they were shown, so that no newer suggestion is merged unseen.
fn chosen_pairs(fields: &Fields) -> Vec<PersonPair> {
    let accepts_all = fields.get("do") == "accept";
    let mut pairs = Vec::new();
    for person in fields.all(if accepts_all { "shown" } else { "pair" }).take(MAX_PAIRS + 1) {
        let field = |name: &str| fields.get(&format!("{name}:{person}")).to_owned();
        let entry = field("entry");
        if accepts_all && entry.trim().is_empty() {
            continue;
        }
        let entry_id = if entry == field("suggestion") { field("suggestion_id") } else { String::new() };
        pairs.push(PersonPair { person: person.to_owned(), entry, person_id: field("id"), entry_id });
    }
    pairs
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_suggestion_is_merged_only_if_it_is_ticked_or_all_are_accepted() {
        let shown = "shown=anna&shown=ben&shown=cleo&id:anna=a&suggestion:anna=101&suggestion_id:anna=e&entry:anna=101&entry:ben=102";
        let chosen = |sent: &str| -> Vec<String> {
            let pairs = chosen_pairs(&Fields::parse(format!("{shown}&{sent}").as_bytes()));
            pairs.into_iter().map(|pair| [pair.person, pair.entry, pair.entry_id].join(" ")).collect()
        };

        assert!(chosen("do=save").is_empty());
        assert_eq!(chosen("do=save&pair=ben"), ["ben 102 "]);
        assert_eq!(chosen("do=accept"), ["anna 101 e", "ben 102 "]);
    }
}
