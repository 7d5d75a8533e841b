//! Writes and checks the stored lists: the list with an address, and the lists that follow from a user's XCAP documents.
//!
//! A list that has only addresses is written in the form of level 2, which every manager accepts.

use std::collections::BTreeSet;

use bytes::Bytes;
use placement::PresentityKey;
use presence::format::resource_lists::{self, MAX_ENTRIES, OwnList, ResourceEntry};
use reasons::Reason;
use xcap::XcapRefusal;

use crate::DocumentSubject;
use crate::checks::Checked;

/// The entries of a list that managers of level 2 serve.
const MAX_PLAIN: usize = 1_000;

/// The document [`crate::DocumentKind::OwnLists`] in two forms.
pub struct OwnLists {
    /// With the display names, and with each URI as the user wrote it. That may need level 3.
    pub complete: String,
    pub addresses_only: String,
}

#[derive(Clone, Copy, PartialEq)]
enum Form {
    Addresses,
    Xml,
}

impl Form {
    fn of(document: &[u8]) -> Form {
        if document.starts_with(b"<") { Form::Xml } else { Form::Addresses }
    }
}

/// Returns the presentity of an entry. A telephone number belongs to `domain`.
pub fn key(uri: &str, domain: &str) -> Option<PresentityKey> {
    PresentityKey::of_uri_in(uri, domain).or_else(|| PresentityKey::read(uri).ok())
}

/// Returns the document [`crate::DocumentKind::List`].
pub fn list(entries: &[ResourceEntry], domain: &str) -> String {
    match is_plain(entries, domain) {
        true => addresses(entries, domain).join(" "),
        false => resource_lists::write(entries),
    }
}

/// Returns the lists to which `owner` can subscribe (RFC 4826 section 4.5), from its two stored documents.
pub fn own(
    rls_services: &[u8],
    resource_lists: &[u8],
    owner: &DocumentSubject<'_>,
) -> Result<OwnLists, XcapRefusal> {
    let domain = owner.key.domain();
    let services = match rls_services.is_empty() {
        true => Vec::new(),
        false => xcap::services_of(&owner.all_addresses(), rls_services, resource_lists)?,
    };
    // Other kinds of URIs cannot be subscribed to.
    let entry =
        |xcap::ServiceEntry { uri, name }| normalised(ResourceEntry { uri, name }, domain, Form::Xml).ok();
    let list = |service: xcap::ListService| {
        let entries = service.entries.into_iter().filter_map(entry).collect();
        Some(OwnList { address: key(&service.uri, domain)?.to_string(), entries })
    };
    let lists: Vec<_> = services.into_iter().filter_map(list).collect();
    Ok(OwnLists { complete: write_own(&lists, domain), addresses_only: lines(&lists, domain) })
}

/// Returns the addresses of the services in a document [`crate::DocumentKind::RlsServices`].
pub fn service_addresses(rls_services: &[u8], owner: &DocumentSubject<'_>) -> BTreeSet<PresentityKey> {
    let services = xcap::services_of(&owner.all_addresses(), rls_services, b"").unwrap_or_default();
    services.iter().filter_map(|service| key(&service.uri, owner.key.domain())).collect()
}

/// Returns the form to store of a list in either form.
pub(crate) fn check(document: Bytes, owner: &DocumentSubject<'_>) -> Checked {
    let entries = resource_lists::parse_stored(&document).map_err(|bad| bad.to_string())?;
    let domain = owner.key.domain();
    Ok(list(&checked(owner.key.as_str(), entries, domain, Form::of(&document))?, domain).into())
}

pub(crate) fn check_own(document: Bytes, owner: &DocumentSubject<'_>) -> Checked {
    let domain = owner.key.domain();
    let check = |OwnList { address, entries }| {
        let address =
            PresentityKey::read(&address).map_err(|bad| bad.in_domain(domain).reason())?.to_string();
        Ok(OwnList { entries: checked(&address, entries, domain, Form::of(&document))?, address })
    };
    let lists = resource_lists::parse_own(&document).map_err(|bad| bad.to_string())?;
    let lists = lists.into_iter().filter(|list| !list.address.is_empty()).map(check);
    Ok(write_own(&lists.collect::<Result<Vec<_>, Reason>>()?, domain).into())
}

pub(crate) fn list_without(
    document: &[u8],
    domain: &str,
    is_removed: impl Fn(&str) -> bool,
) -> Option<String> {
    let mut entries = resource_lists::parse_stored(document).ok()?;
    let removed = entries.extract_if(.., |entry| is_removed(&entry.uri)).count();
    (removed > 0).then(|| list(&entries, domain))
}

pub(crate) fn own_without(
    document: &[u8],
    domain: &str,
    is_removed: impl Fn(&str) -> bool,
) -> Option<String> {
    let mut lists = resource_lists::parse_own(document).ok()?;
    let remove = |list: &mut OwnList| list.entries.extract_if(.., |entry| is_removed(&entry.uri)).count();
    (lists.iter_mut().map(remove).sum::<usize>() > 0).then(|| write_own(&lists, domain))
}

