//! Proofs that a node knows the cluster's secret; the secret itself is never sent.
//!
//! Each node draws a nonce at its start and sends it with its `Introduction`. A proof is a keyed hash over the
//! receiver's nonce and the sender's id, so it is valid for one sender and until the receiver restarts.
//!
//! Proofs are required with mutual TLS as well: the certificate identifies the machine, the proof shows that both
//! nodes sign SIP data with the same secret. Without [tls], an eavesdropper could reuse a proof.

use std::fmt;
use std::sync::Arc;

use placement::NodeId;

/// A random value that a node draws at its start; other nodes hash it into their proofs.
pub type Nonce = [u8; 16];

/// Keys derived from the cluster's secrets. The first one signs, all are accepted, so a secret can be replaced while
/// members run.
#[derive(Clone)]
pub struct Keys(Arc<[SecretKey]>);

type SecretKey = [u8; 32];

/// Length of a proof: the sender's id and the hash.
pub const PROOF: usize = size_of::<u64>() + size_of::<SecretKey>();

impl Keys {
    /// Without keys this node cannot prove anything and accepts no proof.
    pub fn new(keys: impl IntoIterator<Item = [u8; 32]>) -> Keys {
        Keys(keys.into_iter().collect())
    }

    /// Returns the proof that `me` knows the secret, for the node with this nonce.
    pub fn prove(&self, me: NodeId, nonce: &Nonce) -> [u8; PROOF] {
        let mut proof = [0; PROOF];
        let (id, rest) = proof.split_at_mut(size_of::<u64>());
        id.copy_from_slice(&me.0.to_be_bytes());
        if let Some(key) = self.0.first() {
            rest.copy_from_slice(hash(key, me, nonce).as_bytes());
        }
        proof
    }

    /// Returns the sender of a valid proof; `nonce` is the receiver's.
    pub fn verify_proof(&self, proof: &[u8], nonce: &Nonce) -> Option<NodeId> {
        let (id, rest) = proof.split_first_chunk()?;
        let node = NodeId(u64::from_be_bytes(*id));
        let claimed = blake3::Hash::from_slice(rest).ok()?;
        // blake3 compares hashes in constant time.
        self.0.iter().any(|key| hash(key, node, nonce) == claimed).then_some(node)
    }
}

fn hash(key: &SecretKey, node: NodeId, nonce: &Nonce) -> blake3::Hash {
    let mut text = [0; size_of::<Nonce>() + size_of::<u64>()];
    let (first, last) = text.split_at_mut(size_of::<Nonce>());
    first.copy_from_slice(nonce);
    last.copy_from_slice(&node.0.to_be_bytes());
    blake3::keyed_hash(key, &text)
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Keys(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NONCE: Nonce = [7; 16];

    #[test]
    fn a_proof_is_valid_for_one_sender_and_one_start_of_the_receiver() {
        let keys = Keys::new([[1; 32]]);
        let proof = keys.prove(NodeId(5), &NONCE);
        let mut forged = proof;
        forged[7] = 6;

        assert_eq!(keys.verify_proof(&proof, &NONCE), Some(NodeId(5)));
        assert_eq!(keys.verify_proof(&proof, &[8; 16]), None);
        assert_eq!(keys.verify_proof(&forged, &NONCE), None);
        for nonsense in [&b""[..], b"short", &proof[..PROOF - 1], &[0; PROOF + 1]] {
            assert_eq!(keys.verify_proof(nonsense, &NONCE), None);
        }
    }

    #[test]
    fn members_accept_each_other_at_each_step_of_a_secret_replacement() {
        let (old, new) = ([1; 32], [2; 32]);
        let steps =
            [&[old][..], &[old, new], &[new, old], &[new]].map(|keys| Keys::new(keys.iter().copied()));
        let accepts = |one: &Keys, other: &Keys| {
            one.verify_proof(&other.prove(NodeId(5), &NONCE), &NONCE) == Some(NodeId(5))
        };

        for neighbours in steps.windows(2) {
            assert!(accepts(&neighbours[0], &neighbours[1]) && accepts(&neighbours[1], &neighbours[0]));
        }
        assert!(!accepts(&steps[0], &steps[3]));
    }

    #[test]
    fn debug_output_does_not_show_keys() {
        assert_eq!(format!("{:?}", Keys::new([[1; 32]])), "Keys(..)");
    }
}
