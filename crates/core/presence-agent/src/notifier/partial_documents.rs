//! Partial documents (RFC 5263): watchers that accept them get only what has changed.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use presence::compositor::Composed;
use presence::format::partial;

use crate::shard::SubscriptionId;

/// The last document of each watcher with partial documents.
#[derive(Debug, Default)]
pub(crate) struct PartialDocuments {
    sent: BTreeMap<SubscriptionId, Bytes>,
    /// The last difference with the documents before and after. Most watchers of a presentity need the same.
    newest: Option<(Bytes, Bytes, Arc<Composed>)>,
}

/// The most documents. Above: all are dropped, and the watchers get a whole one next.
const MAX_DOCUMENTS: usize = 10_000;

impl PartialDocuments {
    /// Returns the difference from the last document, or the whole one in the same format.
    pub fn compose(&mut self, id: SubscriptionId, shown: &Arc<Composed>) -> Arc<Composed> {
        if self.sent.len() >= MAX_DOCUMENTS {
            self.sent.clear();
        }
        let new = &shown.document;
        let old = self.sent.insert(id, new.clone()).unwrap_or_default();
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
