//! A forward proxy, through which each connection is a tunnel (CONNECT, RFC 9110 section 9.3.6).
//!
//! `http:` URLs use a tunnel too. A proxy that gets a whole request looks up its host again, so the caller could not choose the address.

use std::net::Ipv6Addr;
use std::{fmt, io};

use base64::prelude::{BASE64_STANDARD, Engine};
use hyper::{StatusCode, Uri};
use percent_encoding::percent_decode_str;
use tls::{Stream, StreamConnector};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use url::Url;

use crate::PRODUCT;

/// The longest head of the proxy's response, in bytes.
const MAX_HEAD: usize = 16 * 1024;

/// Its errors contain neither its address nor its password, because tenants read them.
#[derive(Clone, PartialEq, Eq)]
pub struct HttpProxy {
    /// `host:port`
    address: String,
    /// The value of Proxy-Authorization.
    credentials: Option<String>,
}

/// Why the URL of a proxy is refused. Contains no password.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadProxy {
    #[error(
        "this is not the URL of a proxy; write http://HOST:PORT or http://USER:PASSWORD@HOST:PORT, with %2F, %3F and %23 for /, ? and # in a password"
    )]
    Url,
    #[error(
        "a proxy with the scheme {0}: is not supported; use its port for plain HTTP, as http://HOST:PORT"
    )]
    Scheme(String),
}

impl HttpProxy {
    /// Parses `http://user:password@host:port`, of which only the host is required.
    pub fn parse(text: &str) -> Result<HttpProxy, BadProxy> {
        let (text, has_scheme) = (text.trim(), text.contains("://"));
        let url = Url::parse(&if has_scheme { text.to_owned() } else { format!("http://{text}") });
        let url = url.map_err(|_| BadProxy::Url)?;
        if url.scheme() != "http" {
            return Err(BadProxy::Scheme(url.scheme().to_owned()));
        }
        let is_bare = url.path() == "/" && url.query().is_none() && url.fragment().is_none();
        let host = url.host_str().filter(|_| is_bare).ok_or(BadProxy::Url)?;
        let user = format!("{}:{}", url.username(), url.password().unwrap_or_default());
        let encoded = || BASE64_STANDARD.encode(percent_decode_str(&user).collect::<Vec<_>>());
        Ok(HttpProxy {
            address: format!("{host}:{}", url.port().unwrap_or(80)),
            credentials: (user != ":").then(|| format!("Basic {}", encoded())),
        })
    }

    /// Opens a connection to the server of `uri`, whose name the proxy looks up. The caller limits the duration.
    pub async fn connect(&self, connector: &StreamConnector, uri: &Uri) -> io::Result<Stream> {
        self.connect_at(uri.host().unwrap_or_default(), connector, uri).await
    }

    /// As [`Self::connect`], to `host` instead of the host of `uri`. The certificate must still be valid for the host of `uri`.
    pub async fn connect_at(&self, host: &str, connector: &StreamConnector, uri: &Uri) -> io::Result<Stream> {
        let target = match host.parse::<Ipv6Addr>() {
            Ok(address) => format!("[{address}]:{}", crate::port_of(uri)),
            Err(_) => format!("{host}:{}", crate::port_of(uri)),
        };
        connector.connect_over(self.tunnel(&target).await?, uri).await
    }

    async fn tunnel(&self, target: &str) -> io::Result<TcpStream> {
        let failed =
            |error: io::Error| io::Error::new(error.kind(), TunnelFailure(format!("fails: {error}")));
        let mut request = format!("CONNECT {target} HTTP/1.1\r\nHost: {target}\r\nUser-Agent: {PRODUCT}\r\n");
        if let Some(credentials) = &self.credentials {
            request.push_str(&format!("Proxy-Authorization: {credentials}\r\n"));
        }
        request.push_str("\r\n");
        let mut socket = TcpStream::connect(&self.address).await.map_err(failed)?;
        socket.write_all(request.as_bytes()).await.map_err(failed)?;
        let status = read_status(&mut socket).await.map_err(failed)?;
        let remedy = match status.as_u16() {
            200..=299 => return Ok(socket),
            401 | 407 => "; check the user and the password in its URL",
            403 | 405 => "; it must permit CONNECT to this host and port",
            _ => "",
        };
        Err(io::Error::other(TunnelFailure(format!("answers {status} to CONNECT {target}{remedy}"))))
    }
}

/// Marks an I/O error as the proxy's.
#[derive(Debug, thiserror::Error)]
#[error("the proxy {0}")]
pub(crate) struct TunnelFailure(String);

