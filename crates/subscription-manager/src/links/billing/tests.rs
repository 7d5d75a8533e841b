use std::sync::atomic::{AtomicUsize, Ordering};

use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use placement::PresentityKey;
use presence_agent::auth::{AuthorisationPriority, AuthorisationRequest, Invalidated, Proof, Subject};
use presence_agent::{Ticket, driver};
use proto::v1::{
    AuthoriseRequest, AuthoriseResponse, InvalidateAccountsRequest, InvalidatedAccounts,
    NumberedAuthoriseRequest, NumberedAuthoriseResponse,
};
use rpc::v1::auth_server::{Auth, AuthServer};
use rpc::v1::auth_stream_server::{AuthStream, AuthStreamServer};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Response, Status, Streaming};

use super::*;
use crate::routing::demux::Demux;
use crate::routing::input::DriverInput;

/// Reports bob on each stream, after the empty first message. The first stream then ends.
#[derive(Clone, Default)]
struct Fake(Arc<AtomicUsize>);

impl Auth for Fake {
    type InvalidateAccountsStream = BoxStream<'static, Result<InvalidatedAccounts, Status>>;

    async fn invalidate_accounts(
        &self,
        _: Request<InvalidateAccountsRequest>,
    ) -> Result<Response<Self::InvalidateAccountsStream>, Status> {
        let accounts = vec!["sip:bob@lab.test".to_owned()];
        let named = InvalidatedAccounts { accounts, ..InvalidatedAccounts::default() };
        let messages = stream::iter([Ok(InvalidatedAccounts::default()), Ok(named)]);
        Ok(Response::new(match self.0.fetch_add(1, Ordering::Relaxed) {
            0 => Box::pin(messages),
            _ => Box::pin(messages.chain(stream::pending())),
        }))
    }

    async fn authorise(&self, _: Request<AuthoriseRequest>) -> Result<Response<AuthoriseResponse>, Status> {
        Ok(Response::new(AuthoriseResponse::default()))
    }
}

#[tokio::test]
async fn a_request_is_answered_while_one_of_several_adapters_answers() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    // Accepts connections and never answers, like a process that hangs.
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let urls = [closed, silent.local_addr().unwrap(), listener.local_addr().unwrap()];
    let urls = urls.map(|address| format!("http://{address}"));
    let server = tonic::transport::Server::builder().add_service(AuthServer::new(Fake::default()));
    let server = tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
    let link = AuthLink::new(&urls, LinkLimits::default(), 100, &tls::InternalTls::plain()).unwrap();

    let request = AuthoriseRequest::default();
    for _ in 0..4 {
        let answer =
            link.first_answer(link.adapters.in_turn(), &request, AuthorisationPriority::Request, &|| ());
        assert!(tokio::time::timeout(link.timeout, answer).await.expect("in time").is_ok());
    }

    server.abort();
}

#[tokio::test]
async fn the_list_is_requested_from_the_next_adapter_after_a_failed_connection() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let urls = [closed, listener.local_addr().unwrap()].map(|address| format!("http://{address}"));
    let server = tonic::transport::Server::builder().add_service(AuthServer::new(Fake::default()));
    let server = tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
    let link = AuthLink::new(&urls, LinkLimits::default(), 100, &tls::InternalTls::plain()).unwrap();

    let accounts = link.accounts(100).await;

    assert_eq!(accounts.expect("the second adapter answers"), None, "that adapter has no list");
    server.abort();
}

#[tokio::test]
async fn questions_of_the_background_wait_for_their_turn_and_leave_room_for_requests() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let server = tonic::transport::Server::builder().add_service(AuthServer::new(Fake::default()));
    let server = tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
    let limits =
        LinkLimits { questions: 8, verdict_timeout: Duration::from_secs(60), ..LinkLimits::default() };
    let link = AuthLink::new(&[url], limits, 100, &tls::InternalTls::plain()).unwrap();

    let priorities =
        [AuthorisationPriority::Background; 20].into_iter().chain([AuthorisationPriority::Request; 6]);
    let asked = priorities.map(|priority| link.authorisation(question(), String::new(), priority, &|| ()));
    let answers = join_all(asked).await;

    let failures: Vec<_> = answers.iter().filter_map(|answer| answer.as_ref().err()).collect();
    assert!(failures.is_empty(), "{failures:?}");
    server.abort();
}

/// Gives signs of life, and answers nothing until `is_released`.
#[derive(Clone, Default)]
struct Queueing {
    is_released: Arc<AtomicBool>,
}

impl AuthStream for Queueing {
    type AuthoriseEachStream = BoxStream<'static, Result<NumberedAuthoriseResponse, Status>>;

    async fn authorise_each(
        &self,
        requests: Request<Streaming<NumberedAuthoriseRequest>>,
    ) -> Result<Response<Self::AuthoriseEachStream>, Status> {
        let state = (requests.into_inner(), self.is_released.clone());
        let responses = stream::unfold(state, |(mut requests, is_released)| async move {
            let number = if is_released.load(Ordering::Relaxed) {
                requests.message().await.ok()??.number
            } else {
                tokio::time::sleep(Duration::from_millis(10)).await;
                0
            };
            let response = Some(AuthoriseResponse::default());
            let response = NumberedAuthoriseResponse { number, response, ..Default::default() };
            Some((Ok(response), (requests, is_released)))
        });
        Ok(Response::new(Box::pin(responses)))
    }
}

