//! Reads the call rules of a user for every door.
//!
//! Level 2 stores the forwards of phone keys as sources beside the rules. Readers get them as part of the rules, and the next
//! write of the rules removes the sources.

use bytes::Bytes;
use call_rules::{BadRules, CallRules};
use document_kinds::DocumentKind;
use placement::PresentityKey;
use presence::format::feature_event::{Forward, ForwardKind};
use presence::package;
use presence::position::Position;

use crate::shard::{Presentity, Source};

/// Returns the rules by which calls are decided.
pub(crate) fn parsed(user: &PresentityKey, state: Option<&Presentity>) -> Result<CallRules, BadRules> {
    let mut rules = without_keys(state)?;
    for key in key_sources(state).filter_map(|(_, source)| Forward::parse(&source.document)) {
        rules.adopt(&key, &[user.uri()]);
    }
    Ok(rules)
}

pub(crate) fn exist(state: Option<&Presentity>) -> bool {
    state.is_some_and(|state| state.documents.get(DocumentKind::CallRules).is_some())
        || key_sources(state).next().is_some()
}

/// Returns the document as clients read it, and the position of the stored document.
pub(crate) fn document(user: &PresentityKey, state: Option<&Presentity>) -> Option<(Bytes, Position)> {
    let stored = state?.documents.get(DocumentKind::CallRules).map(|stored| stored.document.clone());
    let merged = key_sources(state).next().and_then(|_| parsed(user, state).ok());
    let merged = merged.map(|rules| written(&rules)).filter(|document| !document.is_empty());
    Some((merged.or(stored)?, position(state)))
}

pub(crate) fn without_keys(state: Option<&Presentity>) -> Result<CallRules, BadRules> {
    let stored = state.and_then(|state| state.documents.get(DocumentKind::CallRules));
    stored.map_or(Ok(CallRules::default()), |stored| CallRules::parse(&stored.document))
}

pub(crate) fn position(state: Option<&Presentity>) -> Position {
    let stored = state.and_then(|state| state.documents.get(DocumentKind::CallRules));
    stored.map_or(Position::default(), |stored| stored.changed_at)
}

/// Returns the document to store, which is empty if there are no rules.
pub(crate) fn written(rules: &CallRules) -> Bytes {
    if *rules == CallRules::default() { Bytes::new() } else { rules.to_json().into() }
}

/// Iterates over the sources of keys, with their names.
pub(crate) fn key_sources(state: Option<&Presentity>) -> impl Iterator<Item = (&'static str, &Source)> {
    let names = ForwardKind::ALL.into_iter().map(ForwardKind::as_str);
    let sources = names.filter_map(move |name| Some((name, state?.sources.get(name)?.as_ref())));
    sources.filter(|(_, source)| source.event == package::FEATURE_KEYS)
}
