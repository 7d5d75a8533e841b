//! Connects to billing: without TLS, or with TLS verified by the host of the URL.

use std::sync::Arc;

use tls::{ExternalTls, ExternalTlsFiles, InternalTls, Protocol, StreamConnector};

use crate::backend::BadBackend;

pub struct BillingConnector(Option<Arc<ExternalTls>>);

impl BillingConnector {
    /// Uses TLS if the scheme is https.
    pub fn to(url: &str, files: ExternalTlsFiles) -> Result<BillingConnector, BadBackend> {
        if url.starts_with("https://") {
            return Ok(BillingConnector(Some(ExternalTls::new("billing", files)?)));
        }
        match files {
            ExternalTlsFiles { ca: None, own: None } => Ok(BillingConnector(None)),
            _ => Err(BadBackend::FilesWithoutTls(url.to_owned())),
        }
    }

    pub fn connector(&self, protocol: Protocol) -> StreamConnector {
        match &self.0 {
            Some(outside) => outside.connector(protocol),
            None => InternalTls::plain().connector(),
        }
    }

    /// Connects to the host of `url`, to check that it is reachable. The path may contain placeholders.
    pub async fn reach(&self, url: &str, protocol: Protocol) -> std::io::Result<()> {
        let host = url.splitn(4, '/').take(3).collect::<Vec<_>>().join("/");
        match host.parse() {
            Ok(uri) => self.connector(protocol).reach(uri).await,
            // The host contains a placeholder.
            Err(_) => Ok(()),
        }
    }

    /// Reloads certificates when their files change. Never returns.
    pub async fn keep_fresh(&self) {
        if let Some(outside) = &self.0 {
            outside.clone().keep_fresh().await;
        }
    }
}
