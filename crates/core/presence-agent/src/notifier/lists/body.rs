//! Chooses the watches for the next NOTIFY of a list (RFC 4662 section 5).
//!
//! A full state replaces all that the watcher has, and phones make their keys from it. So it names every watch in the order of the list
//! (section 5.2), even if the NOTIFY becomes larger than usual, and without display names if only that fits. It also holds every watch
//! that is not idle. The other watches follow in partial states, each once, and the busy ones first. If the busy watches do not fit, or
//! some are unknown, all are sent in partial states, unless the watcher needs a full state.

use std::collections::BTreeSet;
use std::sync::Arc;

use presence::compositor::rlmi::{Instance, Notification, Resource};
use presence::compositor::{Composed, rlmi};
use presence::format::pidf::Basic;
use presence::format::{dialog_info, partial, resource_lists};
use presence::package;

use super::{List, Lists, Place};
use crate::context::Context;
use crate::exchange::WatchState;
use crate::notifier::flows::MessageSizes;
use crate::notifier::notify::Body;
use crate::notifier::watch;
use crate::shard::{Ended, SubscriptionId};

/// The state of a watch that the watcher lacks.
#[derive(Debug)]
pub(super) struct Fresh {
    state: WatchState,
    /// Of the state, the URI and the name.
    hash: u64,
    /// A phone would show something else if it had no state of the watch.
    is_busy: bool,
}

/// What must be made up for if a NOTIFY is not accepted.
#[derive(Debug)]
pub(super) struct InFlight {
    /// The watches of a partial state; `None` for a full state, and after the places have changed.
    pub partial: Option<BTreeSet<Place>>,
    /// See [`List::needs_full`].
    pub was_needed: bool,
}

#[derive(Debug, Default)]
struct Choice {
    is_full: bool,
    /// The watches whose state is sent.
    places: BTreeSet<Place>,
    /// What the NOTIFY has of the other watches.
    others: Detail,
    size: usize,
}

/// How much a NOTIFY has of a watch.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum Detail {
    #[default]
    Nothing,
    Uri,
    /// The URI and the display name.
    Name,
    /// Both, and the state.
    State,
}

/// The bytes of the header lines that are not stored with the dialog, with those of the dispatcher.
const HEADERS: usize = 400;
/// The bytes of a body without resources, besides the URI of the list.
const FRAME: usize = 330;
/// A smaller body is not deflated.
const MIN_DEFLATED: usize = 1_000;
/// The first guess of how many times smaller a deflated body is.
const DEFLATION: usize = 12;
/// The entity-tag of a list without watches; 0 would mean that it has none.
pub(super) const TAG_OF_NOTHING: u64 = 1;

impl Lists {
    /// Returns the entity-tag of what the watcher was sent, and whether the watcher has the present state.
    pub fn tag(&self, id: SubscriptionId) -> Option<(u64, bool)> {
        let list = self.lists.get(&id)?;
        let is_settled = list.stale.is_empty() && list.awaited.is_empty() && list.fresh.is_empty();
        Some((list.tag, is_settled && list.full_by.is_none() && list.in_flight.is_none()))
    }

    /// Counts a prepared full state as sent if it has the entity-tag that the watcher has quoted. Returns whether it has.
    pub fn skip_known(&mut self, id: SubscriptionId, quoted: u64) -> bool {
        let Some(list) = self.lists.get_mut(&id).filter(|list| list.full_by.is_some()) else { return false };
        let is_known =
            list.fresh.values().fold(list.tag, |tag, fresh| tag.wrapping_add(fresh.hash)) == quoted;
        if is_known {
            list.full_by = None;
            list.places().for_each(|place| list.set_sent(place, 0));
        }
        is_known
    }

