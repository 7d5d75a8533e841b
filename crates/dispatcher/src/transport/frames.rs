//! Counts the bytes of an incomplete WebSocket message (RFC 6455 section 5.2).
//!
//! tungstenite buffers incomplete frames and fragmented messages, and does not report how many bytes they have. So this module
//! parses the frame headers of all data on its way to tungstenite, which validates them.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::io::InspectReader;

/// Returns the stream, and the number of bytes of its incomplete message. `early` was read from the stream before.
pub fn counted<S: AsyncRead + AsyncWrite + Unpin>(
    stream: S,
    early: &[u8],
) -> (impl AsyncRead + AsyncWrite + Unpin + use<S>, Arc<AtomicUsize>) {
    let mut frames = FrameCounter::default();
    frames.push(early);
    let partial_bytes = Arc::new(AtomicUsize::new(frames.partial_bytes()));
    let counter = partial_bytes.clone();
    let stream = InspectReader::new(stream, move |bytes: &[u8]| {
        frames.push(bytes);
        counter.store(frames.partial_bytes(), Ordering::Relaxed);
    });
    (stream, partial_bytes)
}

#[derive(Default)]
struct FrameCounter {
    /// The received part of the present frame's header.
    head: [u8; LONGEST_HEAD],
    head_length: usize,
    /// Missing bytes of its payload.
    payload_left: u64,
    /// Received bytes of the present frame.
    frame: usize,
    /// Bytes of earlier frames of the same message.
    fragments: usize,
}

const LONGEST_HEAD: usize = 14;

impl FrameCounter {
    fn push(&mut self, mut bytes: &[u8]) {
        while let [next, rest @ ..] = bytes {
            if self.payload_left > 0 {
                let taken = bytes.len().min(usize::try_from(self.payload_left).unwrap_or(usize::MAX));
                self.payload_left -= taken as u64;
                self.frame += taken;
                bytes = &bytes[taken..];
            } else {
                self.head[self.head_length] = *next;
                self.head_length += 1;
                self.frame += 1;
                bytes = rest;
                match payload_length(&self.head[..self.head_length]) {
                    Some(length) => self.payload_left = length,
                    None => continue,
                }
            }
            if self.payload_left == 0 {
                self.end_frame();
            }
        }
    }

    fn end_frame(&mut self) {
        let (is_final, is_control) = (self.head[0] & 0x80 != 0, self.head[0] & 0x08 != 0);
        // A control frame may arrive between the frames of a message and does not belong to it.
        match (is_control, is_final) {
            (true, _) => {}
            (false, true) => self.fragments = 0,
            (false, false) => self.fragments += self.frame,
        }
        (self.frame, self.head_length) = (0, 0);
    }

    fn partial_bytes(&self) -> usize {
        self.fragments + self.frame
    }
}

/// Returns `None` while the header is incomplete.
fn payload_length(head: &[u8]) -> Option<u64> {
    let [_, second, rest @ ..] = head else { return None };
    let mask = if second & 0x80 == 0 { 0 } else { 4 };
    let (length, extended) = match second & 0x7f {
        126 => (u64::from(u16::from_be_bytes(*rest.first_chunk()?)), 2),
        127 => (u64::from_be_bytes(*rest.first_chunk()?), 8),
        length => (u64::from(length), 0),
    };
    (rest.len() == extended + mask).then_some(length)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: u8 = 0x81;
    const BEGINS: u8 = 0x01;
    const GOES_ON: u8 = 0x00;
    const ENDS: u8 = 0x80;
    const PING: u8 = 0x89;

    fn frame(first: u8, payload: usize) -> Vec<u8> {
        let mut frame = vec![first];
        match payload {
            0..126 => frame.push(0x80 | payload as u8),
            126..65_536 => {
                frame.push(0x80 | 126);
                frame.extend((payload as u16).to_be_bytes());
            }
            _ => {
                frame.push(0x80 | 127);
                frame.extend((payload as u64).to_be_bytes());
            }
        }
        frame.extend([0; 4]);
        frame.resize(frame.len() + payload, 0xff);
        frame
    }

    fn held_after(bytes: &[u8]) -> usize {
        let mut frames = FrameCounter::default();
        frames.push(bytes);
        frames.partial_bytes()
    }

    #[test]
    fn the_bytes_of_a_frame_count_until_it_is_complete() {
        for payload in [0, 1, 125, 126, 65_535, 65_536] {
            let bytes = frame(TEXT, payload);
            let mut frames = FrameCounter::default();
            for (n, byte) in bytes.iter().enumerate() {
                assert_eq!(frames.partial_bytes(), n, "of {payload}");
                frames.push(&[*byte]);
            }
            assert_eq!(frames.partial_bytes(), 0, "{payload} are whole");
            assert_eq!(held_after(&bytes), 0);
        }
    }

    #[test]
    fn a_fragmented_message_counts_until_its_last_frame_and_pings_do_not_end_it() {
        let (first, more) = (frame(BEGINS, 100), frame(GOES_ON, 0));
        let begun = [&first[..], &more, &frame(PING, 5), &frame(PING, 0)].concat();

        assert_eq!(held_after(&begun), first.len() + more.len());
        assert_eq!(held_after(&[&begun[..], &frame(ENDS, 1)].concat()), 0);
    }

    #[test]
    fn bytes_after_a_complete_message_in_the_same_read_count() {
        let bytes = [frame(TEXT, 300), frame(PING, 3), frame(TEXT, 300)[..100].to_vec()].concat();

        assert_eq!(held_after(&bytes), 100);
    }

    #[test]
    fn the_largest_possible_length_does_not_overflow() {
        assert_eq!(held_after(&[&[TEXT, 0xff][..], &[0xff; 8], &[0; 4], b"abc"].concat()), 17);
    }
}
