//! The dialog of a subscription, stored as one string and the text that it has in common with others. They contain the header lines
//! that each NOTIFY repeats, so a NOTIFY is written by copying them. The other values are spans of the string. This keeps records
//! small.

use std::num::NonZeroU32;
use std::sync::Arc;

use placement::PresentityKey;
use presence::package;
use presence::repeat::RequestId;
use presence::time::Lifetime;
use proto::v1;
use sip::FlowToken;

use super::WatcherStatus;
use super::dialog_extensions;
use super::dialog_fields::DialogFields;
use super::shared_text::{Routes, SharedHeaders, SharedText, SharedValues};
use crate::level::Level;
use crate::routes::route_flow;

/// The fields of a subscription's requests that are stored.
#[derive(Clone, Debug, PartialEq)]
pub struct Dialog {
    text: Box<str>,
    ends: Ends,
    presentity: Span,
    watcher: Span,
    /// Where the entries begin. They end with the text.
    entries_start: u16,
    routes: Arc<Routes>,
    pub(crate) shared: Arc<SharedHeaders>,
    pub numbers: Numbers,
}

/// The values of the last request that are not text.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Numbers {
    pub request: RequestId,
    pub cseq: u32,
    pub lifetime: Lifetime,
    pub state: WatcherStatus,
    /// The subscription lasts only while a PBX vouches for its flow.
    pub is_vouched: bool,
    /// To has an alias of the presentity.
    is_by_alias: bool,
    /// The log time, in seconds, at which billing's last answer expires. `None` if the subscription has no grant that counts while
    /// billing fails.
    pub granted_until: Option<NonZeroU32>,
}

/// Where each value ends, in the order of the text. Between two values is the text that separates them in a NOTIFY.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Ends {
    event_id: u16,
    remote_target: u16,
    local_party: u16,
    local_tag: u16,
    remote_party: u16,
    remote_tag: u16,
    call_id: u16,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Span {
    start: u16,
    end: u16,
}

/// liblinphone subscribes to a list with `Event: presence` but reads only NOTIFYs with this spelling.
pub const PRESENCE_OF_LINPHONE: &str = "Presence";

/// The entries of a subscription to a stored list. Such a list may change, so the subscription has no copy.
pub const STORED: &str = "*";

/// The entries of a subscription whose extensions have the list.
pub const IN_EXTENSIONS: &str = "+";

const FROM: &str = "From: <";
const TO: &str = "\r\nTo: <";
const TAG: &str = ">;tag=";
const CALL_ID: &str = "\r\nCall-ID: ";
const END: &str = "\r\n";

impl Dialog {
    /// The routes that a dispatcher records in a SUBSCRIBE: one with the flow of the phone, and one for the phone.
    const OWN_ROUTES: usize = 2;

    /// Returns `None` if the text exceeds 64 KiB or contains a line end that would add a header to the NOTIFY.
    pub fn of(request: &v1::Subscribe) -> Option<Dialog> {
        let fields = DialogFields::of(request)?;
        let numbers = Numbers {
            request: RequestId::recorded(&request.repeat_key),
            cseq: request.cseq,
            lifetime: Lifetime(request.expires),
            state: request.state().into(),
            is_vouched: request.is_vouched,
            is_by_alias: request.is_by_further_address,
            granted_until: NonZeroU32::new(request.granted_until),
        };
        let routes = Routes::new(&fields.route_set);
        let shared = SharedHeaders::new(fields.shared);
        Dialog::made_of(&fields, Arc::new(routes), Arc::new(shared), numbers)
            .map(|dialog| dialog.with_extensions(dialog_extensions::of(request)))
    }

