//! The connections between the roles of a cluster.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;

use crate::dial;
use crate::dial::Failed;
use crate::mutual::Mutual;
use crate::pipes::Pipes;
use crate::plain_peers::{OutboundConnection, PlainPeers};
use crate::reason::report_fallback;
use crate::watched::{BadFiles, Watched};
use crate::{Advertised, Protocol, Stream};

/// Opens and accepts connections to other roles, with mutual TLS or without TLS. Clones share certificates and addresses.
#[derive(Clone, Default)]
pub struct InternalTls {
    /// `None`: no TLS.
    mutual: Option<Arc<Watched<Mutual>>>,
    /// Set if peers without TLS are allowed too.
    plain: Option<Arc<PlainPeers>>,
    advertised: Advertised,
    /// Set if several roles share the process.
    pub(crate) pipes: Option<Arc<Pipes>>,
}

/// The configuration of mutual TLS. The files are PEM.
#[derive(Clone, Debug)]
pub struct InternalTlsFiles {
    /// The certificate with its intermediate certificates.
    pub cert: PathBuf,
    pub key: PathBuf,
    /// The CA, or several while one replaces another.
    pub ca: PathBuf,
    /// A name that every role's certificate contains. Peers are verified by it instead of the host of the connection.
    pub name: Option<String>,
}

impl InternalTls {
    pub fn plain() -> InternalTls {
        InternalTls::default()
    }

    /// As [`Self::plain`], but SIP connections between the clones go through memory.
    pub fn in_process() -> InternalTls {
        InternalTls { pipes: Some(Arc::default()), ..InternalTls::default() }
    }

    pub fn mutual(files: InternalTlsFiles) -> Result<InternalTls, BadFiles> {
        let wrong =
            |name: &String| BadFiles::Together(format!("{name:?} is neither a host name nor an address"));
        let name = files.name.as_ref();
        let name =
            name.map(|name| ServerName::try_from(name.clone()).map_err(|_| wrong(name))).transpose()?;
        let paths = vec![files.cert, files.key, files.ca];
        let watched = Watched::new("inner", paths, move |files| Mutual::build(files, name.clone()))?;
        Ok(InternalTls { mutual: Some(watched), ..InternalTls::default() })
    }

    /// Also accepts connections without TLS, and opens them to peers without TLS. For the time in which not all peers have
    /// certificates.
    pub fn allow_plain(self) -> InternalTls {
        InternalTls { plain: Some(Arc::default()), ..self }
    }

    /// Returns whether TLS is off.
    pub fn is_plain(&self) -> bool {
        self.mutual.is_none()
    }

    /// Returns whether peers without TLS are accepted.
    pub fn accepts_plain(&self) -> bool {
        self.is_plain() || self.plain.is_some()
    }

    /// Returns whether new connections fail because the certificate in use has expired. Open connections go on.
    pub fn has_expired(&self) -> bool {
        let Some(watched) = &self.mutual else { return false };
        !self.accepts_plain() && watched.current().expires < jiff::Timestamp::now()
    }

    /// Returns whether peers that connect to `host` refuse the own certificate, because it is for other hosts.
    pub fn lacks_host(&self, host: &str) -> bool {
        let Some(watched) = &self.mutual else { return false };
        let mutual = watched.current();
        // With a common name, peers verify that name instead of the host.
        let needs_host = !self.accepts_plain() && mutual.name.is_none();
        let host = host.trim_start_matches('[').trim_end_matches(']');
        needs_host && dial::name_of(host).is_ok_and(|name| !mutual.is_valid_for(&name))
    }

    /// The advertised addresses of roles. Connectors try them first.
    pub fn advertised(&self) -> &Advertised {
        &self.advertised
    }

    /// Returns a copy with its own, empty set of advertised addresses.
    pub fn with_own_addresses(&self) -> InternalTls {
        InternalTls { advertised: Advertised::default(), ..self.clone() }
    }

    /// Reloads the files when they change. Never returns.
    pub async fn keep_fresh(self) {
        match self.mutual {
            Some(watched) => watched.keep_fresh().await,
            None => std::future::pending().await,
        }
    }

    /// Checks the files once. A change is used when two consecutive checks find the same content.
    #[cfg(test)]
    pub(crate) fn check_files(&self) {
        self.mutual.iter().for_each(|watched| watched.check_files());
    }

    /// Opens a SIP connection to this address.
    pub async fn connect(&self, address: SocketAddr) -> io::Result<Stream> {
        self.connect_as(&address.ip().to_string(), address).await
    }

    /// As [`Self::connect`]; the connection is closed if the peer has not answered TCP for `keep_alive_timeout` (at least 3 s).
    pub async fn connect_watched(
        &self,
        address: SocketAddr,
        keep_alive_timeout: Duration,
    ) -> io::Result<Stream> {
        self.connect_sip(&address.ip().to_string(), address, Some(keep_alive_timeout)).await
    }

    /// As [`Self::connect`], for an address of `host`: the certificate must be valid for `host`.
    pub async fn connect_as(&self, host: &str, address: SocketAddr) -> io::Result<Stream> {
        self.connect_sip(host, address, None).await
    }

    async fn connect_sip(
        &self,
        host: &str,
        address: SocketAddr,
        keep_alive_timeout: Option<Duration>,
    ) -> io::Result<Stream> {
        if let Some(pipe) = self.pipes.as_ref().and_then(|pipes| pipes.connect(address)) {
            return Ok(pipe);
        }
        let socket = dial::dial(address, keep_alive_timeout).await?;
        self.open(socket, host, Protocol::Sip, keep_alive_timeout).await
    }

    /// Secures a connection to `host`. `keep_alive_timeout` is for a second connection to the same peer, if the handshake fails and
    /// plain connections are allowed.
    pub(crate) async fn open(
        &self,
        socket: TcpStream,
        host: &str,
        protocol: Protocol,
        keep_alive_timeout: Option<Duration>,
    ) -> io::Result<Stream> {
        let _ = socket.set_nodelay(true);
        let Some(watched) = &self.mutual else { return Ok(Stream::plain(socket)) };
        let mutual = watched.current();
        let (connector, peer) = (mutual.connector(protocol), socket.peer_addr()?);
        let name = mutual.name.clone().map_or_else(|| dial::name_of(host), Ok)?;
        let Some(plain) = &self.plain else { return dial::handshake(&connector, socket, name).await };
        if plain.holds(peer) {
            return Ok(Stream::plain(socket).dialled(OutboundConnection::new(plain, peer, true)));
        }
        match dial::try_handshake(&connector, socket, name).await {
            Ok(stream) => return Ok(stream.dialled(OutboundConnection::new(plain, peer, false))),
            Err(Failed::Network(error)) => return Err(error),
            Err(Failed::Tls(reason)) => report_fallback(&peer.to_string(), &reason),
        }
        let socket = dial::dial(peer, keep_alive_timeout).await?;
        let _ = socket.set_nodelay(true);
        Ok(Stream::plain(socket).dialled(OutboundConnection::new(plain, peer, true)))
    }

    pub(crate) fn acceptor(&self, protocol: Protocol) -> Option<TlsAcceptor> {
        self.mutual.as_ref().map(|watched| watched.current().acceptor(protocol))
    }
}

impl fmt::Debug for InternalTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match (self.is_plain(), self.accepts_plain()) {
            (true, _) => "plain",
            (false, true) => "mutual TLS or plain",
            (false, false) => "mutual TLS",
        })
    }
}
