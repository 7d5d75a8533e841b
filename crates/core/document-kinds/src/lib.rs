//! The kinds of stored documents. One table has the name, check, limit and rights of each kind, and every door stores through
//! [`DocumentKind::check`], so no door accepts what another door refuses.
//!
//! The names and the stored forms are part of the data format: every later release reads them.

mod checks;
pub mod lists;
mod renumbering;

use bytes::Bytes;
use call_rules::CallRules;
use placement::PresentityKey;
use presence::format::{STORED_DOCUMENT_BYTES, resource_lists};
use presence::policy::Ruleset;
use presence::position::Position;
use reasons::Reason;
use xcap::Usage;

pub use crate::renumbering::placeholder;

/// A kind of stored document. A presentity has at most one document of each kind, except messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DocumentKind {
    /// Who may see the presentity (RFC 5025). The rules of a domain apply to watchers that no rule of a user matches.
    Rules,
    /// The presentities of the list with this address.
    List,
    /// The lists that a user made for itself, derived from [`DocumentKind::ResourceLists`] and [`DocumentKind::RlsServices`].
    OwnLists,
    /// The contacts of a user (RFC 4826 section 3).
    ResourceLists,
    /// The addresses of a user's own lists (RFC 4826 section 4).
    RlsServices,
    /// A status that a user published for all time (RFC 4827).
    PermanentStatus,
    /// What happens to the calls of a user.
    CallRules,
    /// When a user is in meetings, or where to read that.
    Calendar,
    /// A connector that came through the API, under the key [`connector_key`].
    Connector,
    /// The PBX of a domain that came through the API, under the key [`pbx_key`]. It is stored from level 3.
    Pbx,
    /// A copy of billing's answer: the main address of the user who has this alias.
    AddressOf,
    /// The history before the position of this document was deleted. The document stays, so that managers that are down delete
    /// their record later. Its content differs each time.
    HistoryDeleted,
    /// The sessions of pages that were ended before their cookies expire, under keys that are no addresses.
    EndedSessions,
    /// Connectors may show a state of this user, so a new leader reports the user even if no other state is left.
    Reported,
    /// The documents and messages of a renumbered person, at the former address until the group of the new address has copied them.
    Parcel,
    /// The users of a domain whom its PBX lets watch no colleague; see [`barred_watchers`]. It is stored from level 5.
    BarredWatchers,
    /// A MESSAGE that no phone has accepted yet. Its name is [`message_name`].
    Message,
}

#[derive(Clone, Debug, PartialEq)]
pub struct StoredDocument {
    pub document: Bytes,
    /// The position of its last change.
    pub changed_at: Position,
}

/// A row of the table.
struct Row {
    kind: DocumentKind,
    name: &'static str,
    /// The maximum size. The check has the limits in the user's units, which are reached first.
    max_bytes: usize,
    /// The lowest level at which a change alters what watchers see.
    shown_from_level: Option<u32>,
    /// `None`: only Vedette itself reads and writes the document. Otherwise also its user and the tokens for its user.
    check: Option<Check>,
}

/// Returns the form to store, or why the document is refused.
type Check = fn(Bytes, &DocumentSubject<'_>) -> Result<Bytes, Reason>;

/// The presentity or domain that a document is about.
#[derive(Clone, Copy, Debug)]
pub struct DocumentSubject<'a> {
    pub key: &'a PresentityKey,
    /// The aliases of the user.
    pub addresses: &'a [PresentityKey],
}

/// Why a document is not stored.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum UnstorableDocument {
    #[error("{0:?} is not a document that a presentity has; use one of {names}", names = DocumentKind::public_names())]
    Unknown(String),
    #[error("the document has {size} bytes; the limit is {max}, so remove about {} % of its entries", 100 - max * 100 / size)]
    TooLarge { size: usize, max: usize },
    #[error("{0}")]
    Invalid(Reason),
}

impl UnstorableDocument {
    pub fn reason(self) -> Reason {
        match self {
            UnstorableDocument::Invalid(reason) => reason,
            plain => plain.to_string().into(),
        }
    }
}

const SMALL: usize = STORED_DOCUMENT_BYTES;
/// Room for 2,000 addresses with names.
const LIST: usize = resource_lists::MAX_BYTES;
/// Room for 2,000 rules, or for 2,000 contacts with what clients store about them.
const LARGE: usize = xcap::DOCUMENT_BYTES;