    /// Composes the next NOTIFY of a prepared list.
    pub(in crate::notifier) fn compose(
        &mut self,
        cx: &Context<'_>,
        id: SubscriptionId,
        version: u32,
        message: MessageSizes,
    ) -> Option<Body> {
        let list = self.lists.get_mut(&id)?;
        let subscription = list.subscription.clone();
        let dialog = &subscription.dialog;
        // No user can write it into a document, because it is a signature.
        let seal = cx.config.secret.sign(&[b"list", dialog.local_tag().as_bytes(), &version.to_be_bytes()]);
        let boundary = sip::hex(&seal[..8]);
        let uri = list.subscription.presentity().uri();
        let body = |size: usize| size.saturating_sub(HEADERS + dialog.header_size());
        let sizes = MessageSizes { usual: body(message.usual), max: body(message.max) };
        let factor = if dialog.accepts_deflate() { DEFLATION } else { 1 };
        let room = |size: usize| size.saturating_sub(FRAME + uri.len()) * factor;
        let mut rooms = MessageSizes { usual: room(sizes.usual), max: room(sizes.max) };
        let (choice, content_type, bytes, is_deflated) = loop {
            let choice = list.choose(rooms);
            let is_brief = message.is_brief();
            if is_brief {
                choice.places.iter().for_each(|place| list.drop_details(*place));
            }
            let is_full = choice.is_full;
            let has_bare_ids = dialog.is_list_of_linphone();
            let notification =
                Notification { uri: &uri, version, is_full, boundary: &boundary, has_bare_ids, is_brief };
            let (content_type, bytes) = list.write(notification, &choice);
            let is_deflated = dialog.accepts_deflate() && bytes.len() >= MIN_DEFLATED;
            let bytes = if is_deflated { resource_lists::deflate(&bytes) } else { bytes };
            let limit = if choice.size > rooms.usual { sizes.max } else { sizes.usual };
            let is_smallest = choice.places.len() <= 1 && choice.others == Detail::Nothing;
            if bytes.len() <= limit || is_smallest || rooms.max == 0 {
                break (choice, content_type, bytes, is_deflated);
            }
            // The body has more escapes, or deflates worse, than was guessed.
            let shrunk = |room: usize| room * limit / bytes.len().max(limit + 1) * 9 / 10;
            rooms = MessageSizes { usual: shrunk(rooms.usual), max: shrunk(rooms.max) };
        };
        debug_assert!(
            !choice.is_full
                || choice.others != Detail::Nothing
                || list.places().map(|place| list.size(place, Detail::Uri)).sum::<usize>() > rooms.max,
            "a full state names every entry, if that fits"
        );
        choice.places.iter().for_each(|place| list.set_sent(*place, 1));
        let was_needed = choice.is_full && std::mem::take(&mut list.needs_full);
        list.in_flight = Some(InFlight { partial: (!choice.is_full).then_some(choice.places), was_needed });
        list.next_version += 1;
        list.has_version_gap = false;
        (list.full_by, list.takeover_by) = (None, None);
        let document = Composed {
            content_type: Some(content_type.into()),
            hash: list.tag,
            ..Composed::of(bytes.into())
        };
        Some(Body { document: Arc::new(document), is_deflated })
    }

    /// Handles a NOTIFY that has certainly not reached the watcher. Returns whether it had a partial state, which then counts as never sent.
    /// Otherwise the whole list would follow, on a way that has just refused a part of it.
    pub fn take_back(&mut self, id: SubscriptionId) -> bool {
        let Some(list) = self.lists.get_mut(&id) else { return false };
        let Some(InFlight { partial: Some(places), .. }) =
            list.in_flight.take_if(|sent| sent.partial.is_some())
        else {
            return false;
        };
        for place in places {
            let sent = std::mem::take(&mut list.watches[usize::from(place)].sent);
            list.tag = list.tag.wrapping_sub(sent);
            list.mark(place);
        }
        true
    }

    /// Handles an accepted NOTIFY.
    pub fn handle_delivered(&mut self, id: SubscriptionId) {
        let Some(list) = self.lists.get_mut(&id) else { return };
        list.in_flight = None;
        if !list.fresh.is_empty() {
            self.woken.insert(id);
        }
    }
}