/// Reads the head of the final response byte by byte, because what follows it belongs to the tunnel.
async fn read_status(socket: &mut TcpStream) -> io::Result<StatusCode> {
    let not_http = || io::Error::new(io::ErrorKind::InvalidData, "its answer is not HTTP");
    let mut head = Vec::new();
    for _ in 0..MAX_HEAD {
        head.push(socket.read_u8().await?);
        if head.len() == 7 && head != b"HTTP/1." {
            break;
        }
        if head.ends_with(b"\n\r\n") || head.ends_with(b"\n\n") {
            let code = head.split(u8::is_ascii_whitespace).nth(1).unwrap_or_default();
            match StatusCode::from_bytes(code).map_err(|_| not_http())? {
                status if status.is_informational() => head.clear(),
                status => return Ok(status),
            }
        }
    }
    Err(not_http())
}

impl fmt::Debug for HttpProxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Proxy {{ {} }}", self.address)
    }
}

#[cfg(test)]
mod tests {
    use tls::InternalTls;
    use tokio::net::TcpListener;

    use super::*;

    #[test]
    fn the_url_of_a_proxy_is_read_as_people_write_it() {
        for (text, address, credentials) in [
            ("http://proxy.test:3128", "proxy.test:3128", None),
            (" HTTP://Proxy.test:3128/\n", "proxy.test:3128", None),
            ("proxy.test:3128", "proxy.test:3128", None),
            ("http://[::1]", "[::1]:80", None),
            ("http://ann:p%40ss@proxy.test:80", "proxy.test:80", Some("Basic YW5uOnBAc3M=")),
            ("ann:p@ss@proxy.test:8080", "proxy.test:8080", Some("Basic YW5uOnBAc3M=")),
        ] {
            let proxy = HttpProxy::parse(text).unwrap();

            assert_eq!((&*proxy.address, proxy.credentials.as_deref()), (address, credentials), "{text}");
        }
    }

    #[test]
    fn another_url_is_refused_without_its_password() {
        for (text, expected) in [
            ("socks5://ann:hunter2@proxy.test", "the scheme socks5:"),
            ("https://proxy.test", "the scheme https:"),
            ("http://ann:12/hunter2@proxy.test", "%2F"),
            ("http://proxy.test/wpad.dat", "write http://HOST:PORT"),
            ("", "write http://HOST:PORT"),
        ] {
            let refusal = HttpProxy::parse(text).unwrap_err().to_string();

            assert!(refusal.contains(expected) && !refusal.contains("hunter2"), "{refusal}");
        }
    }

    #[tokio::test]
    async fn a_tunnel_begins_directly_after_the_head_of_the_final_response() {
        let (opened, request) =
            tunnel("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.0 200 OK\r\nVia: x\r\n\r\nhello").await;

        let mut received = String::new();
        opened.unwrap().read_to_string(&mut received).await.unwrap();

        assert_eq!(received, "hello");
        assert!(request.starts_with("CONNECT [::1]:81 HTTP/1.1\r\nHost: [::1]:81\r\n"), "{request}");
        assert!(request.contains("\r\nProxy-Authorization: Basic YW5uOnB3\r\n"), "{request}");
    }

    #[tokio::test]
    async fn a_refusal_of_the_proxy_is_named_with_its_remedy() {
        let endless = format!("HTTP/1.1 200 OK\r\n{}", "x".repeat(MAX_HEAD));
        for (answer, expected) in [
            ("HTTP/1.1 407 Who\r\n\r\n", "the proxy answers 407 Proxy Authentication Required to CONNECT"),
            ("HTTP/1.1 403 No\r\n\r\n", "to CONNECT [::1]:81; it must permit CONNECT"),
            ("SSH-2.0-OpenSSH\r\n", "the proxy fails: its answer is not HTTP"),
            (&endless, "the proxy fails: its answer is not HTTP"),
            ("", "the proxy fails: "),
        ] {
            let error = tunnel(answer).await.0.unwrap_err().to_string();

            assert!(error.contains(expected), "{error}");
        }
    }

    /// Asks a proxy that sends `answer` and closes the connection. Returns the result and the request.
    async fn tunnel(answer: &str) -> (io::Result<Stream>, String) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let proxy = HttpProxy::parse(&format!("ann:pw@{}", listener.local_addr().unwrap())).unwrap();
        let (connector, uri) = (InternalTls::plain().connector(), Uri::from_static("http://lab.test:81"));
        tokio::join!(proxy.connect_at("::1", &connector, &uri), async {
            let (mut socket, mut request) = (listener.accept().await.unwrap().0, Vec::new());
            while !request.ends_with(b"\r\n\r\n") {
                request.push(socket.read_u8().await.unwrap());
            }
            socket.write_all(answer.as_bytes()).await.unwrap();
            String::from_utf8(request).unwrap()
        })
    }
}
