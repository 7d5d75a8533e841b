//! Checks what callers send, with a suggestion for each mistake.

use std::borrow::Cow;

use notation::{BadInput, ListedParty, Party};
use placement::PresentityKey;
use presence::compositor::SourceOrigin;
use presence::status::{MAX_EXPIRES, MAX_NOTE, MAX_SOURCE, is_listed_name, is_source_name};
use proto::v1;

use crate::error::{ApiError, ApiResult};

/// The longest search, in bytes.
const MAX_SEARCH: usize = 256;

/// Other contacts in one source.
const MAX_CONTACTS: usize = 8;
/// Presentities that one stream follows.
const MAX_FOLLOWED: usize = 32;

/// What PBXs and carriers send for a caller without a number.
const UNKNOWN_CALLERS: [&str; 6] =
    ["anonymous", "unknown", "unavailable", "restricted", "private", "withheld"];

impl From<BadInput> for ApiError {
    fn from(bad: BadInput) -> ApiError {
        ApiError::bad_request(bad.fault(), bad.remedy)
    }
}

/// Parses an address with or without a scheme. `domain` is used in the suggestion if the domain is missing.
pub fn presentity(text: &str, domain: &str) -> ApiResult<PresentityKey> {
    if text.trim().starts_with("*@") {
        return Err(ApiError::bad_request(
            reasons::whole_domain().about(&format_args!("{text:?}")),
            reasons::one_address(&format_args!("alice@{domain}")),
        ));
    }
    PresentityKey::read(text).map_err(|bad| {
        let bad = bad.in_domain(domain);
        ApiError::bad_request(bad.fault(), bad.remedy())
    })
}

/// Restores the `+` of a telephone number, which a query decodes to a space: programs forget to escape it, and no
/// user begins with a space.
pub fn with_plus(text: &str) -> Cow<'_, str> {
    let begins_number = |(at, _): &(usize, &str)| {
        let (before, after) = (&text[..*at], &text[at + 1..]);
        (before.is_empty() || before.ends_with(':')) && after.starts_with(|next: char| next.is_ascii_digit())
    };
    match text.match_indices(' ').find(begins_number) {
        Some((at, _)) => format!("{}+{}", &text[..at], &text[at + 1..]).into(),
        None => text.into(),
    }
}

/// Returns the caller of a call. A name without a domain is a user of `domain`, unless it is a word for an unknown caller.
pub fn calling_party(text: String, domain: &str) -> String {
    let is_user = |name: &str| {
        name == text.trim()
            && !name.contains(' ')
            && !UNKNOWN_CALLERS.iter().any(|word| name.eq_ignore_ascii_case(word))
    };
    match notation::parties(&text).as_deref() {
        Ok([ListedParty { party: Party::Name(name), .. }]) if is_user(name) => {
            PresentityKey::read(&format!("{name}@{domain}")).map_or(text, |user| user.uri())
        }
        _ => text,
    }
}

/// Checks the name of a source that is to be removed, which may be that of a phone's publications.
pub fn check_source(source: &str) -> ApiResult<()> {
    if !is_listed_name(source) {
        let hint = format!("use a name of 1 to {MAX_SOURCE} bytes such as portal or calendar");
        return Err(ApiError::bad_request("the name of the source is invalid", hint));
    }
    Ok(())
}

/// Checks the lifetime of a source. With a Unix time instead, the source would live for decades.
pub fn lifetime(expires: u64) -> ApiResult<u32> {
    let seconds = u32::try_from(expires).ok().filter(|seconds| *seconds <= MAX_EXPIRES);
    seconds.ok_or_else(|| {
        let hint = "write the seconds from now until the source expires, not a Unix time; 0 keeps it until it is removed";
        ApiError::bad_request(format!("`expires` is {expires} seconds, which is more than a year"), hint)
    })
}

pub fn check_publication(request: &v1::PublishRequest) -> ApiResult<()> {
    // Such a source would count as the report of the PBX, and the leader would then remove it without a word.
    let is_of_pbx = SourceOrigin::of_source(&request.source) == SourceOrigin::Pbx;
    if is_of_pbx || is_listed_name(&request.source) && !is_source_name(&request.source) {
        let hint = "names that begin with \"phone \", vedette-pbx or vedette-ami are those of phones and PBXs; use one such as portal or calendar";
        return Err(ApiError::bad_request("the name of the source is invalid", hint));
    }
    check_note(&request.note)?;
    lifetime(request.expires.into())?;
    let is_empty = request.status.is_empty() && request.contacts.is_empty() && request.note.trim().is_empty();
    if request.mailbox.is_some() && !is_empty {
        let hint = "set the mailbox and the status as two sources";
        return Err(ApiError::bad_request("a source has a mailbox and a status", hint));
    }
    if is_empty && request.mailbox.is_none() {
        let hint = "give a status such as away, contacts or a note";
        return Err(ApiError::bad_request("a source needs a status or contacts, or a note", hint));
    }
    if request.contacts.len() > MAX_CONTACTS {
        let error = format!("there are {} contacts", request.contacts.len());
        return Err(ApiError::bad_request(error, reasons::at_most(&MAX_CONTACTS)));
    }
    if request.contacts.iter().any(|contact| contact.priority > 1_000) {
        let hint = "0 is the lowest and 1 the highest, which gRPC writes as 0 to 1,000";
        return Err(ApiError::bad_request("a contact has a priority beyond 1", hint));
    }
    Ok(())
}

