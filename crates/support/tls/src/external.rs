//! TLS to servers of other operators, such as billing, or the SIP service behind a dispatcher.
//!
//! The certificate must be valid for the host of the URL and signed by the configured CA or one that the system trusts. A
//! client certificate is sent if configured and requested. All files are reloaded when they change, except the system's CAs.
//! All SIP servers and their control links are verified by the rule of `pbx_verifier`.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fmt, io};

use rustls::{ClientConfig, RootCertStore};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::dial;
use crate::identity::{Identity, provider, trust};
use crate::pbx_verifier::PbxVerifier;
use crate::watched::{BadFiles, Built, File, Watched, read_one};
use crate::{Protocol, Stream, pem};

/// PEM files.
#[derive(Clone, Debug, Default)]
pub struct ExternalTlsFiles {
    /// The trusted CA; `None`: those that the system trusts.
    pub ca: Option<PathBuf>,
    /// The client certificate and its key.
    pub own: Option<(PathBuf, PathBuf)>,
}

/// Opens TLS connections to servers of other operators.
pub struct ExternalTls {
    what: &'static str,
    has_ca_file: bool,
    watched: Arc<Watched<ClientConfig>>,
}

impl ExternalTls {
    /// `what` labels log lines and metrics: `billing`.
    pub fn new(what: &'static str, files: ExternalTlsFiles) -> Result<Arc<ExternalTls>, BadFiles> {
        ExternalTls::with(what, files, false)
    }

    /// Trusts the system's CAs and those in the file `ca`, for a client of many servers. Has no client certificate.
    pub fn adding_to_system(what: &'static str, ca: Option<PathBuf>) -> Result<Arc<ExternalTls>, BadFiles> {
        let Some(ca) = ca else { return ExternalTls::new(what, ExternalTlsFiles::default()) };
        // A system without CAs has the private ones.
        ExternalTls::adding_to(what, system_roots().unwrap_or_else(|_| RootCertStore::empty().into()), ca)
    }

    pub(crate) fn adding_to(
        what: &'static str,
        system: Arc<RootCertStore>,
        ca: PathBuf,
    ) -> Result<Arc<ExternalTls>, BadFiles> {
        let watched = Watched::new(what, vec![ca], move |files| {
            let mut roots = RootCertStore::clone(&system);
            for file in files {
                roots.extend(trust(file)?.roots.iter().cloned());
            }
            build(&[], Some(&Arc::new(roots)), false)
        })?;
        Ok(Arc::new(ExternalTls { what, has_ca_file: true, watched }))
    }

    /// As [`Self::new`], for an upstream, a PBX, its control link or a peer. It also accepts a certificate that is itself in the CA
    /// file, one of version 1, and one with its name only in the subject or in a SIP URI. It accepts no wildcard.
    pub fn for_pbx(what: &'static str, files: ExternalTlsFiles) -> Result<Arc<ExternalTls>, BadFiles> {
        ExternalTls::with(what, files, true)
    }

    fn with(
        what: &'static str,
        files: ExternalTlsFiles,
        is_for_pbx: bool,
    ) -> Result<Arc<ExternalTls>, BadFiles> {
        let has_ca_file = files.ca.is_some();
        let system = files.ca.is_none().then(system_roots).transpose()?;
        let own = files.own.into_iter().flat_map(|(cert, key)| [cert, key]);
        let paths = files.ca.into_iter().chain(own).collect();
        let watched = Watched::new(what, paths, move |files| build(files, system.as_ref(), is_for_pbx))?;
        Ok(Arc::new(ExternalTls { what, has_ca_file, watched }))
    }

    /// Checks that a client certificate can be read, and that the key belongs to it.
    pub fn check_client_certificate(cert: &Path, key: &Path) -> Result<(), BadFiles> {
        Identity::read(&read_one(cert)?, &read_one(key)?).map(drop)
    }

    /// Returns whether the operator has named the trusted CA.
    pub fn has_ca_file(&self) -> bool {
        self.has_ca_file
    }

    /// Reloads the files when they change. Never returns.
    pub async fn keep_fresh(self: Arc<Self>) {
        self.watched.clone().keep_fresh().await;
    }

    /// Performs the handshake over a connection. The certificate must be valid for `host`. The caller limits the duration.
    pub async fn open(&self, socket: TcpStream, host: &str, protocol: Protocol) -> io::Result<Stream> {
        let _ = socket.set_nodelay(true);
        let mut config = ClientConfig::clone(&self.watched.current());
        config.alpn_protocols = protocol.alpn();
        let connector = TlsConnector::from(Arc::new(config));
        dial::handshake(&connector, socket, dial::name_of(host)?).await
    }
}

/// `files`: the CA unless there are the CAs of the `system`, then the client certificate and its key if configured.
fn build(files: &[File], system: Option<&Arc<RootCertStore>>, is_for_pbx: bool) -> Built<ClientConfig> {
    let (roots, named, own) = match (system, files) {
        (Some(roots), own) => (roots.clone(), Vec::new(), own),
        (None, [ca, own @ ..]) => (trust(ca)?, pem::certificates(ca)?, own),
        (None, []) => return Err(BadFiles::Together("no CA is configured".into())),
    };
    let builder = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions()?;
    let builder = match is_for_pbx {
        true => {
            builder.dangerous().with_custom_certificate_verifier(Arc::new(PbxVerifier::new(roots, named)))
        }
        false => builder.with_root_certificates(roots),
    };
    let [cert, key] = own else { return Ok((builder.with_no_client_auth(), None)) };
    let Identity { chain, key, certificate } = Identity::read(cert, key)?;
    Ok((builder.with_client_auth_cert(chain, key)?, Some(certificate)))
}

impl fmt::Debug for ExternalTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TLS for {}", self.what)
    }
}

pub(crate) fn system_roots() -> Result<Arc<RootCertStore>, BadFiles> {
    let found = rustls_native_certs::load_native_certs();
    let mut roots = RootCertStore::empty();
    let (_, _odd) = roots.add_parsable_certificates(found.certs);
    match roots.is_empty() {
        false => Ok(Arc::new(roots)),
        true => Err(BadFiles::Together("this system trusts no CA; name one".into())),
    }
}
