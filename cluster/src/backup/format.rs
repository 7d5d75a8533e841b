//! The format of a backup: a magic word, then parts, each with its length, a checksum and a `BackupPart`.
//!
//! The checksum covers the part's number, so a lost, duplicated or moved part is detected like a damaged one. A file
//! without the final part is incomplete.
//!
//! Values: `BackupEncoder` returns bytes, and `BackupDecoder` accepts bytes in pieces of any size.

use std::collections::BTreeSet;

use bytes::{Buf, Bytes, BytesMut};
use placement::{GroupId, Topology};
use prost::Message;
use proto::v1::{self, BackupEnd, BackupEntry, BackupFilePiece, BackupGroup, backup_part::Kind};

use crate::topology::wire;

/// The magic word; its last byte is the version of the format.
const MAGIC: &[u8; 8] = b"VEDBACK1";
const NAME: &[u8] = MAGIC.split_at(7).0;
/// The first bytes of compressed files, and the command that unpacks each kind.
const COMPRESSED: [(&[u8], &str); 4] =
    [(b"\x1f\x8b", "gunzip"), (b"\x28\xb5\x2f\xfd", "unzstd"), (b"\xfd7zXZ", "unxz"), (b"BZh", "bunzip2")];
/// Length and checksum.
const HEAD: usize = 4 + 4;
/// Far above the largest chunk of a snapshot. Limits the memory that a damaged length can cause to be used.
const MAX_PART: usize = 32 * 1024 * 1024;
/// The chunk that comes with a file piece: an empty header of a snapshot. Release ff99d2f ignores the piece, and replaces this
/// header by the real one, which follows. So its `ctl backup` and `restore` accept a backup with a history.
const EMPTY_CHUNK: Bytes = Bytes::from_static(&[0x0a, 0]);

/// The first part of a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BackupBegin {
    pub topology: Topology,
    /// By the clock of the manager that wrote it, in milliseconds since the Unix epoch.
    pub taken_at: u64,
    /// The release of that manager.
    pub release: String,
    /// The manager had no majority, so the others may have continued since its last entries.
    pub without_majority: bool,
    /// What the backup may lack, for an operator.
    pub lacks: Vec<String>,
    /// The mark: the ids of that manager's secrets. Empty before version 0.4.0, for a data folder, and while the cluster is held.
    pub secrets: Vec<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "parts pass one at a time")]
pub enum BackupPart {
    Begin(BackupBegin),
    /// Its `chunks` do not count the file pieces.
    Group(BackupGroup),
    /// The next bytes of a file of the history. Its name is no path.
    File(BackupFilePiece),
    /// A chunk of the preceding group.
    Chunk(Bytes),
    /// An entry of the log after the snapshot of the preceding group.
    Entry(BackupEntry),
    End,
}

/// The file is not a complete backup that this build can read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadBackup {
    #[error("it is not a backup of Vedette")]
    NoBackup,
    #[error("it is compressed: unpack it first, with `{0}`")]
    Compressed(&'static str),
    #[error("it has a format that this release does not know: use the release that wrote it, or a newer one")]
    AnotherVersion,
    #[error("it is damaged in part {0}: use another backup")]
    Damaged(u64),
    #[error(
        "other output follows its end, and the backup itself is complete: keep only the backup, as with `head -c {0}`"
    )]
    TrailingBytes(u64),
    #[error("it ends too early, because writing it was interrupted: use another backup")]
    Short,
    #[error("the manager could not complete it: {0}")]
    Failed(String),
}

/// Encodes a backup part by part.
#[derive(Debug, Default)]
pub struct BackupEncoder {
    next: u64,
}