const fn public(kind: DocumentKind, name: &'static str, max_bytes: usize, check: Check) -> Row {
    Row { kind, name, max_bytes, shown_from_level: None, check: Some(check) }
}

const fn internal(kind: DocumentKind, name: &'static str) -> Row {
    Row { kind, name, max_bytes: SMALL, shown_from_level: None, check: None }
}

const fn shown_from(level: u32, row: Row) -> Row {
    Row { shown_from_level: Some(level), ..row }
}

/// In the order of [`DocumentKind`].
const ROWS: [Row; 17] = [
    shown_from(2, public(DocumentKind::Rules, "pres-rules", LARGE, checks::rules)),
    public(DocumentKind::List, "list", LIST, lists::check),
    public(DocumentKind::OwnLists, "own-lists", LIST, lists::check_own),
    // Rules may refer to these lists.
    shown_from(3, public(DocumentKind::ResourceLists, "resource-lists", LARGE, checks::resource_lists)),
    public(DocumentKind::RlsServices, "rls-services", LIST, checks::rls_services),
    shown_from(
        2,
        public(DocumentKind::PermanentStatus, "pidf-manipulation", SMALL, checks::permanent_status),
    ),
    shown_from(3, public(DocumentKind::CallRules, "call-rules", CallRules::MAX_BYTES, checks::call_rules)),
    public(DocumentKind::Calendar, "calendar", SMALL, checks::calendar),
    internal(DocumentKind::Connector, "connector"),
    internal(DocumentKind::Pbx, "pbx"),
    internal(DocumentKind::AddressOf, "address-of"),
    internal(DocumentKind::HistoryDeleted, "history-deleted"),
    internal(DocumentKind::EndedSessions, "ended-sessions"),
    internal(DocumentKind::Reported, "reported"),
    internal(DocumentKind::Parcel, "parcel"),
    internal(DocumentKind::BarredWatchers, "barred-watchers"),
    internal(DocumentKind::Message, "message:"),
];

const CONNECTOR_KEY: &str = "connector:";
const PBX_KEY: &str = "pbx:";

impl DocumentKind {
    /// The maximum size of any document.
    pub const MAX_BYTES: usize = LARGE;

    pub fn all() -> impl Iterator<Item = DocumentKind> {
        ROWS.iter().map(|row| row.kind)
    }

    /// Returns the kind of a stored document; `None` if a newer release has stored the document.
    pub fn of_stored(name: &str) -> Option<DocumentKind> {
        let is_message = name.starts_with(DocumentKind::Message.name());
        DocumentKind::all().find(|kind| kind.name() == name).or(is_message.then_some(DocumentKind::Message))
    }

    /// Returns the kind that a client names. Internal kinds are unknown to clients.
    pub fn of_public(name: &str) -> Result<DocumentKind, UnstorableDocument> {
        let kind = DocumentKind::of_stored(name).filter(|kind| kind.is_public());
        kind.ok_or_else(|| UnstorableDocument::Unknown(name.to_owned()))
    }

    /// Returns the kind of an XCAP usage; `None` for xcap-caps, which is not stored.
    pub fn of_usage(usage: Usage) -> Option<DocumentKind> {
        match usage {
            Usage::Capabilities => None,
            Usage::PresRules => Some(DocumentKind::Rules),
            Usage::ResourceLists => Some(DocumentKind::ResourceLists),
            Usage::RlsServices => Some(DocumentKind::RlsServices),
            Usage::PidfManipulation => Some(DocumentKind::PermanentStatus),
        }
    }

