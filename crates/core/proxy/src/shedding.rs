//! Recognises the SUBSCRIBEs of a burst without parsing them, so that a dispatcher that lacks CPU time can drop them.

use crate::pending_requests::DomainHash;

/// Returns the domain in the From header of a SUBSCRIBE. An unusual header gives the hash of no domain, and its request is then parsed.
pub(crate) fn domain_of_subscribe(datagram: &[u8]) -> Option<DomainHash> {
    let mut lines = datagram.strip_prefix(b"SUBSCRIBE ")?.split(|byte| *byte == b'\n');
    let from = lines.find(|line| is_from(line))?;
    let after_user = from.rsplit(|byte| *byte == b'@').next()?;
    let host = after_user.split(|byte| b">;:\r".contains(byte)).next()?;
    Some(placement::hash(host))
}

fn is_from(line: &[u8]) -> bool {
    let name = line.split(|byte| *byte == b':').next().unwrap_or_default().trim_ascii_end();
    name.eq_ignore_ascii_case(b"From") || name.eq_ignore_ascii_case(b"f")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_domain_is_found_in_each_usual_form_of_the_header() {
        for from in [
            "From: \"Ann @ home\" <sip:ann@lab.test>;tag=1",
            "from : <sips:ann@lab.test:5061;user=phone>",
            "f: sip:ann@lab.test;tag=1",
            "F:sip:ann@lab.test",
        ] {
            assert_eq!(domain("SUBSCRIBE", from), Some(placement::hash(b"lab.test")), "{from}");
        }
    }

    #[test]
    fn other_messages_have_no_domain() {
        for start in ["REGISTER", "INVITE", "PUBLISH", "SIP/2.0 200"] {
            assert_eq!(domain(start, "From: <sip:ann@lab.test>"), None, "{start}");
        }
        assert_eq!(domain("SUBSCRIBE", "Expires: 60"), None);
    }

    fn domain(start: &str, header: &str) -> Option<DomainHash> {
        let text = format!("{start} sip:bob@pbx.test SIP/2.0\r\nTo: <sip:bob@pbx.test>\r\n{header}\r\n\r\n");
        domain_of_subscribe(text.as_bytes())
    }
}
