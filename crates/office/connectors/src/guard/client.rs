//! An HTTP client for URLs from tenants and users.

use std::error::Error;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use futures_util::future::BoxFuture;
use futures_util::{FutureExt, TryFutureExt};
use http_client::header::LOCATION;
use http_client::http::Request;
use http_client::{
    Bytes, ConnectionLimits, HeaderMap, HttpClient, HttpError, HttpRequest, HttpResponse, StatusCode,
    Timeouts, Uri, Validators,
};
use reasons::Reason;
use tls::{ExternalTls, Protocol, Stream};
use tokio::time::{Instant, timeout};
use url::Url;

use super::{Forbidden, Guard, Host, ProxyRules};

/// The addresses of one host that are tried, and the time for each.
const MAX_ADDRESSES: usize = 3;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Redirects that [`GuardedClient::get`] follows.
const MAX_REDIRECTS: usize = 3;
const CONNECTIONS: ConnectionLimits =
    ConnectionLimits { idle: Duration::from_secs(30), idle_per_host: 4, head: 64 * 1024 };

/// Sends requests to permitted servers only.
///
/// Redirects are returned, not followed: a caller that follows one sends a new request, whose URL is checked as well.
/// Cheap to clone; clones share their connections.
#[derive(Clone)]
pub struct GuardedClient {
    http: HttpClient,
    guard: Arc<Guard>,
}

/// The limits of one request.
#[derive(Clone, Copy, Debug)]
pub struct RequestLimits {
    /// For the whole exchange, from the DNS query to the end of the body.
    pub timeout: Duration,
    /// The longest body that is read, in bytes after decompression.
    pub body: usize,
}

/// A response with any status.
#[derive(Debug)]
pub struct Reply {
    pub status: StatusCode,
    pub headers: HeaderMap,
    /// An error if the body was too long or incomplete.
    pub body: Result<Bytes, RequestFailure>,
}

/// The result of a conditional request.
#[derive(Debug, PartialEq, Eq)]
pub enum Fetched {
    Unchanged,
    Changed { body: Bytes, validators: Validators },
}

/// Why there is no response. Contains neither the path nor the query of the URL.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.reason())]
pub enum RequestFailure {
    Forbidden(#[from] Forbidden),
    Unanswered(String),
    /// A tenant gets the same answer for an unknown and for a private host.
    NoPublicAddress,
    NoAddress,
    TimedOut(Duration),
    TooLong(usize),
    Undecodable(String),
    Status(u16),
    Redirects,
}

impl RequestFailure {
    pub fn reason(&self) -> Reason {
        match self {
            RequestFailure::Forbidden(value) => value.reason(),
            RequestFailure::Unanswered(value) => reasons::no_connection().because(value.as_str()),
            RequestFailure::NoPublicAddress => reasons::no_connection().because(reasons::private_host()),
            RequestFailure::NoAddress => reasons::no_connection().because(reasons::no_host()),
            RequestFailure::TimedOut(value) => reasons::slow_server(&value.as_secs()),
            RequestFailure::TooLong(value) => format!("the answer is longer than {value} bytes").into(),
            RequestFailure::Undecodable(value) => value.as_str().into(),
            RequestFailure::Status(value) => reasons::server_answers(&value),
            RequestFailure::Redirects => "the server redirects too often".into(),
        }
    }

    /// Returns whether the server may be in a network that the guard does not permit. For a tenant that includes an unknown host,
    /// because a different answer would show which inner hosts exist.
    pub fn may_be_private(&self) -> bool {
        match self {
            RequestFailure::Forbidden(forbidden) => matches!(forbidden, Forbidden::Address(_)),
            RequestFailure::NoPublicAddress => true,
            _ => false,
        }
    }
}

/// Finds the addresses of a host name.
pub trait HostLookup: Send + Sync + 'static {
    fn lookup(&self, host: &str) -> Lookup;
}

