//! The encoding of a log entry. The leader encodes it once; it is stored, sent and replayed unchanged.
//!
//! The commands of an entry are similar to each other (documents of the same phones), so larger entries are
//! compressed: each is written to the disks of all members and sent to the followers.

use bytes::Bytes;
use lz4_flex::block;
use placement::{NodeId, Split};
use prost::Message;
use proto::v1::log_entry::Content;
use proto::v1::{CalendarClock, GroupSplit, LogEntry, LogItem, LogItems, PackedItems};

use crate::clocks::Stamp;
use crate::config::MAX_UNPACKED_BYTES;
use crate::events::{CommittedEntry, Submitted};
use crate::topology::wire::{self, BadRecord};

/// Maximum size of a command in an entry beyond its own bytes, including its share of the stamp.
pub const ITEM_OVERHEAD: usize = 128;
/// The origin of an item that splits the group. No node has this id.
pub const SPLIT_ORIGIN: NodeId = NodeId(0);
/// Shorter entries are not compressed.
const WORTH_PACKING: usize = 2048;

/// A log record does not contain an entry that this build can read.
#[derive(Debug, thiserror::Error)]
#[error("entry {index} cannot be read: {reason}")]
pub struct BadEntry {
    index: u64,
    reason: Reason,
}

#[derive(Debug, thiserror::Error)]
enum Reason {
    #[error(transparent)]
    Message(#[from] prost::DecodeError),
    #[error(transparent)]
    Block(#[from] block::DecompressError),
    #[error(transparent)]
    Split(#[from] BadRecord),
    #[error("it has no content")]
    Empty,
    #[error("{0} bytes of commands are above the limit")]
    TooLong(u32),
}

pub fn encode(stamp: Stamp, items: Vec<LogItem>) -> Bytes {
    let content = pack(LogItems { items });
    LogEntry { stamp_ms: stamp.log, calendar: stamp.calendar.recorded(), content: Some(content) }
        .encode_to_vec()
        .into()
}

fn pack(items: LogItems) -> Content {
    let length = items.encoded_len();
    if length < WORTH_PACKING {
        return Content::Items(items);
    }
    let block = block::compress(&items.encode_to_vec());
    match u32::try_from(length) {
        Ok(whole) if block.len() < length => {
            Content::Packed(PackedItems { length: whole, block: block.into() })
        }
        _ => Content::Items(items),
    }
}

/// Returns the commands of an entry, and the split that follows them.
pub fn decode(term: u64, index: u64, bytes: Bytes) -> Result<(CommittedEntry, Option<Split>), BadEntry> {
    let unreadable = |reason| BadEntry { index, reason };
    let entry = LogEntry::decode(bytes).map_err(|error| unreadable(error.into()))?;
    let LogItems { mut items } = unpack(entry.content).map_err(unreadable)?;
    let splits = items.extract_if(.., |item| item.origin == SPLIT_ORIGIN.0).map(split);
    // A split begins after the one before has ended, so older ones are repeats.
    let splits = splits.collect::<Result<Vec<_>, _>>().map_err(unreadable)?;
    let newest = splits.into_iter().max_by_key(|split| split.child);
    let commands = items.into_iter().map(submitted).collect();
    Ok((CommittedEntry { index, term, stamp: Stamp::new(entry.stamp_ms, entry.calendar), commands }, newest))
}

fn split(item: LogItem) -> Result<Split, Reason> {
    Ok(wire::read_split(GroupSplit::decode(item.command)?)?)
}

fn unpack(content: Option<Content>) -> Result<LogItems, Reason> {
    match content.ok_or(Reason::Empty)? {
        Content::Items(items) => Ok(items),
        Content::Packed(PackedItems { length, .. }) if length as usize > MAX_UNPACKED_BYTES => {
            Err(Reason::TooLong(length))
        }
        Content::Packed(PackedItems { length, block }) => {
            let items = block::decompress(&block, length as usize)?;
            Ok(LogItems::decode(Bytes::from(items))?)
        }
    }
}

/// Returns the stamp without decoding the commands. [`decode`] reports an entry that cannot be read.
pub fn stamp(bytes: &[u8]) -> Stamp {
    #[derive(Message)]
    struct WithoutContent {
        #[prost(message, optional, tag = "4")]
        calendar: Option<CalendarClock>,
    }
    Stamp::new(log_time(bytes), WithoutContent::decode(bytes).ok().and_then(|entry| entry.calendar))
}

/// Returns the log time without decoding the entry; 0 if there is none.
pub fn log_time(bytes: &[u8]) -> u64 {
    // The log time is the first field, and a fixed64 has nine bytes with its tag.
    match bytes {
        [0x09, rest @ ..] => rest.first_chunk().map_or(0, |stamp| u64::from_le_bytes(*stamp)),
        _ => 0,
    }
}

fn submitted(item: LogItem) -> Submitted {
    Submitted {
        origin: NodeId(item.origin),
        incarnation: item.incarnation,
        ticket: item.ticket,
        command: item.command,
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn an_entry_is_decoded_as_it_was_encoded() {
        let item =
            LogItem { origin: 3, incarnation: 7, ticket: u64::MAX, command: Bytes::from_static(b"boot") };
        let written = Stamp::new(1_700_000_000_123, Some(CalendarClock { offset: -5, ..Default::default() }));
        let bytes = encode(written, vec![item]);

        let entry = decode(7, 42, bytes.clone()).unwrap().0;

        assert_eq!((entry.term, entry.index, entry.stamp), (7, 42, written));
        assert_eq!(entry.commands[0].command, "boot");
        assert_eq!(stamp(&bytes), written);
    }

    #[test]
    fn similar_commands_are_compressed() {
        let item = |ticket| LogItem { origin: 3, incarnation: 7, ticket, command: vec![b'c'; 1000].into() };
        let items: Vec<_> = (0..100).map(item).collect();

        let bytes = encode(Stamp::new(1, None), items.clone());

        assert!(bytes.len() < 10_000, "{}", bytes.len());
        let entry = decode(1, 42, bytes).unwrap().0;
        let read: Vec<_> = entry.commands.into_iter().map(|read| (read.ticket, read.command)).collect();
        assert_eq!(read, items.into_iter().map(|item| (item.ticket, item.command)).collect::<Vec<_>>());
    }

    #[test]
    fn an_entry_that_claims_too_much_memory_is_refused() {
        let refused = |length| {
            let packed = PackedItems { length, block: block::compress(&[0; 4000]).into() };
            let entry = LogEntry { stamp_ms: 1, calendar: None, content: Some(Content::Packed(packed)) };
            decode(1, 1, entry.encode_to_vec().into()).unwrap_err().reason
        };

        assert_matches!(refused(u32::MAX), Reason::TooLong(u32::MAX));
        assert_matches!(refused(3999), Reason::Block(_));
    }

    #[test]
    fn a_command_never_takes_more_than_its_bytes_and_the_overhead() {
        let command = Bytes::from(vec![0; 60_000]);
        let item = LogItem { origin: u64::MAX, incarnation: u64::MAX, ticket: u64::MAX, command };

        let max = u64::MAX;
        let calendar = CalendarClock {
            offset: i64::MIN,
            caught_up_at: max,
            jumped: max,
            last_jump: max,
            undoable_until: max,
        };

        assert!(encode(Stamp { log: max, calendar }, vec![item]).len() <= 60_000 + ITEM_OVERHEAD);
    }

    #[test]
    fn invalid_bytes_are_refused() {
        assert!(decode(1, 1, Bytes::from_static(&[0xff; 5])).is_err());
        assert_eq!(stamp(&[0x09, 1, 2]), Stamp::default());
    }
}
