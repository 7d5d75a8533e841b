//! Tests with the roles in separate processes, some ended with kill -9.
//!
//! `scripts/cluster/local.sh` and `survive` run such tests longer and with many phones.

mod backup;
mod clocks;
mod cluster;
mod copies;
mod customers;
mod drain;
mod history;
mod kill;
mod members;
mod office;
mod roles;
mod secrecy;
mod settings;
mod sites;
mod splits;
mod support;
mod survivor;
mod teams;
mod tour;
mod traces;
mod verdicts;

use test_kit::Binary;

static VEDETTE: Binary = Binary::new(env!("CARGO_BIN_EXE_vedette"));
