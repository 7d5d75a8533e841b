//! Tests of `vedette up` with the real binary and SIP phones over sockets.

mod accounts;
mod asterisk;
mod auth_check;
mod calendars;
mod command_line;
mod connectors;
mod demo;
mod documents;
mod drills;
mod hard_state;
mod leavers;
mod listeners;
mod pbx;
mod pbx_entry;
mod people_ctl;
mod phone;
#[path = "../../../../cluster/tests/it/ports.rs"]
mod ports;
mod released;
mod reload;
mod restart;
mod server;
mod start;
mod typed;
mod watching;
