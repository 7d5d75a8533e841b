//! Partial documents (RFC 5263): watchers that accept them get only what has changed.

use std::sync::Arc;

use bytes::Bytes;
use limits::Cache;
use presence::compositor::Composed;
use presence::format::partial;

use crate::shard::SubscriptionId;

/// The last document of each watcher with partial documents.
#[derive(Debug)]
pub(crate) struct PartialDocuments {
    sent: Cache<SubscriptionId, Bytes>,
    /// The last difference with the documents before and after. Most watchers of a presentity need the same.
    newest: Option<(Bytes, Bytes, Arc<Composed>)>,
}

/// The documents of the last 10,000 watchers, half of this number, always stay. A watcher whose document is dropped gets a whole one next.
const MAX_DOCUMENTS: usize = 20_000;

impl PartialDocuments {
    pub fn new() -> PartialDocuments {
        PartialDocuments { sent: Cache::new(MAX_DOCUMENTS), newest: None }
    }

    /// Returns the difference from the last document, or the whole one in the same format.
    pub fn compose(&mut self, id: SubscriptionId, shown: &Arc<Composed>) -> Arc<Composed> {
        let new = &shown.document;
        let old = std::mem::replace(self.sent.get_or_default(id), new.clone());
        let is_same = |one: &Bytes, other: &Bytes| (one.as_ptr(), one.len()) == (other.as_ptr(), other.len());
        if let Some((before, after, known)) = &self.newest
            && is_same(before, &old)
            && is_same(after, new)
        {
            return known.clone();
        }
        let difference = partial::difference(&old, new);
        let Some(written) = difference.or_else(|| partial::full(new)) else { return shown.clone() };
        let written = Arc::new(Composed {
            content_type: Some(partial::CONTENT_TYPE.into()),
            version_at: Some(written.version_at),
            hash: shown.hash,
            ..Composed::of(written.document.into())
        });
        self.newest = Some((old, new.clone(), written.clone()));
        written
    }

    /// Forgets the document of a watcher that may not have received it.
    pub fn forget(&mut self, id: SubscriptionId) {
        self.sent.remove(&id);
    }
}
