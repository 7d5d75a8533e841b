//! Level 3 stores the id of every file without its supplier. These functions compare such an id with the id of a later row.

use catalogue::succession::{UNNAMED, has_id, is_other_name};
use proto::v1::Person;

use super::rule::{ENTRA, completes_name, has_same_name};
use super::{Matcher, has_other_id};
use crate::import::RowSource;
use crate::import::rows::Row;

/// So many rows show the system of a list's ids.
const MAX_COMPARED: usize = 1_000;

impl Matcher<'_> {
    /// A staff number may equal the number of another system by chance, so it needs the address or the name too.
    pub(super) fn by_id_of_level_3(&self, row: &Row) -> Option<Person> {
        let record = &row.record;
        if self.options.source != RowSource::File || !self.editor.has_accounts || record.supplier == UNNAMED {
            return None;
        }
        let people = self
            .domains
            .get(&row.domain)?
            .iter()
            .flat_map(|domain| self.catalogue.with_supplier_id(domain, UNNAMED, &record.id));
        let person = self.only_one(row, people).filter(|person| !has_other_id(row, person))?;
        let is_confirmed =
            record.supplier == ENTRA || person.address == row.address || has_same_name(row, &person);
        is_confirmed.then_some(person)
    }

    /// Returns whether the ids that level 3 has stored are those of a list. Two systems may agree on a few ids by chance, so at least
    /// half of the people who keep their addresses and names must keep these ids.
    pub(super) fn repeats_ids_of_level_3(&self, rows: &[Row]) -> bool {
        let mut compared = 0;
        let mut repeated = 0;
        for row in rows
            .iter()
            .filter(|row| row.record.supplier != UNNAMED && !row.record.id.is_empty())
            .take(MAX_COMPARED)
        {
            let holder = self.holder(&row.address).filter(|holder| has_same_name(row, holder));
            if let Some(is_same) = holder.and_then(|holder| has_id(&holder, UNNAMED, &row.record.id)) {
                compared += 1;
                repeated += usize::from(is_same);
            }
        }
        repeated > 0 && 2 * repeated >= compared
    }

    /// The stored id may be that of another system, so it contradicts a row only together with the name or with the rest of the list.
    pub(super) fn has_other_id_of_level_3(&self, row: &Row, person: &Person) -> bool {
        self.editor.has_accounts
            && has_id(person, UNNAMED, &row.record.id) == Some(false)
            && (self.has_ids_of_level_3
                || is_other_name(&person.name, row.fields.name()) && !completes_name(row, person))
    }
}
