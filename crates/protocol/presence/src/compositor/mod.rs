//! The compositor: composes the documents of all sources of a presentity into the document that watchers receive.
//!
//! RFC 3903 section 2 leaves composition to local policy; this is Vedette's, with the structure of RFC 4479 section 3.2.
//! The services and devices of all sources are listed. There is one person, about whom sources can disagree: the status with
//! the highest precedence (`Status`) is used, with the notes of the newest source that has it. Every other element of the
//! person comes from the newest source that has it.
//!
//! A status that a person chose (`SourceOrigin::Person`) takes precedence over those of devices and other programs, except for do
//! not disturb and calls. Of several choices the last one is used. The choice `Available` leaves the status to the other
//! sources. The choice `Unreachable` hides all other sources while it is the status. Lamps and the forwarding of calls follow the
//! same decision (`Sources`).
//!
//! Without a status a presentity is available while a service is open; if no source reports a service, while it has a
//! binding; else offline. So `Unreachable` from a device does not hide other open phones and other numbers. Another number
//! is listed beside the presentity's own phones if it has a binding.
//!
//! Many phones read the first tuple only, and show a closed tuple as offline. So the first tuple always has a basic status:
//!
//! | status | first tuple | the others |
//! |---|---|---|
//! | `DoNotDisturb` | closed | closed |
//! | `Chat` | for text, and open if any was | closed if they take calls |
//! | `Available` | open | as published, open ones first |
//! | `Unreachable` | closed | none is open |
//! | any other | open if any is | as published, open ones first |
//!
//! Of equal tuples those of the source with the used status come first, so that the note fits, then those with a higher
//! contact priority, then the newest.
//!
//! The result does not depend on the order of the contributions, and composing a composed document changes no byte of it:
//! its status is read back from any of the vocabularies.
//!
//! A location is included only in the presentity's own view, and only until it expires. Other rules that depend on the
//! watcher are deliberately absent.

pub mod dialogs;
mod joining;
pub mod other_forms;
mod person;
pub mod rlmi;
mod services;
mod sources;
mod summary;

use std::borrow::Cow;

use bytes::Bytes;
use services::Services;
use sources::Sources;
use summary::Summary;

use crate::format::page::Page;
use crate::format::pidf::{Basic, DocumentLimits};
use crate::status::Status;
use crate::time::Timestamp;

/// The document of one source: a phone's publication, an API client, a calendar.
#[derive(Clone, Copy, Debug, Default)]
pub struct Contribution<'a> {
    /// Unique among the sources of a presentity, and constant for each source. Generated ids depend on it.
    pub scope: &'a str,
    /// When it was last changed, as a position; larger is newer.
    pub newest: u64,
    pub document: &'a [u8],
    pub origin: SourceOrigin,
}

/// The kind of a source.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SourceOrigin {
    /// A device, which publishes its own state.
    #[default]
    Device,
    /// A program that reports a state, such as a PBX.
    Program,
    /// A calendar that the managers read. What a person chooses during a meeting outweighs it.
    Calendar,
    /// A program with which a person chooses a status.
    Person,
    /// A dispatcher that relays the presentity's calls.
    Observed,
    /// The PBX of the domain, at which the managers subscribe. It reports the state of the presentity's own phones.
    Pbx,
    /// The part of a composed document that a watcher may see, which is composed again for its summary.
    Composed,
}

/// The kind of the sources of both control links. Release 0.3.0 knows only this name.
const CONTROL_LINK: &str = "vedette-ami";

impl SourceOrigin {
    /// Returns whether an API source is a person's choice, a calendar or another program's report, by the part of its name before the
    /// colon: `portal:web`.
    pub fn of_source(source: &str) -> SourceOrigin {
        let kind = source.split(':').next().unwrap_or_default();
        match kind.to_ascii_lowercase().as_str() {
            "ctl" | "portal" | "feature-code" => SourceOrigin::Person,
            "icalendar" => SourceOrigin::Calendar,
            "vedette-pbx" | CONTROL_LINK => SourceOrigin::Pbx,
            _ => SourceOrigin::Program,
        }
    }

