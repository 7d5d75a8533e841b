//! The list of private things, with their markers and with the readers who have the right to each of them.
//!
//! The rights are those of docs/policy.md, docs/api.md, docs/pages.md, docs/calls.md, docs/connectors.md, docs/pbx.md and
//! docs/people.md. Change a row only together with the document that grants the right.

use Thing::*;
use document_kinds::DocumentKind;

use crate::readers::Reader::{self, *};
use crate::readers::SEE_COLLEAGUES;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Thing {
    Availability,
    Status,
    /// The pause of an agent in a queue.
    Agent,
    Note,
    Location,
    OtherParty,
    /// The Call-ID of an answered call, while a rule of the domain shows all users their own calls.
    CallId,
    /// The direction and the state of a call.
    CallValue,
    /// The other party in the value of a call, while the tenant hides other parties.
    HiddenPartyValue,
    /// The other party of a later call, when the tenant shows other parties; anywhere, and in the value of the call.
    ShownParty,
    ShownPartyValue,
    /// The other party as a PBX reports it to `/call_state.htm`.
    ReportedNumber,
    Mailbox,
    ForwardTarget,
    Rules,
    DomainRules,
    Contacts,
    ListMembers,
    MeetingTitle,
    PrivateMeeting,
    CalendarUrl,
    History,
    KeptMessage,
    Watchers,
    ConnectorName,
    ConnectorUrl,
    ConnectorHeader,
    PbxSettings,
    PbxPasswords,
    Name,
    MailAddress,
    TokenName,
    TenantOptions,
    AuditLog,
    Secrets,
}

pub type Readers = &'static [&'static [Reader]];

pub struct Row {
    pub thing: Thing,
    /// In lower case. A marker that does not begin with [`PREFIX`] is a word of the product or a number.
    pub markers: &'static [&'static str],
    /// Each of these readers gets the thing through some door.
    pub sees: Readers,
    /// These readers have the right too, but no door has to show them the thing.
    pub may_see: Readers,
}

pub const PREFIX: &str = "marker-";

/// The owner, and the tokens and people that cover the owner.
pub const KEEPERS: &[Reader] = &[Owner, OwnersToken, TenantsToken, Administrator, Operator];
/// The tokens and people that cover the owner's domain.
pub const ADMINS: &[Reader] = &[TenantsToken, Administrator, Operator];
/// The users whom the rules show everything.
pub const FRIENDS: &[Reader] = &[Colleague, Family, Receptionist, Administrator];
/// The tokens that get the view of a colleague whom no rule names. The owner's account approves each watcher, so they get no state.
pub const VIEWERS: &[Reader] = &[ReceptionToken, ScreenToken];
/// The readers that set the statuses of others, and nothing else.
pub const RECEPTION: &[Reader] = &[Receptionist, ReceptionToken];
/// The other users of the owner's tenant.
pub const RESTRICTED: &[Reader] =
    &[AvailabilityOnly, PolitelyBlocked, Blocked, BlockedByNumber, WaitsForOwner, WaitsForBilling];
/// The readers that belong to the owner's tenant, or did at first.
pub const TENANT: Readers =
    &[KEEPERS, FRIENDS, VIEWERS, RESTRICTED, SEE_COLLEAGUES, &[Removed, RevokedToken]];
/// The programs that read what a watcher without a rule sees.
const FOLLOWERS: &[Reader] = &[LocalProgram, TenantsWebhook, ColleaguesToken];

const fn row(thing: Thing, markers: &'static [&'static str], sees: Readers, may_see: Readers) -> Row {
    Row { thing, markers, sees, may_see }
}

const OPEN: &[&str] = &["<basic>open<", "\"basic\":\"open\"", "basic: \"open\"", "status=\"open\""];
const BUSY: &[&str] = &[
    "on-the-phone",
    "on the phone",
    "donotdisturb",
    "do not disturb",
    "<state>confirmed<",
    "marker-activity",
];

