//! Reads the certificate, its key and the trusted CAs from PEM files.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use rustls::{Error, InconsistentKeys, RootCertStore};

use crate::certificate::Certificate;
use crate::pem;
use crate::watched::{BadFiles, File};

/// A certificate with its chain, and its key.
pub struct Identity {
    pub chain: Vec<CertificateDer<'static>>,
    pub key: PrivateKeyDer<'static>,
    /// Describes the first certificate of the chain. `expires` is the earliest expiry of the whole chain.
    pub certificate: Certificate,
}

/// The object identifier of secp521r1 (RFC 5480 section 2.1.1.1), the most frequent curve that ring does not support.
const P_521: [u8; 5] = [0x2b, 0x81, 0x04, 0x00, 0x23];

impl Identity {
    /// Finds the certificate that belongs to the key, so the file may contain the chain in any order.
    pub fn read(chain: &File, key: &File) -> Result<Identity, BadFiles> {
        let encoded = pem::certificates(chain)?;
        let read = encoded.iter().map(|der| Certificate::read(der)).collect::<Option<Vec<_>>>();
        let read = read.ok_or_else(|| chain.bad("contains an invalid certificate"))?;
        let private = pem::private_key(key)?;
        let signing = provider().key_provider.load_private_key(private.clone_key());
        let signing = signing.map_err(|_| key.bad(unsupported(private.secret_der())))?;
        let fits = |der: &CertificateDer<'static>| {
            let pair = CertifiedKey::new(vec![der.clone()], signing.clone()).keys_match();
            matches!(pair, Ok(()) | Err(Error::InconsistentKeys(InconsistentKeys::Unknown)))
        };
        let own = encoded.iter().position(fits);
        let own = own.ok_or_else(|| key.bad("does not belong to the certificate"))?;
        let expires = read.iter().map(|certificate| certificate.expires).min();
        let certificate = Certificate { expires: expires.unwrap_or(read[own].expires), ..read[own].clone() };
        let chain = ordered(&read, own).into_iter().map(|at| encoded[at].clone()).collect();
        Ok(Identity { chain, key: private, certificate })
    }
}

/// Orders the chain: each certificate before its issuer (RFC 5246 section 7.4.2), unrelated ones last.
fn ordered(certificates: &[Certificate], own: usize) -> Vec<usize> {
    let mut rest: Vec<_> = (0..certificates.len()).filter(|at| *at != own).collect();
    let mut chain = vec![own];
    let mut issuer = &certificates[own].issuer;
    while let Some(next) = rest.iter().position(|at| certificates[*at].subject == *issuer) {
        let next = rest.remove(next);
        issuer = &certificates[next].issuer;
        chain.push(next);
    }
    chain.extend(rest);
    chain
}

fn unsupported(key: &[u8]) -> &'static str {
    match key.windows(P_521.len()).any(|part| part == P_521) {
        true => "holds a key on the curve P-521, which is not supported: use P-256 or P-384",
        false => {
            "holds a key that is not supported: use RSA with 2048 to 8192 bits, ECDSA with P-256 or P-384, or Ed25519"
        }
    }
}

pub fn trust(bundle: &File) -> Result<Arc<RootCertStore>, BadFiles> {
    let mut roots = RootCertStore::empty();
    for certificate in pem::certificates(bundle)? {
        roots.add(certificate).map_err(|_| bundle.bad("holds a certificate that is none of a CA"))?;
    }
    Ok(Arc::new(roots))
}

/// Returns the cryptographic provider. Passed explicitly, so that rustls needs no global default.
#[expect(
    deprecated,
    reason = "ring has no post-quantum key exchange, but aws-lc is a large C library to build"
)]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

#[cfg(test)]
mod tests {
    use base64::Engine;
    use base64::prelude::BASE64_STANDARD;

    use super::*;
    use crate::authority::Authority;

    fn file(text: impl Into<Vec<u8>>) -> File {
        File { path: "a.pem".into(), text: text.into() }
    }

    fn refusal(chain: &str, key: &str) -> String {
        Identity::read(&file(chain), &file(key)).err().unwrap().to_string()
    }

    #[test]
    fn a_certificate_and_its_issuer_are_read_however_they_are_joined() {
        let ca = Authority::new();
        let issued = ca.issue(&["a.test"]);
        let (own, issuer) = (issued.cert.trim_end(), ca.pem.trim_end());
        let expected = [own, issuer].map(|pem| pem::certificates(&file(pem)).unwrap().remove(0));
        let utf_16 = |text: &str| -> Vec<u8> {
            format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
        };
        for chain in [
            format!("{own}\n{issuer}\n").into_bytes(),
            format!("{own}{issuer}").into_bytes(),
            format!("{issuer}\r\n{own}").into_bytes(),
            format!("\u{feff}{own}\n{issuer}").into_bytes(),
            format!("  {own}\n{issuer}").replace('\n', "\n  ").into_bytes(),
            format!("{own}\n{issuer}\n").replace(['\r', '\n'], "\\n").into_bytes(),
            [b"friendlyName: J\xfcrgen \x81\n", own.as_bytes(), issuer.as_bytes()].concat(),
            utf_16(&format!("{own}\n{issuer}")),
        ] {
            let read = Identity::read(&file(chain.clone()), &file(format!("\u{feff}{}", issued.key)));
            let read = read.unwrap_or_else(|bad| panic!("{bad}: {}", String::from_utf8_lossy(&chain)));
            assert_eq!(read.chain, expected);
            assert_eq!(read.certificate.serial, Certificate::read(&issued.der).unwrap().serial);
        }
    }

    #[test]
    fn files_that_cannot_be_used_are_refused_with_the_cause() {
        let issued = Authority::new().issue(&["a.test"]);
        let pem = |label: &str, der: &[u8]| {
            format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", BASE64_STANDARD.encode(der))
        };
        let p_521 = pem("PRIVATE KEY", &P_521);

        for (chain, key, expected) in [
            (
                &issued.cert,
                &pem("ENCRYPTED PRIVATE KEY", b"?"),
                "is encrypted: write it without its password",
            ),
            (&issued.cert, &p_521, "on the curve P-521, which is not supported"),
            (&issued.cert, &pem("PRIVATE KEY", b"?"), "not supported: use RSA"),
            (&issued.cert, &issued.cert, "holds no private key but a certificate"),
            (&issued.key, &issued.key, "holds no certificate but a private key"),
            (&"0\u{0}".to_owned(), &issued.key, "holds no certificate (PEM"),
            (&issued.cert, &Authority::new().issue(&["a.test"]).key, "does not belong to the certificate"),
        ] {
            assert!(refusal(chain, key).contains(expected), "{}", refusal(chain, key));
        }
        let der =
            Identity::read(&file(issued.der.clone()), &file(issued.key.clone())).err().unwrap().to_string();
        assert!(der.contains("in DER or PKCS #12: convert it"), "{der}");
    }
}