    pub const fn name(self) -> &'static str {
        self.row().name
    }

    pub const fn max_bytes(self) -> usize {
        self.row().max_bytes
    }

    /// Returns whether the user and the tokens for the user may read and write the document.
    pub fn is_public(self) -> bool {
        self.row().check.is_some()
    }

    /// Returns whether any group may store this document, and not only the group of its key.
    pub fn is_copied(self, key: &PresentityKey) -> bool {
        self == DocumentKind::AddressOf || key.is_domain() && self.is_public()
    }

    /// Returns whether all groups read this document, so that it belongs in the catalogue.
    pub fn is_catalogued(self, key: &PresentityKey) -> bool {
        matches!(self, DocumentKind::Connector | DocumentKind::Pbx | DocumentKind::BarredWatchers)
            || key.is_domain() && self.is_public()
    }

    /// Returns whether a change alters what watchers see, in a group of this level.
    pub fn is_shown_at(self, level: u32) -> bool {
        self.row().shown_from_level.is_some_and(|from| from <= level)
    }

    /// Checks the document of a client, and returns the form to store. An empty document removes the stored one.
    pub fn check(self, document: Bytes, owner: &DocumentSubject<'_>) -> Result<Bytes, UnstorableDocument> {
        let check = self.row().check.ok_or_else(|| UnstorableDocument::Unknown(self.name().to_owned()))?;
        let fitting = |document: Bytes| match document.len() {
            size if size > self.max_bytes() => {
                Err(UnstorableDocument::TooLarge { size, max: self.max_bytes() })
            }
            _ => Ok(document),
        };
        match document.is_empty() {
            true => Ok(document),
            // The form to store may be the longer one.
            false => fitting(check(fitting(document)?, owner).map_err(UnstorableDocument::Invalid)?),
        }
    }

    /// Returns a document of `domain` without the users who fulfil `is_erased`; `None` if it names none of them.
    pub fn without(
        self,
        document: &[u8],
        domain: &str,
        is_erased: impl Fn(&PresentityKey) -> bool,
    ) -> Option<Bytes> {
        let names = |uri: &str| lists::key(uri, domain).is_some_and(|key| is_erased(&key));
        match self {
            DocumentKind::Rules | DocumentKind::ResourceLists | DocumentKind::RlsServices => {
                xcap::without_users(document, &names).map(Bytes::from)
            }
            DocumentKind::List => lists::list_without(document, domain, names).map(Bytes::from),
            DocumentKind::OwnLists => lists::own_without(document, domain, names).map(Bytes::from),
            _ => None,
        }
    }

    const fn row(self) -> &'static Row {
        &ROWS[self as usize]
    }

    fn public_names() -> String {
        DocumentKind::all()
            .filter(|kind| kind.is_public())
            .map(DocumentKind::name)
            .collect::<Vec<_>>()
            .join(", ")
    }
}

impl DocumentSubject<'_> {
    fn all_addresses(&self) -> Vec<&str> {
        self.addresses.iter().chain([self.key]).map(PresentityKey::as_str).collect()
    }
}

/// Parses stored rules, with the members of the lists to which they refer. `resource_lists` is the document of the same user, or
/// empty. Returns `None` if one of the two cannot be read.
pub fn rules_with_lists(rules: &[u8], resource_lists: &[u8]) -> Option<Ruleset> {
    let mut rules = Ruleset::parse(rules).ok()?;
    let anchors: Vec<_> = rules.list_anchors().collect();
    if !anchors.is_empty() {
        let mut members = xcap::members_of(&anchors, resource_lists).ok()?.into_iter();
        rules.resolve_lists(|_| members.next().unwrap_or_default());
    }
    Some(rules)
}

/// Returns the name of the message that the request with this idempotency key brings.
pub fn message_name(idempotency_key: [u8; 16]) -> String {
    format!("{}{:032x}", DocumentKind::Message.name(), u128::from_be_bytes(idempotency_key))
}

/// Returns a [`DocumentKind::BarredWatchers`] with as many of these names as fit, one in each line.
pub fn barred_watchers<'a>(names: impl IntoIterator<Item = &'a str>) -> Bytes {
    let mut document = String::new();
    for name in names {
        if document.len() + name.len() < DocumentKind::BarredWatchers.max_bytes() {
            document.extend([name, "\n"]);
        }
    }
    document.into()
}

/// Returns whether a [`DocumentKind::BarredWatchers`] has this name.
pub fn is_barred_watcher(document: &[u8], name: &str) -> bool {
    !name.is_empty()
        && document.split(|byte| *byte == b'\n').any(|line| line.eq_ignore_ascii_case(name.as_bytes()))
}

/// Returns the key of the connector with this name. No address has the key, because the key has no domain.
pub fn connector_key(name: &str) -> PresentityKey {
    PresentityKey::restored(&format!("{CONNECTOR_KEY}{name}"))
}

/// Returns the name of the connector with this key.
pub fn connector_name(key: &PresentityKey) -> Option<&str> {
    key.as_str().strip_prefix(CONNECTOR_KEY)
}

