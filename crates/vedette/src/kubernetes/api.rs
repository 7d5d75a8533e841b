//! Reads the StatefulSet from the Kubernetes API server with the pod's service account.
//!
//! The address is in KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT; the CA, the namespace and the token are files in each pod.
//! The token and the CA are replaced while the pod runs, so both are read for each request.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, anyhow, bail};
use http_client::header::{ACCEPT, AUTHORIZATION};
use http_client::http::Request;
use http_client::{Bytes, HttpClient, StatusCode, Timeouts};
use tls::{ExternalTls, ExternalTlsFiles, Protocol};

use super::scale::Scale;

pub struct Api {
    ca: PathBuf,
    /// The StatefulSet.
    url: String,
    token: PathBuf,
}

/// The folder of the service account in a pod.
pub const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// The largest answer in bytes. A StatefulSet with its managed fields has some kilobytes.
const LARGEST: usize = 1024 * 1024;
const ANSWER_WAIT: Duration = Duration::from_secs(5);

impl Api {
    /// `server`: `host:port` of the API server; `account`: the folder of the service account.
    pub fn new(server: &str, account: &Path, set: &str) -> anyhow::Result<Api> {
        let ca = account.join("ca.crt");
        // An unusable file ends the start.
        client(&ca)?;
        let namespace = account.join("namespace");
        let namespace = std::fs::read_to_string(&namespace)
            .with_context(|| format!("cannot read {}", namespace.display()))?;
        let url = format!("https://{server}/apis/apps/v1/namespaces/{}/statefulsets/{set}", namespace.trim());
        Ok(Api { ca, url, token: account.join("token") })
    }

    pub async fn scale(&self) -> anyhow::Result<Scale> {
        let asked = tokio::time::timeout(ANSWER_WAIT, self.ask()).await;
        asked.unwrap_or_else(|_| bail!("no answer within {} s", ANSWER_WAIT.as_secs()))
    }

    async fn ask(&self) -> anyhow::Result<Scale> {
        let token = tokio::fs::read_to_string(&self.token).await;
        let token = token.with_context(|| format!("cannot read {}", self.token.display()))?;
        let request = Request::get(&self.url)
            .header(AUTHORIZATION, format!("Bearer {}", token.trim()))
            .header(ACCEPT, "application/json")
            .body(Bytes::new())?;
        let ca = self.ca.clone();
        let client = runtime::spawn_blocking(move || client(&ca)).await??;
        let answer = client.send(request, Timeouts::default()).await;
        let mut answer = answer.map_err(|error| anyhow!("no answer: {error}"))?;
        let body =
            answer.read(LARGEST).await.map_err(|error| anyhow!("the answer is incomplete: {error}"))?;
        match answer.status {
            StatusCode::OK => Scale::read(&body).context("the answer is not a StatefulSet"),
            StatusCode::FORBIDDEN => bail!(
                "the pod's service account may not read the StatefulSet: it needs a Role with the verb `get` on it"
            ),
            status => bail!("the API server answered {status}"),
        }
    }
}

fn client(ca: &Path) -> anyhow::Result<HttpClient> {
    let tls = ExternalTls::new("kubernetes", ExternalTlsFiles { ca: Some(ca.to_owned()), own: None })?;
    Ok(HttpClient::new(tls.connector(Protocol::Http)))
}
