//! Gives the people of the rows their addresses, and decides about the former holders: rules 3 to 5 of `docs/same-person.md`.

use std::collections::BTreeSet;

use catalogue::BadChange;
use catalogue::BadChangeKind::Conflict;
use catalogue::succession::{
    UNNAMED, address_without_number, has_left, has_number, is_name_of_person, named_by,
};
use proto::v1::{Person, SourceKind};

use super::Matcher;
use crate::import::RowSource;
use crate::import::ownership::number_owner;
use crate::import::rows::{Answers, Event, Fate, Match, MatchedBy, Outcome, Question, Row, Skip, Wait};

/// What follows from a row whose address another entry has.
enum Handover {
    Takes(Fate),
    /// The row is the holder.
    IsHolder,
    /// The row is applied without its number.
    Yields,
    Waits,
}

/// What is known about a row and the holder of its address.
#[derive(Clone, Copy, PartialEq)]
enum Relation {
    /// The holder is a desk to which the row's person moves, or the entry that the PBX has added for that person.
    Desk,
    Unknown,
    /// Id and name differ, or an earlier answer says that the row is not this holder.
    ProbablyOthers,
    /// Each has a row or a number.
    Others,
}

impl Matcher<'_> {
    pub(super) fn give_numbers(&mut self, rows: &mut [Row]) {
        rows.iter_mut().for_each(|row| self.check_wish(row));
        let leaving = rows.iter().filter(|row| row.outcome == Outcome::Inactive || row.deactivates());
        let leaving: BTreeSet<_> = leaving.filter_map(Row::main).map(str::to_owned).collect();
        for place in 0..rows.len() {
            let row = &rows[place];
            if !row.takes_address() && row.question.is_none() {
                continue;
            }
            let Some(holder) = self.holder(&row.address) else { continue };
            let own_row = self.claims.get(&holder.address).map(|place| &rows[place as usize]);
            // The renumbering shows whether such a holder moves away.
            let may_move =
                own_row.is_some_and(|own| !matches!(own.outcome, Outcome::Describes | Outcome::Skipped(_)));
            let is_dropped = own_row.is_none() && self.options.hides(&holder.address);
            let is_gone = has_left(&holder) || leaving.contains(&holder.address) || is_dropped;
            if !may_move {
                self.hand_over(place, &mut rows[place], holder, is_gone);
            }
        }
    }

    /// Settles what does not depend on the holder of the address.
    fn check_wish(&self, row: &mut Row) {
        if row.outcome == Outcome::Open {
            if row.address.is_empty() {
                row.address.clone_from(&row.other_address);
            }
            let had_person = row.stored_question().is_some_and(|question| question.person != 0);
            row.outcome = match row.denied.first() {
                None if had_person => Outcome::Skipped(Skip::Outdated),
                _ if !row.address.is_empty() => Outcome::Adds,
                None => Outcome::Skipped(row.namesake.as_ref().map_or(Skip::NoNumber, |_| Skip::Namesake)),
                Some(other) => {
                    row.address = address_without_number(row.fields.name(), row.new_id, &other.address);
                    Outcome::Adds
                }
            };
            if !row.has_number()
                && self.catalogue.person(&row.address).is_some_and(|owner| owner.address != row.address)
            {
                self.yield_number(row);
            }
        } else if row.outcome == Outcome::Moves && self.options.lists.contains(row.address.as_str()) {
            let fault = format!("{} is the address of a list", row.address);
            row.outcome = Outcome::Refused(
                Conflict.because(fault, "choose another extension, or remove the list first"),
            );
        } else if row.leaves_number() && self.options.paused_domains.contains(&row.domain) {
            row.outcome = Outcome::Waits(Wait::Confirmation);
        }
    }

    fn hand_over(&mut self, place: usize, row: &mut Row, holder: Person, is_gone: bool) {
        let is_separate = row.shares_work_number(&holder) && !is_gone;
        // One answer settles a row, so a question about its person also names the holder.
        if let Some(question) =
            row.question.as_mut().filter(|question| !is_separate && question.person.address != holder.address)
        {
            question.holder.clone_from(&holder.name);
        }
        if !row.takes_address() {
            return;
        }
        // A colleague's number gets a question of its own. Otherwise each answer about the user would take the switchboard away.
        if is_separate && row.question.take().is_some() {
            row.answers = Answers::default();
        }
        match self.handover(row, &holder, is_gone) {
            Handover::Takes(fate) => match self.check_fate(&holder, fate) {
                Ok(()) => row.predecessor = Some(Box::new((holder, fate))),
                Err(bad) => row.outcome = Outcome::Refused(bad),
            },
            Handover::IsHolder => {
                self.claim(place, row, Match::of(&holder, MatchedBy::Address), Outcome::Describes)
            }
            Handover::Yields => self.yield_number(row),
            Handover::Waits => row.outcome = Outcome::Waits(Wait::Answer),
        }
    }

    /// Decides between a row and the holder of its address, who does not move away. Sets the question of the row, if there is one.
    fn handover(&self, row: &mut Row, holder: &Person, is_gone: bool) -> Handover {
        let relation = self.relation(row, holder);
        let may_take = self.may_take(row, holder, is_gone);
        if relation == Relation::Desk {
            return Handover::Takes(Fate::Merged);
        }
        if row.question.is_some() {
            return self.after_answer(row, holder, may_take);
        }

        let is_other = relation != Relation::Unknown;
        let is_vacant = row.has_name() && !is_name_of_person(row.fields.name());
        if self.may_displace_unasked(row) {
            if self.is_replaced_by_billing(row, holder) {
                return Handover::Takes(Fate::Erased);
            }
            if (is_other || is_vacant) && is_gone && may_take {
                return Handover::Takes(Fate::Unseated);
            }
        }
        // No answer could change the result.
        if !may_take && !row.answers.erases && (is_other || !has_number(holder)) {
            return Handover::Yields;
        }
        self.ask(row, holder, relation)
    }

    fn relation(&self, row: &Row, holder: &Person) -> Relation {
        if self.claims.contains(&holder.address) || row.is_scim() && row.has_other_id(holder) {
            return Relation::Others;
        }
        match row.matched.as_ref().and_then(|matched| self.holder(&matched.address)) {
            Some(_) if row.may_absorb(holder) && !self.has_access(holder) => Relation::Desk,
            Some(mover) if !may_be_double(row, &mover, holder) => Relation::Others,
            Some(mover) if mover.confirmed_rows.contains(&row.fingerprint_beside(holder)) => {
                Relation::ProbablyOthers
            }
            _ if row.has_other_id_and_name(holder) => Relation::ProbablyOthers,
            _ => Relation::Unknown,
        }
    }

    fn may_take(&self, row: &Row, holder: &Person, is_gone: bool) -> bool {
        self.can_take(row, holder) && (is_gone || row.owns_number(self.editor, holder))
    }

    /// Returns whether an answer could give the row the number. The next list of accounts would undo any other source's change.
    fn can_take(&self, row: &Row, holder: &Person) -> bool {
        let is_locked = number_owner(self.editor, holder) == SourceKind::Accounts && !row.is_account();
        // The telephone number in an address book takes no desk from a colleague in the same book.
        let is_shared = self.claims.contains(&holder.address) && !row.is_extension && !row.is_scim();
        row.has_number() && !is_locked && !is_shared
    }

    fn may_displace_unasked(&self, row: &Row) -> bool {
        !row.answers.erases && !row.is_of_level_4() && !self.options.paused_domains.contains(&row.domain)
    }

    /// Sets the question about the holder, and applies its answer if there is one.
    fn ask(&self, row: &mut Row, holder: &Person, relation: Relation) -> Handover {
        let event = if relation == Relation::Others { Event::NumberInUse } else { Event::NewName };
        row.question = Some(Question::about(holder, event));
        let answers = row.answers;
        match event {
            Event::NewName if answers.is_same && row.matched.is_none() => Handover::IsHolder,
            Event::NewName if answers.is_same && !answers.erases => Handover::Takes(Fate::Merged),
            _ if answers.is_different || answers.erases => {
                self.after_answer(row, holder, self.can_take(row, holder))
            }
            // Colleagues share work numbers, so the user is stored, and only the number waits.
            Event::NumberInUse if row.has_work_number() => Handover::Yields,
            _ => Handover::Waits,
        }
    }

    /// An answer erases only the person whom it names, and no person who has another row.
    fn after_answer(&self, row: &Row, holder: &Person, may_take: bool) -> Handover {
        let is_named = row.answers.is_same
            || row.question.as_ref().is_some_and(|question| question.person.address == holder.address);
        if row.answers.erases && is_named && !self.has_other_row(row) {
            Handover::Takes(Fate::Erased)
        } else if may_take {
            Handover::Takes(Fate::Unseated)
        } else {
            Handover::Yields
        }
    }

    /// Returns whether the holder of the row's address has another row in the row's list.
    pub(super) fn has_other_row(&self, row: &Row) -> bool {
        let is_own = row.matched.as_ref().is_some_and(|matched| matched.address == row.address);
        self.claims.contains(&row.address) && !is_own
            || row.stored.as_ref().is_some_and(|stored| stored.row.needs_list)
    }

    /// Returns whether an account has another id and another name than the holder, who has no other account.
    fn is_replaced_by_billing(&self, row: &Row, holder: &Person) -> bool {
        let mut with_id = self.catalogue.with_supplier_id(&row.domain, UNNAMED, &holder.supplier_id);
        self.options.source == RowSource::Supply
            && row.has_other_id_and_name(holder)
            && !self.claims.contains(&holder.address)
            && !with_id.any(|other| {
                other.address != holder.address
                    && !other.is_missing
                    && other.billing_tenant == holder.billing_tenant
            })
    }

    fn check_fate(&self, holder: &Person, fate: Fate) -> Result<(), BadChange> {
        self.editor.check_role(holder)?;
        let address = &holder.address;
        if fate != Fate::Merged && *address == self.options.actor {
            return Err(Conflict.because(
                format!("{address} is your own address"),
                "change your extension first, or let another administrator decide",
            ));
        }
        if self.options.lists.contains(address.as_str()) {
            return Err(Conflict.because(
                format!(
                    "{address} has a new holder and is a list, which would be removed with the former holder"
                ),
                "store the list under another address, and remove it here",
            ));
        }
        Ok(())
    }

    fn yield_number(&self, row: &mut Row) {
        row.unapplied = Some(row.address.clone());
        let has_only_name = !row.is_scim() && row.record.id.is_empty() && row.fields.email.is_none();
        if row.outcome == Outcome::Moves {
            row.outcome = Outcome::Describes;
        } else if has_only_name && self.catalogue.with_name(&row.domain, row.fields.name()).next().is_some() {
            // The next run would not find such a person among the namesakes, and would add another.
            row.outcome = Outcome::Skipped(Skip::Ambiguous);
        } else if row.other_address.is_empty() || self.catalogue.person(&row.other_address).is_some() {
            row.address = address_without_number(row.fields.name(), row.new_id, &row.address);
        } else {
            row.address.clone_from(&row.other_address);
        }
    }
}

/// Returns whether a person without a number may be a second entry of the holder.
fn may_be_double(row: &Row, mover: &Person, holder: &Person) -> bool {
    // The provider has given these two different ids, also if a successor has taken over the id since.
    let are_of_provider = [mover, holder].into_iter().all(|person| named_by(person) == SourceKind::Provider);
    !has_number(mover) && !are_of_provider && !row.has_other_id(holder)
}
