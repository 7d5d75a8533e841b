//! The extension vocabularies as tables: RPID (RFC 4480), CIPID (RFC 4482), capabilities (RFC 5196).
//!
//! The tables contain the order and the names of each schema; `schema` applies them.

use super::markup::Namespace;
use super::schema::{Content, Kind, Named, Slot};
use super::simple::Simple;

/// Whether the schemas allow an element as an extension.
pub enum Verdict {
    /// Defined as an extension: it must match its table.
    Known(&'static Kind),
    /// Defined, but not as an extension.
    Misplaced,
    /// Not defined in any schema.
    Unlisted,
}

pub fn find(namespace: Namespace, local: &str) -> Verdict {
    let table: &[Named] = match (namespace, local) {
        (Namespace::Pidf, "presence") | (Namespace::DataModel, "person" | "device") => {
            return Verdict::Misplaced;
        }
        (Namespace::DataModel, _) => &[("deviceID", &URI)],
        (Namespace::Rpid, _) => RPID,
        (Namespace::Cipid, _) => CIPID,
        (Namespace::Caps, _) => &[("servcaps", &SERVCAPS), ("devcaps", &DEVCAPS)],
        _ => return Verdict::Unlisted,
    };
    let known = table.iter().find(|(name, _)| *name == local);
    known.map_or(Verdict::Unlisted, |&(_, kind)| Verdict::Known(kind))
}

/// Returns the RPID name of an activity, in any spelling.
pub fn activity(local: &str) -> Option<&'static str> {
    // As linphone writes it.
    let local = if local == "lunch" { "meal" } else { local };
    named(ACTIVITIES, local).map(|(name, _)| name)
}

/// Finds an element by its name, which phones also write as `OnThePhone` or `on_the_phone`.
pub fn named<'k>(names: &[Named<'k>], local: &str) -> Option<Named<'k>> {
    let exactly = names.iter().find(|(name, _)| *name == local);
    exactly.or_else(|| names.iter().find(|(name, _)| is_same_name(name, local))).copied()
}

/// Compares names without case, spaces, `-` and `_`.
pub fn is_same_name(one: &str, other: &str) -> bool {
    // Each note is compared with all names, and nearly all differ in the first letter.
    let first = |name: &str| name.bytes().next().filter(u8::is_ascii_alphanumeric);
    match (first(one), first(other)) {
        (Some(one), Some(other)) if !one.eq_ignore_ascii_case(&other) => false,
        _ => letters(one).eq(letters(other)),
    }
}

fn letters(name: &str) -> impl Iterator<Item = u8> {
    let kept = name.trim().bytes().filter(|letter| !matches!(letter, b' ' | b'-' | b'_'));
    kept.map(|letter| letter.to_ascii_lowercase())
}

/// An element without content.
pub const EMPTY: Kind = plain(Content::Empty);

/// A note, which may have a language.
pub const NOTE: Kind = Kind { language: true, ..TEXT };

const TEXT: Kind = plain(Content::Text(Simple::Any));
const URI: Kind = plain(Content::Text(Simple::AnyUri));
const BOOLEAN: Kind = plain(Content::Text(Simple::Boolean));

const fn plain(content: Content) -> Kind {
    Kind { attributes: &[], required: &[], language: false, any_attribute: false, content }
}

/// An RPID element that may have a time range.
const fn timed(content: Content) -> Kind {
    Kind { attributes: FROM_UNTIL, any_attribute: true, ..plain(content) }
}

const FROM_UNTIL: &[(&str, Simple)] =
    &[("from", Simple::DateTime), ("until", Simple::DateTime), ("id", Simple::Id)];

const RPID: &[Named] = &[
    ("activities", &timed(Content::AnyOf { names: ACTIVITIES, notes_suffice: true })),
    ("class", &TEXT),
    ("mood", &timed(Content::AnyOf { names: MOODS, notes_suffice: false })),
    ("place-is", &timed(PLACE_IS)),
    ("place-type", &timed(one_of(&[("other", &NOTE)]))),
    ("privacy", &timed(PRIVACY)),
    ("relationship", &plain(one_of(RELATIONSHIPS))),
    ("service-class", &plain(one_of(SERVICE_CLASSES))),
    ("sphere", &timed(Content::OneOf { notes: false, names: SPHERES, foreign: true })),
    ("status-icon", &timed(Content::Text(Simple::AnyUri))),
    ("time-offset", &TIME_OFFSET),
    ("user-input", &USER_INPUT),
];

