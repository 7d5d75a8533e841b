//! Subscriptions to a list of presentities (RFC 4662).
//!
//! The log has the entries of a list, or the address of a stored one. Which of them the watcher may see and has received is known to the owner alone: after a
//! takeover, a refresh or a lost NOTIFY it sends all of them again.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::sync::Arc;

use bytes::Bytes;
use placement::{GroupId, PresentityKey, Slot};
use presence::compositor::Composed;
use presence::format::escape_attribute;
use presence::package;
use presence::position::Position;
use proto::v1::Standing;

use super::Notifier;
use crate::agent::pending::AuthorisationPurpose;
use crate::auth::{Authorisation, AuthorisationRequest};
use crate::config::Config;
use crate::context::Context;
use crate::gate::Reader;
use crate::notifier::next_hop::NextHop;
use crate::shard::{Dialog, SubscriptionId};

/// The lists that this node notifies.
#[derive(Debug, Default)]
pub(crate) struct Lists {
    held: BTreeMap<SubscriptionId, List>,
    /// The lists with each presentity.
    by_entry: BTreeMap<PresentityKey, BTreeSet<SubscriptionId>>,
    other_groups: Vec<GroupId>,
    to_groups: BTreeMap<GroupId, GroupMessage>,
}

/// What the agent of one group tells the agent of another group at the same manager.
#[derive(Debug, Default)]
pub struct GroupMessage {
    changed: BTreeSet<PresentityKey>,
    questions: Vec<(GroupId, LookRequest)>,
    answers: Vec<(LookRequest, Look)>,
}

#[derive(Debug)]
struct List {
    entries: Vec<Entry>,
    /// The next NOTIFY has all entries.
    is_full: bool,
    /// The position of the last change of an entry.
    newest: Position,
}

#[derive(Debug)]
struct Entry {
    /// As the list has it.
    key: PresentityKey,
    /// The main address of this user, under which its state is.
    main: PresentityKey,
    /// What the watcher may see of it; `None` until billing has decided.
    right: Option<Standing>,
    is_asked: bool,
    /// The watcher lacks its state.
    is_changed: bool,
    /// What the agent of another group answered last, if the entry belongs to one.
    elsewhere: Option<Look>,
}

/// Finds an entry of a list.
#[derive(Clone, Debug)]
pub(crate) struct EntryId {
    list: SubscriptionId,
    place: usize,
    key: PresentityKey,
}

/// A question to the agent of another group.
#[derive(Clone, Debug, PartialEq)]
pub struct LookRequest {
    pub list: SubscriptionId,
    pub entry: PresentityKey,
    pub watcher: String,
    pub event: String,
}

/// What a watcher sees of a presentity.
#[derive(Clone, Debug, PartialEq)]
pub struct Look {
    /// By the rules of the presentity.
    standing: Standing,
    shown: Arc<Composed>,
    /// How far that agent had applied its log. Answers may overtake each other.
    at: Position,
}

/// The beginning of the content type of a NOTIFY for a list.
pub(crate) const MULTIPART: &str = "multipart/related";
/// The documents in one NOTIFY, in bytes. The others follow in the next one. Dispatchers accept messages of 60 KiB.
const LARGEST: usize = 32 * 1024;
/// The same for phones on UDP: many accept no more than 4,000 bytes, and each further fragment may be lost.
const LARGEST_DATAGRAM: usize = 3 * 1024;
/// The entries in one NOTIFY, in bytes. Only a list of very long names has more.
const LONGEST_NAMES: usize = 24 * 1024;
/// The first CSeq of a subscription, with which the versions begin.
const FIRST_CSEQ: u32 = 4_097;

