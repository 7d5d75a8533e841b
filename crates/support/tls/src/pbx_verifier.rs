//! Verifies the certificate of an upstream, a PBX, its control link or a peer. The tools of SIP servers often make certificates in a
//! form that web clients refuse.
//!
//! | certificate | trusted if |
//! |---|---|
//! | is itself in the operator's file, as a self-signed one is | it is valid now, whatever it names |
//! | of version 1 | a certificate in the file has signed it, it is valid now, and it names the host |
//! | any other | rustls verifies its chain, and it names the host |
//!
//! The names are the host names, addresses and SIP URIs in subjectAltName; the common name counts only without that extension, and
//! a wildcard never (RFC 5922 sections 7.1 and 7.2). The server always proves that it has the key.

use std::net::IpAddr;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, ServerName, SignatureVerificationAlgorithm, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, OtherError, RootCertStore, SignatureScheme};
use webpki::{EndEntityCert, KeyUsage};
use x509_parser::asn1_rs::{Any, FromDer, Oid};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::public_key::PublicKey;
use x509_parser::x509::{AlgorithmIdentifier, X509Version};

use crate::identity::provider;
use crate::reason::Reason;

#[derive(Debug)]
pub struct PbxVerifier {
    roots: Arc<RootCertStore>,
    /// The certificates in the operator's file.
    named: Vec<CertificateDer<'static>>,
    algorithms: WebPkiSupportedAlgorithms,
}

/// The shortest RSA modulus that rustls verifies, in bytes.
const MIN_MODULUS: usize = 256;

impl PbxVerifier {
    pub fn new(roots: Arc<RootCertStore>, named: Vec<CertificateDer<'static>>) -> PbxVerifier {
        PbxVerifier { roots, named, algorithms: provider().signature_verification_algorithms }
    }

    /// Returns whether the certificates of a client are those of the server `host`. `Err`: they name the host, but are not trusted.
    pub fn verify_client(
        &self,
        chain: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        now: UnixTime,
    ) -> Result<bool, Error> {
        let Some((der, intermediates)) = chain.split_first() else { return Ok(false) };
        // The handshake has proved the client's key only for a certificate that webpki reads.
        let Ok(readable) = EndEntityCert::try_from(der) else { return Ok(false) };
        // Several peers may share a file, so even a certificate in the file must name its host.
        let names = parse(der).and_then(|certificate| names(&certificate)).unwrap_or_default();
        if !names.iter().any(|name| name.eq_ignore_ascii_case(&host.to_str())) {
            return Ok(false);
        }
        let Err(error) = self.verify_server_cert(der, intermediates, host, &[], now) else { return Ok(true) };
        // Public CAs check the host only in certificates for servers.
        if self.named.is_empty() {
            return Err(error);
        }
        let usage = KeyUsage::client_auth();
        let path = readable.verify_for_usage(
            self.algorithms.all,
            &self.roots.roots,
            intermediates,
            now,
            usage,
            None,
            None,
        );
        if path.is_ok() { Ok(true) } else { Err(error) }
    }

    /// Checks that a certificate in the operator's file has signed `certificate`.
    fn check_issuer(&self, certificate: &X509Certificate<'_>) -> Result<(), Error> {
        let mut algorithms = self.algorithms.all.to_vec();
        algorithms.retain(|known| is_algorithm(&certificate.signature_algorithm, &known.signature_alg_id()));
        if algorithms.is_empty() {
            return Err(invalid(Reason::weak_signature()));
        }
        let signed = certificate.tbs_certificate.as_ref();
        for issuer in self.named.iter().filter_map(|der| parse(der).ok()) {
            if issuer.subject.as_raw() == certificate.issuer.as_raw()
                && has_signed(&issuer, &algorithms, signed, &certificate.signature_value.data)
            {
                return Ok(());
            }
        }
        Err(CertificateError::UnknownIssuer.into())
    }
}

