//! Call rules without I/O: whether a call or a message to a user rings, goes elsewhere or is refused.
//!
//! `CallRules::parse_for` reads the settings of a user, a JSON document that `document` describes. `CallRules::decide` answers
//! for one call, and `CallRules::next_change` says how long the answer counts. A SIP server and PBXs use the same rules.

mod bad_rules;
mod document;
mod hours;
mod json;
mod number;
mod party;
mod pattern;
mod rules;
mod target;
mod zone;

pub use bad_rules::BadRules;
pub use rules::{Call, CallRules, Decision, KeyForwards};
pub use target::Target;