impl Lists {
    /// Adds a list, or prepares all its entries to be sent again. Without entries the subscription is not to a list.
    pub fn own(&mut self, id: SubscriptionId, entries: Option<Vec<PresentityKey>>) {
        let Some(entries) = entries else { return self.disown(id) };
        if let Some(list) = self.held.get_mut(&id).filter(|list| list.has(&entries)) {
            list.is_full = true;
            return list.entries.iter_mut().for_each(|entry| entry.is_asked = false);
        }
        self.disown(id);
        let entries = entries.into_iter();
        let entries = entries.map(|key| Entry {
            main: key.clone(),
            key,
            right: None,
            is_asked: false,
            is_changed: true,
            elsewhere: None,
        });
        let list = List { entries: entries.collect(), is_full: true, newest: Position::default() };
        for entry in &list.entries {
            self.by_entry.entry(entry.main.clone()).or_default().insert(id);
        }
        self.held.insert(id, list);
    }

    pub fn new(config: &Config) -> Lists {
        let other_groups = config.slots.groups().into_iter().filter(|group| *group != config.group).collect();
        Lists { other_groups, ..Lists::default() }
    }

    /// Lists of other groups may have this presentity.
    pub fn report_change(&mut self, key: &PresentityKey) {
        for group in &self.other_groups {
            self.to_groups.entry(*group).or_default().changed.insert(key.clone());
        }
    }

    /// Returns whether this is a subscription to a list.
    pub fn has(&self, id: SubscriptionId) -> bool {
        self.held.contains_key(&id)
    }

    pub fn disown(&mut self, id: SubscriptionId) {
        for entry in self.held.remove(&id).into_iter().flat_map(|list| list.entries) {
            for key in [&entry.key, &entry.main] {
                if let Some(lists) = self.by_entry.get_mut(key) {
                    lists.remove(&id);
                    if lists.is_empty() {
                        self.by_entry.remove(key);
                    }
                }
            }
        }
    }

    /// Sends all entries again with the next NOTIFY.
    pub fn repeat(&mut self, id: SubscriptionId) {
        self.held.get_mut(&id).into_iter().for_each(|list| list.is_full = true);
    }

    pub fn repeat_all(&mut self) {
        self.held.values_mut().for_each(|list| list.is_full = true);
    }

    /// Returns the position of the last change of an entry; that of the log's beginning if this is no list.
    pub fn newest(&self, id: SubscriptionId) -> Position {
        self.held.get(&id).map_or(Position::default(), |list| list.newest)
    }

    /// Returns whether the watcher lacks entries that may be sent.
    pub fn has_more(&self, id: SubscriptionId) -> bool {
        self.held
            .get(&id)
            .is_some_and(|list| list.is_full || list.entries.iter().any(|entry| entry.is_changed))
    }

    fn entries(&mut self, id: SubscriptionId) -> impl Iterator<Item = &mut Entry> {
        self.held.get_mut(&id).into_iter().flat_map(|list| &mut list.entries)
    }

    /// Handles a changed presentity. Returns the lists with it.
    fn changed(&mut self, key: &PresentityKey, at: Position) -> Vec<SubscriptionId> {
        let ids = self.with(key);
        for id in &ids {
            let Some(list) = self.held.get_mut(id) else { continue };
            list.newest = list.newest.max(at);
            let entries = list.entries.iter_mut().filter(|entry| entry.main == *key);
            entries.for_each(|entry| entry.is_changed = true);
        }
        ids
    }

    /// Prepares an entry for another request of its rights. Returns the lists with it.
    fn ask_again(&mut self, key: &PresentityKey) -> Vec<SubscriptionId> {
        let ids = self.with(key);
        for id in &ids {
            for entry in self.entries(*id).filter(|entry| entry.main == *key) {
                (entry.is_asked, entry.is_changed) = (false, true);
            }
        }
        ids
    }

    /// Returns the lists with this presentity.
    fn with(&self, key: &PresentityKey) -> Vec<SubscriptionId> {
        self.by_entry.get(key).into_iter().flatten().copied().collect()
    }

