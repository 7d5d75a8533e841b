//! The names of the header fields that the server uses.
//!
//! Names compare in any case and have compact forms (RFC 3261 §7.3.3, RFC 6665 §8.2.1, RFC 4028). All other names are
//! `Other`; `Message::extension` finds those by text.

macro_rules! names {
    ($($variant:ident = $canonical:literal $(, $compact:literal)?;)*) => {
        /// A header field name.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Name {
            $(#[doc = $canonical] $variant,)*
            /// Any other name.
            Other,
        }

        impl Name {
            /// Parses a name, in any case, full or compact.
            pub fn parse(text: &[u8]) -> Name {
                match text {
                    [letter] => match letter.to_ascii_lowercase() {
                        $($($compact => Name::$variant,)?)*
                        _ => Name::Other,
                    },
                    $(_ if text.eq_ignore_ascii_case($canonical.as_bytes()) => Name::$variant,)*
                    _ => Name::Other,
                }
            }

            /// Returns the name of a header line and the position of its colon, if the line has the canonical spelling. Nearly all
            /// lines have, and a comparison with a constant takes a few instructions.
            #[inline(always)]
            pub(crate) fn canonical_before_colon(line: &[u8]) -> Option<(Name, usize)> {
                let first = *line.first()?;
                $(if first == $canonical.as_bytes()[0] && line.starts_with(concat!($canonical, ":").as_bytes()) {
                    return Some((Name::$variant, $canonical.len()));
                })*
                None
            }

            /// Returns the canonical name; empty for `Other`.
            pub fn canonical(&self) -> &'static str {
                match self {
                    $(Name::$variant => $canonical,)*
                    Name::Other => "",
                }
            }

            #[cfg(test)]
            const ALL: &[(Name, Option<u8>)] =
                &[$((Name::$variant, names!(@compact $($compact)?))),*];
        }
    };
    (@compact) => { None };
    (@compact $compact:literal) => { Some($compact) };
}

names! {
    Via = "Via", b'v';
    From = "From", b'f';
    To = "To", b't';
    CallId = "Call-ID", b'i';
    CSeq = "CSeq";
    MaxForwards = "Max-Forwards";
    Contact = "Contact", b'm';
    ContentLength = "Content-Length", b'l';
    ContentType = "Content-Type", b'c';
    Event = "Event", b'o';
    Expires = "Expires";
    Route = "Route";
    RecordRoute = "Record-Route";
    Authorization = "Authorization";
    ProxyAuthorization = "Proxy-Authorization";
    Accept = "Accept";
    Supported = "Supported", b'k';
    Allow = "Allow";
    AllowEvents = "Allow-Events", b'u';
    UserAgent = "User-Agent";
    SubscriptionState = "Subscription-State";
    SipEtag = "SIP-ETag";
    SipIfMatch = "SIP-If-Match";
    SuppressIfMatch = "Suppress-If-Match";
    Require = "Require";
    ProxyRequire = "Proxy-Require";
    Unsupported = "Unsupported";
    MinExpires = "Min-Expires";
    WwwAuthenticate = "WWW-Authenticate";
    ProxyAuthenticate = "Proxy-Authenticate";
    ContentEncoding = "Content-Encoding", b'e';
    Server = "Server";
    RetryAfter = "Retry-After";
    Path = "Path";
    PAssertedIdentity = "P-Asserted-Identity";
    Diversion = "Diversion";
    HistoryInfo = "History-Info";
    Date = "Date";
    Subject = "Subject", b's';
    SessionExpires = "Session-Expires", b'x';
}

impl AsRef<str> for Name {
    fn as_ref(&self) -> &str {
        self.canonical()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_is_found_in_any_case_and_by_its_compact_form() {
        for (name, compact) in Name::ALL {
            assert_eq!(Name::parse(name.canonical().to_uppercase().as_bytes()), *name);
            assert_eq!(Name::parse(name.canonical().to_lowercase().as_bytes()), *name);
            if let Some(letter) = compact {
                assert_eq!(Name::parse(&[*letter]), *name);
                assert_eq!(Name::parse(&[letter.to_ascii_uppercase()]), *name);
            }
        }
    }

    #[test]
    fn an_unknown_name_is_other() {
        assert_eq!(Name::parse(b"X-Lab"), Name::Other);
        assert_eq!(Name::parse(b"z"), Name::Other);
        assert_eq!(Name::parse(b""), Name::Other);
        assert_eq!(Name::parse(b"C%6Fntact"), Name::Other);
    }
}
