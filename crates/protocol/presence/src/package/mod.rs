//! Event packages (RFC 6665 §5.4): each is a file, and a line in `PACKAGES`.
//!
//! A package is a record and not a trait object: subscriptions, publications and the notifier are the same for all packages,
//! and read name, lifetimes and document types from the record.

mod as_feature_event;
mod dialog;
mod message_summary;
mod presence;
mod reg;
mod watcher_info;

use std::borrow::Cow;
use std::sync::LazyLock;

use bytes::Bytes;

use crate::compositor::{self, Composed, Contribution, View};
use crate::document_summary::DocumentSummary;
use crate::format::feature_event::Forward;
use crate::format::pidf::BadDocument;
use crate::format::{dialog_info, escape_attribute};
use crate::policy::Permissions;
use crate::registration::Binding;
use crate::time::Timestamp;

static PACKAGES: &[Package] = &[
    presence::PACKAGE,
    dialog::PACKAGE,
    message_summary::PACKAGE,
    as_feature_event::PACKAGE,
    watcher_info::OF_PRESENCE,
    watcher_info::OF_DIALOG,
    reg::PACKAGE,
];

static ACCEPT: LazyLock<String> = LazyLock::new(|| {
    let mut types: Vec<_> = PACKAGES.iter().flat_map(|package| package.content_types).copied().collect();
    // Packages that share a type are neighbours.
    types.dedup();
    types.join(", ")
});

static ALLOW_EVENTS: LazyLock<String> =
    LazyLock::new(|| PACKAGES.iter().map(|package| package.name).collect::<Vec<_>>().join(", "));

/// One event package.
#[derive(Debug)]
pub struct Package {
    /// The token of the Event header; compared byte for byte (RFC 6665 §8.2.1).
    pub name: &'static str,
    /// The content types for publications and notifications, the preferred one first.
    pub content_types: &'static [&'static str],
    /// Only the presentity itself may subscribe.
    pub is_private: bool,
    /// Its documents are composed from the same state as those of `presence`: a call and the keys of a phone set the status, and
    /// the status may report a call. So these packages share one position.
    pub is_of_status: bool,
    /// The package about whose watchers it reports. Such a package has no publications.
    pub reports_on: Option<&'static str>,
    /// Publications may last for less than the configured minimum.
    pub is_brief: bool,
    check: for<'b> fn(&'b [u8], Option<&str>) -> Result<CheckedBody<'b>, BadDocument>,
    /// Returns what a watcher may see. Watchers with the same view share a document.
    view: fn(Relation, Timestamp) -> View,
    compose: fn(View, &EventState<'_>) -> Composed,
    /// The documents for phones that need another form.
    forms: &'static [Form],
}

/// What most packages have in common.
const PLAIN: Package = Package {
    name: "",
    content_types: &[],
    is_private: false,
    is_of_status: false,
    reports_on: None,
    is_brief: false,
    check: |_, _| Err(BadDocument::NotPublished),
    view: |_, _| View::Watcher,
    compose: |_, _| Composed::of(Bytes::new()),
    forms: &[],
};

/// A form of documents for some phones.
#[derive(Debug)]
pub struct Form {
    /// Identifies it in the records of subscriptions: its content type, with a parameter if that is not unique.
    name: &'static str,
    content_type: &'static str,
    /// The beginnings of User-Agent; empty: all phones that prefer the content type.
    agents: &'static [&'static str],
    /// `None`: the notifier writes it, because it depends on what the watcher has.
    render: Option<fn(entity: &str, &Composed) -> Bytes>,
}

/// The relation of a watcher to the presentity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    Own,
    /// Of the same domain. `sees_remote`: the operator lets colleagues see who the other party of a call is.
    Colleague {
        sees_remote: bool,
    },
    Other,
}

