//! Authorisation rules as values: their document, and their meaning by `docs/policy.md`, without the product's code.

use crate::names::{Address, Marker};

#[derive(Clone, Debug)]
pub struct Rules(pub Vec<(Identity, Handling)>);

#[derive(Clone, Copy, Debug)]
pub enum Identity {
    One(Address),
    AllExcept(Address),
}

/// In the order of RFC 5025 section 3.2.1: of several matching rules the highest counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Handling {
    Block,
    Confirm,
    PoliteBlock,
    Allow,
}

const EVERYTHING: &str = "<p:provide-services><p:all-services/></p:provide-services><p:provide-persons><p:all-persons/>\
    </p:provide-persons><p:provide-devices><p:all-devices/></p:provide-devices><p:provide-all-attributes/>";

impl Rules {
    /// Returns the handling of the watcher with these addresses; `None` if no rule matches.
    pub fn decide(&self, addresses: &[Address]) -> Option<Handling> {
        let matching = self.0.iter().filter(|(identity, _)| match identity {
            Identity::One(address) => addresses.contains(address),
            Identity::AllExcept(address) => !addresses.contains(address),
        });
        // A rule that names the watcher decides before one about everybody.
        let ranked = matching.map(|(identity, handling)| (matches!(identity, Identity::One(_)), *handling));
        ranked.max().map(|(_, handling)| handling)
    }

    /// `padding`: bytes of white space between the rules and the end.
    pub fn document(&self, marker: Marker, padding: usize) -> String {
        let rule = |(number, (identity, handling)): (usize, &(Identity, Handling))| {
            let identity = match identity {
                Identity::One(address) => format!("<one id=\"{address}\"/>"),
                Identity::AllExcept(address) => format!("<many><except id=\"{address}\"/></many>"),
            };
            let (handling, shown) = match handling {
                Handling::Block => ("block", ""),
                Handling::Confirm => ("confirm", ""),
                Handling::PoliteBlock => ("polite-block", ""),
                Handling::Allow => ("allow", EVERYTHING),
            };
            format!(
                "<rule id=\"{marker}-{number}\"><conditions><identity>{identity}</identity></conditions><actions>\
                 <p:sub-handling>{handling}</p:sub-handling></actions><transformations>{shown}</transformations></rule>"
            )
        };
        format!(
            "<ruleset xmlns=\"urn:ietf:params:xml:ns:common-policy\" xmlns:p=\"urn:ietf:params:xml:ns:pres-rules\">{}{}</ruleset>",
            self.0.iter().enumerate().map(rule).collect::<String>(),
            " ".repeat(padding)
        )
    }
}
