//! Mutual TLS: both sides have a certificate of the same CA and verify that of the peer.

use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::client::{Resumption, verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{NoServerSessionStorage, ParsedCertificate, WebPkiClientVerifier};
use rustls::{
    ClientConfig, DigitallySignedStruct, DistinguishedName, Error, RootCertStore, ServerConfig,
    SignatureScheme,
};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::Protocol;
use crate::identity::{Identity, provider, trust};
use crate::reason::Reason;
use crate::watched::{BadFiles, Built, File};

/// The configuration of a role as server and as client, with one certificate.
pub struct Mutual {
    server: ServerConfig,
    client: ClientConfig,
    /// A name that every certificate must contain, if configured.
    pub name: Option<ServerName<'static>>,
    pub expires: jiff::Timestamp,
    certificate: CertificateDer<'static>,
}

impl Mutual {
    /// `files`: the certificate with its chain, its key, and the CA.
    pub fn build(files: &[File], name: Option<ServerName<'static>>) -> Built<Mutual> {
        let [chain, key, ca] = files else {
            return Err(BadFiles::Together("a certificate, a key and a CA are needed".into()));
        };
        let (identity, roots) = (Identity::read(chain, key)?, trust(ca)?);
        let signed = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider()).build();
        let peers = Peers { signed: signed.map_err(|error| ca.bad(error.to_string()))?, name: name.clone() };
        check_own(&identity, &roots, &peers).map_err(|error| {
            BadFiles::Together(format!("peers would refuse our certificate: {}", Reason::of_tls(&error)))
        })?;
        let certificate = identity.chain.first().cloned().ok_or(Error::NoCertificatesPresented)?;
        let mut server = ServerConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()?
            .with_client_cert_verifier(Arc::new(peers))
            .with_single_cert(identity.chain.clone(), identity.key.clone_key())?;
        let mut client = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_client_auth_cert(identity.chain, identity.key)?;
        // A resumed session skips the check of the peer's certificate, and connections last days, so it would save little.
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;
        client.resumption = Resumption::disabled();
        Ok((
            Mutual { server, client, name, expires: identity.certificate.expires, certificate },
            Some(identity.certificate),
        ))
    }

    pub fn is_valid_for(&self, name: &ServerName<'_>) -> bool {
        ParsedCertificate::try_from(&self.certificate).is_ok_and(|own| verify_server_name(&own, name).is_ok())
    }

    pub fn acceptor(&self, protocol: Protocol) -> TlsAcceptor {
        let mut config = self.server.clone();
        config.alpn_protocols = protocol.alpn();
        Arc::new(config).into()
    }

    pub fn connector(&self, protocol: Protocol) -> TlsConnector {
        let mut config = self.client.clone();
        config.alpn_protocols = protocol.alpn();
        Arc::new(config).into()
    }
}

/// Verifies the own certificate as peers would, as client and as server, so that an error appears at the start.
fn check_own(identity: &Identity, roots: &RootCertStore, peers: &Peers) -> Result<(), Error> {
    let (own, above) = identity.chain.split_first().ok_or(Error::NoCertificatesPresented)?;
    let now = UnixTime::now();
    peers.verify_client_cert(own, above, now)?;
    let algorithms = provider().signature_verification_algorithms.all;
    verify_server_cert_signed_by_trust_anchor(
        &ParsedCertificate::try_from(own)?,
        roots,
        above,
        now,
        algorithms,
    )
}

/// Verifies clients: the certificate must be signed by the CA and contain `name`, if configured.
#[derive(Debug)]
struct Peers {
    signed: Arc<dyn ClientCertVerifier>,
    name: Option<ServerName<'static>>,
}

impl ClientCertVerifier for Peers {
    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        above: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = self.signed.verify_client_cert(own, above, now)?;
        if let Some(name) = &self.name {
            verify_server_name(&ParsedCertificate::try_from(own)?, name)?;
        }
        Ok(verified)
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.signed.root_hint_subjects()
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.signed.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.signed.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.signed.supported_verify_schemes()
    }
}
