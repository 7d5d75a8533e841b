//! The authorisation requests, limited in number and time.
//!
//! Every adapter can answer every request. An adapter that fails or is slow delays a request but does not fail it
//! while another one answers.
//!
//! An adapter that queues its calls decides which request goes first and which is refused, because only the adapter knows billing's
//! load. So a request waits as long as such an adapter gives signs of life.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::Context;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use limits::DomainShares;
use metrics::{counter, gauge};
use parking_lot::Mutex;
use placement::timeouts;
use presence_agent::auth::{Authorisation, AuthorisationPriority, AuthorisationRequest, BillingLimit};
use presence_agent::{Ticket, driver};
use proto::v1::{AuthoriseRequest, AuthoriseResponse};
use sip::transaction::TRANSACTION_LIFETIME;
use tls::LogLimit;
use tokio::sync::{SemaphorePermit, mpsc};
use tokio::time::Instant;
use tonic::Status;
use tracing::{info, warn};

use super::AuthLink;
use super::adapters::Adapter;
use super::answer_timer::{AnswerTimer, Overdue};
use super::request_stream::{QUEUE_FULL, QueueWait, UNCLEAR};
use crate::links::billing_codec;
use crate::metrics::{QUESTIONS, QUESTIONS_FAILED, QUESTIONS_WAITING};
use crate::routing::input::DriverInput;

/// The place of a request in [`AuthLink::queued`]; dropping it frees the place.
struct QueuedRequest<'a> {
    queued: &'a Mutex<DomainShares>,
    domain: &'a str,
}

#[derive(Debug, thiserror::Error)]
#[error("too many requests wait for billing (`{}`)", .0.setting())]
struct LimitReached(BillingLimit);

/// The longest wait in the queues of the adapters. A phone gives up after 32 s (RFC 3261, Timer F), and needs its 503 before that.
const MAX_QUEUE_WAIT: Duration = timeouts::below(Duration::from_secs(20), TRANSACTION_LIFETIME);

impl AuthLink {
    /// Sends an authorisation request; the driver gets the answer as an input. If the limit of requests is reached
    /// or no answer arrives in time, that is "unavailable", and the client's request is refused for now.
    pub fn ask(
        &self,
        ticket: Ticket,
        question: AuthorisationRequest,
        source: String,
        priority: AuthorisationPriority,
        driver: mpsc::Sender<DriverInput>,
    ) {
        counter!(QUESTIONS).increment(1);
        let link = self.clone();
        runtime::spawn(async move {
            let report_queued = || {
                if priority == AuthorisationPriority::Request {
                    // Without the report the dispatcher tries another manager, which is right while this driver is overloaded.
                    let _ = driver.try_send(DriverInput::Agent(driver::Input::AuthorisationQueued(ticket)));
                }
            };
            let authorisation = match link.authorisation(question, source, priority, &report_queued).await {
                Ok(authorisation) => {
                    if link.is_silent.swap(false, Ordering::Relaxed) {
                        info!("The auth-adapter decides again");
                    }
                    authorisation
                }
                Err(error) => {
                    counter!(QUESTIONS_FAILED).increment(1);
                    // Under overload answers and failures alternate.
                    static SILENCES: LogLimit<Arc<str>> = LogLimit::new();
                    if !link.is_silent.load(Ordering::Relaxed) && SILENCES.admits(link.urls.clone()) {
                        link.is_silent.store(true, Ordering::Relaxed);
                        let adapters = &*link.urls;
                        warn!(%error, adapters, "No decision from the auth-adapter or billing: this manager refuses new requests with 503");
                    }
                    unavailable(&error)
                }
            };
            let authorisation =
                Authorisation { stale_seconds: link.adapters.stale_seconds(), ..authorisation };
            // A driver that has ended has no pending requests.
            let _ =
                driver.send(DriverInput::Agent(driver::Input::Authorisation(ticket, authorisation))).await;
        });
    }

    pub(super) async fn authorisation(
        &self,
        mut question: AuthorisationRequest,
        source: String,
        priority: AuthorisationPriority,
        report_queued: &(dyn Fn() + Sync),
    ) -> anyhow::Result<Authorisation> {
        let _turn = match priority {
            AuthorisationPriority::Request => None,
            AuthorisationPriority::Background => Some(self.background_turn().await?),
        };
        let adapters = self.adapters.for_account(&question.subject.account);
        let domain = question.subject.account.rsplit('@').next().unwrap_or_default().to_owned();
        let has_queue = adapters.first().is_some_and(|adapter| adapter.last_sign().is_some());
        let _queued = has_queue.then(|| self.queued_place(&domain)).transpose()?;
        let room = (!has_queue).then(|| self.room.try_acquire()).transpose();
        let _room = room.map_err(|_| LimitReached(BillingLimit::Questions))?;
        // Without reports the list of accounts is no evidence, so marks are neither requested nor used.
        let has_reports = self.streams.lock().open > 0;
        question.accepts_cover &= has_reports;
        let request = billing_codec::question(question, source, self.timeout);
        let answer = self.first_answer(adapters, &request, priority, report_queued).await?;
        self.marks.note_answer(&request, &answer);
        self.note_account(request.account, &answer);
        Ok(billing_codec::authorisation(AuthoriseResponse {
            covers_tenant: answer.covers_tenant && has_reports,
            ..answer
        }))
    }