pub type Lookup = BoxFuture<'static, io::Result<Vec<IpAddr>>>;

/// The resolver of the operating system.
pub struct SystemLookup;

/// Opens connections to checked addresses.
#[derive(Clone)]
struct Connect {
    tls: Arc<ExternalTls>,
    guard: Arc<Guard>,
    hosts: Arc<dyn HostLookup>,
    proxy: Option<Arc<ProxyRules>>,
}

impl GuardedClient {
    /// The caller runs [`ExternalTls::keep_fresh`]. `tls` should have no client certificate, which any server could request.
    pub fn new(
        tls: Arc<ExternalTls>,
        guard: Guard,
        hosts: impl HostLookup,
        proxy: Option<ProxyRules>,
    ) -> GuardedClient {
        let guard = Arc::new(guard);
        let connect =
            Connect { tls, guard: guard.clone(), hosts: Arc::new(hosts), proxy: proxy.map(Arc::new) };
        let connect = move |uri| connect.clone().connect(uri).err_into().boxed();
        GuardedClient { http: HttpClient::connecting_by(connect, CONNECTIONS), guard }
    }

    pub fn guard(&self) -> &Guard {
        &self.guard
    }

    /// Reads a document, also through redirects, whose targets are checked too.
    pub async fn get(&self, url: &str, limits: RequestLimits) -> Result<Bytes, RequestFailure> {
        match self.get_changed(url, limits, &Validators::default()).await? {
            Fetched::Changed { body, .. } => Ok(body),
            Fetched::Unchanged => Err(RequestFailure::Status(StatusCode::NOT_MODIFIED.as_u16())),
        }
    }

    /// As [`Self::get`], unless the document still has the version `known`. The time-out includes all redirects.
    pub async fn get_changed(
        &self,
        url: &str,
        limits: RequestLimits,
        known: &Validators,
    ) -> Result<Fetched, RequestFailure> {
        let (mut uri, conditions, start) = (self.guard.check_url(url)?, known.conditions(), Instant::now());
        for _ in 0..=MAX_REDIRECTS {
            let mut request = Request::get(uri.clone()).body(Bytes::new()).map_err(|_| Forbidden::NotHttp)?;
            *request.headers_mut() = conditions.clone();
            let mut response = self.begin(request, limits, start).await?;
            let location = response.headers.get(LOCATION).filter(|_| response.status.is_redirection());
            match location.and_then(|location| str::from_utf8(location.as_bytes()).ok()) {
                _ if response.status == StatusCode::NOT_MODIFIED && !conditions.is_empty() => {
                    return Ok(Fetched::Unchanged);
                }
                Some(location) => {
                    // It may be relative (RFC 9110 section 10.2.2).
                    let url = Url::parse(&uri.to_string()).and_then(|base| base.join(location));
                    uri = self.guard.check_url(url.map_err(|_| Forbidden::NotHttp)?.as_str())?;
                }
                None if response.status.is_success() => {
                    let body = response.read(limits.body).await.map_err(|error| failure(error, limits))?;
                    return Ok(Fetched::Changed { body, validators: Validators::of(&response.headers) });
                }
                None => return Err(RequestFailure::Status(response.status.as_u16())),
            }
        }
        Err(RequestFailure::Redirects)
    }

    pub async fn send(&self, request: HttpRequest, limits: RequestLimits) -> Result<Reply, RequestFailure> {
        let mut response = self.begin(request, limits, Instant::now()).await?;
        let body = response.read(limits.body).await.map_err(|error| failure(error, limits));
        Ok(Reply { status: response.status, headers: response.headers, body })
    }

    /// Returns a response whose body is not read yet. The time-out counts from `start`.
    async fn begin(
        &self,
        request: HttpRequest,
        limits: RequestLimits,
        start: Instant,
    ) -> Result<HttpResponse, RequestFailure> {
        // Before the pool, so that a host name is never compared in an unusual form.
        self.guard.check_uri(request.uri())?;
        let timeouts = Timeouts::total(limits.timeout.saturating_sub(start.elapsed()));
        self.http.send(request, timeouts).await.map_err(|error| failure(error, limits))
    }
}

