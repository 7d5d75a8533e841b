//! Plans the moves of a list. An address that a person leaves is free for another row, so these rows are settled together.

use std::collections::BTreeMap;

use catalogue::BadChangeKind::Conflict;
use catalogue::succession::is_other_name;
use catalogue::{BadChange, Editor, Tenancy};
use proto::v1::Person;

use super::{BOTH_DECISIONS, Matcher, NEEDS_LIST, is_extension, label, waits, waits_without_question};
use crate::import::rows::{Outcome, Row};
use crate::import::{ImportPlan, RowSource};

impl Matcher<'_> {
    /// Returns whether the address of a row is a new main address for its person.
    pub(super) fn moves(&self, row: &Row, person: &Person) -> bool {
        if !row.is_extension || row.address.is_empty() || row.address == person.address {
            return false;
        }
        if !row.is_account && catalogue::names(person).any(|name| name == row.address) {
            return false;
        }
        if self.options.source != RowSource::File {
            true
        } else if is_extension(&person.address) {
            // A column `address` may have towns, and a failed lookup of a spreadsheet gives 0.
            is_extension(&row.address) && !row.address.starts_with("0@")
        } else {
            // The move would take the user name, and leave the number of the former desk.
            !(is_extension(&row.address) && person.addresses.iter().any(|alias| is_extension(alias)))
        }
    }

    /// Erases the holder of the address to which a person moves, if that person is the successor.
    pub(super) fn clear_target(&mut self, row: &mut Row) {
        if self.options.lists.contains(row.address.as_str()) {
            let fault = format!("{} is the address of a list", row.address);
            row.outcome = Outcome::Refused(
                Conflict.because(fault, "choose another extension, or remove the list first"),
            );
        } else if let Some(holder) = self.holder_without_row(&row.address).filter(|_| !row.needs_list) {
            row.displaces = true;
            if (row.replaces_holder || self.is_successor(row, &holder))
                && let Some(refusal) = self.erase(row, holder)
            {
                row.outcome = refusal;
            }
        }
    }

    /// Adds the holder of the new address to the question whether a person moves.
    pub(super) fn name_holder(&self, row: &mut Row) {
        let Some(holder) = self.holder_without_row(&row.address).filter(|_| row.is_extension) else { return };
        if row.needs_list {
            row.outcome = waits_without_question(row, &holder, NEEDS_LIST);
        } else if is_other_name(&holder.name, row.fields.name())
            && let Outcome::Waits(reason) = &mut row.outcome
        {
            row.displaces = true;
            *reason +=
                &format!("; {} has this address and no row, so a second question follows", holder.name);
        }
    }

    /// Plans the moves, and settles the rows that depend on them. Returns the catalogue after the erasures and the moves.
    pub(super) fn renumber(&mut self, rows: &mut [Row], plan: &mut ImportPlan) -> Tenancy {
        let mut tenancy = self.editor.tenancy.clone();
        tenancy.catalogue = self.catalogue.without(self.erased.values());
        let movers = rows.iter().filter(|row| row.outcome == Outcome::Moves);
        let mut moves: BTreeMap<_, _> = movers
            .filter_map(|row| Some((row.matched.as_ref()?.address.clone(), row.address.clone())))
            .collect();
        let renumbering = Editor { tenancy: &tenancy, ..self.editor }.plan_renumbering(&moves);
        moves.retain(|from, _| !renumbering.refused.contains_key(from));
        plan.renumberings = renumbering.commands;
        let after = renumbering.tenancy;
        plan.renumbered =
            moves.values().filter_map(|to| Some((to.clone(), after.catalogue.person(to)?))).collect();

        for row in rows.iter_mut().filter(|row| matches!(row.outcome, Outcome::Open | Outcome::Moves)) {
            let from = row.matched.as_ref().map(|matched| matched.address.clone()).unwrap_or_default();
            row.outcome = match row.outcome {
                Outcome::Open if moves.contains_key(&row.address) => Outcome::Adds,
                Outcome::Open => self.at_kept_address(row),
                Outcome::Moves if !moves.contains_key(&from) => {
                    let was_cleared =
                        self.erased.remove(&row.address).is_some() || moves.contains_key(&row.address);
                    match (renumbering.refused.get(&from), self.holder(&row.address)) {
                        (None, _) => Outcome::Skipped(format!(
                            "{from} can move only after `vedette ctl upgrade finish`"
                        )),
                        (Some(bad), Some(holder)) if !was_cleared && bad.kind == Conflict => {
                            waits_for_holder(row, &from, &holder, renumbering.refused.get(&holder.address))
                        }
                        (Some(bad), _) => Outcome::Skipped(format!("{from} cannot move here: {bad}")),
                    }
                }
                _ => continue,
            };
        }
        for row in rows.iter_mut().filter(|row| !row.describes()) {
            let Some(matched) = &mut row.matched else { continue };
            if let Some(to) = moves.get(&matched.address) {
                matched.address.clone_from(to);
            } else if self.erased.contains_key(&matched.address) {
                row.matched = None;
            }
        }
        after
    }

    /// Returns the outcome of a row whose address stays with the person of another row.
    fn at_kept_address(&self, row: &Row) -> Outcome {
        let holder = self.holder(&row.address).unwrap_or_default();
        let line = self.described.get(&row.address).unwrap_or_default();
        let reason = format!("of line {line} keeps this address");
        if row.is_extension {
            Outcome::Waits(format!("{} {reason}; decide or correct that line first", label(&holder)))
        } else {
            Outcome::Skipped(format!("{} {reason}", label(&holder)))
        }
    }

    fn holder_without_row(&self, address: &str) -> Option<Person> {
        self.holder(address).filter(|_| !self.described.contains(address))
    }
}

/// Returns the outcome of a row whose person cannot move, because the holder of the address stays. `refusal` is that of the holder's move.
fn waits_for_holder(row: &mut Row, from: &str, holder: &Person, refusal: Option<&BadChange>) -> Outcome {
    let reason = match refusal {
        Some(refusal) => format!("has this address, and cannot move away: {refusal}"),
        None if !row.displaces => format!(
            "has this address, to which {from} moves; decide the holder's row, or move or erase the holder first"
        ),
        None if row.asks_about_other => {
            format!("has this address, to which {from} moves; to erase the holder, {BOTH_DECISIONS}")
        }
        None => format!(
            "has this address, and is not the same person as {from}, who moves here; move or replace the holder"
        ),
    };
    if row.displaces {
        waits(row, holder, &reason)
    } else {
        // A question stays that about the mover.
        Outcome::Waits(format!("{} {reason}", label(holder)))
    }
}
