//! The groups at this manager: a driver for each group with a replica here, and the way to all others.

pub(crate) mod addresses;
pub(crate) mod api_link;
pub(crate) mod boards;
pub(crate) mod demux;
pub(crate) mod documents;
pub(crate) mod driver;
pub(crate) mod input;
pub(crate) mod restore;
pub(crate) mod roster_link;
pub(crate) mod splits;