impl BackupEncoder {
    /// The first part must be `Begin`, the last one `End`.
    pub fn part(&mut self, part: BackupPart) -> Bytes {
        let kind = match part {
            BackupPart::Begin(begin) => Kind::Begin(v1::BackupBegin {
                directory: Some(wire::record(&begin.topology)),
                taken_at_ms: begin.taken_at,
                release: begin.release,
                without_majority: begin.without_majority,
                lacks: begin.lacks,
                secrets: begin.secrets,
            }),
            BackupPart::Group(group) => {
                Kind::Group(BackupGroup { chunks: group.chunks + group.file_pieces, ..group })
            }
            BackupPart::File(piece) => return self.encoded(Some(Kind::Chunk(EMPTY_CHUNK)), Some(piece)),
            BackupPart::Chunk(chunk) => Kind::Chunk(chunk),
            BackupPart::Entry(entry) => Kind::Entry(entry),
            BackupPart::End => Kind::End(BackupEnd {}),
        };
        self.encoded(Some(kind), None)
    }

    /// Ends the backup with the reason why it is incomplete.
    pub fn failed(&mut self, reason: String) -> Bytes {
        self.encoded(Some(Kind::Failed(reason)), None)
    }

    /// Returns an empty part, which shows the reader that the backup continues.
    pub fn keep_alive(&mut self) -> Bytes {
        self.encoded(None, None)
    }

    fn encoded(&mut self, kind: Option<Kind>, file: Option<BackupFilePiece>) -> Bytes {
        let part = v1::BackupPart { kind, file };
        let length = part.encoded_len();
        let magic = if self.next == 0 { MAGIC.as_slice() } else { &[] };
        let mut bytes = BytesMut::with_capacity(magic.len() + HEAD + length);
        bytes.extend_from_slice(magic);
        // A chunk of a snapshot is far below `MAX_PART`.
        bytes.extend_from_slice(&(length as u32).to_le_bytes());
        let head = bytes.len();
        bytes.extend_from_slice(&[0; 4]);
        part.encode_raw(&mut bytes);
        let checksum = checksum(self.next, &bytes[head + 4..]);
        bytes[head..head + 4].copy_from_slice(&checksum.to_le_bytes());
        self.next += 1;
        bytes.freeze()
    }
}

/// Decodes a backup: pass its bytes to [`push`](Self::push), call [`next_part`](Self::next_part) until it returns
/// `None`, and call [`finish`](Self::finish) at the end of the file. Returns parts in a valid order only.
#[derive(Debug, Default)]
pub struct BackupDecoder {
    bytes: BytesMut,
    /// The number of all pushed bytes.
    pushed: u64,
    has_magic: bool,
    /// Number of the next part.
    next: u64,
    /// The groups that must still follow; `None` before `Begin`.
    groups: Option<BTreeSet<GroupId>>,
    /// Chunks of the present group that must still follow.
    chunks: u64,
    /// Those of them that come with a file piece.
    file_pieces: u64,
    has_group: bool,
    has_ended: bool,
}

impl BackupDecoder {
    pub fn push(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
        self.pushed += bytes.len() as u64;
    }

    /// Returns `None` if more bytes are needed.
    pub fn next_part(&mut self) -> Result<Option<BackupPart>, BadBackup> {
        if !self.has_magic && !self.read_magic()? {
            return Ok(None);
        }
        while let Some(content) = self.content()? {
            if !content.is_empty() {
                return self.read(content).map(Some);
            }
        }
        Ok(None)
    }

    /// Fails if the backup is incomplete.
    pub fn finish(&self) -> Result<(), BadBackup> {
        if self.has_ended {
            Ok(())
        } else if self.has_magic || MAGIC.starts_with(&self.bytes) {
            Err(BadBackup::Short)
        } else {
            Err(BadBackup::NoBackup)
        }
    }

