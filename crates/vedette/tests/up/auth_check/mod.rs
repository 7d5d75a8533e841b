//! `vedette ctl auth check` against the example billing server: a correct server passes, and each fault that the example can
//! simulate fails its check.

// The whole example; its `main` is not used here.
#[allow(dead_code)]
#[path = "../../../../auth-adapter/examples/billing/main.rs"]
mod billing;

mod command_line;
mod example;
mod mistakes;
mod secured;
mod server;
