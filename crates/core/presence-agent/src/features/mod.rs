//! Features beside the core. Each is a state machine with private state, and gets a [`Context`](crate::context::Context) instead of
//! the agent.

pub(crate) mod addresses;
pub(crate) mod calls;
pub(crate) mod messages;
pub(crate) mod name_migration;
pub(crate) mod ownership;
