//! The web pages that may open a WebSocket (RFC 6455 sections 4.2.2 and 10.2).
//!
//! A browser sends the page's origin in the Origin header, and pages cannot change it. So the list prevents other pages from using
//! the session of a logged-in user. It does not restrict other programs, which may send any Origin or none; SIP authenticates them.

/// For example `https://phone.example.net`, with the port unless it is the default of the scheme.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebOrigin(String);

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not an origin: write it like https://phone.example.net or http://localhost:8000")]
pub struct NoOrigin(String);

/// Returns whether a page may open a WebSocket. An empty list admits all pages. `origin` is the value of the header, if there is one.
pub fn admits(listed: &[WebOrigin], origin: Option<&[u8]>) -> bool {
    match origin {
        None => true,
        Some(_) if listed.is_empty() => true,
        Some(origin) => listed.iter().any(|listed| listed.0.as_bytes().eq_ignore_ascii_case(origin)),
    }
}

impl WebOrigin {
    /// Parses an origin in the form that browsers send: without a path and without the default port (RFC 6454 section 6.2). Another
    /// form would never match.
    pub fn parse(text: &str) -> Result<WebOrigin, NoOrigin> {
        let no = || NoOrigin(text.to_owned());
        let (scheme, host) = text.split_once("://").ok_or_else(no)?;
        let usual = match scheme {
            "http" => ":80",
            "https" => ":443",
            _ => "",
        };
        let is_scheme = !scheme.is_empty()
            && scheme.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte));
        let is_host = !host.is_empty()
            && host.bytes().all(|byte| byte.is_ascii_graphic() && !b"/?#@\\".contains(&byte));
        if !is_scheme || !is_host || !usual.is_empty() && host.ends_with(usual) {
            return Err(no());
        }
        Ok(WebOrigin(text.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_list_admits_all_pages_and_a_list_only_its_own_and_other_programs() {
        let listed = [WebOrigin::parse("https://phone.example.net").unwrap()];

        assert!(admits(&[], Some(b"https://evil.example")));
        assert!(admits(&listed, Some(b"https://Phone.example.net")) && admits(&listed, None));
        for other in ["https://phone.example.net.evil.example", "http://phone.example.net", "null", ""] {
            assert!(!admits(&listed, Some(other.as_bytes())), "{other}");
        }
    }

    #[test]
    fn an_origin_that_no_browser_sends_is_refused() {
        for good in [
            "https://phone.example.net",
            "http://localhost:8000",
            "capacitor://localhost",
            "https://[::1]:8443",
        ] {
            assert!(WebOrigin::parse(good).is_ok(), "{good}");
        }
        for bad in [
            "phone.example.net",
            "https://",
            "https://a.example/",
            "https://a.example:443",
            "*",
            "https://a b",
        ] {
            assert!(WebOrigin::parse(bad).is_err(), "{bad}");
        }
    }
}
