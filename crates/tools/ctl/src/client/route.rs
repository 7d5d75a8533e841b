//! Opens the connections to the API: with or without TLS, directly or through a forward proxy.

use std::path::PathBuf;
use std::time::Duration;

use futures_util::FutureExt;
use http_client::{BoxError, ConnectionLimits, HttpClient, HttpError, HttpProxy, Uri};
use tls::{ExternalTls, InternalTls, Protocol, Stream, StreamConnector};
use tokio::net::lookup_host;
use tokio::time::timeout;

use crate::failure::Failure;

const CONNECT_TIME: Duration = Duration::from_secs(3);

#[derive(Debug, Default, clap::Args)]
pub struct Route {
    /// A PEM file of CAs that are trusted for an https:// API, beside the system's
    #[arg(long, value_name = "FILE", global = true, help_heading = crate::help::COMMON_FLAGS)]
    api_ca: Option<PathBuf>,
    /// A forward proxy to the API, such as http://proxy:3128; HTTPS_PROXY is not used
    #[arg(long, value_name = "URL", global = true, help_heading = crate::help::COMMON_FLAGS)]
    api_proxy: Option<String>,
}

impl Route {
    pub fn client(&self) -> Result<HttpClient, Failure> {
        let proxy = self.api_proxy.as_deref().map(HttpProxy::parse).transpose();
        let proxy = proxy.map_err(|bad| Failure::Usage(format!("--api-proxy: {bad}")))?;
        let private =
            self.api_ca.clone().map(|ca| ExternalTls::adding_to_system("API", Some(ca))).transpose();
        let private = private.map_err(|bad| Failure::Usage(format!("--api-ca: {bad}")))?;
        let connect = move |uri: Uri| {
            let (proxy, private) = (proxy.clone(), private.clone());
            async move {
                // Reading the system's CAs takes longer than most commands, so only a connection with TLS does it.
                let connector = match private {
                    Some(tls) => tls.connector(Protocol::Http),
                    None if uri.scheme_str() == Some("https") => {
                        ExternalTls::adding_to_system("API", None)?.connector(Protocol::Http)
                    }
                    None => InternalTls::plain().connector(),
                };
                match proxy {
                    Some(proxy) => Ok(proxy.connect(&connector, &uri).await?),
                    None => connect_directly(connector, uri).await,
                }
            }
            .boxed()
        };
        Ok(HttpClient::connecting_by(connect, ConnectionLimits::default()))
    }
}

/// Tries each address of the host for its share of the time, so that one that drops packets does not hide the others.
async fn connect_directly(connector: StreamConnector, uri: Uri) -> Result<Stream, BoxError> {
    let host = format!("{}:{}", uri.host().unwrap_or_default(), http_client::port_of(&uri));
    let found = timeout(CONNECT_TIME, lookup_host(host)).await.map_err(|_| HttpError::TimedOut)??;
    let addresses: Vec<_> = found.collect();
    let mut result = Err("the host has no address".into());
    for address in &addresses {
        let connection = connector.clone().at(*address).connect(uri.clone());
        result = match timeout(CONNECT_TIME / addresses.len() as u32, connection).await {
            Ok(Ok(stream)) => return Ok(stream),
            // A certificate explains more than the failures of the other addresses.
            Ok(Err(error)) if tls::is_untrusted(&error) => return Err(error.into()),
            Ok(Err(error)) => Err(error.into()),
            Err(_) => Err(HttpError::TimedOut.into()),
        };
    }
    result
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use test_authority::Authority;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;
    use crate::client::Client;

    #[tokio::test]
    async fn an_https_api_is_trusted_by_its_private_ca_and_not_by_another_one() {
        let (folder, front) = Authority::new().phone_tls(&["127.0.0.1"]);
        std::fs::write(folder.path().join("other.crt"), Authority::new().pem).unwrap();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let api = format!("https://{}/presence", listener.local_addr().unwrap());
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let Ok(mut stream) = front.accept(socket).await else { continue };
                stream.read_u8().await.unwrap();
                stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n7").await.unwrap();
                stream.flush().await.unwrap();
                let _ = stream.read_to_end(&mut Vec::new()).await;
            }
        });
        let ask = async |ca| {
            let route = Route { api_ca: Some(folder.path().join(ca)), api_proxy: None };
            Client::by(&route, &api)?.get::<u8>("v1").await
        };

        for unusable in ["other.crt", "missing.crt"] {
            let failure = ask(unusable).await.unwrap_err();
            assert_matches!(&failure, Failure::Usage(text) if text.contains("--api-ca"), "{failure}");
        }
        assert_eq!(ask("ca.crt").await.unwrap(), 7);
    }
}
