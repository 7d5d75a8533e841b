//! The groups at this manager: a driver for each group with a replica here, and what services ask of any group.

pub(crate) mod addresses;
pub(crate) mod api_link;
pub(crate) mod audit;
pub(crate) mod catalogue_link;
pub(crate) mod documents;
pub(crate) mod driver;
pub(crate) mod import_plans;
pub(crate) mod inventory;
pub(crate) mod renumbering;
pub(crate) mod restore;
pub(crate) mod ruled_domains;
pub(crate) mod splits;
pub(crate) mod tenants;
