//! Requests that a dispatcher makes itself, and messages whose sender the upstream has authenticated. Managers accept them without
//! credentials, because they are signed with the cluster's secret. Phones never receive one, so they cannot repeat it.

use bytes::Bytes;

use crate::{Edit, Message, Name, Secret, hex};

/// Signs and verifies such requests.
#[derive(Clone, Debug)]
pub struct OwnRequests(Secret);

const HEADER: &str = "Vedette-Signature";
/// In the answer of a manager to the ping of a dispatcher: it leads all groups.
pub const LEADS: &str = "Vedette-Leads";
/// In the OPTIONS with which a dispatcher asks about a call or a message: its method.
pub const ASKED_METHOD: &str = "Vedette-Method";

impl OwnRequests {
    pub fn new(secret: &Secret) -> OwnRequests {
        OwnRequests(secret.derive("own request"))
    }

    /// Adds the signature.
    pub fn sign(&self, request: &Message) -> Bytes {
        let signature = with_parts(request, |parts| self.0.sign(parts));
        Edit::new(request).insert(HEADER, hex(&signature)).finish()
    }

    /// Returns whether a request has a signature, which may be wrong.
    pub fn is_signed(request: &Message) -> bool {
        request.extension(HEADER).is_some()
    }

    pub fn verify(&self, request: &Message) -> bool {
        let Some(signature) = request.extension(HEADER) else { return false };
        with_parts(request, |parts| self.0.keys().any(|key| hex(&key.sign(parts)).as_bytes() == signature))
    }
}

fn with_parts<T>(request: &Message, sign: impl FnOnce(&[&[u8]]) -> T) -> T {
    let body = request.body();
    let header = |name| request.header(name).unwrap_or_default();
    let mut parts = vec![request.method_text().as_bytes(), request.request_uri().as_bytes(), &body];
    parts.extend([Name::From, Name::To, Name::CallId, Name::CSeq, Name::Event, Name::Expires].map(header));
    parts.extend(request.headers(Name::Contact));
    sign(&parts)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Limits, RequestWriter};

    fn parse(bytes: Bytes) -> Message {
        Message::parse(bytes, &Limits::default()).unwrap()
    }

    #[test]
    fn a_signed_request_is_accepted_until_it_is_changed() {
        let request = RequestWriter::new("PUBLISH", "sip:alice@lab.test").header("Expires", 60).finish();
        let own = OwnRequests::new(&Secret::new("lab"));

        let signed = own.sign(&parse(request.clone()));

        assert!(own.verify(&parse(signed.clone())) && !own.verify(&parse(request)));
        assert!(!OwnRequests::new(&Secret::new("other")).verify(&parse(signed.clone())));
        let changed = String::from_utf8(signed.to_vec()).unwrap().replace("alice", "bobby");
        assert!(!own.verify(&parse(changed.into())));
    }
}