    fn made_of(
        fields: &DialogFields<'_>,
        routes: Arc<Routes>,
        shared: Arc<SharedHeaders>,
        numbers: Numbers,
    ) -> Option<Dialog> {
        let mut text = Text(String::with_capacity(512));
        let ends = text.lines(fields);
        let presentity = text.find_or_add(fields.presentity, ends.local_party);
        let watcher = text.find_or_add(fields.watcher, ends.remote_party);
        let entries_start = text.end();
        text.add("", fields.entries);
        // Positions are 16 bits wide, so a longer text has wrong ones.
        let fits = text.0.len() + routes.lines().len() + (*shared).as_ref().len() <= usize::from(u16::MAX);
        // Copied to release the unused capacity.
        fits.then(|| Dialog {
            text: text.0.as_str().into(),
            ends,
            presentity,
            watcher,
            entries_start,
            routes,
            shared,
            numbers,
        })
    }

    /// Shares text with the other dialogs of the shard.
    pub(crate) fn sharing(self, text: &mut SharedText) -> Dialog {
        let shared =
            if self.shared.extensions.is_some() { self.shared } else { text.headers.share(self.shared) };
        Dialog { routes: text.routes.share(self.routes), shared, ..self }
    }

    /// Returns the dialog after a request in it. Values that the request does not repeat are kept. `None` if the
    /// result is too long.
    pub(crate) fn refreshed(&self, requested: Dialog) -> Option<Dialog> {
        let Numbers { state, granted_until, is_by_alias, .. } = self.numbers;
        let mut numbers = Numbers { state, granted_until, is_by_alias, ..requested.numbers };
        // A node without the dialog has authorised the presentity in To, which may be another one.
        let is_authorised = requested.numbers.state != WatcherStatus::Undecided
            && requested.presentity() == self.presentity();
        if is_authorised {
            numbers.state = requested.numbers.state;
            numbers.granted_until = requested.numbers.granted_until.or(granted_until);
            numbers.is_by_alias |= requested.numbers.is_by_alias;
        }
        let extensions = self.refreshed_extensions(&requested);
        // Most refreshes repeat the previous request.
        let repeats = self.shared == requested.shared
            && self.routes == requested.routes
            && self.ends == requested.ends
            && self.text == requested.text;
        if !repeats && let Some((fields, routes, shared)) = self.changed(&requested, is_authorised) {
            return Dialog::made_of(&fields, routes, shared, numbers)
                .map(|dialog| dialog.with_extensions(extensions));
        }
        Some(Dialog { numbers, ..requested }.with_extensions(extensions))
    }

