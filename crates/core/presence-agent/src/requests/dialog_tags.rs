//! To-tags made by this cluster: slot, request hash, and signature.
//!
//! A tag depends on the request alone, so every node gives a repeat the same one. The signature covers the Call-ID
//! and the From tag, so requests in unknown dialogs are refused without reading the log.
//!
//! Dialogs outlive the cluster's secret, and nodes may have different secrets while it is replaced. From level 2 on
//! the key is therefore derived from the cluster id, which phones do not get. Knowing it gives no access: whether a
//! dialog exists is decided by the log.

use placement::{ClusterId, Slot};
use presence::repeat::{IdempotencyKey, RequestId};
use sip::digits::push_hex;
use sip::{CheckedHeaders, Message, Name, RequestKeys, Secret, hex, push_hex_bytes};

#[derive(Clone, Debug)]
pub struct DialogTags {
    /// For tags of level 1.
    old_seal: Secret,
    seal: Secret,
    /// For the idempotency keys of changes without a request.
    repeats: Secret,
    /// For the idempotency keys of requests. Independent of the secret, so that a repeat is recognised after the secret
    /// was replaced.
    requests: RequestKeys,
}

impl DialogTags {
    pub fn new(secret: &Secret, cluster: ClusterId) -> DialogTags {
        let requests = RequestKeys::of_cluster(cluster.0);
        let (old_seal, seal) = (secret.derive("tag"), requests.derive("tag"));
        DialogTags { old_seal, seal, repeats: secret.derive("repeat"), requests }
    }

    /// Returns the identity of a request. Repeats have the same one; a new request with the same content does not.
    pub fn request_id(&self, request: &Message, checked: Option<&CheckedHeaders<'_>>) -> RequestId {
        // The phone's own Via is the last one. It may have no branch (RFC 2543).
        let via = match checked.filter(|_| request.values(Name::Via).nth(2).is_none()) {
            Some(checked) => checked.via_below.or(Some(checked.via)),
            None => request.vias().filter_map(Result::ok).last(),
        };
        let branch = placement::hash(via.and_then(|via| via.branch).unwrap_or_default().as_bytes());
        RequestId::new(IdempotencyKey(self.requests.key(request, checked)), branch)
    }

    /// Returns the idempotency key of a change without a request. `name` must be unique.
    pub fn own_key(&self, name: &str) -> IdempotencyKey {
        IdempotencyKey(self.repeats.fingerprint(&[name.as_bytes()]))
    }

    /// Returns the tag of the dialog that `request` creates in `slot`.
    pub fn dialog_tag(&self, slot: Slot, request: &RequestId, call_id: &str, from_tag: &str) -> String {
        let mut tag = String::with_capacity(TAG_LENGTH);
        push_hex(&mut tag, slot.number().into(), 3);
        tag.push('-');
        push_hex_bytes(&mut tag, &request.key.0[..8]);
        let seal = self.seal.sign(&[tag.as_bytes(), call_id.as_bytes(), from_tag.as_bytes()]);
        tag.push('-');
        push_hex_bytes(&mut tag, &seal[..SEAL]);
        tag
    }

    /// Returns whether this cluster made `tag` for this dialog. Tags of level 1 are valid while their
    /// secret is accepted. For a dialog in the log no check is needed.
    pub fn verify(&self, tag: &str, call_id: &str, from_tag: &str) -> bool {
        let Some((name, seal)) = tag.rsplit_once('-') else { return false };
        let parts = [name.as_bytes(), call_id.as_bytes(), from_tag.as_bytes()];
        let mut keys = self.seal.keys().chain(self.old_seal.keys());
        keys.any(|key| hex(&key.sign(&parts)[..SEAL]) == seal)
    }

    /// Returns the tag of a response that creates no dialog.
    pub fn response_tag(&self, repeat: IdempotencyKey) -> String {
        hex(&repeat.0[8..])
    }
}

/// The length of the signature in bytes.
const SEAL: usize = 8;
/// The digits of the slot, the request hash and the signature, with their hyphens.
const TAG_LENGTH: usize = 3 + 1 + 16 + 1 + 2 * SEAL;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tag_is_valid_in_its_own_dialog_only() {
        let tags = tags("test");

        for tag in [tag_of(&tags), tag_of(&as_at_level_1("test"))] {
            assert!(tags.verify(&tag, "call", "from"));
            assert!(!tags.verify(&tag, "call", "other"));
            assert!(!tags.verify(&tag.replacen("005", "006", 1), "call", "from"));
        }
    }

    #[test]
    fn only_a_tag_of_level_1_depends_on_the_secret() {
        let tag = tag_of(&tags("old"));

        assert_eq!(tag, tag_of(&tags("new")));
        assert!(tags("new").verify(&tag, "call", "from"));
        assert!(!tags("new").verify(&tag_of(&as_at_level_1("old")), "call", "from"));
    }

    fn tag_of(tags: &DialogTags) -> String {
        tags.dialog_tag(Slot::new(5).unwrap(), &RequestId::new(IdempotencyKey([1; 16]), 7), "call", "from")
    }

    fn as_at_level_1(secret: &str) -> DialogTags {
        DialogTags { seal: Secret::new(secret).derive("tag"), ..tags(secret) }
    }

    fn tags(secret: &str) -> DialogTags {
        DialogTags::new(&Secret::new(secret), ClusterId(1))
    }
}
