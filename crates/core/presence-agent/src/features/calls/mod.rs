//! Calls: what happens to a call of a user, and the feature codes and keys with which phones set a status or a forward.

pub(crate) mod decision;
mod denials;
pub(crate) mod dial;
mod dialogs;
pub(crate) mod feature_keys;
pub(crate) mod onward;
mod sdp;
mod times;

pub(crate) use dialogs::Calls;
pub(crate) use times::with_call_times;

pub(crate) use crate::values::stored_call_rules as rules;
