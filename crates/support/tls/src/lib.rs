//! TLS of Vedette's connections.
//!
//! | type | peers | authentication |
//! |---|---|---|
//! | [`InternalTls`] | other roles of the cluster | mutual, with certificates of one CA; or plain TCP |
//! | [`PhoneTls`] | phones | the server has a certificate, the phone none |
//! | [`ExternalTls`] | servers of other operators, such as billing or an upstream | as a web client |
//!
//! Every role opens and accepts its internal connections through [`InternalTls`], with or without TLS. With TLS a plain peer
//! is refused, unless [`InternalTls::allow_plain`] permits both while a cluster turns TLS on.
//!
//! Certificates are reloaded when their files change; established connections stay open.

mod accept;
mod advertised;
mod certificate;
mod channel;
mod connect;
mod dial;
mod external;
mod identity;
mod internal;
mod log_limit;
pub mod metrics;
mod mutual;
mod pbx_verifier;
mod peer;
mod pem;
mod phone;
mod phone_failure;
mod pipes;
mod plain_peers;
mod reason;
mod stream;
mod watched;

// The crate `test-authority` has the types of another build of this crate, so the unit tests compile its source.
#[cfg(test)]
extern crate self as tls;
#[cfg(test)]
#[path = "../../../../tests/authority/src/lib.rs"]
pub mod authority;
#[cfg(test)]
mod mode_tests;
#[cfg(test)]
mod tests;

pub use accept::Incoming;
pub use advertised::Advertised;
pub use channel::GrpcChannel;
pub use connect::{StreamConnector, grpc_endpoint};
pub use external::{ExternalTls, ExternalTlsFiles};
pub use identity::provider;
pub use internal::{InternalTls, InternalTlsFiles};
pub use log_limit::LogLimit;
pub use peer::PeerTls;
pub use phone::PhoneTls;
pub use reason::{innermost, is_untrusted};
pub use stream::{ReadHalf, Stream, WriteHalf};
pub use watched::BadFiles;

/// HTTP/2 streams of one connection that the client may reset before the internal gRPC server accepts them. A server that
/// was suspended for some seconds finds one for each call that timed out; the socket buffers hold about this many, at less
/// than 2 KB each. With more the connection is closed, which limits rapid reset attacks (CVE-2023-44487).
pub const MAX_PENDING_RESETS: usize = 32_768;

/// The application protocol, sent as ALPN, so that a connection to the wrong port fails in the handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    Grpc,
    Sip,
    /// HTTP/1.1. Only external servers use it.
    Http,
}

impl Protocol {
    fn alpn(self) -> Vec<Vec<u8>> {
        let name: &[u8] = match self {
            Protocol::Grpc => b"h2",
            Protocol::Sip => b"sip/2",
            Protocol::Http => b"http/1.1",
        };
        vec![name.to_vec()]
    }
}
