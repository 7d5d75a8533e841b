//! Reads serial number, expiry, subject and issuer of the configured certificates, for logs, metrics and the order of the
//! chain.

use jiff::Timestamp;
use x509_parser::parse_x509_certificate;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    /// In hexadecimal, as `openssl x509 -serial` prints it.
    pub serial: String,
    pub expires: Timestamp,
    /// Names in DER, only for comparison.
    pub issuer: Vec<u8>,
    pub subject: Vec<u8>,
}

impl Certificate {
    /// Parses a certificate. Returns `None` if `der` is not one.
    pub fn read(der: &[u8]) -> Option<Certificate> {
        let (_, certificate) = parse_x509_certificate(der).ok()?;
        let not_after = certificate.validity.not_after.timestamp();
        Some(Certificate {
            serial: certificate.serial.to_bytes_be().iter().map(|byte| format!("{byte:02X}")).collect(),
            // The last second of 9999 means "no expiry" (RFC 5280 section 4.1.2.5), and is later than any timestamp.
            expires: Timestamp::from_second(not_after).unwrap_or(Timestamp::MAX),
            issuer: certificate.issuer.as_raw().to_vec(),
            subject: certificate.subject.as_raw().to_vec(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::authority::Authority;

    #[test]
    fn the_serial_and_the_end_are_read_on_both_sides_of_2050() {
        for (year, expected) in [(2049, "2049-01-01T00:00:00Z"), (2051, "2051-01-01T00:00:00Z")] {
            let issued = Authority::new().issue_as(&["a.test"], |params| {
                params.serial_number = Some(vec![0x00, 0xc0, 0x01].into());
                params.not_after = rcgen::date_time_ymd(year, 1, 1);
            });

            let read = Certificate::read(&issued.der).unwrap();

            assert_eq!((read.serial.as_str(), read.expires), ("C001", expected.parse().unwrap()));
        }
    }

    #[test]
    fn a_certificate_without_an_expiry_is_read() {
        let issued = Authority::new().issue_as(&["a.test"], |params| {
            params.not_after = rcgen::date_time_ymd(9999, 12, 31);
        });

        assert_eq!(Certificate::read(&issued.der).unwrap().expires, Timestamp::MAX);
    }

    #[test]
    fn a_certificate_cut_anywhere_is_none_or_the_same() {
        let issued = Authority::new().issue(&["a.test"]);
        for length in 0..issued.der.len() {
            assert_eq!(Certificate::read(&issued.der[..length]), None);
        }
    }
}
