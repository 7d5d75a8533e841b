//! Call rules without I/O: whether a call or a message to a user rings, goes elsewhere or is refused.
//!
//! `CallRules::parse_for` reads the settings of a user, a JSON document that `document` describes. `CallRules::decide` answers
//! for one call, and `keys` shows and changes the rules for the forward keys of phones. A SIP server and PBXs use the same rules.

mod bad_rules;
mod document;
mod json;
mod keys;
mod party;
mod review;
mod rules;
mod target;
mod target_limits;
mod typed;
mod zone;

pub use bad_rules::BadRules;
pub use document::Document as CallRulesFields;
pub use rules::{Call, CallRules, Decision, QuietHours};
pub use target::ForwardTarget;
pub use target_limits::TargetLimits;
