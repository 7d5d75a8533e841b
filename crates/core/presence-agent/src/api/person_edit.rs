//! Plans the change of one person, and decides its condition.
//!
//! The planned record has the revision that met the condition. `Shard::apply` refuses the record if the person has another revision by
//! then, and the manager plans again.

use catalogue::BadChangeKind::{ConditionUnmet, Conflict, Missing};
use catalogue::{BadChange, Catalogue, Editor};
use placement::PresentityKey;
use proto::UnmetCondition;
use proto::v1::PersonFields;
use proto::v1::catalogue_change::Kind;

use super::{ChangeCatalogue, Write};
use crate::mutants::{Mutant, broken};

#[derive(Clone, Copy, Debug)]
pub struct PersonEdit<'a> {
    /// With the main address.
    pub fields: &'a PersonFields,
    /// Whether the person must be new. Otherwise the person must exist.
    pub is_new: bool,
    /// A random number, for a new user of the address.
    pub new_id: u64,
    /// Billing or the accounts file has an account with the address.
    pub needs_account: bool,
}

impl PersonEdit<'_> {
    /// Returns the change of the editor's catalogue; `None` if the person has these fields already.
    pub fn plan(&self, editor: Editor<'_>, write: &Write) -> Result<Option<ChangeCatalogue>, BadChange> {
        let address = editor.address(&self.fields.address)?;
        if !broken(Mutant::ConditionAtDoor) {
            check_condition(write, &editor.tenancy.catalogue, &address)?;
            self.check_existence(&editor.tenancy.catalogue, &address)?;
        }
        let Some(mut change) = editor.change(self.fields, self.new_id)? else { return Ok(None) };
        change.0.login_needs_account |= self.needs_account;
        let entry = catalogue::audit_entry(&write.audit_entry(), &change);
        Ok(Some(ChangeCatalogue::one(write, Kind::SetPerson(change.0), Some(entry))))
    }

    /// The editor itself refuses an alias of another person, and a person who is being erased.
    fn check_existence(&self, catalogue: &Catalogue, address: &PresentityKey) -> Result<(), BadChange> {
        match catalogue.person(address.as_str()) {
            None if !self.is_new => {
                Err(Missing.because(reasons::no_person(&address), reasons::check_or_add()))
            }
            Some(person) if self.is_new && person.address == address.as_str() && person.erasure == 0 => {
                Err(Conflict.because(reasons::person_exists(&address), reasons::change_or_erase()))
            }
            _ => Ok(()),
        }
    }
}

/// Compares the condition of a write with the revision of the person who has an address.
pub fn check_condition(
    write: &Write,
    catalogue: &Catalogue,
    address: &PresentityKey,
) -> Result<(), BadChange> {
    let revision = catalogue.person(address.as_str()).map(|person| person.revision);
    let refusal =
        |unmet: UnmetCondition| ConditionUnmet.because(unmet.reason(address), UnmetCondition::REMEDY);
    write.condition.check(revision).map_err(refusal)
}
