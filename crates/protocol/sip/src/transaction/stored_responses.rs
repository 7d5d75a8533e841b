//! Stores final responses for retransmissions. They are stored for the same time, so they are allocated together in blocks,
//! which are freed as a whole. Separate allocations would fragment the heap.

use bytes::{Bytes, BytesMut};

#[derive(Default)]
pub(super) struct StoredResponses {
    /// The unused part of the newest block.
    room: BytesMut,
}

impl StoredResponses {
    const BLOCK: usize = 64 * 1024;

    /// Copies a response into a block.
    pub fn keep(&mut self, answer: &[u8]) -> Bytes {
        if self.room.capacity() < answer.len() {
            self.room = BytesMut::with_capacity(Self::BLOCK.max(answer.len()));
        }
        self.room.extend_from_slice(answer);
        self.room.split().freeze()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_are_stored_next_to_each_other() {
        let mut answers = StoredResponses::default();

        let [one, other] = ["200 OK", "412"].map(|answer| answers.keep(answer.as_bytes()));
        let large = answers.keep(&[7; 2 * StoredResponses::BLOCK]);

        assert_eq!(one.as_ptr_range().end, other.as_ptr());
        assert_eq!((&one[..], &other[..]), (&b"200 OK"[..], &b"412"[..]));
        assert_eq!(large, [7; 2 * StoredResponses::BLOCK][..]);
    }
}
