//! Work in the background that calls the groups as a service does.

pub(crate) mod adoption;
pub(crate) mod logins;
pub(crate) mod pbx_kinds;
pub(crate) mod supplier;
pub(crate) mod tenants;
