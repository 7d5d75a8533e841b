//! The part of the catalogue that dispatchers follow: the added domains, and the PBXs that are upstreams.

use std::sync::Arc;

use catalogue::DomainTable;
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use proto::v1::AddedDomains;
use tokio_stream::wrappers::WatchStream;
use tonic::Status;

use crate::links::integrations::IntegrationEntries;
use crate::state::OfficeApi;

/// Returns a complete message as soon as this manager has the catalogue, and another after each change.
pub fn follow(api: &OfficeApi) -> BoxStream<'static, Result<AddedDomains, Status>> {
    let catalogue = api.catalogue.clone();
    let integrations = api.integrations.clone();
    // The stream ends with the catalogue, when the manager stops.
    let of_catalogue = WatchStream::new(catalogue.clone()).map(|_| true).chain(stream::iter([false]));
    let of_entries = WatchStream::from_changes(integrations.changes()).map(|_| true);
    let changes = stream::select(of_catalogue, of_entries).take_while(|is_open| std::future::ready(*is_open));

    let mut sent: Option<AddedDomains> = None;
    let mut read: Option<(DomainTable, Arc<IntegrationEntries>, bool)> = None;
    let mut next = move || {
        // The entries are derived before the catalogue is published, so they are read after it.
        let tenancy = catalogue.borrow().as_ref()?.tenancy.clone();
        let entries = integrations.entries();
        let is_held = integrations.egress.hold().is_some();
        // Most changes of the catalogue concern a person or a log-in, and must not cost a list of all customers.
        let is_unchanged = read.as_ref().is_some_and(|(domains, former, was_held)| {
            domains.is_same(tenancy.served()) && entries.has_same_upstreams(former) && *was_held == is_held
        });
        if is_unchanged
            && sent.as_ref().is_some_and(|sent| sent.suspended.iter().eq(&**tenancy.suspended_domains()))
        {
            return None;
        }
        let added = AddedDomains {
            version: tenancy.catalogue.version(),
            domains: tenancy.served().added().cloned().collect(),
            pbxs: if is_held { Vec::new() } else { entries.upstreams() },
            suspended: tenancy.suspended_domains().iter().cloned().collect(),
            is_held,
        };
        read = Some((tenancy.served().clone(), entries, is_held));
        if sent.as_ref().is_some_and(|sent| {
            sent.domains == added.domains
                && sent.pbxs == added.pbxs
                && sent.is_held == added.is_held
                && sent.suspended == added.suspended
        }) {
            return None;
        }
        Some(sent.insert(added).clone())
    };
    changes.filter_map(move |_| std::future::ready(next().map(Ok))).boxed()
}
