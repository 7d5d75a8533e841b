//! Level 3 stores the id of every file without its supplier. These functions compare such an id with the id of a later row.

use proto::v1::Person;

use super::rule::{ENTRA, completes_name, has_same_name};
use super::{Matcher, has_other_id};
use crate::import::RowSource;
use crate::import::rows::Row;
use crate::succession::{UNNAMED, has_id, is_other_name};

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

    /// Returns whether a row shows that the ids which level 3 has stored are those of the row's supplier.
    pub(super) fn repeats_id_of_level_3(&self, row: &Row) -> bool {
        let id = &row.record.id;
        row.record.supplier != UNNAMED
            && !id.is_empty()
            && self
                .catalogue
                .with_supplier_id(&row.domain, UNNAMED, id)
                .any(|person| has_same_name(row, &person))
    }

    /// The stored id may be that of another system, so it contradicts a row only together with the name or with the rest of the list.
    pub(super) fn has_other_id_of_level_3(&self, row: &Row, person: &Person) -> bool {
        self.editor.has_accounts
            && has_id(person, UNNAMED, &row.record.id) == Some(false)
            && (self.has_ids_of_level_3
                || is_other_name(&person.name, row.fields.name()) && !completes_name(row, person))
    }
}
