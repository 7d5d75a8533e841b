//! What few dialogs have, from level 3: a list and its watches, and what else was negotiated.

use std::collections::BTreeMap;
use std::sync::Arc;

use placement::Slot;
use presence::format::dialog_info::Selector;
use presence::format::resource_lists::{self, MAX_BYTES, MAX_ENTRIES, ResourceEntry};
use proto::v1;

use super::presentity::own;
use super::{Dialog, IN_EXTENSIONS, WatcherStatus};

pub(crate) type Extensions = Option<Arc<v1::DialogExtensions>>;

/// Returns the extensions of a command or record.
pub(crate) fn of(subscribe: &v1::Subscribe) -> Extensions {
    let extensions = subscribe.extensions.as_ref()?;
    Some(Arc::new(v1::DialogExtensions { list: own(&extensions.list), ..extensions.clone() }))
}

impl Dialog {
    pub fn is_list(&self) -> bool {
        !self.entries().is_empty()
    }

    /// Returns the entries of the list that the watcher has sent.
    pub fn requested_entries(&self) -> Vec<ResourceEntry> {
        let entries = match self.shared.extensions.as_ref().filter(|_| self.entries() == IN_EXTENSIONS) {
            Some(extensions) => resource_lists::inflate(&extensions.list, MAX_BYTES)
                .and_then(|list| resource_lists::parse(&list)),
            None => resource_lists::parse_stored(self.entries().as_bytes()),
        };
        entries.unwrap_or_default()
    }

    pub fn has_list_of(&self, other: &Dialog) -> bool {
        let [own, others] = [self, other]
            .map(|dialog| (dialog.entries(), dialog.shared.extensions.as_ref().map(|of| &of.list)));
        own == others
    }

    pub fn accepts_deflate(&self) -> bool {
        self.shared.extensions.as_ref().is_some_and(|extensions| extensions.accepts_deflate)
    }

    /// Returns whether the watcher wants no state until its next request (RFC 5839 section 5.2).
    pub fn is_dormant(&self) -> bool {
        self.shared.extensions.as_ref().is_some_and(|extensions| extensions.is_dormant)
    }

    pub fn selector(&self) -> Option<Selector<'_>> {
        let v1::DialogExtensions { call_id, local_tag, remote_tag, .. } =
            self.shared.extensions.as_deref()?;
        (!call_id.is_empty()).then_some(Selector { call_id, local_tag, remote_tag })
    }

    /// Returns the recorded watches of a list.
    pub fn watches(&self) -> &[v1::Watch] {
        self.shared.extensions.as_ref().map_or(&[], |extensions| &extensions.watches)
    }

    pub fn watch(&self, entry: &str) -> Option<&v1::Watch> {
        let watches = self.watches();
        watches.get(watches.binary_search_by(|watch| watch.entry.as_str().cmp(entry)).ok()?)
    }

    /// Returns true if both share their watches, as the records before and after most refreshes do.
    pub fn has_watches_of(&self, other: &Dialog) -> bool {
        std::ptr::eq(self.watches(), other.watches())
    }

    /// Adds, changes and removes watches. Returns false, and changes nothing, if there would be too many.
    pub(crate) fn set_watches(&mut self, changes: Vec<v1::Watch>) -> bool {
        let all = self.watches().iter().cloned().chain(changes);
        let by_entry: BTreeMap<_, _> = all.map(|watch| (watch.entry.clone(), watch)).collect();
        let mut watches: Vec<_> = by_entry.into_values().collect();
        watches.retain(|watch| WatcherStatus::from(watch.billing()) != WatcherStatus::Undecided);
        // Every replica keeps this vector for as long as the subscription lasts.
        watches.shrink_to_fit();
        let fits = watches.len() <= MAX_ENTRIES;
        if fits {
            Arc::make_mut(Arc::make_mut(&mut self.shared).extensions.get_or_insert_default()).watches =
                watches;
        }
        fits
    }

    /// Keeps the watches whose presentities are in these slots.
    pub fn keep_watches_in(&mut self, has: impl Fn(Slot) -> bool) {
        if let Some(extensions) = Arc::make_mut(&mut self.shared).extensions.as_mut().map(Arc::make_mut) {
            let is_kept = |watch: &&v1::Watch| {
                has(Slot::of_text(if watch.main.is_empty() { &watch.entry } else { &watch.main }))
            };
            let kept: Vec<_> = extensions.watches.iter().filter(is_kept).collect();
            // From a slice, so that the vector has no spare capacity.
            extensions.watches = kept.iter().copied().cloned().collect();
        }
    }

    pub(crate) fn with_extensions(mut self, extensions: Extensions) -> Dialog {
        if extensions.is_some() {
            Arc::make_mut(&mut self.shared).extensions = extensions;
        }
        self
    }

    /// Returns the extensions after a request in the dialog. What the request does not repeat stays, except dormancy.
    pub(crate) fn refreshed_extensions(&self, requested: &Dialog) -> Extensions {
        self.shared.extensions.as_ref().or(requested.shared.extensions.as_ref())?;
        let new = requested.shared.extensions.clone().unwrap_or_default();
        let mut extensions = self.shared.extensions.clone().unwrap_or_default();
        let list = if requested.is_list() { new.list.clone() } else { extensions.list.clone() };
        let accepts_deflate = extensions.accepts_deflate || new.accepts_deflate;
        if (&extensions.list, extensions.accepts_deflate, extensions.is_dormant)
            != (&list, accepts_deflate, new.is_dormant)
        {
            let changed = Arc::make_mut(&mut extensions);
            (changed.list, changed.accepts_deflate, changed.is_dormant) =
                (list, accepts_deflate, new.is_dormant);
        }
        Some(extensions)
    }
}
