//! The link to the auth-adapters. `requests` asks them for authorisations, `reports` follows their reports of changed accounts, and
//! `account_list` reads billing's list of accounts.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use futures_util::future::join_all;
use limits::DomainShares;
use metrics::counter;
use parking_lot::Mutex;
use presence_agent::auth::LoginRefused;
use proto::v1::{BillingHealthRequest, Health, ListedAccount};
use rpc::v1::billing_health_client::BillingHealthClient;
use tls::LogLimit;
use tokio::sync::Semaphore;
use tonic::Code;
use tracing::{Level, debug, enabled, info};

use crate::config::LinkLimits;
use crate::metrics::LOGINS_REFUSED;

mod account_list;
mod adapters;
mod answer_timer;
mod marks;
mod reports;
mod request_stream;
mod requests;

pub use account_list::{AccountChanges, ChangedAccounts, ReceivedList};
use adapters::{Adapter, AdapterUrl, Adapters};
pub use marks::{ListDoubt, SeenMarks};
use reports::StreamCount;

/// A manager's connections to all auth-adapters. Clones share them.
#[derive(Clone)]
pub struct AuthLink {
    adapters: Arc<Adapters>,
    streams: Arc<Mutex<StreamCount>>,
    /// For the requests to billing servers, and to adapters without a queue.
    room: Arc<Semaphore>,
    /// The requests at adapters with a queue, and their limit.
    queued: Arc<Mutex<DomainShares>>,
    max_queued: usize,
    /// The requests that the work in the background of all groups may have.
    background_room: Arc<Semaphore>,
    timeout: Duration,
    urls: Arc<str>,
    /// The last request got no answer, which was logged.
    is_silent: Arc<AtomicBool>,
    /// The reports of changed accounts since the supplier of people last looked.
    pub changes: Arc<AccountChanges>,
    pub marks: Arc<SeenMarks>,
    /// The accounts that answers have named since then, by their main addresses.
    named_accounts: Arc<Mutex<BTreeMap<String, ListedAccount>>>,
}

/// Longer than an adapter's test of billing.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(3);

impl AuthLink {
    /// Connects at the first request, and again after each loss. `max_pending` is `limits.pending` of an agent.
    pub fn new(
        urls: &[String],
        limits: LinkLimits,
        max_pending: usize,
        internal_tls: &tls::InternalTls,
    ) -> anyhow::Result<AuthLink> {
        Ok(AuthLink {
            adapters: Arc::new(Adapters::new(urls, limits.verdict_timeout, internal_tls)?),
            streams: Arc::default(),
            room: Arc::new(Semaphore::new(limits.questions)),
            queued: Arc::default(),
            // An agent with too many waiting requests refuses those of all domains, also the requests that need no billing.
            max_queued: max_pending.div_ceil(2),
            background_room: Arc::new(Semaphore::new(limits.questions.div_ceil(4))),
            timeout: limits.verdict_timeout,
            urls: urls.join(", ").into(),
            is_silent: Arc::default(),
            changes: Arc::default(),
            marks: Arc::default(),
            named_accounts: Arc::default(),
        })
    }

    /// Checks the URLs.
    pub fn check(urls: &[String]) -> anyhow::Result<()> {
        urls.iter().try_for_each(|url| AdapterUrl::of(url, Duration::ZERO).map(drop))
    }

    /// Returns the address and the connection of each adapter.
    pub fn channels(&self) -> Vec<(String, tonic::transport::Channel)> {
        let adapters = self.adapters.all();
        adapters.iter().map(|adapter| (self.adapters.name_of(adapter), adapter.channel.channel())).collect()
    }

    /// Returns the health of billing as the adapters see it, or why none of them answers.
    pub async fn billing_health(&self) -> Result<Health, String> {
        let ask = |adapter: Arc<Adapter>| async move {
            let mut client = BillingHealthClient::new(adapter.channel.channel());
            let health = match tokio::time::timeout(HEALTH_TIMEOUT, client.get(BillingHealthRequest {})).await
            {
                Ok(Ok(health)) => health.into_inner(),
                // An adapter of level 2 or below.
                Ok(Err(status)) if status.code() == Code::Unimplemented => Health::default(),
                _ => return None,
            };
            Some((self.adapters.name_of(&adapter), health))
        };
        let answers = join_all(self.adapters.all().into_iter().map(ask)).await;
        let reports: Vec<_> = answers.into_iter().flatten().collect();
        verdict::billing_health(&reports).ok_or_else(|| format!("no auth-adapter answers at {}", self.urls))
    }
}

/// By account and reason.
static LOGGED: LogLimit<(String, &'static str)> = LogLimit::new();

/// Logs a failed login. The response does not contain the reason, so that clients cannot probe accounts.
pub fn login_refused(refused: &LoginRefused) {
    let LoginRefused { account, source, call_id, why, reason } = refused;
    let why = why.as_str();
    counter!(LOGINS_REFUSED, "reason" => why).increment(1);
    if enabled!(Level::DEBUG) {
        debug!(account, source, call_id, why, reason, "Refused a login");
    } else if LOGGED.admits((account.clone(), why)) {
        info!(source, call_id, why, reason, "Refused a login");
    }
}

#[cfg(test)]
mod tests;
