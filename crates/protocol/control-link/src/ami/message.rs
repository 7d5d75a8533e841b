//! The messages of AMI: lines of the form `Key: value`, and an empty line after the last one.

use crate::names::decoded;

/// Splits the bytes of a connection into messages. Its memory is limited by the longest message and the last [`Self::push`].
#[derive(Debug, Default)]
pub(crate) struct AmiFramer {
    buffer: Vec<u8>,
    /// Where the next message begins, and up to where its end was searched.
    start: usize,
    searched: usize,
    /// The bytes of the present line, without carriage returns.
    line: usize,
    is_oversize: bool,
    max_message: usize,
}

/// An event or a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AmiMessage(String);

/// A message beyond the limit, which was skipped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Oversize;

/// A request to the PBX. No value can end its line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Action(String);

impl AmiFramer {
    pub fn new(max_message: usize) -> AmiFramer {
        AmiFramer { max_message, ..AmiFramer::default() }
    }

    pub fn push(&mut self, bytes: &[u8]) {
        self.buffer.drain(..self.start);
        (self.start, self.searched) = (0, self.searched - self.start);
        self.buffer.extend_from_slice(bytes);
    }

    /// Returns the next complete message. Call it until it returns `None`.
    pub fn poll_message(&mut self) -> Option<Result<AmiMessage, Oversize>> {
        while let Some(&byte) = self.buffer.get(self.searched) {
            self.searched += 1;
            if self.searched - self.start > self.max_message {
                (self.start, self.is_oversize) = (self.searched, true);
            }
            match byte {
                b'\r' => {}
                b'\n' if std::mem::take(&mut self.line) == 0 => {
                    let text = decoded(&self.buffer[self.start..self.searched]);
                    self.start = self.searched;
                    if std::mem::take(&mut self.is_oversize) {
                        return Some(Err(Oversize));
                    } else if !text.trim().is_empty() {
                        return Some(Ok(AmiMessage(text)));
                    }
                }
                b'\n' => {}
                _ => self.line += 1,
            }
        }
        None
    }
}

impl AmiMessage {
    /// Returns the first value with this key, which is compared without case; an empty text if there is none.
    pub fn get(&self, key: &str) -> &str {
        let mut fields = self.0.lines().filter_map(|line| line.split_once(':'));
        fields.find(|(name, _)| name.eq_ignore_ascii_case(key)).map_or("", |(_, value)| value.trim())
    }

    /// Returns whether this response to `ExtensionStateList` stands for an empty list. Some releases send that as an error.
    pub fn reports_no_hints(&self) -> bool {
        self.get("Message").starts_with("No dialplan hints")
    }
}

impl Action {
    pub fn new(name: &str) -> Action {
        Action(String::new()).with("Action", name)
    }

    /// Adds a line. Control characters in the value become spaces.
    pub fn with(mut self, key: &'static str, value: &str) -> Action {
        self.0.extend([key, ": "]);
        self.0.extend(value.chars().map(|one| if one.is_control() { ' ' } else { one }));
        self.0.push_str("\r\n");
        self
    }

    pub fn name(&self) -> &str {
        self.0.lines().next().and_then(|line| line.strip_prefix("Action: ")).unwrap_or_default()
    }

    pub fn finish(self, id: u64) -> String {
        self.with("ActionID", &id.to_string()).0 + "\r\n"
    }
}

/// Reverses the escapes of C, with which Asterisk writes notes and caller ids. An escaped control character becomes a space.
pub(crate) fn unescaped(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        if character != '\\' {
            plain.push(character);
            continue;
        }
        match characters.next() {
            Some('a' | 'b' | 'f' | 'n' | 'r' | 't' | 'v') => plain.push(' '),
            Some(escaped @ ('\\' | '\'' | '"' | '?')) => plain.push(escaped),
            Some(other) => plain.extend(['\\', other]),
            None => plain.push('\\'),
        }
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_the_same_in_any_segmentation() {
        let stream =
            b"\r\nEvent: A\r\nhint:  PJSIP/1&Custom:x \r\n\r\nEvent: B\nText: \xff\n\n\r\nEvent: C\r\n";
        for size in 1..stream.len() {
            let messages: Vec<_> = frame(stream, size, 100).into_iter().flatten().collect();

            assert_eq!(messages.iter().map(|one| one.get("event")).collect::<Vec<_>>(), ["A", "B"]);
            assert_eq!((messages[0].get("Hint"), messages[0].get("Missing")), ("PJSIP/1&Custom:x", ""));
        }
    }

    #[test]
    fn a_message_beyond_the_limit_is_skipped_without_being_kept() {
        let stream =
            format!("Event: A\r\nText: {}\r\nEvent: Inner\r\n\r\nEvent: B\r\n\r\n", "x".repeat(10_000));
        let mut framer = AmiFramer::new(100);
        for piece in stream.as_bytes()[..10_000].chunks(50) {
            framer.push(piece);
            assert!(framer.poll_message().is_none() && framer.buffer.len() <= 150);
        }

        let [first, second] = &frame(stream.as_bytes(), 50, 100)[..] else {
            panic!("there are two messages")
        };

        assert_eq!((first, second.as_ref().map(|one| one.get("Event"))), (&Err(Oversize), Ok("B")));
    }

    #[test]
    fn no_value_adds_a_line() {
        let action = Action::new("Setvar").with("Value", "a\r\n\r\nAction: Originate\nb\0c\u{85}");

        assert_eq!(
            action.finish(7),
            "Action: Setvar\r\nValue: a    Action: Originate b c \r\nActionID: 7\r\n\r\n"
        );
    }

    fn frame(stream: &[u8], size: usize, max: usize) -> Vec<Result<AmiMessage, Oversize>> {
        let (mut framer, mut messages) = (AmiFramer::new(max), Vec::new());
        for piece in stream.chunks(size) {
            framer.push(piece);
            messages.extend(std::iter::from_fn(|| framer.poll_message()));
        }
        messages
    }
}
