//! Parses PEM files (RFC 7468) with the common mistakes of people and tools.
//!
//! Accepted: files joined without a line end between them, a byte-order mark, UTF-16, indented lines as in YAML, and `\n`
//! for a line end as in JSON. Errors name other formats.

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::watched::{BadFiles, File};

/// Returns the certificates of a file, in its order.
pub fn certificates(file: &File) -> Result<Vec<CertificateDer<'static>>, BadFiles> {
    let text = normal(&file.text);
    let read = CertificateDer::pem_slice_iter(text.as_bytes()).collect::<Result<Vec<_>, _>>();
    match read {
        Ok(certificates) if !certificates.is_empty() => Ok(certificates),
        _ if is_der(&file.text) => Err(file.bad(
            "holds no certificate in PEM but one in DER or PKCS #12: convert it with `openssl x509` or `openssl pkcs12`",
        )),
        _ if text.contains("PRIVATE KEY-----") && !text.contains("BEGIN CERTIFICATE-----") => {
            Err(file.bad("holds no certificate but a private key: name the certificate here"))
        }
        _ => Err(file.bad("holds no certificate (PEM, BEGIN CERTIFICATE)")),
    }
}

/// Returns the first private key of a file.
pub fn private_key(file: &File) -> Result<PrivateKeyDer<'static>, BadFiles> {
    let text = normal(&file.text);
    PrivateKeyDer::from_pem_slice(text.as_bytes()).ok().filter(|_| !is_encrypted(&text)).ok_or_else(|| {
        file.bad(if is_encrypted(&text) {
            "holds a private key that is encrypted: write it without its password, with `openssl pkey -in KEY -out NEW`"
        } else if is_der(&file.text) {
            "holds no private key in PEM but something in DER or PKCS #12: convert it with `openssl pkey` or `openssl pkcs12`"
        } else if text.contains("BEGIN CERTIFICATE-----") {
            "holds no private key but a certificate: name the key here"
        } else {
            "holds no private key (PEM, PKCS #8, SEC1 or PKCS #1)"
        })
    })
}

/// Puts each boundary on a line of its own and removes white space around the lines.
fn normal(bytes: &[u8]) -> String {
    // Comments between the blocks may be in any encoding.
    let text =
        settings::decode(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), |decoded| decoded.text);
    let text = text.replace("-----\\n", "-----\n").replace("\\n-----", "\n-----").replace("\\n", "");
    let text = text.replace("----------BEGIN", "-----\n-----BEGIN");
    text.lines().flat_map(|line| [line.trim(), "\n"]).collect()
}

/// Detects encryption in PKCS #8 and in the older formats.
fn is_encrypted(text: &str) -> bool {
    text.contains("BEGIN ENCRYPTED PRIVATE KEY-----") || text.contains("Proc-Type: 4,ENCRYPTED")
}

/// Certificates, keys and PKCS #12 begin with a sequence whose length takes two bytes or more.
fn is_der(bytes: &[u8]) -> bool {
    matches!(bytes, [0x30, 0x80..=0x84, ..])
}