/// Returns the key of the PBX of a domain. No address has the key, because the key has no `@`.
pub fn pbx_key(domain: &str) -> PresentityKey {
    PresentityKey::restored(&format!("{PBX_KEY}{domain}"))
}

/// Returns the domain of the PBX with this key.
pub fn pbx_domain(key: &PresentityKey) -> Option<&str> {
    key.as_str().strip_prefix(PBX_KEY)
}

#[cfg(test)]
mod tests {
    use super::*;

    pub fn check(kind: DocumentKind, document: &str) -> Result<Bytes, UnstorableDocument> {
        let [key, number] = ["alice@lab.test", "201@lab.test"].map(PresentityKey::restored);
        kind.check(document.to_owned().into(), &DocumentSubject { key: &key, addresses: &[number] })
    }

    #[test]
    fn each_kind_is_in_its_row_and_is_found_by_its_name() {
        for (row, kind) in DocumentKind::all().enumerate() {
            assert_eq!((kind as usize, DocumentKind::of_stored(kind.name())), (row, Some(kind)));
        }
        assert_eq!(DocumentKind::of_stored(&message_name([7; 16])), Some(DocumentKind::Message));
    }

    #[test]
    fn a_client_neither_names_nor_removes_an_internal_document() {
        for kind in DocumentKind::all().filter(|kind| !kind.is_public()) {
            assert!(DocumentKind::of_public(kind.name()).is_err() && check(kind, "").is_err(), "{kind:?}");
        }
    }

    #[test]
    fn a_document_that_xcap_refuses_is_refused_at_every_door() {
        let lists = |inner| {
            format!("<resource-lists xmlns='urn:ietf:params:xml:ns:resource-lists'>{inner}</resource-lists>")
        };
        let rules = |condition: String| {
            format!(
                "<ruleset xmlns='urn:ietf:params:xml:ns:common-policy' xmlns:o='urn:oma:xml:xdm:common-policy'>\
                 <rule id='a'><conditions>{condition}</conditions></rule></ruleset>"
            )
        };
        let list_of = |user| {
            let anchor =
                format!("http://x/resource-lists/users/sip:{user}@lab.test/index/~~/resource-lists/list");
            rules(format!("<o:external-list><o:entry anc='{anchor}'/></o:external-list>"))
        };

        for (kind, document, is_accepted) in [
            (DocumentKind::ResourceLists, lists("<list/>"), true),
            (DocumentKind::ResourceLists, lists("<list><entry/></list>"), false),
            (DocumentKind::RlsServices, lists(""), false),
            (DocumentKind::Rules, list_of("201"), true),
            (DocumentKind::Rules, list_of("bob"), false),
            (DocumentKind::Rules, rules("<o:media-list/>".into()), false),
        ] {
            assert_eq!(check(kind, &document).is_ok(), is_accepted, "{document}");
        }
    }

    #[test]
    fn only_a_domain_has_a_rule_about_own_calls() {
        let rules = "<ruleset xmlns='urn:ietf:params:xml:ns:common-policy'><rule id='a'>\
                     <conditions><own-calls xmlns='urn:vedette:policy'/></conditions></rule></ruleset>";
        let domain = DocumentSubject { key: &PresentityKey::of_domain("lab.test"), addresses: &[] };

        assert!(DocumentKind::Rules.check(rules.into(), &domain).is_ok());
        assert!(check(DocumentKind::Rules, rules).unwrap_err().to_string().contains("to the domain"));
    }

    #[test]
    fn a_forward_to_any_address_of_the_owner_is_refused() {
        let forward = |to| {
            check(DocumentKind::CallRules, &format!(r#"{{"forward":{{"default":{{"always":"{to}"}}}}}}"#))
        };

        assert!(forward("202").is_ok());
        for own in ["sip:alice@lab.test", "201"] {
            assert!(forward(own).unwrap_err().to_string().contains("the call would come back"), "{own}");
        }
    }

    #[test]
    fn call_rules_are_stored_as_they_were_understood() {
        let stored = check(DocumentKind::CallRules, r#"{"ring_through": "100, +43*"}"#);

        assert_eq!(stored.unwrap(), r#"{"ring_through":["100","_+43!"]}"#);
    }
}
