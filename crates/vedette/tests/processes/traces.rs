//! The trace of one PUBLISH over several processes.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use proto::otlp::any_value::Value;
use proto::otlp::{ExportTraceServiceRequest, ExportTraceServiceResponse, Resource, Span};
use rpc::otlp::trace_service_server::{TraceService, TraceServiceServer};
use test_kit::{Phone, pidf, tag, until};
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Response, Status};

use crate::cluster::Cluster;

/// Stores each span with its source, such as "vedette-manager manager-2".
#[derive(Clone, Default)]
struct Collector(Arc<Mutex<Vec<(String, Span)>>>);

impl TraceService for Collector {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        for recorded in request.into_inner().resource_spans {
            let source = source(&recorded.resource.unwrap_or_default());
            let spans = recorded.scope_spans.into_iter().flat_map(|scope| scope.spans);
            self.0.lock().unwrap().extend(spans.map(|span| (source.clone(), span)));
        }
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

fn source(resource: &Resource) -> String {
    let text = |key| {
        let attribute = resource.attributes.iter().find(|attribute| attribute.key == key)?;
        match attribute.value.clone()?.value? {
            Value::StringValue(text) => Some(text),
            _ => None,
        }
    };
    format!("{} {}", text("service.name").unwrap(), text("service.instance.id").unwrap())
}

/// Adds watchers, each with its Call-ID, until they have two owners. Returns the sources of the present owners: a manager that starts
/// late takes subscriptions over.
fn owners_of_enough(cluster: &Cluster, watchers: &mut Vec<(Phone, String)>) -> BTreeSet<String> {
    let owner =
        |call_id: &str| format!("vedette-manager manager-{}", cluster.owner("alice@vedette.test", call_id));
    let mut owners: BTreeSet<_> = watchers.iter().map(|(_, call_id)| owner(call_id)).collect();
    while owners.len() < 2 {
        let mut bob = Phone::new("bob", cluster.sip());
        let (_, dialog) = bob.subscribe("alice");
        bob.notified_of("presence");
        owners.insert(owner(&dialog.call_id));
        watchers.push((bob, dialog.call_id));
    }
    owners
}

#[test]
fn one_publish_is_one_trace_from_the_dispatcher_to_the_managers_that_notify() {
    let collector = Collector::default();
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let server = tonic::transport::Server::builder().add_service(TraceServiceServer::new(collector.clone()));
    runtime.spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
    let cluster = Cluster::start_also_with(&format!("[log]\notlp = \"{url}\"\ntrace_ratio = 1\n"));
    let mut alice = Phone::new("alice", cluster.sip());
    let mut last = tag(&alice.publish("", 600, &pidf("alice", "open", "before")));
    let (mut watchers, mut owners) = (Vec::new(), BTreeSet::new());

    let publishes = || {
        let spans = collector.0.lock().unwrap().clone();
        let begun = spans.iter().filter(|(source, span)| {
            source.starts_with("vedette-dispatcher ")
                && span.name == "PUBLISH"
                && span.parent_span_id.is_empty()
        });
        let traces: Vec<_> = begun.map(|(_, first)| first.trace_id.clone()).collect();
        traces
            .into_iter()
            .map(|trace| {
                let spans = spans.iter().filter(|(_, span)| span.trace_id == trace).cloned();
                spans.collect::<Vec<_>>()
            })
            .collect::<Vec<_>>()
    };
    let named = |trace: &[(String, Span)], name: &str| {
        let found =
            trace.iter().filter(|(source, span)| source.starts_with("vedette-manager ") && span.name == name);
        found.map(|(source, _)| source.clone()).collect::<BTreeSet<_>>()
    };
    let is_whole = |trace: &[(String, Span)], owners: &BTreeSet<String>| {
        ["PUBLISH", "authorise", "commit"].iter().all(|name| named(trace, name).len() == 1)
            && named(trace, "apply").len() == 3
            && !owners.is_empty()
            && named(trace, "NOTIFY") == *owners
    };
    // A PUBLISH that meets an election is tried at several managers, so the test repeats it.
    let mut sent = 1;
    until("a trace to be whole", || {
        if publishes().len() >= sent {
            sent += 1;
            owners = owners_of_enough(&cluster, &mut watchers);
            last = tag(&alice.publish(&last, 600, &pidf("alice", "open", &format!("traced {sent}."))));
            watchers.iter().for_each(|(bob, _)| drop(bob.notified_of(&format!("traced {sent}."))));
        }
        publishes().iter().any(|trace| is_whole(trace, &owners))
    });
    until("the last trace to begin", || publishes().len() >= sent);

    assert_eq!(publishes().len(), sent, "one trace per PUBLISH");
    // Spans of a PUBLISH after the first whole trace may still be on their way.
    let traces = publishes();
    let whole = traces.iter().position(|trace| is_whole(trace, &owners)).expect("a trace is whole");
    for trace in &traces[..=whole] {
        let ids: BTreeSet<_> = trace.iter().map(|(_, span)| span.span_id.clone()).collect();
        assert_eq!(ids.len(), trace.len(), "span IDs are unique");
        for (source, span) in trace {
            let is_first = span.parent_span_id.is_empty();
            assert!(is_first || ids.contains(&span.parent_span_id), "{source}: {}", span.name);
            assert!(span.end_time_unix_nano >= span.start_time_unix_nano && span.start_time_unix_nano > 0);
        }
    }
}