fn checked(
    address: &str,
    entries: Vec<ResourceEntry>,
    domain: &str,
    form: Form,
) -> Result<Vec<ResourceEntry>, Reason> {
    match entries.len() {
        0..=MAX_ENTRIES => entries.into_iter().map(|entry| normalised(entry, domain, form)).collect(),
        count => Err(reasons::list_entries(&address, &count).and(reasons::limit(&MAX_ENTRIES))),
    }
}

/// Keeps the spelling of a URI in XML. Clients write contacts without a scheme too.
fn normalised(entry: ResourceEntry, domain: &str, form: Form) -> Result<ResourceEntry, Reason> {
    let scheme = entry.uri.split(':').next().unwrap_or_default();
    let has_scheme = ["sip", "sips", "pres", "tel"].iter().any(|known| known.eq_ignore_ascii_case(scheme));
    if form == Form::Xml && has_scheme && PresentityKey::of_uri_in(&entry.uri, domain).is_some() {
        return Ok(entry);
    }
    let key = PresentityKey::read(&entry.uri).map_err(|bad| bad.in_domain(domain).reason())?;
    Ok(ResourceEntry { uri: key.uri(), ..entry })
}

pub(crate) fn write_own(lists: &[OwnList], domain: &str) -> String {
    match lists.iter().all(|list| is_plain(&list.entries, domain)) {
        true => lines(lists, domain),
        false => resource_lists::write_own(lists),
    }
}

/// Writes a line for each list: its address and those of its entries.
fn lines(lists: &[OwnList], domain: &str) -> String {
    let line =
        |list: &OwnList| [vec![list.address.clone()], addresses(&list.entries, domain)].concat().join(" ");
    lists.iter().map(line).collect::<Vec<_>>().join("\n")
}

fn addresses(entries: &[ResourceEntry], domain: &str) -> Vec<String> {
    entries.iter().filter_map(|entry| Some(key(&entry.uri, domain)?.to_string())).collect()
}

/// Returns whether the form of level 2 has all of the entries.
fn is_plain(entries: &[ResourceEntry], domain: &str) -> bool {
    let is_address = |entry: &ResourceEntry| {
        key(&entry.uri, domain).is_some_and(|key| key.uri() == entry.uri || key.as_str() == entry.uri)
    };
    entries.len() <= MAX_PLAIN && entries.iter().all(|entry| entry.name.is_empty() && is_address(entry))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::DocumentKind;
    use crate::tests::check;

    #[test]
    fn a_list_needs_level_3_only_for_names_and_above_a_thousand_entries() {
        let numbers = |count: usize| {
            (0..count).map(|number| format!("{number}@lab.test")).collect::<Vec<_>>().join(" ")
        };
        let named =
            resource_lists::write(&[ResourceEntry { uri: "bob@lab.test".into(), name: "Bob".into() }]);
        let is_xml = |document: &str| check(DocumentKind::List, document).unwrap().starts_with(b"<");

        assert_eq!(check(DocumentKind::List, "sip:a@LAB.test  b@lab.test").unwrap(), "a@lab.test b@lab.test");
        assert!(
            !is_xml(&numbers(1_000)) && is_xml(&numbers(1_001)) && is_xml(&numbers(2_000)) && is_xml(&named)
        );
        let refusal = check(DocumentKind::List, &numbers(2_001)).unwrap_err().to_string();
        assert_eq!(refusal, "the list alice@lab.test has 2001 entries; the limit is 2000");
        assert!(
            check(DocumentKind::List, "bob").is_err()
                && check(DocumentKind::OwnLists, "mine@lab.test bob").is_err()
        );
    }

    #[test]
    fn own_lists_keep_names_and_spellings_and_pass_over_other_uris() {
        let services = "<rls-services xmlns='urn:ietf:params:xml:ns:rls-services' xmlns:r='urn:ietf:params:xml:ns:resource-lists'>\
            <service uri='sip:mine@lab.test'><list><r:entry uri='bob%40lab.test'><r:display-name>Bob</r:display-name></r:entry>\
            <r:entry uri='tel:+431'/><r:entry uri='http://lab.test/'/></list></service></rls-services>";

        let own = own(
            services.as_bytes(),
            b"",
            &DocumentSubject { key: &PresentityKey::restored("alice@lab.test"), addresses: &[] },
        )
        .unwrap();

        let stored =
            resource_lists::parse_own(&check(DocumentKind::OwnLists, &own.complete).unwrap()).unwrap();
        let entries: Vec<_> = stored[0].entries.iter().map(|entry| (&*entry.uri, &*entry.name)).collect();
        assert_eq!(entries, [("sip:bob@lab.test", "Bob"), ("tel:+431", "")]);
        assert_eq!(own.addresses_only, "mine@lab.test bob@lab.test +431@lab.test");
    }
}