    /// Returns the merged fields and shared text, or `None` if they are those of the request.
    fn changed<'a>(
        &'a self,
        requested: &'a Dialog,
        is_authorised: bool,
    ) -> Option<(DialogFields<'a>, Arc<Routes>, Arc<SharedHeaders>)> {
        let old = self.fields();
        let new = requested.fields();
        let SharedValues { content_type, event, .. } = new.shared;
        let mut shared = SharedValues { content_type, event, ..old.shared };
        if self.shared.extensions.is_some() && self.is_list_of_linphone() != requested.is_list_of_linphone() {
            // A replica that lacked the dialog did not know its form.
            shared.event = old.shared.event;
        }
        let mut route_set = old.route_set.clone();
        // Without a route of ours, the request does not show how to reach the watcher.
        if !new.route_set.is_empty() {
            shared.contact = new.shared.contact;
            route_set.clone_from(&new.route_set);
            if requested.numbers.request.has_branch() {
                // From level 2 on the proxies of the first request stay (RFC 3261 section 12.2).
                route_set.truncate(Self::OWN_ROUTES);
                route_set.extend(old.route_set.iter().copied().skip(Self::OWN_ROUTES));
            }
        }
        if is_authorised {
            shared.tenant = new.shared.tenant;
        }
        let entries = if new.entries.is_empty() { old.entries } else { new.entries };
        let made = DialogFields { remote_target: new.remote_target, route_set, shared, entries, ..old };
        if made == new {
            return None;
        }
        let known = [&self.shared, &requested.shared].into_iter().find(|known| known.values() == shared);
        let shared = known.cloned().unwrap_or_else(|| Arc::new(SharedHeaders::new(shared)));
        let known = [&self.routes, &requested.routes].into_iter();
        let mut known = known.filter(|known| known.values().eq(made.route_set.iter().copied()));
        let routes = known.next().cloned().unwrap_or_else(|| Arc::new(Routes::new(&made.route_set)));
        Some((made, routes, shared))
    }

    /// Returns whether there are proxies between the dispatcher and the phone.
    pub fn has_proxies(&self) -> bool {
        self.route_set().count() > Self::OWN_ROUTES
    }

    /// Returns the dialog with these routes of a dispatcher. `None` if it has no routes of a dispatcher, or the result is too long.
    pub(crate) fn through(&self, routes: [&str; Self::OWN_ROUTES]) -> Option<Dialog> {
        let mut fields = self.fields();
        fields.route_set.get_mut(..Self::OWN_ROUTES)?.copy_from_slice(&routes);
        let routes = Arc::new(Routes::new(&fields.route_set));
        Dialog::made_of(&fields, routes, self.shared.clone(), self.numbers)
    }

    /// Returns only what the groups of a list's entries need: who watches, and the watches. No NOTIFY can be written from the result.
    pub fn outline_of_list(&self) -> Dialog {
        let SharedValues { event, tenant, .. } = self.shared.values();
        let shared = SharedValues { event, tenant, ..SharedValues::default() };
        let fields = DialogFields {
            call_id: self.call_id(),
            watcher: self.watcher(),
            shared,
            entries: IN_EXTENSIONS,
            ..DialogFields::default()
        };
        let extensions = v1::DialogExtensions { watches: self.watches().to_vec(), ..Default::default() };
        let routes = Arc::new(Routes::new(&[]));
        let outline = Dialog::made_of(&fields, routes, Arc::new(SharedHeaders::new(shared)), self.numbers);
        // Only a dialog near the limit of 64 KiB can have an outline that is too long.
        outline.map_or_else(|| self.clone(), |outline| outline.with_extensions(Some(Arc::new(extensions))))
    }

    pub(crate) fn is_same_usage(&self, other: &Dialog) -> bool {
        fn usage(of: &Dialog) -> [&str; 6] {
            [of.call_id(), of.local_tag(), of.remote_tag(), of.event(), of.event_id(), of.watcher()]
        }
        usage(self) == usage(other)
    }

    /// Returns whether the NOTIFYs of both have the same route and target.
    pub(crate) fn is_reached_like(&self, other: &Dialog) -> bool {
        (self.route_lines(), self.remote_target()) == (other.route_lines(), other.remote_target())
    }

    /// Returns whether a copy of a request came over the flow that is recorded.
    pub(crate) fn has_flow_of(&self, copy: &Dialog) -> bool {
        self.remote_target() == copy.remote_target()
            && self.route_set().take(Self::OWN_ROUTES).eq(copy.route_set().take(Self::OWN_ROUTES))
    }

    /// Returns the address that the watcher subscribed to.
    pub fn address(&self) -> PresentityKey {
        let presentity = PresentityKey::restored(self.presentity());
        let alias = self
            .numbers
            .is_by_alias
            .then(|| PresentityKey::of_uri_in(self.local_party(), presentity.domain()));
        alias.flatten().unwrap_or(presentity)
    }

    /// Returns the stored fields of the request.
    pub fn record(&self, level: Level) -> v1::Subscribe {
        let mut record = v1::Subscribe {
            repeat_key: self.numbers.request.record().into(),
            cseq: self.numbers.cseq,
            expires: self.numbers.lifetime.0,
            state: self.numbers.state.into(),
            is_by_further_address: self.numbers.is_by_alias,
            is_vouched: self.numbers.is_vouched,
            granted_until: self.numbers.granted_until.map_or(0, NonZeroU32::get),
            extensions: self.shared.extensions.as_deref().cloned(),
            ..v1::Subscribe::default()
        };
        self.fields().write(&mut record, level);
        record
    }

    fn fields(&self) -> DialogFields<'_> {
        DialogFields {
            event_id: self.event_id(),
            remote_target: self.remote_target(),
            route_set: self.route_set().collect(),
            local_party: self.local_party(),
            local_tag: self.local_tag(),
            remote_party: self.remote_party(),
            remote_tag: self.remote_tag(),
            call_id: self.call_id(),
            presentity: self.presentity(),
            watcher: self.watcher(),
            shared: self.shared.values(),
            entries: self.entries(),
        }
    }

    /// Returns the presentities of a list separated by spaces, or where the list is; empty without a list.
    pub fn entries(&self) -> &str {
        &self.text[usize::from(self.entries_start)..]
    }

    pub fn presentity(&self) -> &str {
        self.at(self.presentity.start, "", self.presentity.end)
    }

    /// Returns the name of the package.
    pub fn event(&self) -> &str {
        match self.split_event().0 {
            PRESENCE_OF_LINPHONE => package::PRESENCE,
            event => event,
        }
    }

    /// Returns the package, or `presence` if this build lacks it. So a new package must be accepted only from a new level.
    pub fn package(&self) -> &'static package::Package {
        package::find(self.event()).unwrap_or(package::presence())
    }

    /// Returns the parameters with the rates that the watcher wants (RFC 6446), with a semicolon before each.
    pub fn rates(&self) -> &str {
        self.split_event().1
    }

    fn split_event(&self) -> (&str, &str) {
        let event = self.shared.values().event;
        event.split_at(event.bytes().position(|byte| byte == b';').unwrap_or(event.len()))
    }

    /// Returns whether this is a subscription of linphone to a list.
    pub fn is_list_of_linphone(&self) -> bool {
        self.split_event().0 == PRESENCE_OF_LINPHONE
    }

    /// Returns the account of the watcher.
    pub fn watcher(&self) -> &str {
        self.at(self.watcher.start, "", self.watcher.end)
    }

    pub fn call_id(&self) -> &str {
        self.at(self.ends.remote_tag, CALL_ID, self.ends.call_id)
    }

    pub fn local_tag(&self) -> &str {
        self.at(self.ends.local_party, TAG, self.ends.local_tag)
    }

    pub fn remote_target(&self) -> &str {
        self.at(self.ends.event_id, "", self.ends.remote_target)
    }

    pub fn route_set(&self) -> impl Iterator<Item = &str> {
        self.routes.values()
    }

    /// Returns the flow of the watcher, which the first route names.
    pub fn flow(&self) -> Option<FlowToken> {
        self.route_set().next().and_then(route_flow)
    }

    /// Returns the content type of the NOTIFYs.
    pub fn accept(&self) -> &str {
        self.shared.values().content_type
    }

    /// Returns the tenant of the watcher.
    pub fn tenant(&self) -> &str {
        self.shared.values().tenant
    }

    pub fn event_id(&self) -> &str {
        self.at(0, "", self.ends.event_id)
    }

    /// Returns the length of the text that a NOTIFY repeats, at most.
    pub fn header_size(&self) -> usize {
        usize::from(self.entries_start) + self.route_lines().len() + (*self.shared).as_ref().len()
    }

    /// Returns the lines From, To and Call-ID of a NOTIFY.
    pub fn parties_lines(&self) -> &str {
        self.at(self.ends.remote_target, "", self.ends.call_id + END.len() as u16)
    }

    /// Returns the lines Contact and Event of a NOTIFY, up to the event id.
    pub fn shared_lines(&self) -> &str {
        self.shared.lines()
    }

    /// Returns the lines Route of a NOTIFY.
    pub fn route_lines(&self) -> &str {
        self.routes.lines()
    }

    /// Returns the URI in To of the SUBSCRIBE.
    pub fn local_party(&self) -> &str {
        self.at(self.ends.remote_target, FROM, self.ends.local_party)
    }

    /// Returns the URI in From of the SUBSCRIBE.
    pub fn remote_party(&self) -> &str {
        self.at(self.ends.local_tag, TO, self.ends.remote_party)
    }

    pub fn remote_tag(&self) -> &str {
        let behind_party = self.at(self.ends.remote_party, "", self.ends.remote_tag);
        behind_party.strip_prefix(TAG).unwrap_or_default()
    }

    /// Returns the value that ends at `end`. It follows `separator`, which follows the value that ends at `before`.
    fn at(&self, before: u16, separator: &str, end: u16) -> &str {
        &self.text[usize::from(before) + separator.len()..usize::from(end)]
    }
}