    /// Returns whether the choice of "available" removes such a source.
    pub fn ends_with_available(self) -> bool {
        matches!(self, SourceOrigin::Person | SourceOrigin::Calendar)
    }
}

/// A composed document. The other fields summarize the state for `presence`, and are empty for other packages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Composed {
    pub document: Bytes,
    /// Of the document, for those that compare documents; 0: not computed.
    pub hash: u64,
    /// Its content type, if that is not the one of the package.
    pub content_type: Option<Cow<'static, str>>,
    /// Where the version of the document is to be inserted, if it has one: it differs per subscription.
    pub version_at: Option<usize>,
    /// The status with the highest precedence.
    pub status: Status,
    /// The status whose forwards apply: the same, but without the calls and meetings that devices and programs report.
    pub status_for_calls: Status,
    /// Open if any service is.
    pub basic: Basic,
    /// The notes without duplicates: of the person, of the services, of the presentity; at most `SHOWN`.
    pub notes: Vec<String>,
    /// RPID names of the person's activities, at most `SHOWN`.
    pub activities: Vec<String>,
    /// Whether a location was left out, so that the presentity's own view differs.
    pub hides_location: bool,
}

/// What the receiver of a document may see.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum View {
    /// Everything except locations, and what is for colleagues.
    #[default]
    Watcher,
    /// For a watcher of the same domain, who may pick up calls, and perhaps see who the other party is.
    Colleague { sees_remote: bool },
    /// For the presentity itself, if a rule of its domain allows it: each call with its identifiers, instead of a lamp.
    OwnCalls,
    /// For the presentity itself: everything, with the locations that have not expired at this time.
    Presentity(Timestamp),
}

impl Composed {
    /// Returns a document without a summary.
    pub fn of(document: Bytes) -> Composed {
        Composed {
            document,
            hash: 0,
            content_type: None,
            version_at: None,
            status: Status::Unreachable,
            status_for_calls: Status::Unreachable,
            basic: Basic::Closed,
            notes: Vec::new(),
            activities: Vec::new(),
            hides_location: false,
        }
    }
}

/// The maximum number of notes and of activities in [`Composed`]. The document contains all of them.
pub const SHOWN: usize = 32;

/// Returns the status with the highest precedence, if any source has one; see [`Sources::decisive`].
pub(crate) fn decisive_status(contributions: &[Contribution]) -> Option<Status> {
    let documents = sources::read(contributions, &DocumentLimits::COMPOSED);
    Sources::of(&documents).decisive().map(|(status, _)| status)
}

/// Composes the view of other watchers; see [`compose_view`].
pub fn compose(entity: &str, contributions: &[Contribution], reachable: bool) -> Composed {
    compose_view(View::Watcher, entity, contributions, reachable)
}