impl ServerCertVerifier for PbxVerifier {
    fn verify_server_cert(
        &self,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let certificate = parse(der)?;
        check_key(&certificate)?;
        check_validity(&certificate, now)?;
        if self.named.contains(der) {
            return Ok(ServerCertVerified::assertion());
        }
        if certificate.version == X509Version::V1 {
            self.check_issuer(&certificate)?;
        } else {
            let verified = ParsedCertificate::try_from(der).and_then(|parsed| {
                verify_server_cert_signed_by_trust_anchor(
                    &parsed,
                    &self.roots,
                    intermediates,
                    now,
                    self.algorithms.all,
                )
            });
            // rustls reports the form of a self-signed certificate, although the remedy is to put it into the file.
            if verified.is_err() && certificate.issuer.as_raw() == certificate.subject.as_raw() {
                self.check_issuer(&certificate)?;
            }
            verified?;
        }
        let names = names(&certificate)?;
        let host = host.to_str();
        match names.iter().any(|name| name.eq_ignore_ascii_case(&host)) {
            true => Ok(ServerCertVerified::assertion()),
            false => Err(invalid(Reason::new(
                "name",
                format!(
                    "the certificate is for {names:?}, not for {host} (a wildcard proves no SIP server): name the server by one of these, or put this certificate into the CA file"
                ),
            ))),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let of_scheme = self.algorithms.mapping.iter().find(|(scheme, _)| *scheme == signed.scheme);
        let algorithms = of_scheme.map(|(_, algorithms)| *algorithms).unwrap_or_default();
        if !has_signed(&parse(der)?, algorithms, message, signed.signature()) {
            let text = "the server has not proved that it has the key of its certificate";
            return Err(invalid(Reason::new("certificate", text)));
        }
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = parse(der)?.subject_pki.raw;
        verify_tls13_signature_with_raw_key(message, &key.into(), signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

fn parse(der: &[u8]) -> Result<X509Certificate<'_>, CertificateError> {
    let (_, certificate) = X509Certificate::from_der(der).map_err(|_| CertificateError::BadEncoding)?;
    Ok(certificate)
}

/// Names the cause that rustls would report as a bad signature.
fn check_key(certificate: &X509Certificate<'_>) -> Result<(), Error> {
    match certificate.subject_pki.parsed() {
        Ok(PublicKey::RSA(key)) if key.modulus.len() < MIN_MODULUS => Err(invalid(Reason::new(
            "certificate",
            "the certificate has an RSA key of less than 2048 bits: make one with a longer key",
        ))),
        _ => Ok(()),
    }
}

fn check_validity(certificate: &X509Certificate<'_>, now: UnixTime) -> Result<(), CertificateError> {
    match i64::try_from(now.as_secs()).unwrap_or(i64::MAX) {
        now if now < certificate.validity.not_before.timestamp() => Err(CertificateError::NotValidYet),
        now if now > certificate.validity.not_after.timestamp() => Err(CertificateError::Expired),
        _ => Ok(()),
    }
}

/// Returns whether the key of `signer` has made a signature, by one of these algorithms.
fn has_signed(
    signer: &X509Certificate<'_>,
    algorithms: &[&dyn SignatureVerificationAlgorithm],
    message: &[u8],
    signature: &[u8],
) -> bool {
    let key = &signer.subject_pki;
    algorithms.iter().any(|known| {
        is_algorithm(&key.algorithm, &known.public_key_alg_id())
            && known.verify_signature(&key.subject_public_key.data, message, signature).is_ok()
    })
}

/// Compares an algorithm with one of rustls, which is an encoded identifier and its optional parameters.
fn is_algorithm(algorithm: &AlgorithmIdentifier<'_>, encoded: &[u8]) -> bool {
    let Ok((rest, identifier)) = Oid::from_der(encoded) else { return false };
    let expected = Any::from_der(rest).ok().map(|(_, parameters)| (parameters.tag(), parameters.data));
    let found = algorithm.parameters.as_ref().map(|parameters| (parameters.tag(), parameters.data));
    algorithm.algorithm == identifier && found == expected
}

/// Returns the hosts that a certificate names. A subjectAltName that is malformed or repeated is an error, so that the common name
/// cannot count in its place.
fn names(certificate: &X509Certificate<'_>) -> Result<Vec<String>, CertificateError> {
    let extension = certificate.subject_alternative_name().map_err(|_| CertificateError::BadEncoding)?;
    if let Some(extension) = extension {
        return Ok(extension.value.general_names.iter().filter_map(host_of).collect());
    }
    // `as_str` would refuse a T61String, which older versions of OpenSSL write.
    let common_names = certificate.subject.iter_common_name();
    Ok(common_names.filter_map(|name| String::from_utf8(name.as_slice().to_vec()).ok()).collect())
}

fn host_of(name: &GeneralName<'_>) -> Option<String> {
    match *name {
        GeneralName::DNSName(host) => Some(host.to_owned()),
        // A URI with a user part matches no host.
        GeneralName::URI(uri) => uri.strip_prefix("sip:").map(str::to_owned),
        GeneralName::IPAddress(bytes) => {
            let ipv4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
            let ipv6 = <[u8; 16]>::try_from(bytes).map(IpAddr::from);
            Some(ipv4.or(ipv6).ok()?.to_string())
        }
        _ => None,
    }
}

fn invalid(reason: Reason) -> Error {
    CertificateError::Other(OtherError(Arc::new(reason))).into()
}

#[cfg(test)]
mod tests;