    /// Sets the main address of an entry.
    fn set_main(&mut self, entry: &EntryId, main: &PresentityKey) {
        if let Some(held) = self.entry(entry).filter(|held| held.main != *main) {
            (held.main, held.is_changed) = (main.clone(), true);
            self.by_entry.entry(main.clone()).or_default().insert(entry.list);
        }
    }

    /// Sets what the watcher sees of a presentity in another group. Returns whether that differs.
    fn set_look(&mut self, id: SubscriptionId, main: &PresentityKey, look: Look) -> bool {
        let Some(entry) = self.entries(id).find(|entry| entry.main == *main) else { return false };
        let known = entry.elsewhere.as_ref();
        if known.is_some_and(|known| known.at > look.at) {
            return false;
        }
        let is_new = known.is_none_or(|known| (known.standing, &known.shown) != (look.standing, &look.shown));
        entry.elsewhere = Some(look);
        entry.is_changed |= is_new;
        is_new
    }

    /// Returns the entries whose rights are to be requested.
    fn take_unasked(&mut self, list: SubscriptionId) -> Vec<EntryId> {
        let unasked = self.entries(list).enumerate().filter(|(_, entry)| !entry.is_asked);
        unasked
            .map(|(place, entry)| {
                entry.is_asked = true;
                EntryId { list, place, key: entry.key.clone() }
            })
            .collect()
    }

    /// Returns an entry, unless the list has changed.
    fn entry(&mut self, id: &EntryId) -> Option<&mut Entry> {
        self.held.get_mut(&id.list)?.entries.get_mut(id.place).filter(|entry| entry.key == id.key)
    }

    /// Sets what the watcher may see of an entry. Returns whether that differs.
    fn set_right(&mut self, entry: &EntryId, right: Standing) -> bool {
        let Some(entry) = self.entry(entry).filter(|entry| entry.right != Some(right)) else { return false };
        (entry.right, entry.is_changed) = (Some(right), true);
        true
    }
}

impl Entry {
    /// Returns what the watcher may see; `None` while that is not known.
    fn right(&self) -> Option<Standing> {
        match &self.elsewhere {
            Some(look) if self.right == Some(Standing::Active) => Some(look.standing),
            _ => self.right,
        }
    }
}

impl List {
    fn has(&self, entries: &[PresentityKey]) -> bool {
        self.entries.iter().map(|entry| &entry.key).eq(entries)
    }
}

impl Notifier {
    pub fn wake_lists(&mut self, cx: &mut Context<'_>, key: &PresentityKey) {
        let at = cx.shard.position();
        for id in self.lists.changed(key, at) {
            self.wake(cx, id);
        }
    }

    /// Requests the rights for the entries of a list that are not known.
    pub(super) fn authorise_entries(&mut self, cx: &mut Context<'_>, id: SubscriptionId) {
        let Some(held) = cx.shard.subscription(id) else { return };
        let (account, event) = (held.dialog.watcher().to_owned(), held.dialog.event().to_owned());
        for entry in self.lists.take_unasked(id) {
            let domain = entry.key.domain();
            if !cx.gate.may_reach(&account, domain) || !cx.config.serves(domain) {
                self.lists.set_right(&entry, Standing::Rejected);
                continue;
            }
            let question =
                AuthorisationRequest::of_subscription(&account, &event, entry.key.as_str(), domain);
            cx.outbox.authorise(AuthorisationPurpose::ListEntry(entry), question);
        }
    }

    pub fn handle_entry_authorisation(
        &mut self,
        cx: &mut Context<'_>,
        entry: &EntryId,
        authorisation: &Authorisation,
    ) {
        let id = entry.list;
        let Some(held) = cx.shard.subscription(id).cloned() else { return };
        let main = authorisation.presentity.as_ref().unwrap_or(&entry.key);
        self.lists.set_main(entry, main);
        let right = cx.gate.admit(held.dialog.watcher(), main.as_str(), held.dialog.package(), authorisation);
        // Billing is asked again at the next refresh.
        let right = right.unwrap_or(Standing::Pending);
        if self.lists.set_right(entry, right) {
            self.repeat(cx, id);
        }
        if right != Standing::Rejected && !cx.config.holds(main) {
            self.request_look(cx, id, main.clone());
        }
    }

