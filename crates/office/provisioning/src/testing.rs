//! The small company of the catalogue's tests, and plans for it.

// The catalogue's own tests need this file too. A crate for it would link a second copy of the catalogue into those tests, with other
// types, and a public module would put test code into the server.
#[path = "../../../core/catalogue/src/testing.rs"]
#[expect(dead_code, reason = "the tests of the catalogue use the rest")]
mod company;

use catalogue::{Configured, Editor, PersonChange, Tenancy, change};
use proto::v1;
use proto::v1::catalogue_change::Kind;

pub use self::company::*;
use crate::{ImportOptions, ImportPlan, Importer, alias_changes};

pub fn importer(tenancy: &Tenancy) -> Importer<'_> {
    Importer { editor: editor(tenancy) }
}

pub fn account(user: &str, id: &str) -> v1::ListedAccount {
    let holder = v1::AccountHolder { person_id: id.into(), ..Default::default() };
    v1::ListedAccount { address: format!("sip:{user}@lab.test"), holder: Some(holder), ..Default::default() }
}

pub fn supplied(tenancy: &Tenancy, accounts: &[v1::ListedAccount]) -> Tenancy {
    stored(tenancy, importer(tenancy).supply(accounts, complete(), || 9))
}

pub fn complete() -> ImportOptions {
    ImportOptions { is_complete: true, ..ImportOptions::default() }
}

/// Stores a plan in the order of a manager, and finishes its jobs.
pub fn stored(tenancy: &Tenancy, mut plan: ImportPlan) -> Tenancy {
    let store = |tenancy: Tenancy, people: Vec<PersonChange>| {
        people.into_iter().fold(tenancy, |tenancy, (person, _)| applied(&tenancy, Kind::SetPerson(person)))
    };
    let mut tenancy = store(tenancy.clone(), plan.erasures.clone());
    tenancy = applied(&tenancy, Kind::FinishErasures(u64::MAX));
    for renumbering in &plan.renumberings {
        tenancy = applied(&tenancy, Kind::Renumber(renumbering.clone()));
    }
    plan.follow_renumberings(&tenancy.catalogue);
    tenancy = store(tenancy, plan.marks);
    tenancy = store(tenancy, plan.changes);
    let aliases = alias_changes(&tenancy.catalogue, plan.aliases);
    tenancy = store(tenancy, aliases);
    while tenancy.catalogue.has_renumberings() {
        tenancy = applied(&tenancy, Kind::FinishErasures(u64::MAX));
    }
    tenancy
}