/// Composes the document of `entity`, which is written as given.
///
/// `reachable`: the presentity has a binding. Documents that cannot be parsed are left out; their PUBLISH was refused.
pub fn compose_view(view: View, entity: &str, contributions: &[Contribution], reachable: bool) -> Composed {
    let documents = sources::read(contributions, &DocumentLimits::COMPOSED);
    let sources = Sources::of(&documents);
    if let Some((Status::Unreachable, source)) = sources.decisive() {
        let choice = Contribution { origin: SourceOrigin::Device, ..sources.get(source).contribution };
        let composed = compose_view(view, entity, &[choice], false);
        return Composed { status_for_calls: Status::Unreachable, ..composed };
    }
    let mut page = Page::with_room();
    page.locations = match view {
        View::Watcher | View::Colleague { .. } | View::OwnCalls => None,
        View::Presentity(now) => Some(now),
    };
    let services = Services::of(&sources, entity, reachable, &mut page);
    let devices = sources.devices(&mut page);
    let person_id = person::id(&sources, &mut page);

    let mut summary = Summary::default();
    services.write(&mut page, &mut summary);
    sources.write_notes(&mut page);
    if let Some(id) = person_id {
        person::write(&sources, &mut page, &mut summary, &id);
    }
    for device in &devices {
        if !page.is_full() {
            let (part, urn) = &device.part;
            part.write_device(&mut page, &device.id, urn);
        }
    }
    sources.write_extensions(&mut page);

    services.add_words(&mut summary);
    sources.notes().for_each(|note| summary.add_note(&note));
    summary.finish(&sources, page.hides_location, page.finish(entity))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALICE: &str = "sip:alice@lab.test";

    fn presence(inside: &str) -> String {
        format!(
            "<presence xmlns='urn:ietf:params:xml:ns:pidf' xmlns:dm='urn:ietf:params:xml:ns:pidf:data-model' \
             xmlns:rpid='urn:ietf:params:xml:ns:pidf:rpid' xmlns:x='urn:x' entity='sip:alice@lab.test'>{inside}</presence>"
        )
    }

    /// Composes sources named by their scope, each newer than the one before, and returns what is in the root.
    fn inside(sources: &[(&str, &str)]) -> String {
        let documents: Vec<String> = sources.iter().map(|(_, inside)| presence(inside)).collect();
        let contributions: Vec<Contribution> = (0..)
            .zip(sources.iter().zip(&documents))
            .map(|(newest, ((scope, _), document))| Contribution {
                scope,
                newest,
                document: document.as_bytes(),
                ..Contribution::default()
            })
            .collect();
        let composed = compose(ALICE, &contributions, false);
        let document = std::str::from_utf8(&composed.document).unwrap();
        let (_, rest) = document.split_once("entity=\"sip:alice@lab.test\">\n").unwrap();
        rest.strip_suffix("</presence>\n").unwrap().to_owned()
    }

    fn tuple(id: &str, basic: &str) -> String {
        format!("<tuple id=\"{id}\"><status><basic>{basic}</basic></status></tuple>\n")
    }

    #[test]
    fn without_publications_a_reachable_presentity_is_open() {
        let composed = compose(ALICE, &[], true);

        let document = std::str::from_utf8(&composed.document).unwrap();
        assert!(
            document.contains("<basic>open</basic></status><contact>sip:alice@lab.test</contact>"),
            "{document}"
        );
        assert_eq!((composed.basic, composed.notes), (Basic::Open, vec![]));
    }

    #[test]
    fn without_publications_and_bindings_a_presentity_is_offline() {
        let composed = compose(ALICE, &[], false);

        let document = std::str::from_utf8(&composed.document).unwrap();
        assert!(
            document.contains("<basic>closed</basic></status><note>Offline</note></tuple>"),
            "{document}"
        );
        assert_eq!((composed.basic, composed.notes), (Basic::Closed, vec!["Offline".to_owned()]));
    }

    #[test]
    fn without_a_service_reachability_decides() {
        let inside =
            inside(&[("a", "<dm:person id='p'><rpid:activities><rpid:away/></rpid:activities></dm:person>")]);

        assert!(inside.starts_with("<tuple id=\"reachability\"><status><basic>closed</basic>"), "{inside}");
        assert!(inside.contains("<rpid:away/>"), "{inside}");
    }

    #[test]
    fn the_entity_is_written_as_given() {
        let composed = compose("sip:a&\"b<@lab.test", &[], false);

        let document = std::str::from_utf8(&composed.document).unwrap();
        assert!(document.contains("entity=\"sip:a&amp;&quot;b&lt;@lab.test\""), "{document}");
    }

    #[test]
    fn open_tuples_come_first_and_among_them_the_newest() {
        let inside = inside(&[
            ("a", &tuple("old-open", "open")),
            ("b", &(tuple("closed", "closed") + &tuple("open", "open") + &tuple("second", "open"))),
        ]);

        let expected = tuple("open", "open") + &tuple("second", "open") + &tuple("old-open", "open");
        assert_eq!(inside, expected + &tuple("closed", "closed"));
    }

    #[test]
    fn of_equal_ids_the_first_scope_keeps_its_own_however_new_it_is() {
        let newer_b = inside(&[("a", &tuple("t", "open")), ("b", &tuple("t", "closed"))]);
        let newer_a = inside(&[("b", &tuple("t", "closed")), ("a", &tuple("t", "open"))]);

        assert_eq!(newer_a, newer_b);
        assert!(newer_a.starts_with(&tuple("t", "open")), "{newer_a}");
    }

    #[test]
    fn a_missing_or_illegal_id_is_made_up_and_stays() {
        let first = inside(&[("a", "<tuple><status><basic>open</basic></status></tuple><tuple id='7'/>")]);
        let later = inside(&[("a", "<tuple/>"), ("b", &tuple("t", "open"))]);

        let id = first.split('"').nth(1).unwrap();
        assert!(later.contains(id), "{first}{later}");
    }

    #[test]
    fn for_each_element_of_the_person_the_newest_source_wins() {
        let older = "<dm:person id='p'><rpid:activities><rpid:away/></rpid:activities><rpid:mood><rpid:sad/></rpid:mood>\
                     <dm:note>one</dm:note><dm:timestamp>2026-11-21T02:00:00Z</dm:timestamp></dm:person>";
        let newer = "<dm:person id='q'><rpid:activities><rpid:meal/></rpid:activities><dm:note>two</dm:note>\
                     <dm:note>one</dm:note></dm:person>";

        let inside = inside(&[("a", older), ("b", newer)]);

        let person = "<dm:person id=\"q\"><rpid:activities><rpid:meal/></rpid:activities>\
                      <vedette:status>away</vedette:status><rpid:mood><rpid:sad/></rpid:mood><dm:note>two</dm:note><dm:note>one</dm:note>\
                      <dm:timestamp>2026-11-21T02:00:00Z</dm:timestamp></dm:person>\n";
        assert!(inside.ends_with(person), "{inside}");
    }

    #[test]
    fn empty_activities_do_not_outdo_those_of_an_older_source() {
        let away = "<dm:person id='p'><rpid:activities><rpid:away/></rpid:activities></dm:person>";
        let empty = "<dm:person id='q'><rpid:activities/></dm:person>";

        assert!(inside(&[("a", away), ("b", empty)]).contains("<rpid:away/>"));
        assert!(!inside(&[("a", empty)]).contains("person"));
    }

    #[test]
    fn devices_are_united_and_of_one_urn_the_newest_is_shown() {
        let device = |id: &str, urn: &str, note: &str| {
            format!(
                "<dm:device id='{id}'><dm:note>{note}</dm:note><dm:deviceID>{urn}</dm:deviceID></dm:device>"
            )
        };

        let inside = inside(&[
            ("a", &(device("one", "urn:x:1", "old") + &device("two", "urn:x:2", "other"))),
            ("b", &(device("three", "urn:x:1", "new") + "<dm:device id='none'/>")),
        ]);

        let shown = "<dm:device id=\"three\"><dm:deviceID>urn:x:1</dm:deviceID><dm:note>new</dm:note></dm:device>\n\
                     <dm:device id=\"two\"><dm:deviceID>urn:x:2</dm:deviceID><dm:note>other</dm:note></dm:device>\n";
        assert!(inside.ends_with(shown), "{inside}");
    }

    #[test]
    fn notes_and_equal_extensions_of_several_sources_are_shown_once() {
        let one = "<note>away</note><note xml:lang='de'>away</note><x:a b='1'/>";

        let inside = inside(&[("a", one), ("b", one)]);

        let shown = "<note>away</note>\n<note xml:lang=\"de\">away</note>\n<x:a xmlns:x=\"urn:x\" b='1'/>\n";
        assert!(inside.ends_with(shown), "{inside}");
    }
}