impl Connect {
    async fn connect(self, uri: Uri) -> Result<Stream, ConnectError> {
        let mut found =
            match (Host::of(uri.host().unwrap_or_default()).map_err(RequestFailure::from)?, &self.proxy) {
                (Host::Address(address), _) => vec![address],
                (Host::Name(name), Some(rules)) if rules.passes_name(name) => {
                    return Ok(rules.proxy.connect(&self.tls.connector(Protocol::Http), &uri).await?);
                }
                (Host::Name(name), _) => match self.hosts.lookup(name).await {
                    Err(_) if self.guard.hides_inner_hosts => Vec::new(),
                    found => found?,
                },
            };
        if self.proxy.is_some() {
            // The resolver's order suits the routes of this host, and many proxies have no IPv6.
            found.sort_by_key(IpAddr::is_ipv6);
        }
        let missing = if self.guard.hides_inner_hosts {
            RequestFailure::NoPublicAddress
        } else {
            RequestFailure::NoAddress
        };
        let mut error = ConnectError::Decided(missing);
        let mut tried = 0;
        for address in found {
            if let Err(forbidden) = self.guard.check_address(address) {
                // A server that could not be reached explains more than an address that was skipped.
                if tried == 0 && !self.guard.hides_inner_hosts {
                    error = ConnectError::Decided(forbidden.into());
                }
                continue;
            }
            match timeout(CONNECT_TIMEOUT, self.connect_at(address, &uri)).await {
                Ok(Ok(stream)) => return Ok(stream),
                Ok(Err(failed)) => error = failed.into(),
                Err(_) => error = io::Error::from(io::ErrorKind::TimedOut).into(),
            }
            tried += 1;
            if tried == MAX_ADDRESSES {
                break;
            }
        }
        Err(error)
    }

    /// Connects to the checked address and not to the name, which may have another address at the next query.
    async fn connect_at(&self, address: IpAddr, uri: &Uri) -> io::Result<Stream> {
        let connector = self.tls.connector(Protocol::Http);
        match &self.proxy {
            Some(rules) if rules.passes_address(uri.host().unwrap_or_default(), address) => {
                rules.proxy.connect_at(&address.to_string(), &connector, uri).await
            }
            _ => connector.at(SocketAddr::new(address, http_client::port_of(uri))).connect(uri.clone()).await,
        }
    }
}

/// Passes through the HTTP client, which boxes it.
#[derive(Debug, thiserror::Error)]
enum ConnectError {
    #[error(transparent)]
    Decided(#[from] RequestFailure),
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl HostLookup for SystemLookup {
    fn lookup(&self, host: &str) -> Lookup {
        let host = host.to_owned();
        Box::pin(async move {
            let found = tokio::net::lookup_host((host, 0)).await?;
            Ok(found.map(|address| address.ip()).collect())
        })
    }
}

fn failure(error: HttpError, limits: RequestLimits) -> RequestFailure {
    let mut cause: Option<&dyn Error> = Some(&error);
    while let Some(error) = cause {
        if let Some(ConnectError::Decided(failure)) = error.downcast_ref() {
            return failure.clone();
        }
        cause = error.source();
    }
    match error {
        HttpError::Connection(_) => RequestFailure::Unanswered(error.to_string()),
        HttpError::TimedOut => RequestFailure::TimedOut(limits.timeout),
        HttpError::TooLong(max) => RequestFailure::TooLong(max),
        HttpError::Compressed(_) | HttpError::Damaged => RequestFailure::Undecodable(error.to_string()),
    }
}

impl fmt::Debug for GuardedClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Client {{ {:?} }}", self.guard)
    }
}