/// The text while it is built. Positions are valid only below 64 KiB.
struct Text(String);

impl Text {
    fn lines(&mut self, fields: &DialogFields<'_>) -> Ends {
        let event_id = self.add("", fields.event_id);
        let remote_target = self.add("", fields.remote_target);
        let local_party = self.add(FROM, fields.local_party);
        let local_tag = self.add(TAG, fields.local_tag);
        let remote_party = self.add(TO, fields.remote_party);
        // Clients of RFC 2543 send no From tag and get none.
        let remote_tag = self.add(if fields.remote_tag.is_empty() { ">" } else { TAG }, fields.remote_tag);
        let call_id = self.add(CALL_ID, fields.call_id);
        self.0.push_str(END);
        Ends { event_id, remote_target, local_party, local_tag, remote_party, remote_tag, call_id }
    }

    /// Returns where the value ends.
    fn add(&mut self, separator: &str, value: &str) -> u16 {
        self.0.push_str(separator);
        self.0.push_str(value);
        self.end()
    }

    /// Finds a name that usually is the end of the URI that ends at `end`, or adds it.
    fn find_or_add(&mut self, name: &str, end: u16) -> Span {
        let known = self.0.get(..end.into()).is_some_and(|uri| uri.ends_with(name));
        let end = if known { end } else { self.add("", name) };
        Span { start: end.wrapping_sub(name.len() as u16), end }
    }

