//! The body of `message-summary` (RFC 3842 section 5): `Messages-Waiting`, and the number of messages by class.

use std::fmt::Write as _;

use super::BadDocument;

/// The state of a mailbox. The default is an empty one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MessageSummary {
    pub is_waiting: bool,
    /// New and old voice messages, if they were counted.
    pub voice: Option<(u32, u32)>,
}

impl MessageSummary {
    pub fn parse(body: &[u8]) -> Result<MessageSummary, BadDocument> {
        let text = std::str::from_utf8(body).map_err(|_| BadDocument::NotUtf8)?;
        let value = |name: &str| {
            let mut lines = text.lines().filter_map(|line| line.split_once(':'));
            let found = lines.find(|(found, _)| found.trim().eq_ignore_ascii_case(name));
            found.map(|(_, value)| value.trim())
        };
        let is_waiting = match value("Messages-Waiting") {
            Some(text) if text.eq_ignore_ascii_case("yes") => true,
            Some(text) if text.eq_ignore_ascii_case("no") => false,
            _ => return Err(BadDocument::NoMessagesWaiting),
        };
        Ok(MessageSummary { is_waiting, voice: value("Voice-Message").and_then(counts) })
    }

    pub fn document(&self) -> String {
        let mut text = format!("Messages-Waiting: {}\r\n", if self.is_waiting { "yes" } else { "no" });
        if let Some((new, old)) = self.voice {
            let _ = write!(text, "Voice-Message: {new}/{old}\r\n");
        }
        text
    }
}

/// Parses `2/8 (0/2)`: new and old messages, and among them the urgent ones.
fn counts(text: &str) -> Option<(u32, u32)> {
    let (new, old) = text.split_whitespace().next()?.split_once('/')?;
    Some((new.parse().ok()?, old.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_summary_is_read_in_any_case() {
        let body = b"messages-waiting: YES\r\nMessage-Account: sip:alice@vm.lab.test\r\nvoice-message: 2/8 (0/2)\r\n";

        let read = MessageSummary::parse(body).unwrap();

        assert_eq!(read, MessageSummary { is_waiting: true, voice: Some((2, 8)) });
        assert_eq!(read.document(), "Messages-Waiting: yes\r\nVoice-Message: 2/8\r\n");
        assert_eq!(MessageSummary::parse(read.document().as_bytes()), Ok(read));
    }

    #[test]
    fn a_body_without_messages_waiting_is_refused() {
        for body in ["", "Voice-Message: 1/0\r\n", "Messages-Waiting: maybe\r\n"] {
            assert_eq!(MessageSummary::parse(body.as_bytes()), Err(BadDocument::NoMessagesWaiting), "{body}");
        }
    }
}