#[tokio::test]
async fn requests_wait_in_the_queue_of_a_living_adapter_and_one_domain_leaves_room_for_another() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let queueing = Queueing::default();
    let server = tonic::transport::Server::builder().add_service(AuthStreamServer::new(queueing.clone()));
    let server = tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
    let limits = LinkLimits { questions: 1, ..LinkLimits::default() };
    let link = AuthLink::new(&[url], limits, 16, &tls::InternalTls::plain()).unwrap();
    let adapter = link.adapters.all().remove(0);
    let stream = tokio::spawn(adapter.clone().keep_stream_open());
    while adapter.last_sign().is_none() {
        tokio::task::yield_now().await;
    }
    // The third report comes after the time-out of a request without signs of life.
    let reports = AtomicUsize::new(0);
    let report_queued = || {
        if reports.fetch_add(1, Ordering::Relaxed) == 3 * 7 {
            queueing.is_released.store(true, Ordering::Relaxed);
        }
    };

    let asked = ["a@big.test"; 8].into_iter().chain(["a@small.test"]).map(|account| {
        let question = AuthorisationRequest {
            subject: Subject { account: account.into(), ..Subject::default() },
            ..question()
        };
        link.authorisation(question, String::new(), AuthorisationPriority::Request, &report_queued)
    });
    let are_answered: Vec<_> = join_all(asked).await.iter().map(Result::is_ok).collect();

    assert_eq!(are_answered, [true, true, true, true, true, true, false, false, true]);
    stream.abort();
    server.abort();
}

/// Fails each request. The second failure is unclear, and the stale time rises with each.
struct Failing;

impl AuthStream for Failing {
    type AuthoriseEachStream = BoxStream<'static, Result<NumberedAuthoriseResponse, Status>>;

    async fn authorise_each(
        &self,
        requests: Request<Streaming<NumberedAuthoriseRequest>>,
    ) -> Result<Response<Self::AuthoriseEachStream>, Status> {
        let failures = requests.into_inner().map(|request| {
            let number = request?.number;
            let stale_seconds = Some(number as u32 * 60);
            Ok(NumberedAuthoriseResponse {
                number,
                stale_seconds,
                is_unclear: number == 2,
                is_queue_full: number == 3,
                ..Default::default()
            })
        });
        Ok(Response::new(Box::pin(stream::iter([Ok(Default::default())]).chain(failures))))
    }
}

#[tokio::test]
async fn a_failure_reaches_the_agent_with_the_stale_time_and_its_cause() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let server = tonic::transport::Server::builder().add_service(AuthStreamServer::new(Failing));
    let server = tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
    let limits = LinkLimits { verdict_timeout: Duration::from_secs(60), ..LinkLimits::default() };
    let link = AuthLink::new(&[url], limits, 16, &tls::InternalTls::plain()).unwrap();
    let adapter = link.adapters.all().remove(0);
    let stream = tokio::spawn(adapter.clone().keep_stream_open());
    while adapter.last_sign().is_none() {
        tokio::task::yield_now().await;
    }
    let (driver, mut inputs) = mpsc::channel(1);

    let full = Some(presence_agent::auth::BillingLimit::Queue);
    for expected in [(Some(60), false, None), (Some(120), true, None), (Some(180), false, full)] {
        link.ask(Ticket(1), question(), String::new(), AuthorisationPriority::Background, driver.clone());

        let Some(DriverInput::Agent(driver::Input::Authorisation(_, answer))) = inputs.recv().await else {
            panic!("not an answer")
        };
        assert_eq!((answer.stale_seconds, answer.is_unclear, answer.limit), expected);
    }
    stream.abort();
    server.abort();
}

#[tokio::test]
async fn a_stream_starts_with_all_accounts_or_a_gap_reports_changed_ones_and_announces_its_end() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let server = tonic::transport::Server::builder().add_service(AuthServer::new(Fake::default()));
    let server = tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
    let demux = Demux::with_one_group(8);
    let mut inputs = demux.drivers()[0].take_queue().unwrap();
    let link = AuthLink::new(&[url], LinkLimits::default(), 100, &tls::InternalTls::plain()).unwrap();
    let following = tokio::spawn(link.follow(demux));

    let mut reports = Vec::new();
    while reports.len() < 5 {
        match inputs.recv().await {
            Some(DriverInput::Agent(driver::Input::Invalidated(report))) => reports.push(Some(report)),
            Some(DriverInput::Agent(driver::Input::HasReports(false))) if reports.len() == 2 => {
                reports.push(None)
            }
            Some(DriverInput::Agent(driver::Input::HasReports(_))) => {}
            _ => panic!("not a report"),
        }
    }

    let bob = Some(Invalidated::Accounts(vec![PresentityKey::restored("bob@lab.test")]));
    assert_eq!(reports, [Some(Invalidated::All), bob.clone(), None, Some(Invalidated::Gap), bob]);
    following.abort();
    server.abort();
}

fn question() -> AuthorisationRequest {
    AuthorisationRequest {
        subject: Subject::default(),
        proof: Proof::Dialog,
        watcher: String::new(),
        realm: String::new(),
        accepts_cover: false,
        records_grant: false,
    }
}
