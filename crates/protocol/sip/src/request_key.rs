//! A key that is equal for all copies of a request, on any path, and different for other requests. From it every node
//! derives whether a request is traced, and its trace id.

use smallvec::SmallVec;

use crate::{CheckedHeaders, Message, Name, Secret};

/// Computes the keys of one cluster. Phones do not know its id, so they cannot construct two requests with the same key.
#[derive(Clone, Debug)]
pub struct RequestKeys(Secret);

/// Identifies a request within its cluster.
pub type RequestKey = [u8; 16];

impl RequestKeys {
    pub fn of_cluster(cluster: u64) -> RequestKeys {
        RequestKeys(Secret::new(&format!("requests of cluster {cluster}")))
    }

    /// Returns the key of a request. Via is not included, because a copy may arrive through another dispatcher.
    pub fn key(&self, request: &Message, checked: Option<&CheckedHeaders<'_>>) -> RequestKey {
        let number = checked.map_or(0, |checked| checked.cseq.number).to_be_bytes();
        let from_tag = checked.and_then(|checked| checked.from.tag()).unwrap_or_default();
        let body = &request.bytes()[request.scanned().head.body_at..];
        let header = |name| request.header(name).unwrap_or_default();
        let mut parts = SmallVec::<&[u8], 12>::new();
        parts.extend([request.method_text().as_bytes(), request.request_uri().as_bytes()]);
        let from = checked.map_or("", |checked| checked.from.uri).as_bytes();
        parts.extend([header(Name::CallId), from_tag.as_bytes(), &number, header(Name::SipIfMatch), from]);
        parts.extend([header(Name::Event), header(Name::Expires), body]);
        parts.extend(request.headers(Name::Contact));
        self.0.fingerprint(&parts)
    }

    /// A secret that outlives the configured one.
    pub fn derive(&self, purpose: &str) -> Secret {
        self.0.derive(purpose)
    }
}

/// Which requests are traced: a part of all keys. The default is none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sampling(u64);

impl Sampling {
    /// `ratio`: 0 is none, and 1 all.
    pub fn of(ratio: f64) -> Sampling {
        // The cast keeps within the bounds of the type.
        Sampling((ratio * u64::MAX as f64) as u64)
    }

    pub fn is_off(self) -> bool {
        self == Sampling::default()
    }

    pub fn takes(self, key: &RequestKey) -> bool {
        u64::from_be_bytes(*key.first_chunk().expect("a key is longer")) < self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_key_decides_which_requests_are_traced() {
        let keys = (0..10_000_u32).map(|n| Secret::new("lab").fingerprint(&[&n.to_be_bytes()]));
        let taken = |ratio| keys.clone().filter(|key| Sampling::of(ratio).takes(key)).count();

        assert_eq!((taken(0.0), taken(1.0)), (0, 10_000));
        assert!((50..200).contains(&taken(0.01)), "{}", taken(0.01));
        assert!(Sampling::of(0.0).is_off() && !Sampling::of(0.001).is_off());
    }
}