impl List {
    /// Takes the present state of a watch.
    pub(super) fn set_state(&mut self, place: Place, state: WatchState) {
        let watch = &self.watches[usize::from(place)];
        let is_number =
            watch.entry.key.as_str().starts_with(|first: char| first == '+' || first.is_ascii_digit());
        let state = match (state, &watch.decision) {
            (WatchState::Active(shown), Some(decision)) if decision.main != watch.entry.key => {
                let shown = watch::renamed(&self.subscription.dialog, shown, &watch.entry.key);
                WatchState::Active(watch::named(&self.subscription.dialog, shown, || {
                    Some(watch.entry.name.to_string()).filter(|name| !name.is_empty())
                }))
            }
            (state, _) => state,
        };
        let state = match (state, &watch.decision) {
            (WatchState::Active(shown), Some(decision))
                if is_number && self.subscription.dialog.is_list_of_linphone() =>
            {
                match rlmi::with_contact(&shown.document, &decision.main.uri()) {
                    // With a contact, linphone would offer to call the number as a SIP user.
                    Some(_) if decision.is_unknown => WatchState::Terminated(Ended::NoResource),
                    Some(document) => WatchState::Active(watch::hashed(Composed {
                        document: document.into(),
                        ..(*shown).clone()
                    })),
                    None => WatchState::Active(shown),
                }
            }
            (state, _) => state,
        };
        let of_state = match &state {
            WatchState::Active(shown) => shown.hash,
            WatchState::Pending => 0,
            WatchState::Terminated(reason) => placement::hash(reason.as_str().as_bytes()),
        };
        let hashed =
            [watch.entry.uri().as_bytes(), b" ", watch.entry.name.as_bytes(), &of_state.to_be_bytes()]
                .concat();
        let hash = placement::hash(&hashed);
        if hash != watch.sent {
            let is_busy = self.is_busy(&state);
            self.fresh.insert(place, Fresh { state, hash, is_busy });
        }
    }

    /// Reduces the document of a watch to what its key shows.
    fn drop_details(&mut self, place: Place) {
        if let Some(Fresh { state: WatchState::Active(shown), .. }) = self.fresh.get_mut(&place)
            && let Some(document) = self.subscription.dialog.package().without_details(&shown.document)
        {
            Arc::make_mut(shown).document = document;
        }
    }

    /// `versions`: how many versions of the watch's document were used.
    fn set_sent(&mut self, place: Place, versions: u32) {
        let Some(fresh) = self.fresh.remove(&place) else { return };
        if self.fresh.is_empty() {
            // An emptied map keeps its last node, which would cost each idle list 500 bytes.
            self.fresh.clear();
        }
        let watch = &mut self.watches[usize::from(place)];
        self.tag = self.tag.wrapping_sub(watch.sent).wrapping_add(fresh.hash);
        watch.sent = fresh.hash;
        if matches!(fresh.state, WatchState::Active(_)) {
            watch.version += versions;
        }
    }

    fn choose(&self, rooms: MessageSizes) -> Choice {
        let mut choice = self.full_by.and_then(|_| self.choose_full(rooms.max)).unwrap_or_default();
        let chosen = choice.places.clone();
        let detail = choice.others;
        let others = self.lacking(true).chain(self.lacking(false)).filter(|place| !chosen.contains(place));
        let others = others.map(|place| (place, self.size_of_state(place, detail)));
        choice.add(others.clone().filter(|(_, size)| *size <= rooms.max), rooms.usual);
        // Watches above the limit come last, the smallest first. One of them may never arrive, and would block all that follow it.
        if choice.size == 0 {
            choice.add(others.min_by_key(|(_, size)| *size), rooms.usual);
        }
        choice
    }

