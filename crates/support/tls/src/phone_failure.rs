//! Why the handshake of a phone has failed, with the remedy.
//!
//! A phone shows no more than "registration failed", so the log must say why. But a public port also gets port scans and health checks.
//! So a failure has a reason only if the client has sent TLS or SIP, and has done more than close the connection.

use std::io;

use rustls::{AlertDescription, Error, PeerIncompatible};

use crate::reason::Reason;
use crate::stream::HANDSHAKE;

/// Bytes at the start of a connection that show its protocol: enough for the longest SIP method and the scheme of its URI.
pub const FIRST_BYTES: usize = 16;

/// Returns the reason for the error of a handshake that began with the bytes `first`, if the client may be a phone.
pub fn reason(error: &io::Error, first: &[u8]) -> Option<Reason> {
    let error: &Error = error.get_ref()?.downcast_ref()?;
    // rustls reports the same error for all that is not a TLS record.
    match first {
        [HANDSHAKE, ..] => of_tls(error),
        // A ClientHello in the format of SSL 2, with which old stacks offer TLS 1.0 (RFC 5246 appendix E.2).
        [0x80..=0xff, _, 1, 3, ..] => Some(too_old()),
        _ if is_sip(first) => Some(Reason::new(
            "plain",
            "it sends SIP without TLS: set its transport to TLS, or its port to that of `dispatcher.listen`",
        )),
        _ => None,
    }
}

fn of_tls(error: &Error) -> Option<Reason> {
    match error {
        Error::PeerIncompatible(problem) => Some(of_incompatible(problem)),
        Error::AlertReceived(alert) => of_alert(*alert),
        other => Some(Reason::new(
            "other",
            format!(
                "its handshake is invalid ({other}): check the server's name in the phone, and update its firmware"
            ),
        )),
    }
}

fn of_incompatible(problem: &PeerIncompatible) -> Reason {
    match problem {
        // rustls looks for the signature algorithms before the version, and they exist only from TLS 1.2 on.
        PeerIncompatible::SignatureAlgorithmsExtensionRequired
        | PeerIncompatible::Tls12NotOffered
        | PeerIncompatible::Tls12NotOfferedOrEnabled => too_old(),
        PeerIncompatible::NoSignatureSchemesInCommon => Reason::new(
            "signature",
            "it accepts no signature that the key in `dispatcher.key` can make: use a certificate with an RSA key, or update the \
             phone's firmware if it knows only SHA-1",
        ),
        other => Reason::new(
            "cipher",
            format!(
                "it has no cipher in common with this server ({other:?}): turn on ECDHE with AES-GCM or ChaCha20 in the phone, or \
                 update its firmware. If `dispatcher.cert` has an ECDSA key, try an RSA key"
            ),
        ),
    }
}

fn of_alert(alert: AlertDescription) -> Option<Reason> {
    let remedy = match alert {
        AlertDescription::CloseNotify | AlertDescription::UserCanceled => return None,
        AlertDescription::UnknownCA => {
            "add the intermediate certificates to `dispatcher.cert`, or install the CA in the phone"
        }
        AlertDescription::CertificateExpired => "renew `dispatcher.cert`, or set the phone's clock",
        AlertDescription::BadCertificate
        | AlertDescription::CertificateUnknown
        | AlertDescription::UnsupportedCertificate
        | AlertDescription::CertificateRevoked
        | AlertDescription::DecryptError => {
            "check that `dispatcher.cert` has the server's name as it is set in the phone, and that the phone trusts the CA"
        }
        other => {
            let text = format!("it has ended the handshake ({other:?}): the phone's log has the reason");
            return Some(Reason::new("alert", text));
        }
    };
    Some(Reason::new("refused_us", format!("it rejects the certificate ({alert:?}): {remedy}")))
}

fn too_old() -> Reason {
    Reason::new(
        "version",
        "its TLS is older than version 1.2: turn on TLS 1.2 in the phone or update its firmware, or else let it use TCP",
    )
}

/// Returns whether the bytes begin a request with a SIP URI.
fn is_sip(first: &[u8]) -> bool {
    let request = first.trim_ascii_start();
    let method = request.iter().take_while(|byte| byte.is_ascii_uppercase()).count();
    request[method..].starts_with(b" sip")
}
