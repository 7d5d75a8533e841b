//! Decides whether a match is applied or asked about: rule 2 of `docs/same-person.md`.

use catalogue::is_blocked;
use catalogue::succession::{has_left, has_role_or_login, is_desk};
use proto::v1::{Person, SourceKind};

use super::Matcher;
use crate::import::DAY;
use crate::import::ownership::number_owner;
use crate::import::rows::{Event, MatchedBy, Outcome, Question, Row, Skip, Wait};

/// A provider may send a return and a new name in two requests.
const DOUBT_AFTER_RETURN: u64 = 7 * DAY;

impl Matcher<'_> {
    /// Returns what a row does with its person; `None` if the administrator has answered that the row is another person.
    pub(super) fn outcome(&self, row: &mut Row, person: &Person, by: MatchedBy) -> Option<Outcome> {
        let is_outdated = self.lists_leaver(row, person, by);
        let mut event = self.event(row, person, by).filter(|_| !is_outdated);
        // The preview warns of these two, so "different" counts for them without a question.
        if row.answers.denies() && (is_outdated || row.has_other_name(person)) {
            event = event.or(Some(Event::Uncertain));
        }
        if let Some(event) = event.filter(|_| row.outcome == Outcome::Open) {
            row.question.get_or_insert_with(|| Question::about(person, event));
            if row.answers.denies() {
                return None;
            }
            row.answers.is_same |= event == Event::NewId && self.options.accepts_new_ids;
            if !row.answers.is_same {
                return Some(Outcome::Waits(Wait::Answer));
            }
        }
        Some(if is_outdated {
            Outcome::Skipped(Skip::HasLeft)
        } else if row.moves(self.editor, person) {
            Outcome::Moves
        } else {
            Outcome::Describes
        })
    }

    /// Returns whether a person has a role, a log-in, an invitation or a token.
    pub(super) fn has_access(&self, person: &Person) -> bool {
        has_role_or_login(person) || self.catalogue.credentials_of(&person.address).next().is_some()
    }

    /// Returns whether a file or a PBX still lists a person who has left. Such a row changes nothing, and so needs no question.
    fn lists_leaver(&self, row: &Row, person: &Person, by: MatchedBy) -> bool {
        let is_leaver = person.is_missing || is_blocked(person) && by == MatchedBy::Name;
        row.is_of_export() && is_leaver && !row.brings_back(self.editor, person) && row.agrees_with(person)
    }

    /// Returns why a row may be another person than its match.
    fn event(&self, row: &Row, person: &Person, by: MatchedBy) -> Option<Event> {
        let is_renamed = row.has_other_name(person) || row.has_new_external_id(person);
        if row.deactivates() {
            None
        } else if row.has_other_id(person) {
            Some(Event::NewId)
        } else if has_left(person) && is_renamed {
            Some(Event::ReturnsRenamed)
        } else if is_renamed && self.has_just_returned(person) {
            Some(Event::RenamedAfterReturn)
        } else {
            self.is_uncertain(row, person, by).then_some(Event::Uncertain)
        }
    }

    /// An open question does not end with the week.
    fn has_just_returned(&self, person: &Person) -> bool {
        let returned_at = person.provenance.as_ref().map_or(0, |provenance| provenance.returned_at);
        returned_at > 0 && (self.options.now < returned_at + DOUBT_AFTER_RETURN || person.waiting.is_some())
    }

    fn is_uncertain(&self, row: &Row, person: &Person, by: MatchedBy) -> bool {
        let is_proved = by == MatchedBy::Id && self.is_id_credible(row, person);
        if row.is_of_level_4() {
            // A proved move is asked about at the holder of the number.
            return !is_proved || person.address == row.address;
        }
        // Namesakes have equal rows, so an earlier answer does not cover a return.
        if row.is_confirmed_as(person) && !self.returns(row, person, by) {
            return false;
        }
        if by == MatchedBy::Id {
            return !is_proved;
        }
        // Single sign-on relies on the pair of name and mail address.
        let keeps_mail = person.email.is_empty() || row.has_same_mail(person) || !row.owns_name(person);
        let has_doubtful_name = row.has_other_name(person) && !(row.is_spelling_of(person) && keeps_mail);
        has_doubtful_name
            || row.has_other_mail(person)
            || self.may_be_mailbox(row, person)
            || self.changes_too_much(row, person, by)
    }

    /// An identity provider makes its ids itself, and the contract of billing binds an id to one person, who may marry. But a clerk may give
    /// a leaver's staff number to a newcomer, together with a mailbox such as `info@`, so any other id needs the name too.
    fn is_id_credible(&self, row: &Row, person: &Person) -> bool {
        match row.kind {
            SourceKind::Provider => true,
            SourceKind::Accounts => row.address == person.address || !row.has_other_name(person),
            // A list may change the mail address first and the name later.
            _ if self.is_access_at_stake(row, person) => !has_new_name_or_mail(row, person),
            _ => !row.has_other_name(person),
        }
    }

    /// Returns whether a wrong match would give one person the role or the log-in of another. That also holds if the row brings the role,
    /// because the former user of the entry knows its SIP password.
    fn is_access_at_stake(&self, row: &Row, person: &Person) -> bool {
        row.gives_role() || self.has_access(person)
    }

    /// Returns whether a row would name a desk without having its number. The voicemail of an assistant's desk may go to her boss, who
    /// would get that desk, and with it a SIP password that is not her own.
    fn may_be_mailbox(&self, row: &Row, person: &Person) -> bool {
        // The export of a PBX may look like any other file, so the source of a desk is not enough to rule a mailbox out.
        let needs_number =
            number_owner(self.editor, person) == SourceKind::Pbx || self.is_access_at_stake(row, person);
        row.address != person.address && row.has_name() && is_desk(person) && needs_number
    }

    /// A match without an id changes nothing about a person with a role or a log-in. For any other person, the row must agree in as many
    /// facts as it differs in.
    fn changes_too_much(&self, row: &Row, person: &Person, by: MatchedBy) -> bool {
        let renames = renames(row, person);
        let moves = row.moves(self.editor, person);
        let returns = self.returns(row, person, by);
        // Single sign-on and later rows would find the person by the new key.
        let adds_key = by == MatchedBy::Name && row.has_new_key(person);
        if self.has_access(person) && (renames || moves || returns || adds_key) {
            return true;
        }

        // A joiner's first number is no difference. A leaver lacks a number because a successor has it.
        let has_other_number = row.has_other_number(person) || moves && has_left(person);
        let blocks = row.fields.is_blocked() && !is_blocked(person);
        let differences = [renames, has_other_number, returns, blocks, adds_key];
        let has_same_number = row.address == person.address;
        // A former name or an abbreviation may be the name of a joiner.
        let agreements = [row.has_same_mail(person), row.has_present_name(person), has_same_number];
        count(&differences) > count(&agreements)
    }

    /// A new account gives a blocked leaver a phone again, although the block stays.
    fn returns(&self, row: &Row, person: &Person, by: MatchedBy) -> bool {
        let is_new_account = row.is_account() && by == MatchedBy::Name;
        row.brings_back(self.editor, person) || is_new_account && has_left(person)
    }
}

/// Returns whether the row has a name or a mail address that is not known as the person's.
fn has_new_name_or_mail(row: &Row, person: &Person) -> bool {
    if row.has_same_name(person) {
        return row.has_other_mail(person);
    }
    row.has_name() || !row.fields.email().is_empty() && !row.has_same_mail(person)
}

/// Naming a desk is no renaming, nor is the first name for a known mail address.
fn renames(row: &Row, person: &Person) -> bool {
    row.has_name() && !row.has_same_name(person) && !is_desk(person) && !row.has_same_mail(person)
}

fn count(facts: &[bool]) -> usize {
    facts.iter().filter(|holds| **holds).count()
}
