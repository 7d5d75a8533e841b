//! The neighbours of a manager: dispatchers, billing, PBXs, peers, connectors and calendars.

pub(crate) mod billing;
pub(crate) mod billing_codec;
pub(crate) mod calendars;
pub(crate) mod dispatchers;
pub(crate) mod egress;
pub(crate) mod integrations;
pub(crate) mod jobs;
pub(crate) mod managers;
pub(crate) mod pbx_client;
pub(crate) mod pbxs;
pub(crate) mod peers;
pub(crate) mod processes;
pub(crate) mod refusals;
pub(crate) mod spans;
pub(crate) mod stand_in;
