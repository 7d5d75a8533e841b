//! Allows or blocks single watchers, by the rules that `/v1/rules` and XCAP clients change too.

use std::collections::BTreeMap;

use api::clients::caller::Caller;
use api::clients::throttle::RequestKind;
use api::error::ApiResult;
use api::managers::clock;
use api::rest::rules::{change, parsed, refused};
use api::service::ApiService;
use document_kinds::DocumentKind;
use placement::PresentityKey;
use presence::policy::{Handling, Ruleset, Watcher};
use proto::Precondition;

pub use presence::policy::Approval;

/// Returns the watchers that rules name, each with the handling that counts, and whether the rules admit any other colleague.
pub async fn named(
    service: &ApiService,
    caller: &Caller,
    subject: &PresentityKey,
) -> ApiResult<(BTreeMap<PresentityKey, Handling>, bool)> {
    let stored = service.documents.get(caller, subject, DocumentKind::Rules).await?;
    let rules = parsed(&stored.document)?;
    let mut named = BTreeMap::new();
    for (uri, handling) in rules.handlings_by_name() {
        if let Some(watcher) = PresentityKey::of(uri) {
            let highest = named.entry(watcher).or_insert(handling);
            *highest = handling.max(*highest);
        }
    }
    let domain = PresentityKey::of_domain(subject.domain());
    let defaults = parsed(&service.documents.stored(&domain, DocumentKind::Rules).await?.document)?;
    let address = format!("any-colleague@{}", subject.domain());
    let colleague = Watcher { address: &address, aliases: &[], sphere: None, now: clock::now() };
    let verdict = rules.decide(&colleague).or_else(|| defaults.decide(&colleague));
    Ok((named, verdict.is_none_or(|verdict| verdict.handling == Handling::Allow)))
}

pub async fn set(
    service: &ApiService,
    caller: &Caller,
    subject: &PresentityKey,
    watcher: &PresentityKey,
    approval: Approval,
) -> ApiResult<()> {
    let domain = PresentityKey::of_domain(subject.domain());
    let defaults = parsed(&service.documents.stored(&domain, DocumentKind::Rules).await?.document)?;
    let now = clock::now();
    let user = service.readers.resolve(RequestKind::Write, watcher).await?;
    let others: Vec<_> =
        user.all_addresses().filter(|other| *other != watcher).map(PresentityKey::as_str).collect();
    let watcher = Watcher { address: watcher.as_str(), aliases: &others, sphere: None, now };
    let edit = |rules: &Ruleset| rules.with_approval(&watcher, approval, &defaults).map_err(refused);
    change(service, caller, subject, Precondition::NONE, edit).await.map(drop)
}
