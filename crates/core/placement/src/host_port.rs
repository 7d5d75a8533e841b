//! The address of a process: `host:port`.

/// Maximum length of an address, in bytes.
const MAX_LENGTH: usize = 255;

/// Splits `host:port`. The host is a name, which is not resolved here, or an IP address. Returns `None` if it is neither,
/// or if no port from 1 to 65535 follows.
pub fn split(text: &str) -> Option<(&str, u16)> {
    let (host, port) = text.rsplit_once(':')?;
    let port = port.parse().ok().filter(|port| *port != 0)?;
    // `%` precedes the zone of an IPv6 address.
    let is_host = |c: char| c.is_ascii_alphanumeric() || "-._[]:%".contains(c);
    (!host.is_empty() && text.len() <= MAX_LENGTH && host.chars().all(is_host)).then_some((host, port))
}

/// Returns whether the text is `host:port`.
pub fn is_valid(text: &str) -> bool {
    split(text).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_and_a_port_are_split() {
        for (text, parts) in [
            ("127.0.0.1:7201", ("127.0.0.1", 7201)),
            ("[::1]:7201", ("[::1]", 7201)),
            ("[fe80::1%3]:7201", ("[fe80::1%3]", 7201)),
            ("manager-1.vedette.svc:65535", ("manager-1.vedette.svc", 65535)),
            ("manager_1:1", ("manager_1", 1)),
        ] {
            assert_eq!(split(text), Some(parts), "{text}");
        }
    }

    #[test]
    fn other_text_is_no_address() {
        let long = format!("{}:7201", "h".repeat(251));
        for text in [
            "",
            "h",
            "h:",
            ":1",
            "h:0",
            "h:65536",
            "h:port",
            "http://h:1",
            "http://h:1/",
            "u@h:1",
            "h h:1",
            "1:2 ",
            "h?:1",
            &long,
        ] {
            assert_eq!(split(text), None, "{text:?}");
        }
    }
}
