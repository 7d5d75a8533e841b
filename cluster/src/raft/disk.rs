//! What the log requires of its storage: batches that are atomic and synced, and reads in the order of the keys.
//!
//! Another storage engine is one more implementation, checked by the same tests. Values stay near 60 KiB (see
//! `NodeLimits::entry_bytes`).

use std::io;
use std::ops::RangeInclusive;

use placement::GroupId;

/// Only the writer thread writes; any thread may read.
pub trait Disk: Send + Sync + 'static {
    /// Writes the batch atomically and returns when it is on the disk. After an error the content is unknown.
    fn write(&self, batch: Vec<Write>) -> io::Result<()>;

    /// Removes the entries of a group up to this index, at some later time: the purge mark already says where the log begins.
    fn purge(&self, group: GroupId, upto: u64) -> io::Result<()>;

    /// Does a part of the work that removes the bytes of a group's purged entries up to this index. Returns whether they are gone.
    fn erase_step(&self, group: GroupId, upto: u64) -> io::Result<bool>;

    /// Returns the first of these keys that has a value, with the value.
    fn first(&self, keys: RangeInclusive<Key>) -> io::Result<Option<(Key, Vec<u8>)>>;
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Write {
    Put(Key, Vec<u8>),
    Remove(Key),
}

/// Kind, group and index, big-endian, so that keys have the order of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key(pub [u8; KEY_LENGTH]);

pub const KEY_LENGTH: usize = 13;

impl Write {
    pub fn key(&self) -> &Key {
        match self {
            Write::Put(key, _) | Write::Remove(key) => key,
        }
    }
}

impl Key {
    /// What the keys of entries begin with.
    pub const ENTRY: &[u8] = b"e";

    pub fn entry(group: GroupId, index: u64) -> Key {
        Key::new(b'e', group, index)
    }

    /// The last purged record.
    pub fn purged(group: GroupId) -> Key {
        Key::new(b'p', group, 0)
    }

    pub fn vote(group: GroupId) -> Key {
        Key::new(b'v', group, 0)
    }

    /// The last record of an earlier copy of the group.
    pub fn forgotten(group: GroupId) -> Key {
        Key::new(b'f', group, 0)
    }

    /// Exists while the copy of the group is being removed.
    pub fn removal(group: GroupId) -> Key {
        Key::new(b'r', group, 0)
    }

    pub fn is_entry(&self) -> bool {
        self.0.starts_with(Key::ENTRY)
    }

    pub fn group(&self) -> GroupId {
        GroupId(u32::from_be_bytes(self.0[1..5].try_into().expect("a group has four bytes")))
    }

    pub fn index(&self) -> u64 {
        u64::from_be_bytes(self.0[5..].try_into().expect("a key ends with eight bytes"))
    }

    fn new(kind: u8, group: GroupId, index: u64) -> Key {
        let mut key = [kind; KEY_LENGTH];
        key[1..5].copy_from_slice(&group.0.to_be_bytes());
        key[5..].copy_from_slice(&index.to_be_bytes());
        Key(key)
    }
}