    fn request_look(&mut self, cx: &mut Context<'_>, list: SubscriptionId, entry: PresentityKey) {
        let Some(held) = cx.shard.subscription(list) else { return };
        let (watcher, event) = (held.dialog.watcher().to_owned(), held.dialog.event().to_owned());
        let message = self.lists.to_groups.entry(cx.config.slots.group_of(Slot::of(&entry))).or_default();
        message.questions.push((cx.config.group, LookRequest { list, entry, watcher, event }));
    }

    /// Returns what a watcher sees of a presentity of this group, for the agent of another group.
    pub fn look(&mut self, cx: &mut Context<'_>, request: &LookRequest) -> Look {
        let package = package::find(&request.event).unwrap_or(package::presence());
        let (watcher, key) = (request.watcher.as_str(), request.entry.as_str());
        let shown = cx.gate.show(Reader::User(watcher), key, package);
        let standing = cx.gate.standing(watcher, key, package, Standing::Active);
        Look { standing, shown, at: cx.shard.position() }
    }

    pub fn has_message_for(&self, group: GroupId) -> bool {
        self.lists.to_groups.contains_key(&group)
    }

    pub fn take_message_for(&mut self, group: GroupId) -> GroupMessage {
        self.lists.to_groups.remove(&group).unwrap_or_default()
    }

    pub fn handle_group_message(&mut self, cx: &mut Context<'_>, message: GroupMessage) {
        for key in message.changed {
            for list in self.lists.with(&key) {
                self.request_look(cx, list, key.clone());
            }
        }
        for (group, request) in message.questions {
            let look = self.look(cx, &request);
            self.lists.to_groups.entry(group).or_default().answers.push((request, look));
        }
        for (request, look) in message.answers {
            if self.lists.set_look(request.list, &request.entry, look) {
                self.repeat(cx, request.list);
            }
        }
    }

    /// Requests the rights for all entries again, because billing reported changes.
    pub fn recheck_list(&mut self, cx: &mut Context<'_>, id: SubscriptionId) {
        if self.lists.has(id) {
            self.lists.own(id, self.entries_of(cx, id));
            self.repeat(cx, id);
        }
    }

    /// Requests the rights for this entry again in all lists with it.
    pub(super) fn recheck_entry(&mut self, cx: &mut Context<'_>, key: &PresentityKey) {
        for id in self.lists.ask_again(key) {
            self.repeat(cx, id);
        }
    }

    /// Handles a changed list: also the lists that contain it have other entries now.
    pub fn handle_list(&mut self, cx: &mut Context<'_>) {
        let stored: Vec<_> = self.lists.held.keys().copied().collect();
        for id in stored {
            let entries = self.entries_of(cx, id);
            let is_same = entries.as_ref().is_some_and(|new| self.lists.held[&id].has(new));
            if !is_same {
                self.lists.own(id, entries);
                self.repeat(cx, id);
            }
        }
    }

    /// Returns the entries if this is a subscription to a list.
    pub(super) fn entries_of(&self, cx: &Context<'_>, id: SubscriptionId) -> Option<Vec<PresentityKey>> {
        let held = cx.shard.subscription(id).filter(|held| !held.dialog.entries().is_empty())?;
        let may_open = |list: &PresentityKey| cx.gate.may_reach(held.dialog.watcher(), list.domain());
        Some(cx.shard.entries_within(&held.dialog, may_open))
    }

    /// Sends the state again, although it has not changed.
    pub(super) fn repeat(&mut self, cx: &mut Context<'_>, id: SubscriptionId) {
        if let Some((_, due)) = self.held(cx, id) {
            self.deliveries.repeat(id, due);
        }
    }

