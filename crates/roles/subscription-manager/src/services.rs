//! The gRPC services that API servers and operators call.

pub(crate) mod admin;
pub(crate) mod codec;
pub(crate) mod connectors;
pub(crate) mod history;
pub(crate) mod logins;
pub(crate) mod pbxs;
pub(crate) mod people;
pub(crate) mod presence;
pub(crate) mod readers;
