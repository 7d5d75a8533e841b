//! What a group has of the domains of tenants. It is counted on request, so that requests of phones maintain no counters.

use std::collections::{BTreeMap, BTreeSet};

use catalogue::{DomainUsage, domain_of};
use document_kinds::DocumentKind;
use placement::{PresentityKey, Slot};

use crate::api::ApiReply;
use crate::context::Context;
use crate::shard::Presentity;

/// A count ends with the slot in which it has read this many records, so that it delays no request for long.
const RECORDS_PER_COUNT: usize = 4_096;
/// The addresses that a refusal names, and those for one step of a removal.
const MAX_NAMED: usize = 5;
const MAX_REMOVED: usize = 500;

pub(crate) fn usage(cx: &Context<'_>, slots: &[Slot]) -> ApiReply {
    let mut domains = BTreeMap::<&str, DomainUsage>::new();
    let mut records = 0;
    let mut counted = 0;
    for &slot in slots {
        for (key, state) in cx.shard.presentities_in(slot).filter(|(_, state)| state.is_reachable()) {
            let phones = state.bindings.iter().filter(|binding| !binding.is_flow_dead).count();
            domains.entry(key.domain()).or_default().phones += phones as u32;
        }
        for subscription in cx.shard.subscriptions_in(slot).filter(|subscription| subscription.is_live()) {
            domains.entry(domain_of(subscription.dialog.watcher())).or_default().subscriptions += 1;
        }
        counted += 1;
        records += cx.shard.count_in(slot);
        if records >= RECORDS_PER_COUNT {
            break;
        }
    }
    let of_tenants = domains.into_iter().filter(|(domain, _)| cx.env.tenancy.tenant_of(domain).is_some());
    ApiReply::Usage(
        counted,
        of_tenants.map(|(domain, usage)| DomainUsage { domain: domain.to_owned(), ..usage }).collect(),
    )
}

pub(crate) fn stored_in(cx: &Context<'_>, domain: &str) -> Vec<PresentityKey> {
    let users = cx.shard.presentities().filter(|(key, _)| key.domain() == domain && !key.is_domain());
    if cx.env.tenancy.is_being_removed(domain) {
        let with_state = users.filter(|(_, state)| is_lasting(state) || has_status(state));
        let live = cx.shard.subscriptions_in_domain(domain);
        let watchers = live
            .map(|(_, subscription)| subscription.dialog.watcher())
            .filter(|watcher| domain_of(watcher) == domain);
        let all: BTreeSet<_> =
            with_state.map(|(key, _)| key.as_str()).chain(watchers).take(MAX_REMOVED).collect();
        return all.into_iter().map(PresentityKey::restored).collect();
    }
    let own_key = PresentityKey::of_domain(domain);
    let has_documents = DocumentKind::all().any(|kind| {
        kind.is_public() && cx.shard.current_document(&cx.env.tenancy.catalogue, &own_key, kind).is_some()
    });
    let lasting = users.filter(|(_, state)| is_lasting(state)).map(|(key, _)| key.clone());
    has_documents.then_some(own_key).into_iter().chain(lasting).take(MAX_NAMED).collect()
}

fn is_lasting(state: &Presentity) -> bool {
    state.has_own_documents() || !state.history.changes().is_empty()
}

fn has_status(state: &Presentity) -> bool {
    !(state.sources.is_empty() && state.publications.is_empty() && state.bindings.is_empty())
}
