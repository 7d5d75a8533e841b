//! Names the failed requests of the proxy for the verdict.

use proxy::failures::{FailureCount, MAX_DOMAINS, ServerFailures};
use verdict::{FailedRequests, RequestOutcomes, RequestServer};

use crate::receiver::Receiver;
use crate::upstream::UpstreamOrigin;

/// Returns the requests of phones that this dispatcher could not serve in the last seconds.
pub fn recent(receiver: &Receiver) -> RequestOutcomes {
    let servers = receiver.proxy.lock().failures(receiver.now());
    let is_incomplete = servers.iter().any(|server| server.domains.len() >= MAX_DOMAINS);
    let mut failures = Vec::new();
    for ServerFailures { upstream, is_silent, total, domains } in servers {
        let Some(server) = server_at(upstream, receiver) else { continue };
        // The PBX of an entry has no total, so that it never counts as a failure of the cluster.
        let total = (server != RequestServer::Pbx).then_some((None, total));
        let of_domains = domains.into_iter().map(|(domain, count)| (Some(domain), count));
        for (domain, FailureCount { requests, seconds }) in total.into_iter().chain(of_domains) {
            failures.push(FailedRequests { server: server.clone(), domain, requests, seconds, is_silent });
        }
    }
    for (proxy, lasted) in receiver.proxy.lock().failed_handshakes(receiver.now()) {
        let server = RequestServer::Proxy(proxy.to_string());
        let seconds = u32::try_from(lasted.as_secs()).unwrap_or(u32::MAX);
        failures.push(FailedRequests { server, domain: None, requests: 0, seconds, is_silent: false });
    }
    RequestOutcomes { failures, is_incomplete }
}

fn server_at(upstream: Option<usize>, receiver: &Receiver) -> Option<RequestServer> {
    let Some(position) = upstream else { return Some(RequestServer::Managers) };
    Some(match &receiver.upstreams.get(position)?.origin {
        UpstreamOrigin::Default => RequestServer::Upstream("default".to_owned()),
        UpstreamOrigin::Listed(number) => RequestServer::Upstream(number.to_string()),
        UpstreamOrigin::Pbx(_) => RequestServer::Pbx,
    })
}
