//! Tests with the roles in separate processes, some ended with kill -9.
//!
//! `scripts/cluster/local.sh` and `survive` run such tests longer and with many phones.

mod backup;
mod clocks;
mod cluster;
mod copies;
mod drain;
mod history;
mod kill;
mod members;
mod office;
// These tests do not use all methods of the phone.
#[allow(dead_code)]
#[path = "../up/phone.rs"]
mod phone;
#[path = "../../../../cluster/tests/it/ports.rs"]
mod ports;
mod roles;
mod secrecy;
mod sites;
mod splits;
mod support;
mod survivor;
mod traces;
mod verdicts;
