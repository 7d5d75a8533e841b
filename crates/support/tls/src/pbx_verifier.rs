//! Verifies the certificate of a PBX, which its own tools often make in a form that web clients refuse.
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

use crate::certificate::{INTEGER, Reader, SEQUENCE, VERSION, time};
use crate::identity::provider;
use crate::reason::Reason;

#[derive(Debug)]
pub struct PbxVerifier {
    roots: Arc<RootCertStore>,
    /// The certificates in the operator's file.
    named: Vec<CertificateDer<'static>>,
    algorithms: WebPkiSupportedAlgorithms,
}

/// The parts of a certificate (RFC 5280 section 4.1), in DER.
struct Parts<'a> {
    is_version_1: bool,
    /// With its tag and length, as is `key_info`.
    signed: &'a [u8],
    signature_algorithm: &'a [u8],
    signature: &'a [u8],
    issuer: &'a [u8],
    /// In seconds since the Unix epoch.
    validity: [i64; 2],
    subject: &'a [u8],
    key_info: &'a [u8],
    key_algorithm: &'a [u8],
    key: &'a [u8],
    alternative_names: Option<&'a [u8]>,
}

const BIT_STRING: u8 = 0x03;
const OCTET_STRING: u8 = 0x04;
const IDENTIFIER: u8 = 0x06;
const EXTENSIONS: u8 = 0xa3;
/// The tags of the names in subjectAltName.
const DNS_NAME: u8 = 0x82;
const URI: u8 = 0x86;
const ADDRESS: u8 = 0x87;
const COMMON_NAME: &[u8] = &[0x55, 0x04, 0x03];
const SUBJECT_ALT_NAME: &[u8] = &[0x55, 0x1d, 0x11];
/// The shortest RSA modulus that rustls verifies, in bytes.
const MIN_MODULUS: usize = 256;

impl PbxVerifier {
    pub fn new(roots: Arc<RootCertStore>, named: Vec<CertificateDer<'static>>) -> PbxVerifier {
        PbxVerifier { roots, named, algorithms: provider().signature_verification_algorithms }
    }

