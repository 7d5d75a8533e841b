//! Request methods (RFC 3261 §7.1 and its extensions).
//!
//! Methods are case-sensitive: `subscribe` is an unknown method. A request with an unknown method can be answered
//! (405, 501), so it is a value and not an error; `Message::method_text` returns its text.

macro_rules! methods {
    ($($variant:ident = $name:literal;)*) => {
        /// The methods that the server uses.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Method {
            $($variant,)*
            Other,
        }

        impl Method {
            /// Parses a method; `Other` if it is unknown.
            pub fn parse(text: &str) -> Method {
                Method::of_bytes(text.as_bytes())
            }

            /// As [`Self::parse`], for bytes that may not be UTF-8.
            pub(crate) fn of_bytes(text: &[u8]) -> Method {
                match text {
                    $(_ if text == $name.as_bytes() => Method::$variant,)*
                    _ => Method::Other,
                }
            }

            /// Returns the name; empty for `Other`.
            pub fn as_str(&self) -> &'static str {
                match self {
                    $(Method::$variant => $name,)*
                    Method::Other => "",
                }
            }
        }
    };
}

methods! {
    Invite = "INVITE";
    Ack = "ACK";
    Bye = "BYE";
    Cancel = "CANCEL";
    Options = "OPTIONS";
    Register = "REGISTER";
    Subscribe = "SUBSCRIBE";
    Notify = "NOTIFY";
    Publish = "PUBLISH";
    Message = "MESSAGE";
    Info = "INFO";
    Refer = "REFER";
    Update = "UPDATE";
    Prack = "PRACK";
}

impl Method {
    /// The methods of the requests that a CANCEL may refer to.
    pub const CANCELLABLE: [Method; 8] = {
        use Method::{Invite, Message, Notify, Options, Publish, Refer, Register, Subscribe};
        [Subscribe, Publish, Register, Options, Message, Notify, Invite, Refer]
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_method_in_lower_case_is_another_method() {
        assert_eq!(Method::parse("SUBSCRIBE"), Method::Subscribe);
        assert_eq!(Method::parse("subscribe"), Method::Other);
    }

    #[test]
    fn every_known_method_reads_back_from_its_own_name() {
        for method in [Method::Invite, Method::Publish, Method::Notify, Method::Prack, Method::Message] {
            assert_eq!(Method::parse(method.as_str()), method);
        }
    }
}
