//! The gRPC service `Usage`. A request for the present day counts first, so a figure that a client has read is stored and never falls.

use std::sync::Arc;
use std::time::Duration;

use catalogue::Tenancy;
use futures_util::StreamExt;
use futures_util::stream;
use proto::v1::{UsageDay, UsageRequest};
use rpc::v1::usage_server::Usage;
use rpc::{ReplyStream, RpcResult};
use subscription_manager::office::refusal;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};
use tonic::{Request, Response};
use tracing::debug;

use crate::state::OfficeLink;
use crate::writes::tenants;

pub struct UsageService {
    link: OfficeLink,
    /// Requests cause no count before this time. Locked during a count.
    next_count: Arc<Mutex<Instant>>,
}

/// After this time a request gets the figures of the earlier counts.
const COUNT_TIMEOUT: Duration = Duration::from_secs(3);
/// A count is followed by a pause of one second for this many records, so that a request for each tenant does not keep the groups busy.
const RECORDS_PER_SECOND: u64 = 5_000;
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(5);

impl UsageService {
    pub fn new(link: OfficeLink) -> UsageService {
        UsageService { link, next_count: Arc::new(Mutex::new(Instant::now())) }
    }

    async fn count(&self) {
        let mut next_count = self.next_count.clone().lock_owned().await;
        if Instant::now() < *next_count {
            return;
        }
        let link = self.link.clone();
        // The task outlasts a request that stops waiting.
        let counting = runtime::spawn(async move {
            let records = tenants::record_usage(&link).await;
            let pause = records
                .map_or(PAUSE_AFTER_FAILURE, |records| Duration::from_secs(records / RECORDS_PER_SECOND));
            *next_count = Instant::now() + pause;
        });
        let _ = counting.await;
    }
}

impl Usage for UsageService {
    async fn get_usage(&self, request: Request<UsageRequest>) -> RpcResult<ReplyStream<UsageDay>> {
        let api = self.link.api()?;
        let request = request.into_inner();
        if Tenancy::usage_includes_today(&request, api.catalogue_time()).map_err(refusal)?
            && timeout(COUNT_TIMEOUT, self.count()).await.is_err()
        {
            debug!("The usage is read before its count has ended");
        }
        let tenancy = self.link.catalogue().newest().await?;
        let days = tenancy.usage(&request, api.catalogue_time()).map_err(refusal)?;
        Ok(Response::new(stream::iter(days.map(Ok)).boxed()))
    }
}
