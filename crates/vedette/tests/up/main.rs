//! Tests of `vedette up` with the real binary and SIP phones over sockets.

mod accounts;
mod auth_check;
mod browser;
mod calendars;
mod command_line;
mod connectors;
mod customers;
mod demo;
mod documents;
mod drain;
mod drills;
mod hard_state;
mod leavers;
mod listeners;
mod members;
mod metrics_token;
mod pbx;
mod pbx_connect;
mod pbx_entry;
mod people_ctl;
mod released;
mod reload;
mod restart;
mod start;
mod typed;
mod watching;

use test_kit::Binary;

static VEDETTE: Binary = Binary::new(env!("CARGO_BIN_EXE_vedette"));
