//! Decompresses a body while it arrives (RFC 9110 section 8.4), in parts of a limited size.

use flate2::{Decompress, FlushDecompress, Status};
use hyper::body::{Buf, Bytes};
use hyper::header::{CONTENT_ENCODING, HeaderMap};

use crate::HttpError;

/// The largest part that is returned, in bytes. A few bytes of input may stand for gigabytes.
const MAX_PART: usize = 64 * 1024;
const GZIP_FIRST_BYTE: u8 = 0x1f;
const WINDOW_BITS: u8 = 15;

/// Call [`Self::next_part`] until it returns `None`, then [`Self::push`] the next input, or [`Self::finish`] at its end.
#[derive(Debug)]
pub(crate) struct Decoder {
    coding: Coding,
    input: Bytes,
    /// `None` before and after each compressed stream.
    stream: Option<Decompress>,
    has_ended_a_stream: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Coding {
    Gzip,
    Deflate,
    Unsupported(&'static str),
}

impl Decoder {
    /// Returns `None` for a body that is not compressed. Names such as `none` and `UTF-8` are ignored, as browsers do.
    pub fn of(headers: &HeaderMap) -> Option<Decoder> {
        let values = headers.get_all(CONTENT_ENCODING).iter().filter_map(|value| value.to_str().ok());
        let mut codings = values.flat_map(|value| value.split(',')).filter_map(|name| {
            match &*name.trim().to_ascii_lowercase() {
                "gzip" | "x-gzip" => Some(Coding::Gzip),
                "deflate" => Some(Coding::Deflate),
                "br" => Some(Coding::Unsupported("with br")),
                "zstd" => Some(Coding::Unsupported("with zstd")),
                _ => None,
            }
        });
        let first = codings.next()?;
        let coding = codings.next().map_or(first, |_| Coding::Unsupported("twice"));
        Some(Decoder { coding, input: Bytes::new(), stream: None, has_ended_a_stream: false })
    }

    pub fn push(&mut self, input: Bytes) {
        self.input = input;
    }

    /// Returns `None` if more input is needed.
    pub fn next_part(&mut self) -> Result<Option<Bytes>, HttpError> {
        loop {
            if self.stream.is_none() {
                self.stream = self.begin_stream()?;
            }
            let Some(stream) = &mut self.stream else { return Ok(None) };
            let (mut part, before) = (Vec::with_capacity(MAX_PART), stream.total_in());
            let status = stream.decompress_vec(&self.input, &mut part, FlushDecompress::None);
            let status = status.map_err(|_| HttpError::Damaged)?;
            let used = (stream.total_in() - before) as usize;
            self.input.advance(used);
            if status == Status::StreamEnd {
                (self.stream, self.has_ended_a_stream) = (None, true);
            }
            match (part.is_empty(), used) {
                (false, _) => return Ok(Some(part.into())),
                (true, 0) if status != Status::StreamEnd => return Ok(None),
                (true, _) => {}
            }
        }
    }

    /// Fails if the input ended inside of a compressed stream.
    pub fn finish(&self) -> Result<(), HttpError> {
        if self.stream.is_some() { Err(HttpError::Damaged) } else { Ok(()) }
    }

    fn begin_stream(&self) -> Result<Option<Decompress>, HttpError> {
        let Some(&first) = self.input.first() else { return Ok(None) };
        Ok(match self.coding {
            Coding::Unsupported(how) => return Err(HttpError::Compressed(how)),
            // A gzip file is a series of members (RFC 1952 section 2.2).
            Coding::Gzip if first == GZIP_FIRST_BYTE => Some(Decompress::new_gzip(WINDOW_BITS)),
            // Padding after the data.
            _ if self.has_ended_a_stream => None,
            Coding::Gzip => return Err(HttpError::Damaged),
            // Some servers leave out the header of zlib, which begins with the method 8 (RFC 9110 section 8.4.1.2).
            Coding::Deflate => Some(Decompress::new(first & 0x0f == 8)),
        })
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::assert_matches;
    use std::io::Read;

    use flate2::Compression;
    use flate2::read::{DeflateEncoder, GzEncoder, ZlibEncoder};

    use super::*;

    #[test]
    fn each_coding_is_decoded_wherever_its_input_is_split() {
        let text = "BEGIN:VEVENT\r\n".repeat(20_000).into_bytes();
        let (head, tail) = text.split_at(7);
        for (coding, input) in [
            ("gzip", gzip(&text)),
            ("identity, X-GZIP", [gzip(head), gzip(b""), gzip(tail), vec![0; 3]].concat()),
            ("deflate", all(ZlibEncoder::new(&*text, Compression::fast()))),
            ("deflate", all(DeflateEncoder::new(&*text, Compression::fast()))),
        ] {
            for size in [1, 7, usize::MAX] {
                assert!(decode(coding, &input, size).unwrap() == text, "{coding} in parts of {size}");
            }
        }
    }

    #[test]
    fn data_that_is_cut_changed_or_in_another_coding_is_an_error() {
        let whole = gzip(b"BEGIN:VCALENDAR");
        let mut changed = whole.clone();
        changed[12] ^= 1;

        for length in 1..whole.len() {
            assert_matches!(decode("gzip", &whole[..length], 5), Err(HttpError::Damaged), "{length}");
        }
        assert_matches!(decode("gzip", &changed, 5), Err(HttpError::Damaged));
        assert_matches!(decode("br", &whole, 5), Err(HttpError::Compressed("with br")));
        assert!(decode("gzip", b"", 5).unwrap().is_empty(), "as in a 304");
    }

    pub fn gzip(text: &[u8]) -> Vec<u8> {
        all(GzEncoder::new(text, Compression::fast()))
    }

    fn all(mut reader: impl Read) -> Vec<u8> {
        let mut bytes = Vec::new();
        reader.read_to_end(&mut bytes).unwrap();
        bytes
    }

    fn decode(coding: &str, input: &[u8], size: usize) -> Result<Vec<u8>, HttpError> {
        let headers = HeaderMap::from_iter([(CONTENT_ENCODING, coding.parse().unwrap())]);
        let (mut decoder, mut output) = (Decoder::of(&headers).unwrap(), Vec::new());
        for piece in input.chunks(size) {
            decoder.push(Bytes::copy_from_slice(piece));
            while let Some(part) = decoder.next_part()? {
                assert!(part.len() <= MAX_PART);
                output.extend_from_slice(&part);
            }
        }
        decoder.finish().map(|()| output)
    }
}