    fn check_issuer(&self, certificate: &Parts<'_>) -> Result<(), Error> {
        let algorithms = || {
            self.algorithms
                .all
                .iter()
                .copied()
                .filter(|one| *one.signature_alg_id() == *certificate.signature_algorithm)
        };
        let mut issuers = self
            .named
            .iter()
            .filter_map(|der| Parts::of(der))
            .filter(|issuer| issuer.subject == certificate.issuer);
        match issuers.any(|issuer| issuer.has_signed(algorithms(), certificate.signed, certificate.signature))
        {
            true => Ok(()),
            false if algorithms().next().is_none() => Err(invalid(Reason::weak_signature())),
            false => Err(CertificateError::UnknownIssuer.into()),
        }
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
        let certificate = Parts::of(der).ok_or(CertificateError::BadEncoding)?;
        certificate.check_key()?;
        certificate.check_validity(now)?;
        if self.named.contains(der) {
            return Ok(ServerCertVerified::assertion());
        }
        if certificate.is_version_1 || certificate.issuer == certificate.subject {
            self.check_issuer(&certificate)?;
        }
        if !certificate.is_version_1 {
            let parsed = ParsedCertificate::try_from(der)?;
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                &self.roots,
                intermediates,
                now,
                self.algorithms.all,
            )?;
        }
        let (names, host) = (certificate.names(), host.to_str());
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
        let of_scheme = self.algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        let algorithms = of_scheme.flat_map(|(_, algorithms)| algorithms.iter().copied());
        match Parts::of(der)
            .is_some_and(|certificate| certificate.has_signed(algorithms, message, signed.signature()))
        {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(invalid(Reason::new(
                "certificate",
                "the server has not proved that it has the key of its certificate",
            ))),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let certificate = Parts::of(der).ok_or(CertificateError::BadEncoding)?;
        verify_tls13_signature_with_raw_key(message, &certificate.key_info.into(), signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

impl<'a> Parts<'a> {
    fn of(der: &'a [u8]) -> Option<Parts<'a>> {
        let mut certificate = Reader(Reader(der).take(SEQUENCE)?);
        let signed = whole(&mut certificate)?;
        let (signature_algorithm, signature) = (certificate.take(SEQUENCE)?, bits(&mut certificate)?);
        let mut fields = Reader(Reader(signed).take(SEQUENCE)?);
        let is_version_1 = fields.0.first() != Some(&VERSION);
        if !is_version_1 {
            fields.next()?;
        }
        let (_serial, _algorithm, issuer) =
            (fields.take(INTEGER)?, fields.take(SEQUENCE)?, fields.take(SEQUENCE)?);
        let mut times = Reader(fields.take(SEQUENCE)?);
        let mut second = || {
            times
                .next()
                .and_then(|(form, text)| time(form, std::str::from_utf8(text).ok()?))
                .map(|at| at.as_second())
        };
        let validity = [second()?, second()?];
        let (subject, key_info) = (fields.take(SEQUENCE)?, whole(&mut fields)?);
        let mut key = Reader(Reader(key_info).take(SEQUENCE)?);
        let (key_algorithm, key) = (key.take(SEQUENCE)?, bits(&mut key)?);
        let extensions = values(fields.0)
            .find(|(tag, _)| *tag == EXTENSIONS)
            .and_then(|(_, list)| Reader(list).take(SEQUENCE));
        let alternative_names = values(extensions.unwrap_or_default()).find_map(|(_, extension)| {
            let mut fields = values(extension);
            fields.next().filter(|first| *first == (IDENTIFIER, SUBJECT_ALT_NAME))?;
            Reader(fields.find(|(tag, _)| *tag == OCTET_STRING)?.1).take(SEQUENCE)
        });
        Some(Parts {
            is_version_1,
            signed,
            signature_algorithm,
            signature,
            issuer,
            validity,
            subject,
            key_info,
            key_algorithm,
            key,
            alternative_names,
        })
    }

    /// Names the cause that rustls would report as a bad signature.
    fn check_key(&self) -> Result<(), Error> {
        let is_rsa = *rustls::pki_types::alg_id::RSA_ENCRYPTION == *self.key_algorithm;
        match Reader(self.key).take(SEQUENCE).and_then(|key| Reader(key).take(INTEGER)) {
            Some(modulus) if is_rsa && modulus.len() < MIN_MODULUS => Err(invalid(Reason::new(
                "certificate",
                "the certificate has an RSA key of less than 2048 bits: make one with a longer key",
            ))),
            _ => Ok(()),
        }
    }

    fn check_validity(&self, now: UnixTime) -> Result<(), CertificateError> {
        match i64::try_from(now.as_secs()).unwrap_or(i64::MAX) {
            now if now < self.validity[0] => Err(CertificateError::NotValidYet),
            now if now > self.validity[1] => Err(CertificateError::Expired),
            _ => Ok(()),
        }
    }

    /// Returns whether the key of this certificate has made a signature, by one of these algorithms.
    fn has_signed(
        &self,
        mut algorithms: impl Iterator<Item = &'static dyn SignatureVerificationAlgorithm>,
        message: &[u8],
        signature: &[u8],
    ) -> bool {
        algorithms.any(|one| {
            *one.public_key_alg_id() == *self.key_algorithm
                && one.verify_signature(self.key, message, signature).is_ok()
        })
    }

    fn names(&self) -> Vec<String> {
        let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).ok();
        let Some(names) = self.alternative_names else {
            let attributes =
                values(self.subject).flat_map(|(_, set)| values(set)).map(|(_, attribute)| values(attribute));
            return attributes
                .filter_map(|mut attribute| {
                    attribute
                        .next()
                        .filter(|kind| *kind == (IDENTIFIER, COMMON_NAME))
                        .and_then(|_| text(attribute.next()?.1))
                })
                .collect();
        };
        let name = |(tag, name): (u8, &[u8])| match tag {
            DNS_NAME => text(name),
            // With a user part it is no host, and so matches none.
            URI => text(name.strip_prefix(b"sip:")?),
            ADDRESS => <[u8; 4]>::try_from(name)
                .map(IpAddr::from)
                .or(<[u8; 16]>::try_from(name).map(IpAddr::from))
                .ok()
                .map(|address| address.to_string()),
            _ => None,
        };
        values(names).filter_map(name).collect()
    }
}

/// Iterates over the tags and values in a sequence.
fn values(content: &[u8]) -> impl Iterator<Item = (u8, &[u8])> {
    let mut reader = Reader(content);
    std::iter::from_fn(move || reader.next())
}

/// Reads a sequence with its tag and length.
fn whole<'a>(reader: &mut Reader<'a>) -> Option<&'a [u8]> {
    let before = reader.0;
    reader.take(SEQUENCE)?;
    before.get(..before.len() - reader.0.len())
}

/// Reads a bit string of whole bytes.
fn bits<'a>(reader: &mut Reader<'a>) -> Option<&'a [u8]> {
    reader.take(BIT_STRING)?.strip_prefix(&[0])
}

fn invalid(reason: Reason) -> Error {
    CertificateError::Other(OtherError(Arc::new(reason))).into()
}

#[cfg(test)]
mod tests;
