//! Pairs the people without a number with the numbers without a person, and names the people who share a mail address.

use api::error::{ApiError, ApiResult};
use askama::Template;
use catalogue::{MAX_PAIRS, domain_of};
use http_api::json::{PersonCard, PersonPair, UnpairedPeople, UnpairedPerson};

use super::form::{Form, Outcome, answer};
use super::{Editor, Visit};
use crate::frame::Frame;
use crate::language::t;
use crate::visitor::{Answer, Fields};

pub struct PairsEditor;

#[derive(Template)]
#[template(path = "admin/pairs.html")]
struct PairsPage {
    frame: Frame,
    form: Form,
    unpaired: UnpairedPeople,
    rows: Vec<PairRow>,
}

struct PairRow {
    person: PersonCard,
    /// The suggestion, or what was typed.
    number: String,
    /// The entry with that number, if it is a number without a person.
    entry: Option<PersonCard>,
}

impl Editor for PairsEditor {
    async fn show(visit: &Visit, form: Form) -> Answer {
        let unpaired = visit.service().people.unpaired(visit.caller()).await?;
        let mut rows = Vec::new();
        for listed in unpaired.people.iter().take(MAX_PAIRS) {
            let suggested = listed.suggestion.as_ref().map_or("", |entry| &entry.address);
            let number = form.value(&format!("entry:{}", listed.person.address), suggested);
            rows.push(PairRow::of(listed, number.trim(), &unpaired.entries));
        }
        answer(form, |form| PairsPage { frame: visit.visitor.frame(), form, unpaired, rows })
    }

    async fn change(visit: &Visit, fields: &Fields) -> ApiResult<Outcome> {
        let pairs = chosen_pairs(fields);
        // One wrong digit would merge two colleagues for good, so the page shows the holder of a typed number first.
        if pairs.iter().any(|pair| pair.entry_id.is_empty()) {
            let hint = t("admin-pairs-check");
            return Err(ApiError::bad_request(t("admin-pairs-unchecked"), hint));
        }
        visit.service().people.merge_pairs(visit.caller(), &pairs).await?;
        Ok(Outcome::Show(Box::new(Form::noting(t("admin-pairs-merged").count(pairs.len())))))
    }
}

impl PairRow {
    fn of(listed: &UnpairedPerson, number: &str, entries: &[PersonCard]) -> PairRow {
        let in_domain = format!("{number}@{}", domain_of(&listed.person.address));
        let mut entries = listed.suggestion.iter().chain(entries);
        let entry = entries.find(|entry| entry.address == number || entry.address == in_domain);
        PairRow {
            person: listed.person.clone(),
            number: entry.map_or(number, |entry| &entry.address).to_owned(),
            entry: entry.cloned(),
        }
    }

    fn has_wrong_number(&self) -> bool {
        self.entry.is_none() && !self.number.is_empty()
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
    fn a_typed_number_shows_its_entry_or_is_marked() {
        let card = |address: &str| PersonCard { address: address.into(), ..PersonCard::default() };
        let listed = UnpairedPerson { person: card("anna@lab.test"), suggestion: Some(card("101@lab.test")) };
        let shown = |number| {
            let row = PairRow::of(&listed, number, &[card("102@lab.test"), card("103@other.test")]);
            (row.has_wrong_number(), row.entry.map(|entry| entry.address))
        };

        assert_eq!(shown("102"), (false, Some("102@lab.test".into())));
        assert_eq!(shown("103"), (true, None));
        assert_eq!(shown(""), (false, None));
    }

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