const fn one_of(names: &'static [Named<'static>]) -> Content {
    Content::OneOf { notes: true, names, foreign: true }
}

#[rustfmt::skip]
pub const ACTIVITIES: &[Named] = &[
    ("appointment", &EMPTY), ("away", &EMPTY), ("breakfast", &EMPTY), ("busy", &EMPTY), ("dinner", &EMPTY),
    ("holiday", &EMPTY), ("in-transit", &EMPTY), ("looking-for-work", &EMPTY), ("meal", &EMPTY),
    ("meeting", &EMPTY), ("on-the-phone", &EMPTY), ("performance", &EMPTY), ("permanent-absence", &EMPTY),
    ("playing", &EMPTY), ("presentation", &EMPTY), ("shopping", &EMPTY), ("sleeping", &EMPTY),
    ("spectator", &EMPTY), ("steering", &EMPTY), ("travel", &EMPTY), ("tv", &EMPTY), ("vacation", &EMPTY),
    ("working", &EMPTY), ("worship", &EMPTY),
    ("other", &NOTE),
];

#[rustfmt::skip]
const MOODS: &[Named] = &[
    ("afraid", &EMPTY), ("amazed", &EMPTY), ("angry", &EMPTY), ("annoyed", &EMPTY), ("anxious", &EMPTY),
    ("ashamed", &EMPTY), ("bored", &EMPTY), ("brave", &EMPTY), ("calm", &EMPTY), ("cold", &EMPTY),
    ("confused", &EMPTY), ("contented", &EMPTY), ("cranky", &EMPTY), ("curious", &EMPTY),
    ("depressed", &EMPTY), ("disappointed", &EMPTY), ("disgusted", &EMPTY), ("distracted", &EMPTY),
    ("embarrassed", &EMPTY), ("excited", &EMPTY), ("flirtatious", &EMPTY), ("frustrated", &EMPTY),
    ("grumpy", &EMPTY), ("guilty", &EMPTY), ("happy", &EMPTY), ("hot", &EMPTY), ("humbled", &EMPTY),
    ("humiliated", &EMPTY), ("hungry", &EMPTY), ("hurt", &EMPTY), ("impressed", &EMPTY), ("in_awe", &EMPTY),
    ("in_love", &EMPTY), ("indignant", &EMPTY), ("interested", &EMPTY), ("invincible", &EMPTY),
    ("jealous", &EMPTY), ("lonely", &EMPTY), ("mean", &EMPTY), ("moody", &EMPTY), ("nervous", &EMPTY),
    ("neutral", &EMPTY), ("offended", &EMPTY), ("playful", &EMPTY), ("proud", &EMPTY), ("relieved", &EMPTY),
    ("remorseful", &EMPTY), ("restless", &EMPTY), ("sad", &EMPTY), ("sarcastic", &EMPTY),
    ("serious", &EMPTY), ("shocked", &EMPTY), ("shy", &EMPTY), ("sick", &EMPTY), ("sleepy", &EMPTY),
    ("stressed", &EMPTY), ("surprised", &EMPTY), ("thirsty", &EMPTY), ("worried", &EMPTY),
    ("other", &NOTE),
];

#[rustfmt::skip]
const RELATIONSHIPS: &[Named] = &[
    ("assistant", &EMPTY), ("associate", &EMPTY), ("family", &EMPTY), ("friend", &EMPTY), ("self", &EMPTY),
    ("supervisor", &EMPTY), ("unknown", &EMPTY),
    ("other", &NOTE),
];

#[rustfmt::skip]
const SERVICE_CLASSES: &[Named] = &[
    ("courier", &EMPTY), ("electronic", &EMPTY), ("freight", &EMPTY), ("in-person", &EMPTY),
    ("postal", &EMPTY), ("unknown", &EMPTY),
];

const SPHERES: &[Named] = &[("home", &EMPTY), ("work", &EMPTY), ("unknown", &EMPTY)];