    /// Composes the entries that the watcher lacks (RFC 4662 section 5).
    pub(super) fn compose_list(
        &mut self,
        cx: &mut Context<'_>,
        id: SubscriptionId,
        dialog: &Dialog,
        cseq: u32,
    ) -> Composed {
        let package = package::find(dialog.event()).unwrap_or(package::presence());
        let config = cx.config;
        let Some(list) = self.lists.held.get_mut(&id) else { return Composed::of(Bytes::new()) };
        let is_full = std::mem::take(&mut list.is_full);
        if is_full {
            list.entries.iter_mut().for_each(|entry| entry.is_changed = true);
        }
        let sent = dialog.entries().split(' ').filter(|entry| entry.contains(':'));
        let sent: BTreeMap<_, _> = sent.filter_map(|uri| Some((PresentityKey::of(uri)?, uri))).collect();
        let uri = |key: &PresentityKey| sent.get(key).map_or_else(|| key.uri(), |uri| (*uri).to_owned());
        let is_reliable = NextHop::of(dialog).is_some_and(|hop| hop.reliable);
        let largest = if is_reliable { LARGEST } else { LARGEST_DATAGRAM };
        let (mut resources, mut parts, mut size) = (String::new(), Vec::new(), 0);
        for (number, entry) in list.entries.iter_mut().enumerate().filter(|(_, entry)| entry.is_changed) {
            let (watcher, key, right) = (dialog.watcher(), entry.main.as_str(), entry.right());
            let is_here = config.holds(&entry.main);
            let shown =
                (right == Some(Standing::Active) && size <= largest).then(|| match &entry.elsewhere {
                    Some(look) => Some(look.shown.clone()),
                    None if !is_here => None,
                    None => Some(cx.gate.show(Reader::User(watcher), key, package)),
                });
            let is_unknown = shown == Some(None);
            let shown = shown.flatten();
            size += 256 + shown.as_ref().map_or(0, |shown| shown.document.len());
            if is_unknown || size > largest && !resources.is_empty() {
                // The answer about an unknown one changes it.
                entry.is_changed &= !is_unknown;
                // The full state names every entry; without an instance the state is not known yet.
                if !is_full || resources.len() > LONGEST_NAMES {
                    if is_unknown {
                        continue;
                    }
                    break;
                }
                resources.push_str("<resource uri=\"");
                escape_attribute(&uri(&entry.key), &mut resources);
                resources.push_str("\"/>\n");
                continue;
            }
            entry.is_changed = false;
            resources.push_str("<resource uri=\"");
            escape_attribute(&uri(&entry.key), &mut resources);
            resources.push_str("\"><instance id=\"1\" state=\"");
            resources.push_str(match right {
                Some(Standing::Active) => "active",
                Some(Standing::Rejected) => "terminated\" reason=\"rejected",
                _ => "pending",
            });
            if let Some(shown) = shown {
                let _ = write!(resources, "\" cid=\"{number}@list");
                parts.push((number, shown));
            }
            resources.push_str("\"/></resource>\n");
        }
        let mut meta =
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<list xmlns=\"urn:ietf:params:xml:ns:rlmi\" uri=\""
                .to_owned();
        escape_attribute(&PresentityKey::restored(dialog.presentity()).uri(), &mut meta);
        let version = cseq.saturating_sub(FIRST_CSEQ);
        let _ = write!(meta, "\" version=\"{version}\" fullState=\"{is_full}\">\n{resources}</list>\n");
        // linphone 5.1 compares Content-ID with `cid` as it is, and finds no part in angle brackets.
        let id_ends = if dialog.is_list_of_linphone() { ("", "") } else { ("<", ">") };
        // No user can write it into a document, because it is a signature.
        let seal = config.secret.sign(&[b"list", dialog.call_id().as_bytes(), &cseq.to_be_bytes()]);
        let boundary = sip::hex(&seal[..8]);
        multipart(meta.as_bytes(), &parts, package.default_type(), id_ends, (&boundary, cseq))
    }
}