    /// Returns a full state with its busy watches. `None` if it would clear a lamp, and partial states can bring the watcher up to date.
    fn choose_full(&self, room: usize) -> Option<Choice> {
        let naming = |others| {
            let size = self.places().map(|place| self.size(place, others)).sum();
            Choice { is_full: true, places: BTreeSet::new(), others, size }
        };
        let mut namings = [Detail::Name, Detail::Uri, Detail::Nothing].into_iter().map(naming);
        let mut choice = namings.find(|choice| choice.size <= room)?;
        let detail = choice.others;
        let busy: Vec<_> =
            self.lacking(true).map(|place| (place, self.size_of_state(place, detail))).collect();
        let fits = choice.size + busy.iter().map(|(_, size)| size).sum::<usize>() <= room;
        let clears_no_lamp = fits && (self.has_version_gap || self.is_known());
        if !self.needs_full && !clears_no_lamp {
            return None;
        }
        choice.add(busy.into_iter().filter(|(_, size)| *size <= room), room);
        Some(choice)
    }

    /// Returns the busy or the idle watches whose state the watcher lacks.
    fn lacking(&self, is_busy: bool) -> impl Iterator<Item = Place> + Clone {
        self.fresh.iter().filter(move |(_, fresh)| fresh.is_busy == is_busy).map(|(place, _)| *place)
    }

    /// Returns whether a phone would show something else if it had no state of the watch.
    fn is_busy(&self, state: &WatchState) -> bool {
        let WatchState::Active(shown) = state else { return false };
        match self.subscription.dialog.event() {
            package::DIALOG => !dialog_info::is_composed_idle(&shown.document),
            package::PRESENCE => shown.basic == Basic::Open || !shown.notes.is_empty(),
            _ => true,
        }
    }

    /// Returns the bytes that the state of a watch adds to a NOTIFY which has this much of the watch already.
    fn size_of_state(&self, place: Place, present: Detail) -> usize {
        self.size(place, Detail::State) - self.size(place, present)
    }

    fn size(&self, place: Place, detail: Detail) -> usize {
        if detail == Detail::Nothing {
            return 0;
        }
        self.resource(place, &self.watches[usize::from(place)].entry.uri(), detail).size()
    }

    fn write(&self, notification: Notification<'_>, choice: &Choice) -> (String, Vec<u8>) {
        let uri = |place: Place| (place, self.watches[usize::from(place)].entry.uri());
        let uris: Vec<_> = if choice.others == Detail::Nothing {
            choice.places.iter().copied().map(uri).collect()
        } else {
            self.places().map(uri).collect()
        };
        let resources = uris.iter().map(|(place, uri)| {
            let detail = if choice.places.contains(place) { Detail::State } else { choice.others };
            self.resource(*place, uri, detail)
        });
        notification.write(&resources.collect::<Vec<_>>())
    }

    fn resource<'a>(&'a self, place: Place, uri: &'a str, detail: Detail) -> Resource<'a> {
        let watch = &self.watches[usize::from(place)];
        let dialog = &self.subscription.dialog;
        // A watcher of partial documents also accepts whole ones (RFC 5263 section 4.2).
        let accepted = Some(dialog.accept()).filter(|accepted| *accepted != partial::CONTENT_TYPE);
        let instance =
            self.fresh.get(&place).filter(|_| detail == Detail::State).map(|fresh| match &fresh.state {
                WatchState::Active(document) => {
                    let content_type = document.content_type.as_deref().or(accepted);
                    let content_type = content_type.unwrap_or_else(|| dialog.package().default_type());
                    Instance::Active { document, content_type, version: watch.version }
                }
                WatchState::Pending => Instance::Pending,
                WatchState::Terminated(reason) => Instance::Terminated(reason.as_str()),
            });
        let name = if detail == Detail::Uri { "" } else { &*watch.entry.name };
        Resource { uri, name, instance }
    }
}

impl Choice {
    /// Adds watches of these sizes while they fit. A NOTIFY without anything else takes a watch of any size.
    fn add(&mut self, watches: impl IntoIterator<Item = (Place, usize)>, room: usize) {
        for (place, size) in watches {
            if self.size > 0 && self.size + size > room {
                return;
            }
            self.places.insert(place);
            self.size += size;
        }
    }
}
