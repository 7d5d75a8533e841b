//! Entity-tags (RFC 3903 section 5), which a publisher sends to change its publication.

use std::fmt::{self, Write};
use std::sync::Arc;

use sip::digits::push_hex;

use crate::position::Position;

/// A token (RFC 3261 section 25.1), unique because it contains the slot of the presentity and the log position of its PUBLISH.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct EntityTag(Arc<str>);

impl EntityTag {
    /// `slot` is the text that `placement::Slot` writes.
    pub fn minted(slot: impl fmt::Display, position: Position) -> EntityTag {
        let mut tag = String::with_capacity(32);
        let _infallible = write!(tag, "{slot}");
        for number in [position.entry(), position.offset()] {
            tag.push('-');
            push_hex(&mut tag, number.into(), 1);
        }
        EntityTag(tag.into())
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl From<&str> for EntityTag {
    fn from(text: &str) -> EntityTag {
        EntityTag(text.into())
    }
}

impl fmt::Display for EntityTag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
