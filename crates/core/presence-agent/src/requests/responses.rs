//! Final responses. Only this file maps refusals to SIP status codes.

use std::fmt::Write;

use bytes::Bytes;
use placement::BadAddress;
use presence::registration::{Binding, RegisterRefused};
use presence::time::Timestamp;
use sip::control::{StoredBinding, Unvouched};
use sip::{Fault, Message, Name, ResponseWriter, Uri};

use crate::environment::Environment;
use crate::requests::common::extensions;
use crate::shard::{Bound, CommandRefusal};

/// Retry-After in seconds for a request refused by a limit of this node.
const RETRY_AFTER: u32 = 2;
/// Retry-After in seconds while memory or disk is short.
const RETRY_AFTER_SHORTAGE: u32 = 30;
/// Retry-After in seconds for an account that has reached one of its limits.
const RETRY_AFTER_LIMIT: u32 = 300;
/// Retry-After in seconds while a tenant is suspended.
const RETRY_AFTER_SUSPENSION: u32 = 60;
/// Retry-After in seconds for a phone without a vouch.
const RETRY_AFTER_UNVOUCHED: u32 = 30;

/// Why a request is refused.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Refusal {
    Fault(Fault),
    /// Missing or outdated credentials; the values of WWW-Authenticate.
    Challenge(Vec<String>),
    Forbidden(&'static str),
    WrongCredentials,
    /// The sender's PBX vouches for phones, but not for this flow. Never answered 403, after which desk phones give up.
    Unvouched(Unvouched),
    /// The PBX vouches for the flow, but its user is no person here, because the tenant has reached its limit of people.
    PeopleLimit(Unvouched),
    /// The tenant of the sender or of the presentity is suspended. Not 403, so that phones return by themselves when it is resumed.
    Suspended,
    /// Denied by billing.
    Denied {
        status: u16,
        reason: String,
    },
    UnknownPresentity,
    /// A call that is no feature code, while calls between phones are off; the text is the remedy.
    NoCalls(&'static str),
    /// The URI is not a valid presentity address.
    BadAddress(BadAddress),
    UnknownMethod,
    UnknownExtension(String),
    /// The client must support this extension.
    NeedsExtension(&'static str),
    UnknownEvent,
    NoContact,
    TooBrief {
        min: u32,
    },
    NotAcceptable(&'static str),
    UnsupportedBody(&'static str),
    UnsupportedEncoding,
    BadBody(String),
    /// A document too deeply nested or with too many elements.
    IntricateBody(String),
    BodyTooLarge,
    /// A list in a SUBSCRIBE has too many entries.
    ListTooLong {
        count: usize,
        max: usize,
    },
    UnknownDialog,
    UnknownTransaction,
    /// A limit of one account or address. Never answered 503: a proxy would treat the whole server as overloaded.
    TooMuch {
        bound: Bound,
        after: u32,
    },
    /// A feature code with an unknown digit.
    NoSuchDigit,
    Command(CommandRefusal),
    /// Certainly not stored; the client may try again.
    Unavailable,
    /// As `Unavailable`, because a limit of this manager is reached.
    Full(Bound),
    /// As `Unavailable`, because the queue to billing or to the log is full. The text is its setting.
    QueueFull(&'static str),
    /// This manager has too little memory or disk for new state.
    Short(Bound),
    /// The dispatcher signed its flow with a secret that this manager does not accept. NOTIFYs would not reach the
    /// watcher.
    UnknownSecret,
    /// The response to an OPTIONS of a dispatcher while this manager does not serve.
    NotServing(&'static str),
}

/// The reason phrase of [`Refusal::PeopleLimit`].
pub const PEOPLE_LIMIT_REASON: &str = "Limit Of People Reached";

impl Refusal {
    /// A 400 with this reason phrase.
    pub const fn bad(reason: &'static str) -> Refusal {
        Refusal::Fault(Fault::bad(reason))
    }

    /// Returns the SIP status, and a reason phrase where the standard one is not specific enough.
    pub fn status(&self) -> (u16, Option<&str>) {
        match self {
            Refusal::Fault(fault) => (fault.status, Some(fault.reason)),
            Refusal::Challenge(_) => (401, None),
            Refusal::Forbidden(reason) => (403, Some(reason)),
            // The same as for an unknown account, so without a reason.
            Refusal::WrongCredentials => (403, None),
            Refusal::Unvouched(_) => (480, Some("Phone Is Not Registered")),
            Refusal::PeopleLimit(_) => (480, Some(PEOPLE_LIMIT_REASON)),
            Refusal::Suspended => (480, Some("Service Suspended")),
            Refusal::Denied { status, reason } => {
                (*status, Some(reason.as_str()).filter(|reason| !reason.is_empty()))
            }
            Refusal::UnknownPresentity | Refusal::BadAddress(_) => (404, None),
            Refusal::NoCalls(_) => (404, Some("Calls Are Not Served Here")),
            Refusal::UnknownMethod => (405, None),
            Refusal::UnknownExtension(_) => (420, None),
            Refusal::NeedsExtension(_) => (421, None),
            Refusal::UnknownEvent => (489, None),
            Refusal::NoContact => (400, Some("Missing Contact")),
            Refusal::TooBrief { .. } => (423, None),
            Refusal::NotAcceptable(_) => (406, None),
            Refusal::UnsupportedBody(_) | Refusal::UnsupportedEncoding => (415, None),
            Refusal::BadBody(_) | Refusal::IntricateBody(_) => (400, Some("Bad Body")),
            Refusal::BodyTooLarge => (413, None),
            Refusal::ListTooLong { .. } => (413, Some("Too Many List Entries")),
            Refusal::UnknownDialog => (481, Some("Subscription Does Not Exist")),
            Refusal::UnknownTransaction => (481, None),
            Refusal::TooMuch { bound: Bound::SubscriptionsPerSource, .. } => {
                (480, Some("Too Many Subscriptions From This Address"))
            }
            Refusal::TooMuch { bound: Bound::WrongPasswords, .. } => (480, Some("Too Many Wrong Passwords")),
            Refusal::TooMuch { .. } => (480, Some("Too Many Requests Of This Account")),
            Refusal::NoSuchDigit => (484, Some("No Such Status Digit")),
            Refusal::Command(refusal) => refusal_status(refusal),
            Refusal::Unavailable | Refusal::Full(_) | Refusal::QueueFull(_) => (503, None),
            Refusal::Short(Bound::Disk) => (503, Some("Manager Is Short Of Disk Space")),
            Refusal::Short(_) => (503, Some("Manager Is Short Of Memory")),
            Refusal::UnknownSecret => (503, Some("Dispatcher Has Another Secret")),
            Refusal::NotServing(reason) => (503, Some(reason)),
        }
    }

    /// Returns whether another copy of the request could be accepted a moment later.
    pub fn is_momentary(&self) -> bool {
        matches!(self, Refusal::Unavailable | Refusal::Full(_) | Refusal::QueueFull(_))
    }

    /// Returns the setting whose limit has caused the refusal.
    fn setting(&self) -> Option<&'static str> {
        let bound = match self {
            Refusal::TooMuch { bound, .. } | Refusal::Full(bound) | Refusal::Short(bound) => bound,
            Refusal::QueueFull(setting) => return Some(setting),
            Refusal::Command(CommandRefusal::QuotaUsedUp(_)) => {
                return Some("the account's max_subscriptions, or limits.subscriptions_per_account");
            }
            _ => return None,
        };
        match bound {
            Bound::Calls => Some("limits.calls"),
            Bound::Disk => Some("limits.free_disk_percent"),
            Bound::Memory => Some("limits.memory_percent"),
            Bound::Pending => Some("limits.pending"),
            Bound::RequestsPerAccount => Some("limits.account_requests_per_second"),
            Bound::ServerTransactions => Some("limits.server_transactions"),
            Bound::SubscriptionsPerSource => Some("limits.subscriptions_per_source"),
            Bound::WrongPasswords => Some("limits.wrong_passwords"),
            _ => None,
        }
    }

    /// Describes the refusal for the log, without the nonces of a challenge.
    pub fn cause(&self) -> String {
        match self {
            Refusal::Challenge(_) => "the request has no valid credentials".to_owned(),
            Refusal::Command(refusal) => refusal.to_string(),
            refusal => format!("{refusal:?}"),
        }
    }
}

pub(crate) fn refusal_status(refusal: &CommandRefusal) -> (u16, Option<&'static str>) {
    match refusal {
        CommandRefusal::TagUnmatched(_) => (412, None),
        CommandRefusal::UnknownSubscription => (481, Some("Subscription Does Not Exist")),
        // RFC 3261 section 12.2.2 for a dialog; section 10.3 step 7 also allows 500.
        CommandRefusal::OutOfOrder | CommandRefusal::Register(RegisterRefused::OutOfOrder) => {
            (500, Some("CSeq Out Of Order"))
        }
        // A limit of one account is never answered 503, because a proxy would treat the whole server as overloaded,
        // nor 403, which phones show as a wrong password.
        CommandRefusal::Register(RegisterRefused::TooMany) => (480, Some("Too Many Contacts")),
        CommandRefusal::TooMany(_, Bound::Publications) => (480, Some("Too Many Publications")),
        CommandRefusal::TooMany(_, Bound::Sources) => (480, Some("Too Many Sources")),
        CommandRefusal::TooMany(_, Bound::Messages) => (480, Some("Too Many Messages")),
        CommandRefusal::TooMany(..) => (480, Some("Too Many Watchers")),
        CommandRefusal::QuotaUsedUp(_) => (480, Some("Too Many Subscriptions Of This Account")),
        // Only programs change documents.
        CommandRefusal::DocumentChanged => (500, None),
        CommandRefusal::CallEnded => (481, Some("Call Has Ended")),
        CommandRefusal::OutdatedId
        | CommandRefusal::Late
        | CommandRefusal::Moved
        | CommandRefusal::Frozen
        | CommandRefusal::Erased => (503, None),
        CommandRefusal::Malformed(_) | CommandRefusal::Catalogue(_) => (400, None),
    }
}

/// Returns the 503 for a request that has reached no agent. Its dispatcher tries another manager.
pub fn unavailable(request: &Message) -> Bytes {
    refused(request, "unserved", &Refusal::Unavailable)
}

pub(crate) fn refused(request: &Message, to_tag: &str, refusal: &Refusal) -> Bytes {
    let (status, reason) = refusal.status();
    let mut response = ResponseWriter::new(request, status).to_tag(to_tag);
    if let Some(reason) = reason {
        response = response.reason(reason);
    }
    if let Some(setting) = refusal.setting() {
        response = response.header("Warning", warning(&format!("a limit is reached: {setting}")));
    }
    let response = match refusal {
        Refusal::Challenge(challenges) => {
            challenges.iter().fold(response, |response, value| response.header("WWW-Authenticate", value))
        }
        Refusal::UnknownMethod => response.header("Allow", presence::package::ALLOW),
        Refusal::UnknownExtension(names) => response.header("Unsupported", names),
        Refusal::NeedsExtension(name) => response.header("Require", name),
        Refusal::UnknownEvent => response.header("Allow-Events", presence::package::allow_events()),
        Refusal::TooBrief { min } => response.header("Min-Expires", min),
        Refusal::NotAcceptable(accept) | Refusal::UnsupportedBody(accept) => {
            response.header("Accept", accept)
        }
        Refusal::UnsupportedEncoding => response.header("Accept-Encoding", "identity"),
        Refusal::BadBody(why) | Refusal::IntricateBody(why) => response.header("Warning", warning(why)),
        Refusal::ListTooLong { count, max } => {
            let why =
                format!("the list has {count} entries; this server accepts {max} (limits.list_entries)");
            response.header("Warning", warning(&why))
        }
        Refusal::NoCalls(why) => response.header("Warning", warning(why)),
        Refusal::BadAddress(bad) => response.header("Warning", warning(&bad.to_string())),
        Refusal::Unavailable
        | Refusal::Full(_)
        | Refusal::QueueFull(_)
        | Refusal::UnknownSecret
        | Refusal::NotServing(_) => response.header("Retry-After", RETRY_AFTER),
        Refusal::Command(
            CommandRefusal::TooMany(..)
            | CommandRefusal::QuotaUsedUp(_)
            | CommandRefusal::Register(RegisterRefused::TooMany),
        ) => response.header("Retry-After", RETRY_AFTER_LIMIT),
        Refusal::Suspended => response.header("Retry-After", RETRY_AFTER_SUSPENSION),
        Refusal::Unvouched(next) | Refusal::PeopleLimit(next) => {
            response.header("Retry-After", RETRY_AFTER_UNVOUCHED).header(Unvouched::HEADER, next.name())
        }
        Refusal::Short(_) => response.header("Retry-After", RETRY_AFTER_SHORTAGE),
        Refusal::TooMuch { after, .. } => response.header("Retry-After", after),
        _ => response,
    };
    response.finish()
}

/// Answers a dispatcher's report of a binding.
pub(crate) fn reported(report: &Message, to_tag: &str, bindings: &[StoredBinding]) -> Bytes {
    let response = ResponseWriter::new(report, 200).to_tag(to_tag);
    bindings
        .iter()
        .fold(response, |response, binding| response.header(StoredBinding::HEADER, binding))
        .finish()
}

/// Has both Expires and SIP-ETag (RFC 3903 section 6 step 7).
pub(crate) fn published(request: &Message, to_tag: &str, tag: &str, expires: u32) -> Bytes {
    ResponseWriter::new(request, 200)
        .to_tag(to_tag)
        .header("Expires", expires)
        .header("SIP-ETag", tag)
        .finish()
}

/// Always 200, never 202 (RFC 6665 section 4.2.1.1), or 204 if no NOTIFY follows (RFC 5839 section 6.3). Record-Route is
/// copied because a dialog is created or refreshed.
pub(crate) fn subscribed(
    request: &Message,
    to_tag: &str,
    contact: &str,
    expires: u32,
    is_list: bool,
    is_informed: bool,
) -> Bytes {
    let response = ResponseWriter::new(request, if is_informed { 204 } else { 200 }).to_tag(to_tag);
    // RFC 4662 section 4.3.
    let response = if is_list { response.header("Require", "eventlist") } else { response };
    response
        .copy(Name::RecordRoute)
        .header("Contact", format_args!("<{contact}>"))
        .header("Expires", expires)
        .header("Allow-Events", presence::package::allow_events())
        .finish()
}

/// Lists all current bindings (RFC 3261 section 10.3 step 8).
pub(crate) fn registered<'a>(
    request: &Message,
    to_tag: &str,
    bindings: impl Iterator<Item = &'a Binding>,
    gruu: Option<&str>,
    now: Timestamp,
    unix: u64,
) -> Bytes {
    let mut response = ResponseWriter::new(request, 200).to_tag(to_tag);
    // Phones without a clock use it to set theirs.
    if let Some(date) = date(unix) {
        response = response.header("Date", date);
    }
    // RFC 3327 section 5.3. The first value is the inner address of the dispatcher, which phones do not see.
    for proxy in request.values(sip::Name::Path).skip(1) {
        response = response.header("Path", String::from_utf8_lossy(proxy));
    }
    for binding in bindings.filter(|binding| now < binding.expires_at) {
        response = response.header("Contact", contact(binding, gruu, now));
    }
    response.finish()
}

/// A response without further headers.
pub(crate) fn plain(request: &Message, to_tag: &str, status: u16) -> Bytes {
    ResponseWriter::new(request, status).to_tag(to_tag).finish()
}

/// The 200 to an INVITE (RFC 3261 section 13.3.1.4).
pub(crate) fn accepted_call(request: &Message, to_tag: &str, contact: &str, session: &str) -> Bytes {
    ResponseWriter::new(request, 200)
        .to_tag(to_tag)
        .copy(Name::RecordRoute)
        .header("Contact", format_args!("<{contact}>"))
        .header("Allow", presence::package::ALLOW)
        .body("application/sdp", session.as_bytes())
        .finish()
}

/// The format of RFC 3261 section 20.17, always GMT.
pub(crate) fn date(unix: u64) -> Option<impl std::fmt::Display> {
    let at = jiff::Timestamp::from_second(i64::try_from(unix).ok()?).ok()?;
    Some(at.strftime("%a, %d %b %Y %H:%M:%S GMT").to_string())
}

/// Formats a binding as a Contact. `gruu` is the address-of-record if the phone supports GRUUs (RFC 5627).
fn contact(binding: &Binding, gruu: Option<&str>, now: Timestamp) -> String {
    let mut value = format!("<{}>;expires={}", binding.contact, binding.expires_at.seconds_after(now));
    if binding.q != 1000 {
        let _ = write!(value, ";q={}.{:03}", binding.q / 1000, binding.q % 1000);
    }
    if !binding.instance.is_empty() {
        if let Some(aor) = gruu {
            let urn = binding.instance.trim_start_matches('<').trim_end_matches('>');
            let _ = write!(value, ";pub-gruu=\"{aor};gr={urn}\"");
        }
        let _ = write!(value, ";+sip.instance=\"{}\"", binding.instance);
    }
    if binding.reg_id != 0 {
        let _ = write!(value, ";reg-id={}", binding.reg_id);
    }
    value
}

/// Formats a Warning with code 399 (RFC 3261 section 20.43).
fn warning(why: &str) -> String {
    let text: String =
        why.chars().map(|c| if c == '"' || c == '\\' || c.is_control() { '\'' } else { c }).collect();
    format!("399 vedette \"{text}\"")
}

/// Responds to OPTIONS (RFC 3261 section 11) with the capabilities of this server, or refuses it while the server
/// does not serve. Dispatchers, and load balancers in their place, send OPTIONS four times per second; a refusal
/// takes this manager out of use.
///
/// `obstacle` is why this server does not serve, if so. Dispatchers log it. `limits_wrong_passwords` is the cluster's default for
/// that setting of the dispatcher.
pub(crate) fn answer_options(
    request: &Message,
    to_tag: &str,
    env: &Environment,
    obstacle: Option<&'static str>,
    leads: bool,
    limits_wrong_passwords: bool,
) -> Bytes {
    if let Some(reason) = obstacle {
        return refused(request, to_tag, &Refusal::NotServing(reason));
    }
    if is_for_another_domain(request, env) {
        return refused(request, to_tag, &Refusal::UnknownPresentity);
    }
    if let Err(refusal) = extensions(request, &[]) {
        return refused(request, to_tag, &refusal);
    }
    let response = ResponseWriter::new(request, 200).to_tag(to_tag);
    let response = if leads { response.header(sip::LEADS, "all") } else { response };
    let response = if limits_wrong_passwords {
        response.header(sip::control::LIMITS_WRONG_PASSWORDS, "yes")
    } else {
        response
    };
    response
        .header("Allow", presence::package::ALLOW)
        .header("Allow-Events", presence::package::allow_events())
        .header("Accept", presence::package::accept())
        .header("Supported", "gruu")
        .finish()
}

/// Returns whether an OPTIONS is about a user of another domain. Without a user, or with an IP address, it is about
/// this server (RFC 3261 section 11.2).
fn is_for_another_domain(request: &Message, env: &Environment) -> bool {
    Uri::parse(request.request_uri())
        .is_ok_and(|uri| uri.user.is_some() && uri.socket_addr().is_none() && !env.serves(uri.host))
}