/// The recorded state of a presentity, from which the documents of all packages are composed.
#[derive(Clone, Debug, Default)]
pub struct EventState<'a> {
    /// The URI of the presentity.
    pub entity: &'a str,
    /// The documents of all sources, each with the name of its package.
    pub contributions: Vec<(&'a str, Contribution<'a>)>,
    /// Whether the presentity has a binding.
    pub is_reachable: bool,
    /// The presentity is to show as reachable without a phone, because a forward takes its calls then.
    pub is_reachable_by_forward: bool,
    /// For `reg`: the bindings, and whether a watcher has seen one come or go.
    pub bindings: Vec<&'a Binding>,
    pub was_registered: bool,
    /// For `dialog`: the lamp is lit also without a call. The rules were applied to it.
    pub is_lit: bool,
    /// The state of the forward keys, which the call rules determine.
    pub forwards: Vec<Forward>,
    /// The watchers of the package that this one reports on.
    pub watchers: Vec<ListedWatcher<'a>>,
}

/// A watcher as the presentity sees it (RFC 3857).
#[derive(Clone, Debug, PartialEq)]
pub struct ListedWatcher<'a> {
    /// Identifies the subscription.
    pub id: String,
    pub uri: String,
    /// Waits for approval.
    pub is_pending: bool,
    /// The reason of the end.
    pub ended: Option<&'a str>,
}

/// A body that may be published.
#[derive(Debug, Default)]
pub struct CheckedBody<'b> {
    /// The document to store: the body, converted to UTF-8 if necessary.
    pub document: Cow<'b, [u8]>,
    pub summary: DocumentSummary,
    /// What the document is about. A new publication of the same sender about it replaces the old one. Empty: unknown.
    pub subject: String,
}

/// Returns the package of that name, `None` if it is not supported.
pub fn find(name: &str) -> Option<&'static Package> {
    PACKAGES.iter().find(|package| package.name == name)
}

/// The name of [`presence()`].
pub const PRESENCE: &str = presence::PACKAGE.name;
pub const DIALOG: &str = dialog::PACKAGE.name;
pub const MAILBOX: &str = message_summary::PACKAGE.name;
pub const REGISTRATIONS: &str = reg::PACKAGE.name;
pub const FEATURE_KEYS: &str = as_feature_event::PACKAGE.name;

/// Returns the package that reports on the watchers of this one.
pub fn reporting_on(event: &str) -> Option<&'static Package> {
    PACKAGES.iter().find(|package| package.reports_on == Some(event))
}

/// Returns the package `presence`.
pub fn presence() -> &'static Package {
    &PACKAGES[0]
}

/// The value of Allow, with all methods of the service (RFC 3261 section 20.5).
pub const ALLOW: &str = "SUBSCRIBE, PUBLISH, REGISTER, OPTIONS, MESSAGE, INVITE, ACK, BYE, CANCEL";

/// Returns the value of Allow-Events, with all packages.
pub fn allow_events() -> &'static str {
    &ALLOW_EVENTS
}

/// Returns the value of Accept, with all content types.
pub fn accept() -> &'static str {
    &ACCEPT
}

impl<'a> EventState<'a> {
    /// Returns the documents for a package.
    pub fn of(&self, package: &str) -> Vec<Contribution<'a>> {
        let of_package = self.contributions.iter().filter(|(event, _)| *event == package);
        of_package.map(|(_, contribution)| *contribution).collect()
    }
}

impl Package {
    /// Returns what this watcher may see at this time.
    pub fn view(&self, watcher: Relation, now: Timestamp) -> View {
        (self.view)(watcher, now)
    }

    /// Composes the document for watchers with this view.
    pub fn compose(&self, view: View, event_state: &EventState<'_>) -> Composed {
        (self.compose)(view, event_state)
    }

    /// Composes what these permissions leave of the document.
    pub fn compose_part(&self, view: View, event_state: &EventState<'_>, part: &Permissions) -> Composed {
        if self.name != PRESENCE {
            // A lamp shows an activity.
            let none = EventState {
                entity: event_state.entity,
                is_lit: event_state.is_lit,
                ..EventState::default()
            };
            return self.compose(view, if part.shows_activities() { event_state } else { &none });
        }
        let whole = self.compose(view, event_state);
        let document = part.filter(&whole.document);
        // Its summary must not contain more than it does.
        let permitted = Contribution {
            document: &document,
            origin: compositor::SourceOrigin::Composed,
            ..Contribution::default()
        };
        let composed = compositor::compose_view(view, event_state.entity, &[permitted], false);
        // The document does not tell whose forwards apply: a user who is reachable only by a forward reads as available.
        let status_for_calls =
            if part.is_everything() { whole.status_for_calls } else { composed.status_for_calls };
        Composed {
            status_for_calls,
            hides_location: whole.hides_location && part.shows_location(),
            ..composed
        }
    }