/// Every reader who is not in a row must not receive its markers. The backup is the one exception; see [`is_in_backup`].
#[rustfmt::skip]
pub const RIGHTS: &[Row] = &[
    //  thing            markers                                      sees                                                  may see
    row(Availability,    OPEN,                                        &[KEEPERS, FRIENDS, FOLLOWERS, &[AvailabilityOnly, AvailabilityToken]],  &[]),
    row(Status,          BUSY,                                        &[KEEPERS, FRIENDS, FOLLOWERS],                       &[]),
    row(Agent,           &["marker-pause"],                           &[KEEPERS, FRIENDS, &[LocalProgram, ColleaguesToken]], &[&[TenantsWebhook]]),
    // The note is the reason with which a call is refused.
    row(Note,            &["marker-note", "marker-phone-note", "marker-permanent"], &[KEEPERS, FRIENDS, FOLLOWERS], &[&[PbxToken]]),
    row(MeetingTitle,    &["marker-meeting"],                         &[KEEPERS, &[LocalProgram]],                          &[FRIENDS, FOLLOWERS]),
    row(PrivateMeeting,  &["marker-private-meeting"],                 &[],                                                  &[KEEPERS]),
    row(Location,        &["marker-location"],                        &[&[Owner, OwnersToken, Family]],                     &[]),
    row(OtherParty,      &["marker-party"],                           &[&[Owner]],                                          &[KEEPERS]),
    row(CallId,          &["marker-call-id"],                         &[&[Owner]],                                          &[&[OwnersToken]]),
    row(CallValue,       &["\"state\":\"talking\"", "state: \"talking\""], &[KEEPERS, FOLLOWERS],                           &[FRIENDS]),
    row(HiddenPartyValue, &["\"number\":\"marker-party", "number: \"marker-party"], &[],                                    &[]),
    // `/v1/explain` shows the keepers the owner's own lamp.
    row(ShownParty,      &["marker-caller"],                          &[&[Owner, OwnersToken, Receptionist]],               &[KEEPERS]),
    row(ShownPartyValue, &["\"number\":\"marker-caller", "number: \"marker-caller"], &[&[Owner, OwnersToken]],              &[&[Receptionist]]),
    row(ReportedNumber,  &["4930555012345"],                          &[],                                                  &[KEEPERS]),
    row(Mailbox,         &["1815162342"],                             &[&[Owner]],                                          &[KEEPERS]),
    // The export of a person has the texts.
    row(KeptMessage,     &["marker-message"],                         &[KEEPERS],                                           &[]),
    row(History,         &["marker-history"],                         &[KEEPERS, &[LocalProgram]],                          &[]),
    row(Watchers,        &["marker-watcher"],                         &[KEEPERS, &[LocalProgram]],                          &[]),
    row(ForwardTarget,   &["marker-forward"],                         &[KEEPERS, &[PbxToken]],                              &[]),
    row(Rules,           &["marker-rule", "marker-enemy"],            &[KEEPERS],                                           &[]),
    row(Contacts,        &["marker-contact", "marker-own-list"],      &[KEEPERS],                                           &[]),
    row(CalendarUrl,     &["marker-calendar"],                        &[KEEPERS],                                           &[]),
    // A stored list is for all users of its domain, because billing gives no tenant to its address.
    row(ListMembers,     &["marker-member"],                          &[KEEPERS, FRIENDS, RESTRICTED, SEE_COLLEAGUES],      &[VIEWERS, &[OtherTenantInDomain]]),
    row(DomainRules,     &["marker-domain-rule"],                     &[ADMINS],                                            &[]),
    row(ConnectorName,   &["marker-connector"],                       &[ADMINS],                                            &[&[Log]]),
    row(ConnectorUrl,    &["marker-url"],                             &[ADMINS, &[TenantsWebhook]],                         &[]),
    row(ConnectorHeader, &["marker-header"],                          &[&[TenantsWebhook]],                                 &[]),
    row(PbxSettings,     &["marker-pbx-host"],                        &[ADMINS],                                            &[]),
    row(PbxPasswords,    &["marker-pbx-password", "marker-ami-password"], &[],                                              &[]),
    // The rules of a person hide the state, not the name.
    row(Name,            &["marker-name"],                            &[KEEPERS, FRIENDS, VIEWERS, SEE_COLLEAGUES],         &[RESTRICTED, &[TenantsWebhook, ScimToken]]),
    row(MailAddress,     &["marker-mail"],                            &[KEEPERS, &[ScimToken]],                             &[]),
    row(TokenName,       &["marker-lobby"],                           &[ADMINS],                                            &[]),
    row(TenantOptions,   &["marker-forbidden"],                       &[ADMINS],                                            &[]),
    row(AuditLog,        &["marker-revoked"],                         &[ADMINS],                                            &[]),
    row(Secrets,         &["marker-password", "marker-token", "vdt_", "$argon2", "bwfya2vylxnly3jldc1vzi1hlxdlymhvb2sh"], &[],                 &[]),
];

/// The secret of the webhook: "marker-secret-of-a-webhook!" in Base64.
pub const WEBHOOK_SECRET: &str = "whsec_bWFya2VyLXNlY3JldC1vZi1hLXdlYmhvb2sh";

/// Returns whether the operator's backup may contain a marker: it has all stored state, but no password of a user and no token.
pub fn is_in_backup(marker: &str) -> bool {
    !["marker-password", "marker-token", "vdt_"].contains(&marker)
}

/// Each kind of stored document, with the thing that stands for it.
pub const FACTS: &[(DocumentKind, Result<Thing, &str>)] = &[
    (DocumentKind::Rules, Ok(Rules)),
    (DocumentKind::List, Ok(ListMembers)),
    (DocumentKind::OwnLists, Ok(Contacts)),
    (DocumentKind::ResourceLists, Ok(Contacts)),
    (DocumentKind::RlsServices, Ok(Contacts)),
    (DocumentKind::PermanentStatus, Ok(Note)),
    (DocumentKind::CallRules, Ok(ForwardTarget)),
    (DocumentKind::Calendar, Ok(CalendarUrl)),
    (DocumentKind::Connector, Ok(ConnectorUrl)),
    (DocumentKind::Pbx, Ok(PbxSettings)),
    (DocumentKind::Message, Ok(KeptMessage)),
    (DocumentKind::AddressOf, Err("has only a main address, which every watcher gets")),
    (DocumentKind::HistoryDeleted, Err("has no content of a user")),
    (DocumentKind::EndedSessions, Err("has random ids of sessions that have ended")),
    (
        DocumentKind::BarredWatchers,
        Err("has names from the settings of a PBX, and no door reads internal documents"),
    ),
    (DocumentKind::Reported, Err("has no content of a user")),
    (DocumentKind::Parcel, Err("exists only during a renumbering, and no door reads internal documents")),
];

pub fn includes(readers: Readers, reader: Reader) -> bool {
    readers.iter().any(|group| group.contains(&reader))
}

impl Row {
    pub fn permits(&self, reader: Reader) -> bool {
        includes(self.sees, reader) || includes(self.may_see, reader)
    }
}

/// Removes the names of statuses from a text that is the same at every server, such as the description of the API.
pub fn without_words(text: &str) -> String {
    let words = OPEN.iter().chain(BUSY).filter(|marker| !marker.starts_with(PREFIX));
    words.fold(text.to_ascii_lowercase(), |text, word| text.replace(word, ""))
}
