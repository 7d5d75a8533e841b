//! The table of all settings, by section.
//!
//! A new setting needs a row here and a field in the struct of its role; the tests fail if the two disagree.
//! `UPDATE_SETTINGS=1 cargo test --workspace --bin vedette` then writes `vedette.toml` and `vedette.schema.json`,
//! from which `scripts/reference.py` writes the manual's pages of settings and limits.

mod auth;
mod common;
mod dispatcher;
mod http;
mod limits;
mod manager;
mod setting;

pub use limits::LimitKeys;
pub use setting::{Preset, Privacy, Reader, Setting, SettingKind, size_with_unit};

pub struct Section {
    /// Empty for the top level.
    pub name: &'static str,
    pub help: &'static str,
    /// The roles that use its settings, unless a row names others.
    pub readers: &'static [Reader],
    /// Rows with a [`Preset::Block`] come last, because in TOML all keys after a header belong to that header.
    pub settings: &'static [Setting],
}

pub const SECTIONS: &[Section] = &[
    Section { name: "", help: "", readers: Reader::DISPATCHER_AND_MANAGER, settings: common::TOP },
    Section {
        name: "dispatcher",
        help: "The SIP proxy for phones.",
        readers: &[Reader::Dispatcher],
        settings: dispatcher::SETTINGS,
    },
    Section {
        name: "manager",
        help: "A member of the cluster.",
        readers: &[Reader::Manager],
        settings: manager::SETTINGS,
    },
    Section {
        name: "auth",
        help: "The auth-adapter, and the source of its accounts.",
        readers: &[Reader::Auth],
        settings: auth::SETTINGS,
    },
    Section {
        name: "http",
        help: "The API, the pages, health checks and metrics.",
        readers: &[Reader::Http],
        settings: http::SETTINGS,
    },
    Section {
        name: "tls",
        help: "Mutual TLS on every connection between the roles. PEM files, read again when they change. Every holder of a certificate of\n\
               this CA can connect, so use the CA for nothing else. A certificate needs serverAuth and clientAuth.",
        readers: Reader::ALL,
        settings: common::TLS,
    },
    Section {
        name: "expires",
        help: "Lifetimes in seconds.",
        readers: &[Reader::Manager],
        settings: common::EXPIRES,
    },
    Section {
        name: "history",
        help: "The recorded changes of each presentity, with their sources and times, on the disks of the managers.",
        readers: &[Reader::Manager],
        settings: common::HISTORY,
    },
    Section {
        name: "messages",
        help: "Messages for users whose phones neither the managers nor the upstream reach.",
        readers: Reader::DISPATCHER_AND_MANAGER,
        settings: common::MESSAGES,
    },
    Section { name: "log", help: "Logs go to standard error.", readers: Reader::ALL, settings: common::LOG },
    Section {
        name: "limits",
        help: "Each limit, with what happens at it and its metric. docs/limits.md has the fixed limits.",
        readers: Reader::ALL,
        settings: limits::SETTINGS,
    },
];

/// Returns the rows of all sections.
pub fn all() -> impl Iterator<Item = &'static Setting> {
    SECTIONS.iter().flat_map(|section| section.settings)
}

/// Returns the roles that use a setting, given its whole key.
pub fn readers(key: &str) -> &'static [Reader] {
    for section in SECTIONS {
        if let Some(setting) = section.settings.iter().find(|setting| setting.key == key) {
            return setting.own_readers.unwrap_or(section.readers);
        }
    }
    Reader::ALL
}

#[cfg(test)]
mod tests;
