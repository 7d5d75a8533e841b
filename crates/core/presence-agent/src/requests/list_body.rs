//! The list in the body of a SUBSCRIBE (RFC 5367).

use std::collections::BTreeSet;

use bytes::Bytes;
use placement::PresentityKey;
use presence::format::BadDocument;
use presence::format::resource_lists::{self, CONTENT_TYPE, MAX_BYTES, MAX_ENTRIES, ResourceEntry};
use presence::package::Package;
use sip::{Message, Name};

use crate::config::AgentConfig;
use crate::requests::responses::Refusal;
use crate::shard::IN_EXTENSIONS;

/// The option tag of requests with a list.
pub(crate) const BODY_LISTS: &str = "recipient-list-subscribe";
/// The bytes of a list in a command, which also has the dialog and at most 60 KiB.
const MAX_RECORDED: usize = 40 * 1024;

/// Returns whether the body is a list, without reading it.
pub(crate) fn is_present(request: &Message, package: &Package) -> Result<bool, Refusal> {
    let kind = request.text(Name::ContentType).and_then(|kind| kind.get(..CONTENT_TYPE.len()));
    let is_required =
        || request.values(Name::Require).any(|option| option.eq_ignore_ascii_case(BODY_LISTS.as_bytes()));
    let is_list = kind.is_some_and(|kind| kind.eq_ignore_ascii_case(CONTENT_TYPE));
    if request.body().is_empty() {
        return Ok(false);
    }
    if !is_list && is_required() {
        return Err(Refusal::UnsupportedBody(CONTENT_TYPE));
    }
    if is_list && !package.has_lists() {
        return Err(Refusal::UnknownExtension(BODY_LISTS.to_owned()));
    }
    Ok(is_list)
}

pub(crate) fn accepts_deflate(request: &Message) -> bool {
    let codings = request.extension("Accept-Encoding").and_then(|value| std::str::from_utf8(value).ok());
    codings.unwrap_or_default().split(',').any(|coding| {
        let (name, weight) = coding.split_once(';').unwrap_or((coding, ""));
        let weight = weight.split_once('=').and_then(|(_, weight)| weight.trim().parse::<f32>().ok());
        name.trim().eq_ignore_ascii_case("deflate") && weight.is_none_or(|weight| weight > 0.0)
    })
}

/// Returns the entries of the dialog, and the list of its extensions. A contact without presence, such as a mail address, is left
/// out, so that the watcher sees the others.
pub(crate) fn read(
    request: &Message,
    watcher: &str,
    config: &AgentConfig,
) -> Result<(String, Bytes), Refusal> {
    let watcher = PresentityKey::restored(watcher);
    let entries = parse(request).map_err(|bad| match bad {
        BadDocument::TooLarge(_) => Refusal::BodyTooLarge,
        bad => Refusal::BadBody(bad.to_string()),
    })?;
    // A watcher may remove its last contact (RFC 4662 section 4.5).
    let may_be_empty = entries.is_empty() && request.to().is_ok_and(|to| to.tag().is_some());
    let mut known = BTreeSet::new();
    let users = entries.into_iter().filter(|entry| entry.uri.len() <= PresentityKey::MAX_LENGTH);
    let users = users.filter(|entry| PresentityKey::of_uri_in(&entry.uri, watcher.domain()).is_some());
    // The watcher may know a user by two spellings.
    let mut entries: Vec<_> = users.filter(|entry| known.insert(entry.uri.clone())).collect();
    let count = entries.len();
    let max = config.limits.list_entries.min(MAX_ENTRIES);
    if count == 0 && !may_be_empty {
        return Err(Refusal::BadBody("the list has no address of a user".to_owned()));
    }
    if count > max {
        return Err(Refusal::ListTooLong { count, max });
    }
    let deflated = |entries: &[ResourceEntry]| {
        let document = resource_lists::write(entries);
        (document.len() <= MAX_BYTES).then(|| resource_lists::deflate(document.as_bytes()))
    };
    let list = deflated(&entries).filter(|list| list.len() <= MAX_RECORDED).or_else(|| {
        // The watcher knows the names that it has sent.
        entries.iter_mut().for_each(|entry| entry.name.clear());
        deflated(&entries)
    });
    let list = list.ok_or(Refusal::BodyTooLarge)?;
    match IN_EXTENSIONS.len() + list.len() {
        0..=MAX_RECORDED => Ok((IN_EXTENSIONS.to_owned(), list.into())),
        size => Err(Refusal::ListTooLong { count, max: count * MAX_RECORDED / size }),
    }
}

fn parse(request: &Message) -> Result<Vec<ResourceEntry>, BadDocument> {
    if request.values(Name::ContentEncoding).any(|coding| coding.eq_ignore_ascii_case(b"deflate")) {
        resource_lists::parse(&resource_lists::inflate(&request.body(), MAX_BYTES)?)
    } else {
        resource_lists::parse(&request.body())
    }
}
