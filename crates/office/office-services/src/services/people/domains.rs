//! The part of the catalogue that dispatchers follow: the added domains, and the PBXs that are upstreams.

use std::collections::BTreeSet;
use std::sync::Arc;

use catalogue::{DomainTable, Tenancy};
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use proto::v1::AddedDomains;
use tokio_stream::wrappers::WatchStream;
use tonic::Status;

use crate::links::integrations::{IntegrationEntries, UpstreamList};
use crate::state::OfficeApi;

/// What one follower has received.
#[derive(Default)]
struct SentList {
    served: DomainTable,
    /// The added domains of `served`.
    domains: Vec<String>,
    upstreams: UpstreamList,
    suspended: Arc<BTreeSet<String>>,
    /// `None` before the first message.
    is_held: Option<bool>,
}

/// Returns a complete message as soon as this manager has the catalogue, and another after each change.
pub fn follow(api: &OfficeApi) -> BoxStream<'static, Result<AddedDomains, Status>> {
    let catalogue = api.catalogue.clone();
    let integrations = api.integrations.clone();
    // The stream ends with the catalogue, when the manager stops.
    let of_catalogue = WatchStream::new(catalogue.clone()).map(|_| true).chain(stream::iter([false]));
    let of_entries = WatchStream::from_changes(integrations.changes()).map(|_| true);
    let changes = stream::select(of_catalogue, of_entries).take_while(|is_open| std::future::ready(*is_open));

    let mut sent = SentList::default();
    let mut next = move || {
        // The entries are derived before the catalogue is published, so they are read after it.
        let tenancy = catalogue.borrow().as_ref()?.tenancy.clone();
        sent.update(&tenancy, &integrations.entries(), integrations.egress.hold().is_some())
    };
    changes.filter_map(move |_| std::future::ready(next().map(Ok))).boxed()
}

impl SentList {
    /// Returns the next message; `None` if only its version would differ from the last message. Most changes of the catalogue concern a
    /// person or a log-in, and must not cost a list of all customers.
    fn update(
        &mut self,
        tenancy: &Tenancy,
        entries: &Arc<IntegrationEntries>,
        is_held: bool,
    ) -> Option<AddedDomains> {
        let mut has_changed = self.is_held.replace(is_held) != Some(is_held);
        has_changed |= self.upstreams.update(&if is_held { Arc::default() } else { entries.clone() });
        has_changed |= self.suspended != *tenancy.suspended_domains();
        self.suspended = tenancy.suspended_domains().clone();
        if !self.served.is_same(tenancy.served()) {
            self.served = tenancy.served().clone();
            let domains: Vec<_> = self.served.added().cloned().collect();
            has_changed |= domains != self.domains;
            self.domains = domains;
        }
        has_changed.then(|| AddedDomains {
            version: tenancy.catalogue.version(),
            domains: self.domains.clone(),
            pbxs: self.upstreams.to_vec(),
            suspended: self.suspended.iter().cloned().collect(),
            is_held,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_list_is_sent_once_and_again_when_a_hold_begins() {
        let mut sent = SentList::default();
        let mut sends = |is_held| sent.update(&Tenancy::default(), &Arc::default(), is_held).is_some();

        assert_eq!([sends(false), sends(false), sends(true), sends(true)], [true, false, true, false]);
    }
}
