//! Asks billing whether typed names are accounts: `john.doe` is a user, and `partner.test` is a domain that lacks its `*@`.

use std::collections::BTreeSet;
use std::time::Duration;

use document_kinds::DocumentKind;
use futures_util::future::join_all;
use notation::Doubt;
use placement::PresentityKey;
use reasons::Reason;
use tokio::time::timeout;

use crate::clients::throttle::RequestKind;
use crate::error::ApiResult;
use crate::metrics;
use crate::service::ApiService;

/// A request does not depend on the answer, so it does not wait for a billing server that is down.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Account {
    Exists,
    Unknown,
    /// The server has no accounts, does not serve the domain, or billing does not answer.
    NoAnswer,
}

/// The rights of the caller must have been checked.
async fn lookup(service: &ApiService, address: &PresentityKey) -> Account {
    match timeout(LOOKUP_TIMEOUT, service.readers.resolve(RequestKind::Read, address)).await {
        Ok(Ok(resolved)) if resolved.is_account => Account::Exists,
        Ok(Ok(resolved)) if resolved.is_denied => Account::Unknown,
        _ => Account::NoAnswer,
    }
}

/// Returns how many of these names billing is asked about.
fn lookups(service: &ApiService, names: usize) -> usize {
    let asked = names.min(service.limits().name_lookups);
    ::metrics::counter!(metrics::UNCHECKED_NAMES).increment((names - asked) as u64);
    asked
}

/// Returns the aliases of a user; none if billing does not answer at once.
pub async fn aliases(service: &ApiService, user: &PresentityKey) -> Vec<PresentityKey> {
    let resolved = timeout(LOOKUP_TIMEOUT, service.readers.resolve(RequestKind::Read, user)).await;
    resolved
        .into_iter()
        .flatten()
        .flat_map(|resolved| resolved.addresses.into_iter().chain([resolved.main]))
        .filter(|other| other != user)
        .collect()
}

/// Returns a warning about those of the addresses in `domain` that billing does not know, and about a domain that looks like `domain`
/// misspelt; empty if there is neither. Documents may be stored before the accounts exist, so this is no refusal.
pub async fn warning(service: &ApiService, domain: &str, addresses: Vec<PresentityKey>) -> Reason {
    warning_about(service, domain, addresses, false).await
}

/// The same for the entries of a list, which may be lists.
pub async fn entries_warning(service: &ApiService, domain: &str, entries: Vec<PresentityKey>) -> Reason {
    warning_about(service, domain, entries, true).await
}

async fn warning_about(
    service: &ApiService,
    domain: &str,
    addresses: Vec<PresentityKey>,
    takes_lists: bool,
) -> Reason {
    let mut seen = BTreeSet::new();
    let own = addresses
        .iter()
        .filter(|address| address.domain() == domain && !address.is_domain() && seen.insert(*address));
    let mut own: Vec<_> = own.collect();
    own.truncate(lookups(service, own.len()));
    let unknown = join_all(own.iter().map(|address| unknown(service, address)).collect::<Vec<_>>()).await;
    let named = |is_list| {
        let uris = unknown.iter().flatten().filter(|(_, found)| *found == is_list).map(|(uri, _)| &**uri);
        Some(Vec::from_iter(uris).join(", ")).filter(|uris| !uris.is_empty())
    };
    let lists = named(true).filter(|_| !takes_lists);
    let lists = lists.map(|uris| reasons::list_as_caller(&uris));
    let unknown = named(false).map(|uris| reasons::no_account(&uris));
    let misspelt = addresses.iter().map(PresentityKey::domain).find(|other| is_misspelt(other, domain));
    let misspelt = misspelt.map(|other| reasons::other_domain(&other, &domain));
    [unknown, lists, misspelt].into_iter().flatten().collect()
}

/// Recognises one typing error, and a domain without its end. Numbered domains, and short names such as `a.test`, differ by one
/// character on purpose.
fn is_misspelt(other: &str, domain: &str) -> bool {
    let letters = |name: &str| name.replace(|one: char| one.is_ascii_digit(), "");
    let is_cut = domain.strip_prefix(other).is_some_and(|rest| rest.starts_with('.'));
    is_cut || domain.find('.') >= Some(3) && strsim::osa_distance(&letters(other), &letters(domain)) == 1
}

/// Returns the URI of an address that is no account, and whether the address is a list.
async fn unknown(service: &ApiService, address: &PresentityKey) -> Option<(String, bool)> {
    if lookup(service, address).await != Account::Unknown {
        return None;
    }
    Some((address.uri(), is_list(service, address).await))
}

async fn is_list(service: &ApiService, address: &PresentityKey) -> bool {
    let stored = timeout(LOOKUP_TIMEOUT, service.documents.stored(address, DocumentKind::List)).await;
    matches!(stored, Ok(Ok(list)) if !list.document.is_empty())
}

/// As [`settle`], for the entries of a list: the name of another list, such as `department.sales`, is meant as that list.
pub async fn settle_entries(service: &ApiService, domain: &str, doubts: Vec<Doubt>) -> ApiResult<()> {
    let check = async |(place, doubt): (usize, Doubt)| {
        let is_asked = place < service.limits().name_lookups && doubt.user.domain() == domain;
        (!(is_asked && is_list(service, &doubt.user).await)).then_some(doubt)
    };
    let left = join_all(doubts.into_iter().enumerate().map(check).collect::<Vec<_>>()).await;
    settle(service, domain, left.into_iter().flatten().collect()).await
}

/// Refuses the first name that is probably not meant as a user. `domain` is that of the document's user, whose rights were
/// checked. The caller learns nothing about the accounts of other domains.
pub async fn settle(service: &ApiService, domain: &str, mut doubts: Vec<Doubt>) -> ApiResult<()> {
    doubts.sort_by_key(|doubt| !doubt.is_likely);
    let asked = lookups(service, doubts.len());
    let ask = async |(place, doubt): (usize, &Doubt)| match place < asked && doubt.user.domain() == domain {
        true => lookup(service, &doubt.user).await,
        false => Account::NoAnswer,
    };
    let accounts = join_all(doubts.iter().enumerate().map(ask).collect::<Vec<_>>()).await;
    let is_refused = |(doubt, account): &(Doubt, Account)| match account {
        Account::Exists => false,
        Account::Unknown => true,
        Account::NoAnswer => doubt.is_likely,
    };
    doubts.into_iter().zip(accounts).find(is_refused).map_or(Ok(()), |(doubt, _)| Err(doubt.refusal.into()))
}