/// Joins the documents (RFC 2387).
fn multipart(
    meta: &[u8],
    parts: &[(usize, Arc<Composed>)],
    default_type: &str,
    (open, close): (&str, &str),
    (boundary, cseq): (&str, u32),
) -> Composed {
    let mut body = Vec::with_capacity(
        meta.len() + parts.iter().map(|(_, shown)| shown.document.len() + 160).sum::<usize>(),
    );
    let mut add = |id: &str, content_type: &str, document: &[&[u8]]| {
        let head = format!(
            "--{boundary}\r\nContent-Transfer-Encoding: binary\r\nContent-Id: {open}{id}@list{close}\r\nContent-Type: \
             {content_type};charset=\"UTF-8\"\r\n\r\n"
        );
        body.extend_from_slice(head.as_bytes());
        document.iter().for_each(|part| body.extend_from_slice(part));
        body.extend_from_slice(b"\r\n");
    };
    add("meta", "application/rlmi+xml", &[meta]);
    for (number, shown) in parts {
        let (before, behind) = shown.document.split_at(shown.version_at.unwrap_or(0));
        let version = shown.version_at.map_or(String::new(), |_| cseq.to_string());
        let content_type = shown.content_type.as_deref().unwrap_or(default_type);
        add(&number.to_string(), content_type, &[before, version.as_bytes(), behind]);
    }
    body.extend_from_slice(format!("--{boundary}--\r\n").as_bytes());
    // linphone crashes at a boundary in quotes.
    let content_type =
        format!("{MULTIPART};type=\"application/rlmi+xml\";start=\"<meta@list>\";boundary={boundary}");
    Composed { content_type: Some(content_type.into()), ..Composed::of(body.into()) }
}

#[cfg(test)]
mod tests {
    use placement::{GroupId, PresentityKey, SlotTable};

    use crate::agent::testing::{Manager, config, now};
    use crate::config::Config;

    const OPEN: &str = "<presence xmlns='urn:ietf:params:xml:ns:pidf' entity='sip:bob@lab.test'><tuple id='t'><status>\
                        <basic>open</basic></status></tuple></presence>";

    fn manager(group: u32) -> Manager {
        let (group, slots) = (GroupId(group), SlotTable::round_robin(2));
        Manager::start(Config { group, slots, ..config(true) }, None)
    }

    #[test]
    fn an_entry_of_another_group_is_shown_as_its_agent_answers() {
        let (mut first, mut second) = (manager(1), manager(2));
        let mut names = (0..).map(|n| PresentityKey::restored(&format!("user{n}@lab.test")));
        let here = names
            .find(|name| SlotTable::round_robin(2).group_of(placement::Slot::of(name)) == GroupId(1))
            .unwrap();
        let list = format!(
            "<resource-lists xmlns='urn:ietf:params:xml:ns:resource-lists'><list>\
             <entry uri='{}'/><entry uri='sip:bob@lab.test'/></list></resource-lists>",
            here.uri()
        );
        let headers = "Content-Type: application/resource-lists+xml\r\nSupported: eventlist\r\n";
        assert_eq!(first.request("SUBSCRIBE sip:friends@lab.test", headers, &list), 200);
        assert!(first.sent.contains("sip:bob@lab.test\"/>"), "the state is not known yet: {}", first.sent);

        let question = first.agent.take_message_for(GroupId(2));
        second.agent.handle_group_message(question, now());
        assert_eq!(second.request("PUBLISH sip:bob@lab.test", "", OPEN), 200);
        let answer = second.agent.take_message_for(GroupId(1));

        assert_eq!(answer.answers.len(), 1, "only bob is elsewhere");
    }
}
