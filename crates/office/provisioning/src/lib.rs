//! Plans what a source of people would change in the catalogue: a file, SCIM, the accounts of billing, or the list of a PBX.
//!
//! An [`Importer`] makes an [`ImportPlan`] from rows and stores nothing. The crate `office-services` stores the plan.

mod customers;
mod import;
mod pairs;
mod scim_users;
mod supply;
#[cfg(test)]
mod testing;

pub use customers::{CustomerPlan, CustomerSource, UnservedDomains};
pub use import::{ImportOptions, ImportPlan, Importer, RowAction, RowSource, alias_changes, extensions_in};
pub use pairs::unpaired_people;
pub use scim_users::{ScimNumber, ScimUser};
pub use supply::AccountBatch;
