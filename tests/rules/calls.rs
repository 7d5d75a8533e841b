//! Calls: the decision, the one status, and the keys of phones.
