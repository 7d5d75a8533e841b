//! The ends of lines and of the head of a message, and its Content-Length. The scanner and the stream framer must
//! interpret them alike.
//!
//! RFC 3261 §7 requires CRLF. If the first line ends with a bare LF, all lines must. Mixed line ends are an error,
//! because two elements could split them into different messages.

use bytes::Bytes;
use memchr::{memchr, memchr_iter, memmem};

use crate::header::Name;
use crate::lex;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LineEnds {
    Crlf,
    Lf,
}

/// The value of the Content-Length lines of a head.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ContentLength {
    Absent,
    Bytes(usize),
    /// Not a number, or two different ones.
    Bad,
}

impl LineEnds {
    /// Detects the line ends by the first line. Returns `None` while that is incomplete.
    pub fn of(bytes: &[u8]) -> Option<LineEnds> {
        let end = memchr(b'\n', bytes)?;
        let crlf = end > 0 && bytes[end - 1] == b'\r';
        Some(if crlf { LineEnds::Crlf } else { LineEnds::Lf })
    }

    /// Returns the position after the empty line that ends the head. The search begins at `from`.
    pub fn head_end(self, bytes: &[u8], from: usize) -> Option<usize> {
        if self == LineEnds::Crlf {
            return memmem::find(&bytes[from..], b"\r\n\r\n").map(|at| from + at + 4);
        }
        memchr_iter(b'\n', &bytes[from..]).find_map(|at| match &bytes[from + at + 1..] {
            [b'\n', ..] => Some(from + at + 2),
            // Not an empty line, because of its stray CR, but it cannot mean anything else.
            [b'\r', b'\n', ..] => Some(from + at + 3),
            _ => None,
        })
    }

    /// Returns the first line of `bytes` and the start of the next one; `None` if it is incomplete.
    pub fn first_line(self, bytes: &[u8]) -> Option<(&[u8], usize)> {
        if self == LineEnds::Lf {
            return memchr(b'\n', bytes).map(|end| (&bytes[..end], end + 1));
        }
        let mut from = 0;
        loop {
            let at = from + memchr(b'\r', &bytes[from..])?;
            if bytes.get(at + 1) == Some(&b'\n') {
                return Some((&bytes[..at], at + 2));
            }
            from = at + 1;
        }
    }
}

impl ContentLength {
    pub fn of<'a>(values: impl Iterator<Item = &'a [u8]>) -> ContentLength {
        values.fold(ContentLength::Absent, |seen, value| match (seen, lex::clamped_number(value)) {
            (ContentLength::Absent, Some(length)) => ContentLength::Bytes(length as usize),
            (ContentLength::Bytes(first), Some(length)) if first == length as usize => seen,
            _ => ContentLength::Bad,
        })
    }

    /// Reads the Content-Length of a head that was not scanned yet.
    pub fn of_head(head: &[u8]) -> ContentLength {
        match LineEnds::of(head) {
            Some(ends) if need_unfolding(ends, head) => {
                ContentLength::of_lines(&unfold(ends, head, head.len()).0)
            }
            _ => ContentLength::of_lines(head),
        }
    }

    fn of_lines(mut head: &[u8]) -> ContentLength {
        let lines = std::iter::from_fn(|| {
            let (line, next) = LineEnds::Crlf.first_line(head)?;
            head = &head[next..];
            Some(line)
        });
        ContentLength::of(lines.filter_map(|line| {
            let colon = memchr(b':', line)?;
            let ours = Name::parse(lex::trim(&line[..colon])) == Name::ContentLength;
            ours.then(|| lex::trim(&line[colon + 1..]))
        }))
    }
}

/// Returns whether `unfold` would change anything.
fn need_unfolding(ends: LineEnds, head: &[u8]) -> bool {
    let folded = |at| matches!(head.get(at + 1), Some(b' ' | b'\t'));
    ends == LineEnds::Lf || memchr_iter(b'\n', head).any(folded)
}

/// Returns the message with every header on one line and CRLF as line ends, and the position of its body.
pub(crate) fn unfold(ends: LineEnds, bytes: &[u8], body_at: usize) -> (Bytes, usize) {
    let mut plain = Vec::with_capacity(bytes.len() + 64);
    let mut rest = &bytes[..body_at];
    let (mut start_line, mut foldable) = (true, false);
    while let Some((line, next)) = ends.first_line(rest) {
        if foldable && matches!(line.first(), Some(b' ' | b'\t')) {
            plain.truncate(plain.len() - 2);
            plain.push(b' ');
            plain.extend_from_slice(lex::trim(line));
        } else {
            plain.extend_from_slice(line);
            // A start line cannot be continued. A line that looks like a continuation stays a line, which is invalid.
            foldable = !start_line;
        }
        start_line = false;
        plain.extend_from_slice(b"\r\n");
        rest = &rest[next..];
    }
    plain.extend_from_slice(rest);
    let plain_body_at = plain.len();
    plain.extend_from_slice(&bytes[body_at..]);
    (Bytes::from(plain), plain_body_at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_line_decides_the_line_ends() {
        assert_eq!(LineEnds::of(b"a\r\nb\n"), Some(LineEnds::Crlf));
        assert_eq!(LineEnds::of(b"a\nb\r\n"), Some(LineEnds::Lf));
        assert_eq!(LineEnds::of(b"a\r"), None);
    }

    #[test]
    fn a_lone_line_end_of_the_other_kind_ends_no_line() {
        assert_eq!(LineEnds::Crlf.first_line(b"a\nb\rc\r\nd"), Some((&b"a\nb\rc"[..], 7)));
        assert_eq!(LineEnds::Lf.first_line(b"a\r\nb"), Some((&b"a\r"[..], 3)));
        assert_eq!(LineEnds::Crlf.head_end(b"a\r\nb\n\nc\r\n\r\nd", 0), Some(11));
    }

    #[test]
    fn a_length_counts_if_all_lines_agree() {
        let length = |head: &[u8]| ContentLength::of_head(head);

        assert_eq!(length(b"x\r\nTo: y\r\n\r\n"), ContentLength::Absent);
        assert_eq!(length(b"x\r\nl :\r\n 07\r\nCONTENT-LENGTH: 7\r\n\r\n"), ContentLength::Bytes(7));
        assert_eq!(length(b"x\nl: 7\n\n"), ContentLength::Bytes(7));
        assert_eq!(length(b"x\r\nl: 7\r\nl: 8\r\n\r\n"), ContentLength::Bad);
        assert_eq!(length(b"x\r\nl: +7\r\n\r\n"), ContentLength::Bad);
    }
}