    fn read_magic(&mut self) -> Result<bool, BadBackup> {
        let Some(magic) = self.bytes.get(..MAGIC.len()) else { return Ok(false) };
        if magic != MAGIC {
            let compressed = COMPRESSED.iter().find(|(begin, _)| magic.starts_with(begin));
            return Err(match compressed {
                Some((_, command)) => BadBackup::Compressed(command),
                None if magic.starts_with(NAME) => BadBackup::AnotherVersion,
                None => BadBackup::NoBackup,
            });
        }
        self.bytes.advance(MAGIC.len());
        self.has_magic = true;
        Ok(true)
    }

    /// Returns the next part after checking it, or `None` if it is incomplete.
    fn content(&mut self) -> Result<Option<Bytes>, BadBackup> {
        let damaged = BadBackup::Damaged(self.next);
        if self.has_ended && !self.bytes.is_empty() {
            return Err(BadBackup::TrailingBytes(self.pushed - self.bytes.len() as u64));
        }
        let Some((head, rest)) = self.bytes.split_first_chunk::<HEAD>() else { return Ok(None) };
        let [length, stored] =
            [0, 4].map(|at| u32::from_le_bytes([head[at], head[at + 1], head[at + 2], head[at + 3]]));
        let length = length as usize;
        if length > MAX_PART {
            return Err(damaged);
        }
        if rest.len() < length {
            self.bytes.reserve(length - rest.len());
            return Ok(None);
        }
        self.bytes.advance(HEAD);
        let content = self.bytes.split_to(length).freeze();
        if checksum(self.next, &content) != stored {
            return Err(damaged);
        }
        self.next += 1;
        Ok(Some(content))
    }

    fn read(&mut self, content: Bytes) -> Result<BackupPart, BadBackup> {
        // The number of the part that `content` is from.
        let damaged = BadBackup::Damaged(self.next - 1);
        let part = v1::BackupPart::decode(content).map_err(|_| damaged.clone())?;
        let kind = part.kind.ok_or(BadBackup::AnotherVersion)?;
        match (kind, &mut self.groups) {
            (Kind::Begin(begin), groups @ None) => {
                let topology =
                    begin.directory.and_then(|record| wire::read_record(record).ok()).ok_or(damaged)?;
                *groups = Some(topology.slots.groups());
                Ok(BackupPart::Begin(BackupBegin {
                    topology,
                    taken_at: begin.taken_at_ms,
                    release: begin.release,
                    without_majority: begin.without_majority,
                    lacks: begin.lacks,
                    secrets: begin.secrets,
                }))
            }
            (Kind::Group(group), Some(groups)) if self.chunks == 0 => {
                let is_new = groups.remove(&GroupId(group.group));
                (self.chunks, self.file_pieces, self.has_group) = (group.chunks, group.file_pieces, true);
                let chunks = group.chunks.checked_sub(group.file_pieces).filter(|_| is_new).ok_or(damaged)?;
                Ok(BackupPart::Group(BackupGroup { chunks, ..group }))
            }
            (Kind::Chunk(_), _) if self.file_pieces > 0 => {
                (self.chunks, self.file_pieces) = (self.chunks - 1, self.file_pieces - 1);
                part.file.filter(|piece| is_file_name(&piece.name)).map(BackupPart::File).ok_or(damaged)
            }
            (Kind::Entry(entry), _) if self.has_group && self.chunks == 0 => Ok(BackupPart::Entry(entry)),
            (Kind::Chunk(chunk), _) if self.chunks > 0 => {
                self.chunks -= 1;
                Ok(BackupPart::Chunk(chunk))
            }
            (Kind::End(_), Some(groups)) if self.chunks == 0 && groups.is_empty() => {
                self.has_ended = true;
                Ok(BackupPart::End)
            }
            (Kind::Failed(reason), _) => Err(BadBackup::Failed(reason)),
            _ => Err(damaged),
        }
    }
}

/// Returns whether a finished file of the history may have this name.
pub fn is_file_name(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

fn checksum(number: u64, content: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&number.to_le_bytes());
    hasher.update(content);
    hasher.finalize()
}

#[cfg(test)]
mod tests;
