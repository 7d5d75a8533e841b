//! Mutual TLS with the presence service of another operator (RFC 5922).
//!
//! A peer may show its server certificate as a client too, because public CAs issue no certificates for clients.

use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use webpki::EndEntityCert;

use crate::dial::name_of;
use crate::external::{ExternalTls, ExternalTlsFiles, system_roots};
use crate::identity::{provider, trust};
use crate::pbx_verifier::PbxVerifier;
use crate::pem;
use crate::watched::{BadFiles, Watched};

/// Opens connections to one peer, and recognises its connections.
#[derive(Clone)]
pub struct PeerTls {
    pub host: String,
    pub client: Arc<ExternalTls>,
    verifier: Arc<Watched<PbxVerifier>>,
}

/// Requests a certificate, and accepts any client. A client with a certificate has proved that it has the key; [`PeerTls::is_shown`]
/// decides later whose certificate it is.
#[derive(Debug)]
pub(crate) struct AnyClient;

impl PeerTls {
    pub fn new(host: String, files: ExternalTlsFiles) -> Result<PeerTls, BadFiles> {
        let verifier = Watched::new("peers", files.ca.iter().cloned().collect(), |files| {
            let roots = files.first().map_or_else(system_roots, trust)?;
            let named = files.first().map(pem::certificates).transpose()?;
            Ok((PbxVerifier::new(roots, named.unwrap_or_default()), None))
        })?;
        Ok(PeerTls { host, client: ExternalTls::for_pbx("peers", files)?, verifier })
    }

    /// Reloads the files when they change. Never returns.
    pub async fn keep_fresh(self) {
        tokio::join!(self.client.keep_fresh(), self.verifier.keep_fresh());
    }

    /// Returns whether the certificates of a client are this peer's. `Err`: they name the peer, but are not valid.
    pub fn is_shown(&self, chain: &[CertificateDer<'_>]) -> Result<bool, Error> {
        let Ok(host) = name_of(&self.host) else { return Ok(false) };
        self.verifier.current().verify_client(chain, &host, UnixTime::now())
    }
}

impl std::fmt::Debug for PeerTls {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "TLS with {}", self.host)
    }
}

impl ClientCertVerifier for AnyClient {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        unless_unreadable(own, || {
            verify_tls12_signature(message, own, signed, &provider().signature_verification_algorithms)
        })
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        unless_unreadable(own, || {
            verify_tls13_signature(message, own, signed, &provider().signature_verification_algorithms)
        })
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        provider().signature_verification_algorithms.supported_schemes()
    }
}

/// Phones send their factory certificates, some of version 1. A certificate that cannot be parsed is never a peer's, so it needs no proof.
fn unless_unreadable(
    own: &CertificateDer<'_>,
    verify: impl FnOnce() -> Result<HandshakeSignatureValid, Error>,
) -> Result<HandshakeSignatureValid, Error> {
    if EndEntityCert::try_from(own).is_ok() { verify() } else { Ok(HandshakeSignatureValid::assertion()) }
}
