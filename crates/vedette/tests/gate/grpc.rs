//! A gRPC client of the public port that passes every answer to the record, as the text of its `Debug`.

use std::fmt::Debug;
use std::net::SocketAddr;
use std::sync::LazyLock;

use proto::v1;
use rpc::v1::call_policy_client::CallPolicyClient;
use rpc::v1::presence_client::PresenceClient;
use rpc::v1::states_client::StatesClient;
use rpc::v1::usage_client::UsageClient;
use test_kit::DOMAIN;
use tokio::runtime::Runtime;
use tonic::transport::{Channel, Endpoint};

use crate::doors::INTRUSION;
use crate::readers::Reader;
use crate::record::{MAX_WAIT, Sink};

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().expect("threads can start"));

pub struct Client {
    channel: Channel,
    reader: Reader,
    token: Option<String>,
}

#[derive(Clone, Debug)]
pub enum Call {
    Get,
    Sources,
    Watchers,
    Subscriptions,
    Watch,
    GetStates,
    WatchStates,
    GetUsage,
    History,
    GetDocument(&'static str),
    /// Removes the document with this name.
    SetDocument(&'static str),
    Explain {
        watcher: String,
        event: &'static str,
    },
    LogIn,
    Publish,
    Remove,
    Dial,
    Decide {
        caller: String,
    },
}

impl Call {
    /// Returns the service and the method.
    pub fn method(&self) -> String {
        let service = match self {
            Call::Decide { .. } => "CallPolicy",
            Call::GetStates | Call::WatchStates => "States",
            Call::GetUsage => "Usage",
            _ => "Presence",
        };
        let name: String = format!("{self:?}").chars().take_while(char::is_ascii_alphabetic).collect();
        format!("{service}/{name}")
    }
}

impl Client {
    pub fn connect(server: SocketAddr, reader: Reader, token: Option<String>) -> Client {
        let endpoint = Endpoint::from_shared(format!("http://{server}")).expect("an address is a URI");
        Client {
            channel: RUNTIME.block_on(endpoint.timeout(MAX_WAIT).connect()).expect("the API listens"),
            reader,
            token,
        }
    }

    /// Returns whether the call was accepted. `operator` finds the position that `SetDocument` needs.
    pub fn call(&self, call: &Call, about: &str, operator: &Client, sink: &Sink) -> bool {
        let (presentity, source) = (about.to_owned(), "portal".to_owned());
        let mut client = PresenceClient::new(self.channel.clone());
        let mut states = StatesClient::new(self.channel.clone());
        match call.clone() {
            Call::Get => {
                record(sink, client.get(self.request(v1::GetRequest { presentity, consistent: true })))
            }
            Call::Sources => record(
                sink,
                client.sources(self.request(v1::SourcesRequest { presentity, consistent: true })),
            ),
            Call::Watchers => record(
                sink,
                client.watchers(self.request(v1::WatchersRequest { presentity, followers_only: false })),
            ),
            Call::Subscriptions => record(
                sink,
                client.subscriptions(self.request(v1::SubscriptionsRequest { user: presentity })),
            ),
            Call::Watch => follow(
                sink,
                client.watch(self.request(v1::WatchRequest { presentity, ..Default::default() })),
            ),
            Call::GetStates => {
                record(sink, states.get_states(self.request(v1::StatesRequest { of: vec![presentity] })))
            }
            Call::WatchStates => {
                follow(sink, states.watch_states(self.request(v1::StatesRequest { of: vec![presentity] })))
            }
            Call::GetUsage => record(sink, async {
                let mut usage = UsageClient::new(self.channel.clone());
                usage.get_usage(self.request(v1::UsageRequest::default())).await?.into_inner().message().await
            }),
            Call::History => record(
                sink,
                client.history(self.request(v1::HistoryRequest { presentity, ..Default::default() })),
            ),
            Call::GetDocument(name) => record(
                sink,
                client.get_document(self.request(v1::GetDocumentRequest { presentity, name: name.into() })),
            ),
            Call::SetDocument(name) => {
                let replaces = operator.document(about, name).position;
                let request =
                    v1::SetDocumentRequest { presentity, name: name.into(), replaces, ..Default::default() };
                record(sink, client.set_document(self.request(request)))
            }
            Call::Explain { watcher, event } => record(
                sink,
                client.explain(self.request(v1::ExplainRequest { watcher, presentity, event: event.into() })),
            ),
            Call::LogIn => {
                let request = v1::LogInRequest { realm: DOMAIN.into(), ..Default::default() };
                record(sink, client.log_in(self.request(request)))
            }
            Call::Publish => {
                let (status, note) = ("away".into(), INTRUSION.into());
                let request = v1::PublishRequest { presentity, source, status, note, ..Default::default() };
                record(sink, client.publish(self.request(request)))
            }
            Call::Remove => record(
                sink,
                client.remove(self.request(v1::RemoveRequest { presentity, source, credentials: None })),
            ),
            Call::Dial => {
                let request =
                    v1::DialRequest { account: presentity, code: "*483".into(), ..Default::default() };
                record(sink, client.dial(self.request(request)))
            }
            Call::Decide { caller } => {
                let request = self.request(v1::DecideRequest { called: presentity, caller });
                record(sink, CallPolicyClient::new(self.channel.clone()).decide(request))
            }
        }
    }

    /// Returns an empty document if the call is refused.
    pub fn document(&self, about: &str, name: &str) -> v1::Document {
        let request = self.request(v1::GetDocumentRequest { presentity: about.into(), name: name.into() });
        let answer = RUNTIME.block_on(PresenceClient::new(self.channel.clone()).get_document(request));
        answer.map(tonic::Response::into_inner).unwrap_or_default()
    }

    fn request<T>(&self, message: T) -> tonic::Request<T> {
        let mut request = tonic::Request::new(message);
        let token = self.token.as_ref().map(|token| ("authorization", format!("Bearer {token}")));
        let proxy = self.reader.forwarded_for().map(|client| ("x-forwarded-for", client.to_owned()));
        for (name, value) in token.into_iter().chain(proxy) {
            request.metadata_mut().insert(name, value.parse().expect("the value is ASCII"));
        }
        request
    }
}

fn record<T: Debug>(sink: &Sink, call: impl Future<Output = Result<T, tonic::Status>>) -> bool {
    let answer = RUNTIME.block_on(call);
    let text = format!("{answer:?}");
    sink.add(text.as_bytes());
    sink.answered(answer.is_ok(), &text)
}

/// Waits for the first state. A task records the later states.
fn follow<T: Debug + Send + 'static>(
    sink: &Sink,
    call: impl Future<Output = Result<tonic::Response<tonic::Streaming<T>>, tonic::Status>>,
) -> bool {
    record(sink, async {
        let mut states = call.await?.into_inner();
        let (first, sink) = (states.message().await?, sink.clone());
        sink.opened();
        tokio::spawn(async move {
            while let Some(state) = states.message().await.transpose() {
                sink.add(format!("{state:?}").as_bytes());
                if state.is_err() {
                    break;
                }
            }
            sink.ended();
        });
        Ok(first)
    })
}
