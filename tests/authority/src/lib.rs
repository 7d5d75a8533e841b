//! A CA that issues certificates in tests.
//!
//! A crate of its own and no feature of `tls`, so that the tests use the same build of `tls` as the server.

use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    PublicKeyData,
};
use rustls::ClientConfig;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use tempfile::TempDir;
use tls::{InternalTls, InternalTlsFiles, PhoneTls, Stream};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    pub pem: String,
}

/// A certificate with its key.
pub struct Issued {
    pub der: Vec<u8>,
    pub cert: String,
    pub key: String,
}

/// The internal TLS of a role, with its files.
pub struct Party {
    pub folder: TempDir,
    pub internal_tls: InternalTls,
}

impl Default for Authority {
    fn default() -> Authority {
        Authority::new()
    }
}

impl Authority {
    pub fn new() -> Authority {
        let key = new_key();
        let mut params = CertificateParams::new([]).expect("an empty list of names is valid");
        // Verifiers look up a CA by its name, so each needs another one.
        params.distinguished_name.push(DnType::CommonName, format!("CA {:?}", &key.der_bytes()[..8]));
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let pem = params.self_signed(&key).expect("the key is valid").pem();
        Authority { issuer: Issuer::new(params, key), pem }
    }

    pub fn issue(&self, names: &[&str]) -> Issued {
        self.issue_as(names, |_| {})
    }

    pub fn issue_as(&self, names: &[&str], change: impl FnOnce(&mut CertificateParams)) -> Issued {
        let key = new_key();
        let names: Vec<_> = names.iter().map(ToString::to_string).collect();
        let mut params = CertificateParams::new(names).expect("tests use valid names");
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        change(&mut params);
        let issued = params.signed_by(&key, &self.issuer).expect("the CA has a valid key");
        Issued { der: issued.der().to_vec(), cert: issued.pem(), key: key.serialize_pem() }
    }

    /// Returns a role with a certificate for these names. It verifies peers by `name`, or else by the host it connects to.
    pub fn party(&self, names: &[&str], name: Option<&str>) -> Party {
        let folder = tempfile::tempdir().expect("a temporary folder can be created");
        let mut files = self.issue(names).write(folder.path(), &self.pem);
        files.name = name.map(str::to_owned);
        let internal_tls = InternalTls::mutual(files).expect("the files are valid");
        Party { folder, internal_tls }
    }

    /// Returns TLS for phones, and the folder of its files, which [`Issued::write`] replaces.
    pub fn phone_tls(&self, names: &[&str]) -> (TempDir, PhoneTls) {
        let folder = tempfile::tempdir().expect("a temporary folder can be created");
        let files = self.issue(names).write(folder.path(), &self.pem);
        (folder, PhoneTls::new("phones", files.cert, files.key).expect("the files are valid"))
    }

    /// Connects as a phone that trusts this CA and has no certificate.
    pub async fn dial(&self, address: SocketAddr) -> io::Result<Stream> {
        self.dial_behind(&[], address).await
    }

    /// As [`Self::dial`], through a load balancer that sends `header` before the handshake.
    pub async fn dial_behind(&self, header: &[u8], address: SocketAddr) -> io::Result<Stream> {
        let mut roots = rustls::RootCertStore::empty();
        let ca = CertificateDer::from_pem_slice(self.pem.as_bytes()).expect("the CA is in PEM");
        roots.add(ca).expect("the certificate is that of a CA");
        let config = ClientConfig::builder_with_provider(tls::provider())
            .with_safe_default_protocol_versions()
            .expect("ring has these versions")
            .with_root_certificates(roots)
            .with_no_client_auth();
        let mut socket = TcpStream::connect(address).await?;
        socket.write_all(header).await?;
        let stream = TlsConnector::from(Arc::new(config)).connect(address.ip().into(), socket).await?;
        Ok(Stream::tls(stream.into()))
    }
}

impl Issued {
    /// Writes the certificate, its key and the CA as files of a [`Party`].
    pub fn write(&self, folder: &Path, ca: &str) -> InternalTlsFiles {
        let write = |name: &str, text: &str| {
            let path = folder.join(name);
            fs::write(&path, text).expect("a file can be written");
            path
        };
        InternalTlsFiles {
            cert: write("tls.crt", &self.cert),
            key: write("tls.key", &self.key),
            ca: write("ca.crt", ca),
            name: None,
        }
    }
}

/// With P-384, the default of rcgen, an unoptimised handshake is so slow that it times out on a busy machine.
fn new_key() -> KeyPair {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("ring generates keys")
}