pub fn check_note(note: &str) -> ApiResult<()> {
    if note.len() > MAX_NOTE {
        return Err(ApiError::too_large(reasons::long_note(&note.len()), MAX_NOTE));
    }
    Ok(())
}

/// A request with more presentities than a stream may follow.
pub fn check_followed(presentities: usize) -> ApiResult<()> {
    match presentities {
        0 => {
            let hint = "ask for /v1/events?presentity=sip:USER@DOMAIN";
            Err(ApiError::bad_request("the parameter `presentity` is missing", hint))
        }
        1..=MAX_FOLLOWED => Ok(()),
        _ => {
            let hint = format!(
                "at most {MAX_FOLLOWED} in a stream; /v1/states/events has the statuses of more people"
            );
            let error = format!("{presentities} presentities are too many for one stream");
            Err(ApiError::bad_request(error, hint))
        }
    }
}

pub fn check_search(search: &str) -> ApiResult<()> {
    match search.len() {
        0..=MAX_SEARCH => Ok(()),
        bytes => Err(ApiError::bad_request(reasons::long_search(&bytes), reasons::at_most(&MAX_SEARCH))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_caller_that_is_a_name_is_a_user_of_the_called_domain() {
        assert_eq!(calling_party("bob".into(), "lab.test"), "sip:bob@lab.test");
        for kept in ["", "100", "+49 30 123", "Anonymous", "unknown", "bob@far.test", "Bob <100>", "Bob Berg"]
        {
            assert_eq!(calling_party(kept.into(), "lab.test"), kept);
        }
    }

    #[test]
    fn a_program_cannot_write_a_source_of_a_phone_or_a_pbx() {
        let is_accepted = |source: &str| {
            let request =
                v1::PublishRequest { source: source.into(), status: "away".into(), ..Default::default() };
            check_publication(&request).is_ok()
        };

        let accepted =
            ["crm", "phone 192.0.2.7:5060", "vedette-ami:101:presence", "Vedette-PBX"].map(is_accepted);

        assert_eq!(accepted, [true, false, false, false]);
    }

    #[test]
    fn an_address_may_leave_out_its_scheme() {
        for text in [
            "alice@vedette.test",
            "sip:alice@vedette.test",
            "SIP:alice@Vedette.Test:5060",
            "pres:alice@vedette.test",
        ] {
            assert_eq!(presentity(text, "lab.test").unwrap().uri(), "sip:alice@vedette.test", "{text}");
        }
    }

    #[test]
    fn an_invalid_address_is_refused_with_a_suggestion() {
        assert_eq!(
            presentity("jürgen@lab.test", "lab.test").unwrap(),
            presentity("sip:j%C3%BCrgen@lab.test", "lab.test").unwrap()
        );
        for (typed, meant) in [
            ("mailto:alice@lab.test", "sip:alice@lab.test"),
            ("sip://alice@lab.test", "sip:alice@lab.test"),
            ("alice\u{200b}@lab.test", "sip:alice@lab.test"),
            ("tel:+4930123456", "sip:+4930123456@lab.test"),
        ] {
            let refused = presentity(typed, "lab.test").unwrap_err().to_string();
            assert!(refused.contains(&format!("write {meant}")), "{refused}");
        }
    }

    #[test]
    fn the_unescaped_plus_of_a_number_is_restored() {
        let number = "+4930123@lab.test";

        for decoded in [" 4930123@lab.test", "sip: 4930123@lab.test", "+4930123@lab.test"] {
            assert_eq!(with_plus(decoded).replace("sip:", ""), number, "{decoded}");
        }
        assert_eq!(with_plus("anna 2 maria@lab.test"), "anna 2 maria@lab.test");
    }

    #[test]
    fn an_invalid_presentity_is_a_bad_request() {
        for text in [
            "",
            "alice",
            "@vedette.test",
            "alice@",
            "http://vedette.test",
            "sip:vedette.test",
            "tel:+49-30-123",
        ] {
            assert!(presentity(text, "lab.test").is_err(), "{text}");
        }
    }

    #[test]
    fn a_source_needs_content_within_the_limits() {
        let contact = |priority| v1::Contact { uri: "tel:+4930123".into(), priority };
        let is_valid = |status: &str, note: usize, contacts: Vec<v1::Contact>| {
            let (status, note) = (status.into(), "x".repeat(note));
            check_publication(&v1::PublishRequest { status, note, contacts, ..Default::default() }).is_ok()
        };

        assert!(is_valid("away", MAX_NOTE, vec![]));
        assert!(is_valid("", 0, vec![contact(1_000)]));
        assert!(is_valid("", 5, vec![]));
        assert!(!is_valid("", 0, vec![]));
        let lasts = |expires| {
            let request = v1::PublishRequest { status: "away".into(), expires, ..Default::default() };
            check_publication(&request).is_ok()
        };
        assert_eq!([0, 366 * 86_400, 366 * 86_400 + 1].map(lasts), [true, true, false]);
        assert!(!is_valid("away", MAX_NOTE + 1, vec![]));
        assert!(!is_valid("away", 0, vec![contact(1_001)]));
        assert!(is_valid("away", 0, vec![contact(0); MAX_CONTACTS]));
        assert!(!is_valid("away", 0, vec![contact(0); MAX_CONTACTS + 1]));
    }
}