const PLACE_IS: Content = Content::Sequence {
    slots: &[
        many("note", &NOTE),
        one("audio", &place(&[("noisy", &EMPTY), ("ok", &EMPTY), ("quiet", &EMPTY), ("unknown", &EMPTY)])),
        one("video", &place(&[("toobright", &EMPTY), ("ok", &EMPTY), ("dark", &EMPTY), ("unknown", &EMPTY)])),
        one(
            "text",
            &place(&[
                ("uncomfortable", &EMPTY),
                ("inappropriate", &EMPTY),
                ("ok", &EMPTY),
                ("unknown", &EMPTY),
            ]),
        ),
    ],
    foreign: false,
    otherwise: None,
    may_be_empty: false,
};

const fn place(names: &'static [Named<'static>]) -> Kind {
    plain(Content::OneOf { notes: false, names, foreign: false })
}

const PRIVACY: Content = Content::Sequence {
    slots: &[many("note", &NOTE), one("audio", &EMPTY), one("text", &EMPTY), one("video", &EMPTY)],
    foreign: true,
    otherwise: Some("unknown"),
    may_be_empty: false,
};

const TIME_OFFSET: Kind = Kind {
    attributes: &[
        ("from", Simple::DateTime),
        ("until", Simple::DateTime),
        ("description", Simple::Any),
        ("id", Simple::Id),
    ],
    ..timed(Content::Text(Simple::Integer))
};

const USER_INPUT: Kind = Kind {
    attributes: &[
        ("idle-threshold", Simple::PositiveInteger),
        ("last-input", Simple::DateTime),
        ("id", Simple::Id),
    ],
    ..timed(Content::Text(Simple::ActiveIdle))
};

const CIPID: &[Named] = &[
    ("card", &URI),
    ("display-name", &TEXT),
    ("homepage", &URI),
    ("icon", &URI),
    ("map", &URI),
    ("sound", &URI),
];

const SERVCAPS: Kind = capabilities(&[
    one("actor", &ACTOR),
    one("application", &BOOLEAN),
    one("audio", &BOOLEAN),
    one("automata", &BOOLEAN),
    one("class", &CLASS),
    one("control", &BOOLEAN),
    one("data", &BOOLEAN),
    many("description", &NOTE),
    one("duplex", &DUPLEX),
    one("event-packages", &EVENT_PACKAGES),
    one("extensions", &EXTENSIONS),
    one("isfocus", &BOOLEAN),
    one("message", &BOOLEAN),
    one("methods", &METHODS),
    one("languages", &LANGUAGES),
    one("priority", &PRIORITY),
    one("schemes", &SCHEMES),
    one("text", &BOOLEAN),
    many("type", &TEXT),
    one("video", &BOOLEAN),
]);

const DEVCAPS: Kind = capabilities(&[many("description", &NOTE), one("mobility", &MOBILITY)]);

const fn capabilities(slots: &'static [Slot]) -> Kind {
    Kind { any_attribute: true, ..set(slots) }
}

const fn one(name: &'static str, kind: &'static Kind) -> Slot {
    Slot { name, kind, many: false }
}

const fn many(name: &'static str, kind: &'static Kind) -> Slot {
    Slot { name, kind, many: true }
}

/// Any of these elements in this order, then foreign ones.
const fn set(slots: &'static [Slot]) -> Kind {
    plain(Content::Sequence { slots, foreign: true, otherwise: None, may_be_empty: true })
}

/// Supported and unsupported capabilities from the same set.
const fn statement(slots: &'static [Slot]) -> Kind {
    plain(Content::Sequence { slots, foreign: false, otherwise: None, may_be_empty: true })
}

/// A list that must not be empty.
const fn list(slots: &'static [Slot]) -> Kind {
    plain(Content::Sequence { slots, foreign: false, otherwise: None, may_be_empty: false })
}

const fn bounds(required: &'static [(&'static str, Simple)]) -> Kind {
    Kind { required, ..EMPTY }
}

const ACTOR: Kind = statement(&[one("supported", &ACTORS), one("notsupported", &ACTORS)]);

