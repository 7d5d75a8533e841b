//! The groups at this manager: a driver for each group with a replica here, and what services ask of any group.

pub mod addresses;
pub(crate) mod adoption;
pub(crate) mod api_link;
pub mod audit;
pub(crate) mod catalogue_link;
pub mod documents;
pub(crate) mod driver;
pub(crate) mod drivers;
pub(crate) mod inventory;
pub(crate) mod office;
mod own_drain;
pub(crate) mod renumbering;
pub(crate) mod restore;
pub(crate) mod ruled_domains;
pub(crate) mod splits;
