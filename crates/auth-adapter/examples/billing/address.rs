//! Account names: addresses-of-record (`sip:alice@example.com`), normalised by the caller, so that they can be
//! compared as text. Only the requesting account needs further parsing, because its name also contains the digest
//! username.

/// The requesting account.
#[derive(Debug, PartialEq)]
pub struct Asker {
    /// The customer: `sip:alice@example.com`.
    pub account: String,
    /// The username in the digest: `alice`, or the whole address `alice@example.com`.
    pub username: String,
}

impl Asker {
    /// Parses the name. `None` if it cannot be that of an account; it is denied like an unknown one.
    pub fn parse(account: &str) -> Option<Asker> {
        let (user, host) = account.strip_prefix("sip:")?.rsplit_once('@')?;
        let username = unescape(user)?;
        if username.is_empty() || host.is_empty() || username.chars().any(char::is_control) {
            return None;
        }
        // `sip:alice%40example.com@example.com`: the client sent its whole address as username.
        let name = username.strip_suffix(host).and_then(|name| name.strip_suffix('@')).unwrap_or(&username);
        // `sip:j%25C3%25B6rg@example.com`: the client sent its username with the escapes of a URI.
        let name = unescape(name).unwrap_or_else(|| name.to_owned());
        Some(Asker { account: format!("sip:{}@{host}", escape(&name)), username })
    }

    /// Returns whether a digest has this username. Some clients write `sip:` in front of it.
    pub fn is(&self, username: &str) -> bool {
        username.trim_prefix("sip:") == self.username
    }
}

/// Returns the account of a digest username whose realm is the host of `uri`.
pub fn of_login(username: &str, uri: &str) -> Option<String> {
    let (_, host) = uri.rsplit_once('@')?;
    Asker::parse(&format!("sip:{}@{host}", escape(username))).map(|asker| asker.account)
}

/// Escapes a name for an address.
fn escape(name: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.!~*'()&=+$,/".contains(&byte);
    let escaped = |byte| if is_plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") };
    name.bytes().map(escaped).collect()
}

/// Decodes %XX.
fn unescape(text: &str) -> Option<String> {
    let mut parts = text.split('%');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        bytes.push(u8::from_str_radix(part.get(..2)?, 16).ok()?);
        bytes.extend_from_slice(&part.as_bytes()[2..]);
    }
    String::from_utf8(bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn asker(account: &str) -> Option<(String, String)> {
        Asker::parse(account).map(|asker| (asker.account, asker.username))
    }

    #[test]
    fn a_whole_address_as_username_is_the_account_with_that_address() {
        let (account, username) = ("sip:alice@example.com".to_owned(), "alice@example.com".to_owned());

        assert_eq!(asker("sip:alice@example.com"), Some((account.clone(), "alice".into())));
        assert_eq!(asker("sip:alice%40example.com@example.com"), Some((account, username)));
    }

    #[test]
    fn a_name_with_an_accent_is_one_customer_in_every_spelling() {
        for (account, username) in [
            ("sip:j%C3%B6rg@example.com", "j\u{f6}rg"),
            ("sip:j%25C3%25B6rg@example.com", "j%C3%B6rg"),
            ("sip:j%C3%B6rg%40example.com@example.com", "j\u{f6}rg@example.com"),
        ] {
            assert_eq!(asker(account), Some(("sip:j%C3%B6rg@example.com".into(), username.into())));
        }
    }

    #[test]
    fn a_login_name_is_an_account_in_the_domain_of_the_customer() {
        for (username, account) in [
            ("9901", "sip:9901@example.com"),
            ("9901@example.com", "sip:9901@example.com"),
            ("ann@mail.test", "sip:ann%40mail.test@example.com"),
        ] {
            assert_eq!(of_login(username, "sip:ann@example.com").as_deref(), Some(account));
        }
    }

    #[test]
    fn an_invalid_name_is_no_account() {
        for account in
            ["", "alice", "sip:alice", "sip:@a.test", "sip:al%0aice@a.test", "sip:a%@a.test", "tel:1"]
        {
            assert_eq!(asker(account), None, "{account}");
        }
    }
}
