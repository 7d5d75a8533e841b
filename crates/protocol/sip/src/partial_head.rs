//! Applies the size limits to a head that is not complete yet.
//!
//! A complete head that exceeds its limits is answered, and the stream goes on after it. An incomplete one can only grow, so
//! it is refused before its end arrives. Each byte is checked once, even if they arrive one at a time.

use memchr::memchr_iter;

use crate::lex;
use crate::wire::MessageLimits;

#[derive(Default)]
pub(crate) struct PartialHead {
    /// The start of the incomplete line.
    line_at: usize,
    seen: usize,
    /// Complete lines, including the start line. Folded lines count as one.
    lines: usize,
    /// The length of the last of them.
    length: usize,
}

impl PartialHead {
    /// Returns whether the head exceeds its limits. `head` is that of the last call with more bytes appended.
    pub fn exceeds(&mut self, head: &[u8], limits: &MessageLimits) -> bool {
        let seen = std::mem::replace(&mut self.seen, head.len());
        for end in memchr_iter(b'\n', &head[seen..]) {
            let end = seen + end;
            self.end_line(&head[self.line_at..end]);
            self.line_at = end + 1;
            if self.lines > limits.headers + 1 || self.length > longest(self.lines, limits) {
                return true;
            }
        }
        // A CR may be the first half of its end.
        head.len() - self.line_at > longest(self.lines + 1, limits) + 1
    }

    fn end_line(&mut self, line: &[u8]) {
        if self.lines > 1 && matches!(line.first(), Some(b' ' | b'\t')) {
            self.length += 1 + lex::trim(line).len();
        } else {
            self.lines += 1;
            self.length = line.trim_suffix(b"\r").len();
        }
    }
}

fn longest(line: usize, limits: &MessageLimits) -> usize {
    if line == 1 { limits.start_line } else { limits.header }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: MessageLimits = MessageLimits { message: 1_000, start_line: 20, headers: 3, header: 10 };

    /// How many bytes of it come, one by one, before it is too much.
    fn exceeded_at(head: &str) -> Option<usize> {
        let mut so_far = PartialHead::default();
        let at = (1..=head.len()).find(|come| so_far.exceeds(&head.as_bytes()[..*come], &LIMITS));
        assert_eq!(PartialHead::default().exceeds(head.as_bytes(), &LIMITS), at.is_some(), "at once");
        at
    }

    #[test]
    fn a_line_may_have_its_length_and_no_byte_more() {
        let start = "OPTIONS s:12 SIP/2.0\r\n";

        assert_eq!(exceeded_at(&format!("{start}123:567890\r\nA: b\r\n")), None);
        assert_eq!(exceeded_at(&format!("{start}123:5678901\r\n")), Some(start.len() + 12));
        assert_eq!(exceeded_at(&"x".repeat(100)), Some(22));
        assert_eq!(exceeded_at(&format!("{start}{}", "x".repeat(100))), Some(start.len() + 12));
    }

    #[test]
    fn a_head_may_have_its_headers_and_none_more() {
        assert_eq!(exceeded_at("OPTIONS\r\nA: b\r\nA: b\r\nA: b\r\nA"), None);
        assert_eq!(exceeded_at("OPTIONS\nA: b\nA: b\nA: b\nA: b\n"), Some(28));
    }

    #[test]
    fn folded_lines_are_one_header_of_their_length_together() {
        assert_eq!(exceeded_at("OPTIONS\r\nA: b\r\n c\r\n \t d \r\n e\r\nA: b\r\nA: b\r\n"), None);
        assert_eq!(exceeded_at("OPTIONS\r\nA: b\r\n cd\r\n efg\r\n"), Some(26));
    }
}