    /// Waits until a question of the background may be sent. Each agent limits the number of those that wait.
    async fn background_turn(&self) -> anyhow::Result<SemaphorePermit<'_>> {
        let waiting = gauge!(QUESTIONS_WAITING);
        waiting.increment(1);
        let turn = self.background_room.acquire().await;
        waiting.decrement(1);
        Ok(turn?)
    }

    fn queued_place<'a>(&'a self, domain: &'a str) -> anyhow::Result<QueuedRequest<'a>> {
        let has_place = self.queued.lock().try_take(domain, self.max_queued);
        anyhow::ensure!(has_place, LimitReached(BillingLimit::Pending));
        Ok(QueuedRequest { queued: &self.queued, domain })
    }

    /// Sends the request to one adapter, and to the next one if that fails or is silent for half of the time. Calls `report_queued` again
    /// and again while the request waits for its turn.
    pub(super) async fn first_answer(
        &self,
        adapters: Vec<Arc<Adapter>>,
        request: &AuthoriseRequest,
        priority: AuthorisationPriority,
        report_queued: &(dyn Fn() + Sync),
    ) -> anyhow::Result<AuthoriseResponse> {
        let began = Instant::now();
        let wait = QueueWait {
            until: began + MAX_QUEUE_WAIT,
            is_background: priority == AuthorisationPriority::Background,
        };
        // Whether the adapter may be tried a second time: a call on a broken connection fails, and the next one
        // reconnects.
        let mut next: VecDeque<_> = adapters.into_iter().map(|adapter| (adapter, true)).collect();
        let ask = async |(adapter, is_first): (Arc<Adapter>, bool)| {
            let answer = adapter.authorise(request, wait).await;
            (answer, adapter, is_first)
        };
        let mut asked = FuturesUnordered::new();
        let mut holders = Vec::new();
        let mut timer = AnswerTimer::new(self.timeout, began);
        let mut is_next_due = true;
        loop {
            if std::mem::take(&mut is_next_due) {
                if let Some((adapter, is_first)) = next.pop_front() {
                    holders.push(adapter.clone());
                    asked.push(ask((adapter, is_first)));
                }
                timer.note_asked(!next.is_empty(), Instant::now());
            }
            let answered = tokio::time::timeout_at(timer.poll_timeout(), asked.next()).await;
            for sign in holders.iter().filter_map(|adapter| adapter.last_sign()) {
                // An adapter answers at the end of the wait, so later signs concern only other requests.
                timer.note_sign(sign.min(wait.until + self.timeout));
            }
            let Ok(answered) = answered else {
                match timer.handle_timeout(Instant::now()) {
                    Some(Overdue::GiveUp) => anyhow::bail!("the auth-adapter did not answer in time"),
                    Some(Overdue::AskNext) => {
                        holders.last().iter().for_each(|adapter| adapter.record_result(false));
                        is_next_due = true;
                    }
                    Some(Overdue::Queued) => report_queued(),
                    None => {}
                }
                continue;
            };
            let (answer, adapter, is_first) = answered.context("no auth-adapter is known")?;
            let status = match answer {
                Ok(response) => {
                    adapter.record_result(true);
                    return Ok(response);
                }
                // The failure of another adapter would hide that the account may be blocked.
                Err(status) if status.code() == UNCLEAR => return Err(status.into()),
                Err(status) => status,
            };
            holders.retain(|holder| !Arc::ptr_eq(holder, &adapter));
            // A status with a source was made by the client: the connection failed.
            if std::error::Error::source(&status).is_some() {
                adapter.record_result(false);
                if is_first {
                    next.push_back((adapter, false));
                }
            }
            if next.is_empty() && asked.is_empty() {
                return Err(status.into());
            }
            is_next_due = true;
        }
    }
}

impl Drop for QueuedRequest<'_> {
    fn drop(&mut self) {
        self.queued.lock().release(self.domain);
    }
}

/// Returns the answer for a request that has failed.
fn unavailable(error: &anyhow::Error) -> Authorisation {
    let status = error.downcast_ref::<Status>();
    let at_adapter = status.filter(|status| status.details() == QUEUE_FULL).map(|_| BillingLimit::Queue);
    Authorisation {
        is_unclear: status.is_some_and(|status| status.code() == UNCLEAR),
        limit: error.downcast_ref().map(|LimitReached(limit)| *limit).or(at_adapter),
        ..Authorisation::unavailable()
    }
}
