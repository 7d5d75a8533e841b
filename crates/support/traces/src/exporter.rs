//! Sends spans to the collector in batches.
//!
//! Supports the standard variables OTEL_SERVICE_NAME, OTEL_RESOURCE_ATTRIBUTES, OTEL_EXPORTER_OTLP_HEADERS and
//! OTEL_EXPORTER_OTLP_CERTIFICATE.

use std::sync::Arc;
use std::time::Duration;

use proto::otlp::{ExportTraceServiceRequest, KeyValue, Resource, ResourceSpans, Scope, ScopeSpans, Span};
use rpc::otlp::trace_service_client::TraceServiceClient;
use tls::{ExternalTls, InternalTls, Protocol};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};
use tonic::metadata::{AsciiMetadataKey, AsciiMetadataValue};
use tonic::transport::Channel;
use tonic::{Request, Status};
use tracing::{info, warn};

use crate::destination::{BadCollector, CollectorUrl, option};
use crate::{AttributeValue, Source, attribute, metrics, retry};

/// The longest time a span waits for others of its batch.
const BATCH_DELAY: Duration = Duration::from_secs(1);
const MAX_BATCH: usize = 512;
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

pub enum Item {
    Span(Arc<Source>, Span),
    /// Sends all spans before it without delay.
    Flush(oneshot::Sender<()>),
}

pub struct Exporter {
    url: String,
    client: TraceServiceClient<Channel>,
    service: Option<String>,
    attributes: Vec<KeyValue>,
    headers: Vec<(AsciiMetadataKey, AsciiMetadataValue)>,
    /// Whether the last log line reported a failure of the collector.
    is_failing: bool,
}

impl Exporter {
    pub fn new(CollectorUrl { url, endpoint }: CollectorUrl) -> Result<Exporter, BadCollector> {
        let variable = |name: &str| std::env::var(name).unwrap_or_default();
        let endpoint = endpoint.connect_timeout(CALL_TIMEOUT);
        let ca = option(&variable, "CERTIFICATE").map(|(_, file)| file.into());
        let connector = match url.starts_with("https://") {
            true => ExternalTls::adding_to_system("collector", ca)?.connector(Protocol::Grpc),
            false => InternalTls::plain().connector(),
        };
        let (_, headers) = option(&variable, "HEADERS").unwrap_or_default();
        let headers = pairs(&headers).filter_map(|(key, value)| {
            let key = key.to_ascii_lowercase().parse().ok()?;
            Some((key, value.parse().ok()?))
        });
        let attributes = variable("OTEL_RESOURCE_ATTRIBUTES");
        let attributes = pairs(&attributes).map(|(key, value)| attribute(&key, AttributeValue::Text(value)));
        Ok(Exporter {
            url,
            client: TraceServiceClient::new(endpoint.connect_with_connector_lazy(connector)),
            service: Some(variable("OTEL_SERVICE_NAME")).filter(|name| !name.is_empty()),
            attributes: attributes.collect(),
            headers: headers.collect(),
            is_failing: false,
        })
    }

    /// Runs until all senders of `queued` are dropped.
    pub async fn run(mut self, mut queued: mpsc::Receiver<Item>) {
        while let Some(first) = queued.recv().await {
            let (mut spans, mut flushed) = (Vec::new(), None);
            let gather = async {
                let mut next = Some(first);
                while let Some(item) = next {
                    match item {
                        Item::Span(source, span) => spans.push((source, span)),
                        Item::Flush(done) => return flushed = Some(done),
                    }
                    next = if spans.len() < MAX_BATCH { queued.recv().await } else { None };
                }
            };
            // On a timeout the spans received so far are sent.
            let _ = timeout(BATCH_DELAY, gather).await;
            if !spans.is_empty() {
                self.send(spans).await;
            }
            if let Some(done) = flushed {
                // The receiver may have timed out.
                let _ = done.send(());
            }
        }
    }

    async fn send(&mut self, spans: Vec<(Arc<Source>, Span)>) {
        let count = spans.len();
        let message = ExportTraceServiceRequest { resource_spans: self.by_source(spans) };
        for attempt in 1.. {
            let mut request = Request::new(message.clone());
            for (key, value) in &self.headers {
                request.metadata_mut().insert(key.clone(), value.clone());
            }
            let answer = timeout(CALL_TIMEOUT, self.client.export(request)).await;
            let answer = answer.unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer in time")));
            match answer {
                Ok(answer) => {
                    let refused = answer.into_inner().partial_success.map_or(0, |part| part.rejected_spans);
                    let refused = usize::try_from(refused).unwrap_or_default().min(count);
                    metrics::sent(count - refused);
                    metrics::lost(refused);
                    if std::mem::take(&mut self.is_failing) {
                        info!(url = self.url, "The collector accepts traces again");
                    }
                    return;
                }
                Err(status) => {
                    if let Some(pause) = retry::pause(&status, attempt) {
                        sleep(pause).await;
                        continue;
                    }
                    metrics::lost(count);
                    if !std::mem::replace(&mut self.is_failing, true) {
                        let reason = rpc::reason(&status);
                        warn!(
                            url = self.url,
                            reason, "The collector accepts no traces: they are lost until it does"
                        );
                    }
                    return;
                }
            }
        }
    }

    fn by_source(&self, spans: Vec<(Arc<Source>, Span)>) -> Vec<ResourceSpans> {
        let mut sources: Vec<(Arc<Source>, Vec<Span>)> = Vec::new();
        for (source, span) in spans {
            match sources.iter_mut().find(|(known, _)| *known == source) {
                Some((_, spans)) => spans.push(span),
                None => sources.push((source, vec![span])),
            }
        }
        let scope = || Scope { name: "vedette".into(), version: env!("CARGO_PKG_VERSION").into() };
        let recorded = sources.into_iter().map(|(source, spans)| ResourceSpans {
            resource: Some(Resource { attributes: self.resource_attributes(&source) }),
            scope_spans: vec![ScopeSpans { scope: Some(scope()), spans }],
        });
        recorded.collect()
    }

    fn resource_attributes(&self, source: &Source) -> Vec<KeyValue> {
        let service = self.service.clone().unwrap_or_else(|| format!("vedette-{}", source.role));
        let own = [
            ("service.name", service),
            ("service.instance.id", source.name.clone()),
            ("service.version", env!("CARGO_PKG_VERSION").to_owned()),
        ];
        let own = own.map(|(key, value)| attribute(key, AttributeValue::Text(value)));
        // Attributes set by the operator replace those of the process.
        let is_set = |key: &str| self.attributes.iter().any(|attribute| attribute.key == key);
        own.into_iter().filter(|own| !is_set(&own.key)).chain(self.attributes.iter().cloned()).collect()
    }
}

/// Parses `key=value,key=value`; `,`, `=` and `%` in a value are percent-encoded.
fn pairs(text: &str) -> impl Iterator<Item = (String, String)> {
    text.split(',').filter_map(|pair| {
        let (key, value) = pair.split_once('=')?;
        let value = sip::unescape(value.trim()).into_owned();
        (!key.trim().is_empty()).then(|| (key.trim().to_owned(), value))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attributes_in_the_environment_are_pairs() {
        let read: Vec<_> = pairs("k8s.pod.name=vedette-0, a=b%2Cc,,d,=e").collect();

        let pair = |key: &str, value: &str| (key.to_owned(), value.to_owned());
        assert_eq!(read, [pair("k8s.pod.name", "vedette-0"), pair("a", "b,c")]);
    }
}