    /// Returns a document with only what a key shows, for a phone that gets no large messages. The version keeps its position. `None` if
    /// the document has no such form.
    pub fn without_details(&self, document: &[u8]) -> Option<Bytes> {
        match self.name {
            DIALOG => dialog_info::states_only(document),
            PRESENCE => crate::brief::status_only(document),
            _ => None,
        }
    }

    /// Checks a body for publication. `charset` is that of its Content-Type, if present.
    pub fn check_body<'b>(
        &self,
        body: &'b [u8],
        charset: Option<&str>,
    ) -> Result<CheckedBody<'b>, BadDocument> {
        (self.check)(body, charset)
    }

    /// Returns the document in the form that a subscription has recorded; `None` if that is the usual one.
    pub fn render(
        &self,
        form: &str,
        entity: impl FnOnce() -> String,
        composed: &Composed,
    ) -> Option<Composed> {
        let form = self.forms.iter().find(|known| known.name == form)?;
        let document = (form.render?)(&entity(), composed);
        Some(Composed { content_type: Some(form.content_type.into()), ..Composed::of(document) })
    }

    /// Returns the document for a watcher who subscribed to another address of the presentity: phones find their key by `entity`.
    pub fn renamed(&self, composed: &Composed, entity: &str) -> Option<Composed> {
        let with_attribute = |start: &str| {
            let (before, rest) = std::str::from_utf8(&composed.document).ok()?.split_once(start)?;
            let mut text = [before, start].concat();
            escape_attribute(entity, &mut text);
            Some(Bytes::from(text + &rest[rest.find('"')?..]))
        };
        let (document, version_at) = match self.name {
            DIALOG => {
                dialog_info::renamed(&composed.document, entity).map(|(document, at)| (document, Some(at)))?
            }
            PRESENCE if composed.content_type.is_none() => (with_attribute(" entity=\"")?, None),
            name if name == reg::PACKAGE.name => (with_attribute(" aor=\"")?, composed.version_at),
            _ => return None,
        };
        Some(Composed { document, version_at, hash: 0, ..composed.clone() })
    }

    /// Returns whether watchers may subscribe to a list of presentities.
    pub fn has_lists(&self) -> bool {
        !self.is_private
    }

    /// Returns the content type for a watcher without Accept.
    pub fn default_type(&self) -> &'static str {
        self.content_types[0]
    }

    /// Returns the form of the documents for a watcher with these headers, `None` for a 406.
    pub fn form<'a>(&self, accept: impl Iterator<Item = &'a str>, agent: &str) -> Option<&'static str> {
        let content_type = self.accepts(accept)?;
        let is_its = |form: &&Form| {
            form.content_type == content_type
                && (form.agents.is_empty() || form.agents.iter().any(|begin| agent.starts_with(begin)))
        };
        Some(self.forms.iter().find(is_its).map_or(content_type, |form| form.name))
    }

    /// Returns the content type that a watcher prefers, `None` for a 406.
    ///
    /// The most specific range determines the weight of a type (RFC 9110 §12.5.1, to which RFC 3261 §20.1 refers). An
    /// empty Accept counts as absent, because phones send such headers.
    fn accepts<'a>(&self, accept: impl Iterator<Item = &'a str>) -> Option<&'static str> {
        let mut accept = accept.fuse();
        let (first, second) = (accept.next(), accept.next());
        // Most phones name one type, without parameters.
        if second.is_none()
            && let Some(only) = self.content_types.iter().find(|known| first == Some(**known))
        {
            return Some(only);
        }
        let lines = first.into_iter().chain(second).chain(accept);
        let ranges: Vec<Range> = lines.flat_map(|line| line.split(',')).filter_map(Range::parse).collect();
        if ranges.is_empty() {
            return Some(self.default_type());
        }
        let mut best = None;
        let other_types = self.forms.iter().map(|form| &form.content_type);
        for &candidate in self.content_types.iter().chain(other_types) {
            let weight = weight(candidate, &ranges);
            if weight == FULL_WEIGHT {
                return Some(candidate);
            }
            if weight > best.map_or(0, |(_, weight)| weight) {
                best = Some((candidate, weight));
            }
        }
        best.map(|(candidate, _)| candidate)
    }
}