#[rustfmt::skip]
const ACTORS: Kind = set(&[
    one("attendant", &TEXT), one("information", &TEXT), one("msg-taker", &TEXT), one("principal", &TEXT),
]);

const CLASS: Kind = statement(&[one("supported", &CLASSES), one("notsupported", &CLASSES)]);

#[rustfmt::skip]
const CLASSES: Kind = set(&[
    one("business", &TEXT), one("personal", &TEXT),
]);

const DUPLEX: Kind = statement(&[one("supported", &DUPLEXES), one("notsupported", &DUPLEXES)]);

#[rustfmt::skip]
const DUPLEXES: Kind = set(&[
    one("full", &TEXT), one("half", &TEXT), one("receive-only", &TEXT), one("send-only", &TEXT),
]);

const EVENT_PACKAGES: Kind = statement(&[one("supported", &EVENTS), one("notsupported", &EVENTS)]);

#[rustfmt::skip]
const EVENTS: Kind = set(&[
    one("conference", &TEXT), one("dialog", &TEXT), one("kpml", &TEXT), one("message-summary", &TEXT),
    one("poc-settings", &TEXT), one("presence", &TEXT), one("reg", &TEXT), one("refer", &TEXT),
    one("Siemens-RTP-Stats", &TEXT), one("spirits-INDPs", &TEXT), one("spirits-user-prof", &TEXT),
    one("winfo", &TEXT),
]);

const EXTENSIONS: Kind =
    statement(&[one("supported", &EXTENSION_TAGS), one("notsupported", &EXTENSION_TAGS)]);

#[rustfmt::skip]
const EXTENSION_TAGS: Kind = set(&[
    one("rel100", &TEXT), one("early-session", &TEXT), one("eventlist", &TEXT), one("from-change", &TEXT),
    one("gruu", &TEXT), one("hist-info", &TEXT), one("join", &TEXT), one("norefersub", &TEXT),
    one("path", &TEXT), one("precondition", &TEXT), one("pref", &TEXT), one("privacy", &TEXT),
    one("recipient-list-invite", &TEXT), one("recipient-list-subscribe", &TEXT), one("replaces", &TEXT),
    one("resource-priority", &TEXT), one("sdp-anat", &TEXT), one("sec-agree", &TEXT), one("tdialog", &TEXT),
    one("timer", &TEXT),
]);

const METHODS: Kind = statement(&[one("supported", &METHOD_NAMES), one("notsupported", &METHOD_NAMES)]);

#[rustfmt::skip]
const METHOD_NAMES: Kind = set(&[
    one("ACK", &TEXT), one("BYE", &TEXT), one("CANCEL", &TEXT), one("INFO", &TEXT), one("INVITE", &TEXT),
    one("MESSAGE", &TEXT), one("NOTIFY", &TEXT), one("OPTIONS", &TEXT), one("PRACK", &TEXT),
    one("PUBLISH", &TEXT), one("REFER", &TEXT), one("REGISTER", &TEXT), one("SUBSCRIBE", &TEXT),
    one("UPDATE", &TEXT),
]);

const MOBILITY: Kind = statement(&[one("supported", &MOBILITIES), one("notsupported", &MOBILITIES)]);

#[rustfmt::skip]
const MOBILITIES: Kind = set(&[
    one("fixed", &TEXT), one("mobile", &TEXT),
]);

const LANGUAGES: Kind = statement(&[
    one("supported", &list(&[many("l", &TEXT)])),
    one("notsupported", &list(&[many("l", &TEXT)])),
]);

const SCHEMES: Kind = statement(&[
    one("supported", &list(&[many("s", &TEXT)])),
    one("notsupported", &list(&[many("s", &TEXT)])),
]);

const PRIORITY: Kind = statement(&[one("supported", &PRIORITIES), one("notsupported", &PRIORITIES)]);

// The schema contains this misspelt name (RFC 5196 §5).
const PRIORITIES: Kind = set(&[
    many("equals", &bounds(&[("value", Simple::Integer)])),
    many("higherhan", &bounds(&[("minvalue", Simple::Integer)])),
    many("lowerthan", &bounds(&[("maxvalue", Simple::Integer)])),
    many("range", &bounds(&[("minvalue", Simple::Integer), ("maxvalue", Simple::Integer)])),
]);
