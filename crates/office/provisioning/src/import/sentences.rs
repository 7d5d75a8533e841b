//! The words for the outcome of a row. The page, `ctl`, the API and SCIM all show these, so that a question reads the same at each door.

use catalogue::succession::{has_id, has_left, is_extension, is_name};
use catalogue::{person_card, role_name};
use proto::v1::{Person, PersonCard, Role, RowQuestion, SourceKind};

use super::rows::{Event, Question, Row, Skip, Wait};

/// `name` is that of the row, or of the row's person.
pub(super) fn question(row: &Row, name: &str, Question { person, event, holder }: &Question) -> RowQuestion {
    let known = described(person);
    let name = label(name);
    let number = user_of(row.sent_address());
    let listed = if row.has_number() { format!("{name} ({number})") } else { name.to_owned() };
    let key = shared_key(row, person);
    let source = source_name(row.kind);
    let (event_name, story) = match event {
        Event::ReturnsRenamed | Event::RenamedAfterReturn if !row.has_other_name(person) => (
            "returns_renamed",
            format!("{known} had left, and is back in {source} under a new id, as {listed}."),
        ),
        Event::ReturnsRenamed => {
            ("returns_renamed", format!("{known} has left, and {key} has returned as {listed}."))
        }
        Event::RenamedAfterReturn => (
            "renamed_after_return",
            format!("{known} had left, returned within the last week, and is now called {name}."),
        ),
        Event::NewId => ("new_id", format!("{known} is in {source} under a new id, as {listed}.")),
        Event::Uncertain => {
            let state = if has_left(person) { ", who has left" } else { "" };
            let mail = if row.has_other_mail(person) {
                format!(", with {} in place of {}", row.fields.email(), person.email)
            } else if row.has_first_mail(person) {
                format!(", and adds the mail address {}", row.fields.email())
            } else {
                String::new()
            };
            let moves = if row.has_other_number(person) { ", at another desk" } else { "" };
            ("uncertain", format!("{listed} in {source} has {key} of {known}{state}{moves}{mail}."))
        }
        Event::NewName => ("new_name", format!("The desk of {known} has the name {name} in {source}.")),
        Event::NumberInUse => {
            ("number_in_use", format!("{name} has {number} in {source}, but {known} has not moved away."))
        }
    };
    let may_be_same = *event != Event::NumberInUse;
    let mut text = if may_be_same {
        format!("{story} Is this the same person?")
    } else {
        format!("{story} They are two people. The answer \"different\" gives {name} the number.")
    };
    if *event == Event::NewName && row.has_work_number() {
        text += &format!(" If {number} is a switchboard, the answer \"skip\" stores {name} without it.");
    }
    if !holder.is_empty() {
        text += &format!(" With either answer {holder} may lose {number}.");
    }
    let card = PersonCard {
        address: if row.has_number() { row.sent_address().to_owned() } else { String::new() },
        name: row.fields.name().to_owned(),
        department: row.fields.department().to_owned(),
        email: row.fields.email().to_owned(),
        role: if row.gives_role() { row.fields.role().to_owned() } else { String::new() },
        ..PersonCard::default()
    };
    RowQuestion {
        event: event_name.to_owned(),
        text,
        address: person.address.clone(),
        may_be_same,
        stored: Some(person_card(person)),
        listed: Some(card),
        holder: holder.clone(),
    }
}

/// Returns why a row without a question of its own waits.
pub(super) fn wait(wait: &Wait, mover: &str) -> Option<String> {
    Some(match wait {
        Wait::Answer => return None,
        Wait::Holder { name, refusal: None } => format!("{} gets this number when {} has moved away; answer or correct the row of that person first", label(mover), label(name)),
        Wait::Holder { name, refusal: Some(bad) } => format!("{} has this number, and cannot move away: {bad}", label(name)),
        Wait::Confirmation => "more than a fifth of the people would be moved, hidden or erased within a day, which needs a confirmation".to_owned(),
    })
}

pub(super) fn skip(skip: &Skip) -> String {
    match skip {
        Skip::NoNumber => "it has no number of its own, and no person has its id, mail address or name".to_owned(),
        Skip::Namesake => "it has no number of its own, and the name is not unique; add the person's number".to_owned(),
        Skip::HasLeft => "this person has left according to another source; if that is wrong, import the row with the answer \"same\" or \"different\"".to_owned(),
        Skip::Ambiguous => "another source gives this number to a colleague, and the name is not unique; add a mail address or an id".to_owned(),
        Skip::Outdated => "its person has been changed or erased since".to_owned(),
        Skip::CannotMove(bad) => format!("the number cannot change hands: {bad}"),
    }
}

pub(super) fn source_name(kind: SourceKind) -> &'static str {
    match kind {
        SourceKind::Pbx => "the phone system",
        SourceKind::Accounts => "the accounts",
        SourceKind::Provider => "the user directory",
        SourceKind::File | SourceKind::Unknown => "the staff list",
    }
}

pub(super) fn label(name: &str) -> &str {
    if is_name(name) { name } else { "a person without a name" }
}

/// Returns the name with what a wrong answer would pass on, as `Anna Berg (101, administrator)`.
fn described(person: &Person) -> String {
    let number = if is_extension(&person.address) { user_of(&person.address) } else { &person.address };
    match person.role() {
        Role::User => format!("{} ({number})", label(&person.name)),
        role => format!("{} ({number}, {})", label(&person.name), role_name(role)),
    }
}

/// Returns what a row and a person have in common.
fn shared_key(row: &Row, person: &Person) -> String {
    if row.record.resource_id != 0 {
        format!("the user name {}", row.record.user_name)
    } else if has_id(person, &row.record.supplier, &row.record.id) == Some(true) {
        format!("the id {}", row.record.id)
    } else if row.has_same_mail(person) {
        format!("the mail address {}", person.email)
    } else if row.has_same_name(person) {
        "the name".to_owned()
    } else {
        "the number".to_owned()
    }
}

pub(super) fn user_of(address: &str) -> &str {
    address.rsplit_once('@').unwrap_or_default().0
}