/// The weight of `q=1`, and of a range without a weight.
const FULL_WEIGHT: u16 = 1000;

/// One media range of an Accept, with its q in thousandths.
struct Range<'a> {
    kind: &'a str,
    subtype: &'a str,
    weight: u16,
}

impl<'a> Range<'a> {
    fn parse(text: &'a str) -> Option<Range<'a>> {
        let mut parts = text.split(';').map(str::trim);
        let (kind, subtype) = parts.next()?.split_once('/')?;
        let weight = parts.find_map(quality).unwrap_or(FULL_WEIGHT);
        Some(Range { kind: kind.trim_end(), subtype: subtype.trim_start(), weight })
    }

    /// Returns how specific this range is for the type; `None` if it does not cover it.
    fn closeness(&self, content_type: &str) -> Option<u8> {
        let (kind, subtype) = content_type.split_once('/')?;
        let same_kind = self.kind.eq_ignore_ascii_case(kind);
        match (self.kind, self.subtype) {
            ("*", "*") => Some(0),
            (_, "*") if same_kind => Some(1),
            (_, own) if same_kind && own.eq_ignore_ascii_case(subtype) => Some(2),
            _ => None,
        }
    }
}

fn weight(content_type: &str, ranges: &[Range]) -> u16 {
    ranges
        .iter()
        .filter_map(|range| Some((range.closeness(content_type)?, range.weight)))
        .max()
        .map_or(0, |(_, weight)| weight)
}

/// Returns the thousandths in `q=0.5`. An invalid weight counts as 1.
fn quality(parameter: &str) -> Option<u16> {
    let (name, value) = parameter.split_once('=')?;
    if !name.trim().eq_ignore_ascii_case("q") {
        return None;
    }
    let weight = value.trim().parse::<f32>().ok().filter(|weight| (0.0..=1.0).contains(weight));
    Some(weight.map_or(FULL_WEIGHT, |weight| (weight * 1000.0) as u16))
}

#[cfg(test)]
mod tests {
    use super::*;

    const PIDF: &str = "application/pidf+xml";

    #[test]
    fn an_unknown_package_is_not_found_and_case_matters() {
        assert!(find("presence").is_some());

        assert!(find("Presence").is_none());
        assert!(find("conference").is_none());
    }

    #[test]
    fn allow_events_names_every_package() {
        assert_eq!(
            allow_events(),
            "presence, dialog, message-summary, as-feature-event, presence.winfo, dialog.winfo, reg"
        );
    }

    #[test]
    fn a_body_of_another_format_is_refused() {
        let presence = find("presence").unwrap();

        assert!(presence.check_body(b"Messages-Waiting: yes", None).is_err());
        let dialog_info = b"<dialog-info xmlns=\"urn:ietf:params:xml:ns:dialog-info\"/>";
        assert!(presence.check_body(dialog_info, None).is_err());
    }

    #[test]
    fn the_type_is_negotiated_as_the_watcher_wrote_it() {
        let accepted = [
            &[][..],
            &[""],
            &["application/pidf+xml"],
            &["APPLICATION/PIDF+XML;charset=utf-8"],
            &["*/*"],
            &["application/*;q=0.1"],
            &["multipart/related, application/rlmi+xml", "application/pidf+xml"],
            &["application/pidf+xml;q=0.2, */*;q=0"],
        ];
        let refused = [&["application/pidf+xml;q=0"][..], &["text/*"]];
        let presence = find("presence").unwrap();

        for accept in accepted {
            assert_eq!(presence.accepts(accept.iter().copied()), Some(PIDF), "{accept:?}");
        }
        for accept in refused {
            assert_eq!(presence.accepts(accept.iter().copied()), None, "{accept:?}");
        }
        let any_other = ["*/*, application/pidf+xml;q=0.0"].into_iter();
        assert_eq!(presence.accepts(any_other), Some("application/xpidf+xml"));
    }
}