    fn end(&self) -> u16 {
        self.0.len() as u16
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn requested<'a>() -> DialogFields<'a> {
        DialogFields {
            event_id: "7",
            remote_target: "sip:bob@192.0.2.7:5062",
            local_party: "sip:alice@lab.test",
            local_tag: "000-ours",
            remote_party: "sip:bob@lab.test",
            remote_tag: "theirs",
            call_id: "call",
            presentity: "alice@lab.test",
            watcher: "bob@lab.test",
            shared: SharedValues {
                contact: "sip:192.0.2.1:5060",
                event: "presence",
                content_type: "application/pidf+xml",
                tenant: "acme",
            },
            route_set: ["<sip:token@127.0.0.1:5070;lr>", "<sip:192.0.2.1;lr>"].into_iter().collect(),
            entries: "",
        }
    }

    fn request(requested: &DialogFields<'_>) -> v1::Subscribe {
        let mut request = v1::Subscribe {
            repeat_key: vec![7; 16].into(),
            cseq: 3,
            expires: 600,
            state: v1::SubscriptionState::Active.into(),
            ..v1::Subscribe::default()
        };
        requested.write(&mut request, Level::SECOND);
        request
    }

    fn dialog(requested: &DialogFields<'_>) -> Dialog {
        Dialog::of(&request(requested)).unwrap()
    }

    #[test]
    fn a_dialog_is_recorded_as_requested() {
        let sparse = DialogFields { call_id: "call", ..DialogFields::default() };

        for requested in [requested(), sparse].map(|requested| request(&requested)) {
            assert_eq!(Dialog::of(&requested).unwrap().record(Level::SECOND), requested);
        }
    }

    #[test]
    fn a_refresh_changes_only_the_values_that_it_contains() {
        let old = dialog(&requested());
        let shared = SharedValues {
            contact: "sip:192.0.2.2:5060",
            content_type: "application/other",
            tenant: "other",
            ..requested().shared
        };
        let route_set = ["<sip:other@127.0.0.1:5070;lr>"].into_iter().collect();
        let moved = DialogFields { remote_target: "sip:bob@192.0.2.8", shared, route_set, ..requested() };
        for (routed, judged) in [(true, true), (true, false), (false, true), (false, false)] {
            let (mut new, mut expected) = (moved.clone(), moved.clone());
            let (mut state, mut kept) = (v1::SubscriptionState::Pending, v1::SubscriptionState::Pending);
            if !routed {
                new.route_set.clear();
                (expected.route_set, expected.shared.contact) =
                    (requested().route_set, requested().shared.contact);
            }
            if !judged {
                (state, kept) = (v1::SubscriptionState::Unspecified, v1::SubscriptionState::Active);
                expected.shared.tenant = requested().shared.tenant;
            }
            let new = v1::Subscribe { cseq: 4, state: state.into(), ..request(&new) };
            let expected = v1::Subscribe { cseq: 4, state: kept.into(), ..request(&expected) };
            let refreshed = old.refreshed(Dialog::of(&new).unwrap()).unwrap();
            assert_eq!(refreshed.record(Level::SECOND), expected, "routed {routed}, judged {judged}");
        }
    }

    #[test]
    fn an_identical_refresh_leaves_the_same_text() {
        let old = dialog(&requested());
        let new = v1::Subscribe { cseq: 4, ..request(&requested()) };

        assert_eq!(old.refreshed(Dialog::of(&new).unwrap()).unwrap().record(Level::SECOND), new);
    }

    #[test]
    fn the_dialog_contains_the_header_lines_of_its_notifys() {
        let dialog = dialog(&requested());

        let routes = "Route: <sip:token@127.0.0.1:5070;lr>\r\nRoute: <sip:192.0.2.1;lr>\r\n";
        assert_eq!(dialog.route_lines(), routes);
        assert_eq!(
            dialog.parties_lines(),
            "From: <sip:alice@lab.test>;tag=000-ours\r\nTo: <sip:bob@lab.test>;tag=theirs\r\nCall-ID: call\r\n"
        );
        assert_eq!(dialog.shared_lines(), "Contact: <sip:192.0.2.1:5060>\r\nEvent: presence");
    }

    #[test]
    fn the_outline_of_a_list_names_its_watcher_and_its_watches_and_lacks_the_way_to_the_phone() {
        let mut list = dialog(&DialogFields { entries: "a@lab.test b@lab.test", ..requested() });
        let billing = WatcherStatus::Active.into();
        list.set_watches(vec![v1::Watch { entry: "a@lab.test".into(), billing, ..v1::Watch::default() }]);

        let outline = Dialog::of(&list.outline_of_list().record(Level::HIGHEST)).unwrap();

        let names = [outline.watcher(), outline.event(), outline.call_id(), outline.tenant()];
        assert_eq!(names, ["bob@lab.test", "presence", "call", "acme"]);
        assert_eq!((outline.is_list(), outline.watches()), (true, list.watches()));
        assert_eq!((outline.route_lines(), outline.remote_target(), outline.entries()), ("", "", "+"));
    }

    #[test]
    fn a_name_within_a_uri_is_stored_once() {
        let dialog = dialog(&requested());

        assert_eq!(dialog.text.matches("alice@lab.test").count(), 1);
        assert_eq!((dialog.presentity(), dialog.watcher()), ("alice@lab.test", "bob@lab.test"));
    }

    #[test]
    fn a_line_end_in_a_value_adds_no_header() {
        let dialog = dialog(&DialogFields { call_id: "a\r\nFrom: <sip:eve@lab.test>", ..requested() });

        assert_eq!(dialog.parties_lines().matches("From: ").count(), 2);
        assert_eq!(dialog.parties_lines().matches("\r\nFrom: ").count(), 0);
    }

    #[test]
    fn a_dialog_that_is_too_long_is_refused() {
        let long = "x".repeat(65_536);

        assert_eq!(Dialog::of(&request(&DialogFields { remote_party: &long, ..requested() })), None);
    }
}
