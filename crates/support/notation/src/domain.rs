//! Domains as people write them.

use crate::BadInput;

/// Returns the domain in lower case, without surrounding spaces, an `@` before it and a final dot.
pub fn domain(text: &str) -> Result<String, BadInput> {
    let name = text.trim().trim_start_matches('@');
    let name = name.trim_suffix('.').to_ascii_lowercase();
    match is_domain(&name) {
        true => Ok(name),
        false => Err(BadInput::new(
            text,
            "is no domain",
            "write one such as example.com, in ASCII (xn--) and without sip:",
        )),
    }
}

/// Returns whether `name` is a host name or an address as in a URI.
pub fn is_domain(name: &str) -> bool {
    let is_label = |label: &str| {
        let known = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        !label.is_empty() && label.len() <= 63 && label.bytes().all(known)
    };
    let address = name.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    let is_address = address.is_some_and(|address| address.parse::<std::net::Ipv6Addr>().is_ok());
    is_address || name.len() <= 253 && name.split('.').all(is_label)
}
