//! The format of a snapshot file: a magic word, the header, then the chunks; header and chunks each with their length
//! and CRC32. Every byte is checked before the file is used.
//!
//! The errors distinguish a damaged file, a disk that cannot read it now, and the format of another build. Only the
//! first is damage.

use std::fs::{File, OpenOptions};
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use placement::GroupId;
use prost::Message;
use proto::v1::SnapshotHeader;

/// The magic word; its last byte is the version of the format.
const MAGIC: &[u8; 8] = b"VEDSNAP1";
const NAME: &[u8] = MAGIC.split_at(7).0;
const HEADER_LIMIT: u64 = 1024 * 1024;
const BUFFER: usize = 256 * 1024;
const SHORT: &str = "it ends too early";
/// A sync of the log waits for the other writes to its disk. One sync at the end of a large snapshot would stop all commits for as long
/// as the disk needs for the whole file, so the file is synced in steps of this size.
const SYNC_STEP: u64 = 4 * 1024 * 1024;

/// A complete, checked snapshot. It stays readable after a newer one has replaced its file.
#[derive(Clone)]
pub struct Snapshot {
    pub header: SnapshotHeader,
    pub file: Arc<File>,
    pub bytes: u64,
}

#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    #[error("snapshot {path}: {error}", path = .path.display())]
    Io { path: PathBuf, error: io::Error },
    #[error("snapshot {path} is damaged: {reason}", path = .path.display())]
    Damaged { path: PathBuf, reason: &'static str },
    #[error("snapshot {path} has a format that this build does not know", path = .path.display())]
    AnotherVersion { path: PathBuf },
}

impl Snapshot {
    pub fn index(&self) -> u64 {
        self.header.last.map_or(0, |last| last.index)
    }
}

/// Writes and syncs a snapshot file. The number of chunks is known after the last one and is written into the header
/// then.
pub fn write(
    path: &Path,
    mut header: SnapshotHeader,
    chunks: impl IntoIterator<Item = Bytes>,
) -> Result<Snapshot, SnapshotError> {
    header.chunks = 0;
    let mut writer = SnapshotWriter::begin(path, &encode_header(&header))?;
    for chunk in chunks {
        writer.write(&chunk)?;
        header.chunks += 1;
    }
    writer.rewrite_header(&encode_header(&header))?;
    let (file, bytes) = writer.finish()?;
    Ok(Snapshot { header, file: Arc::new(file), bytes })
}

/// Encodes the header with the number of chunks as its last field and always in five bytes. Every decoder reads the
/// same header.
fn encode_header(header: &SnapshotHeader) -> Vec<u8> {
    const CHUNKS: u8 = 5 << 3;
    let mut bytes = SnapshotHeader { chunks: 0, ..header.clone() }.encode_to_vec();
    bytes.push(CHUNKS);
    bytes.extend((0..5).map(|place| {
        let more = if place < 4 { 0x80 } else { 0 };
        (header.chunks >> (7 * place)) as u8 & 0x7f | more
    }));
    bytes
}

/// Reads the whole file and checks every part of it.
pub fn check(file: File, path: &Path, group: GroupId) -> Result<(Snapshot, Vec<Bytes>), SnapshotError> {
    let file = Arc::new(file);
    let bytes = file.metadata().map_err(io_error(path))?.len();
    let mut reader = SnapshotReader::open(file.clone(), path, group)?;
    let mut chunks = Vec::new();
    while let Some(chunk) = reader.next_chunk()? {
        chunks.push(chunk);
    }
    Ok((Snapshot { header: reader.header, file, bytes }, chunks))
}

/// Writes a snapshot chunk by chunk.
pub(super) struct SnapshotWriter {
    out: BufWriter<File>,
    path: PathBuf,
    /// The bytes of the chunks so far.
    written: u64,
}

impl SnapshotWriter {
    pub fn begin(path: &Path, header: &[u8]) -> Result<SnapshotWriter, SnapshotError> {
        let file = create(path).map_err(io_error(path))?;
        let mut out = BufWriter::with_capacity(BUFFER, file);
        let begun = out.write_all(MAGIC).and_then(|()| write_part(&mut out, header));
        begun.map_err(io_error(path))?;
        Ok(SnapshotWriter { out, path: path.to_owned(), written: 0 })
    }

    pub fn write(&mut self, chunk: &[u8]) -> Result<(), SnapshotError> {
        write_part(&mut self.out, chunk).map_err(io_error(&self.path))?;
        count_and_sync(self.out.get_ref(), &mut self.written, chunk).map_err(io_error(&self.path))
    }

    /// Overwrites the header by another one of the same length.
    fn rewrite_header(&mut self, header: &[u8]) -> Result<(), SnapshotError> {
        let mut part = Vec::new();
        let written = write_part(&mut part, header).and_then(|()| {
            self.out.flush()?;
            self.out.get_ref().write_all_at(&part, MAGIC.len() as u64)
        });
        written.map_err(io_error(&self.path))
    }

    /// Syncs the file. Returns it with its length.
    pub fn finish(self) -> Result<(File, u64), SnapshotError> {
        let finish = || -> io::Result<(File, u64)> {
            let file = self.out.into_inner().map_err(io::IntoInnerError::into_error)?;
            file.sync_all()?;
            let bytes = file.metadata()?.len();
            Ok((file, bytes))
        };
        finish().map_err(io_error(&self.path))
    }
}

/// Adds a part that was just written to the count of a file's bytes, and syncs the file if the part completes a [`SYNC_STEP`].
pub(super) fn count_and_sync(file: &File, written: &mut u64, part: &[u8]) -> io::Result<()> {
    let synced_steps = *written / SYNC_STEP;
    *written += part.len() as u64;
    if *written / SYNC_STEP > synced_steps { file.sync_data() } else { Ok(()) }
}

/// Reads and checks a snapshot chunk by chunk.
pub struct SnapshotReader {
    header: SnapshotHeader,
    /// Chunks that must still follow.
    chunks: u64,
    parts: PartReader,
}

impl SnapshotReader {
    pub fn open(file: Arc<File>, path: &Path, group: GroupId) -> Result<SnapshotReader, SnapshotError> {
        let left = file.metadata().map_err(io_error(path))?.len();
        let file = BufReader::with_capacity(BUFFER, ReadAt { file, at: 0 });
        let mut parts = PartReader { file, left, path: path.to_owned() };

        let mut magic = [0; 8];
        parts.fill(&mut magic)?;
        if &magic != MAGIC {
            return Err(if magic.starts_with(NAME) {
                SnapshotError::AnotherVersion { path: path.to_owned() }
            } else {
                damaged(path, "it is not a snapshot")
            });
        }
        let header = parts.next(HEADER_LIMIT)?;
        let header =
            SnapshotHeader::decode(header).map_err(|_| damaged(path, "its header cannot be read"))?;
        if header.group == group.0 {
            Ok(SnapshotReader { chunks: header.chunks, header, parts })
        } else {
            Err(damaged(path, "it belongs to another group"))
        }
    }

    pub fn into_header(self) -> SnapshotHeader {
        self.header
    }

    /// Returns `None` after the last one.
    pub fn next_chunk(&mut self) -> Result<Option<Bytes>, SnapshotError> {
        if self.chunks > 0 {
            self.chunks -= 1;
            return self.parts.next(u64::MAX).map(Some);
        }
        match self.parts.left {
            0 => Ok(None),
            _ => Err(damaged(&self.parts.path, "it has data after its last chunk")),
        }
    }
}

struct PartReader {
    file: BufReader<ReadAt>,
    left: u64,
    path: PathBuf,
}

impl PartReader {
    fn next(&mut self, limit: u64) -> Result<Bytes, SnapshotError> {
        let mut len = [0; 4];
        let mut checksum = [0; 4];
        self.fill(&mut len)?;
        self.fill(&mut checksum)?;
        let len = u32::from_le_bytes(len);
        // A damaged length must not cause a large allocation.
        if u64::from(len) > limit.min(self.left) {
            return Err(damaged(&self.path, SHORT));
        }
        let mut part = vec![0; len as usize];
        self.fill(&mut part)?;
        if crc32fast::hash(&part) == u32::from_le_bytes(checksum) {
            Ok(part.into())
        } else {
            Err(damaged(&self.path, "a checksum does not match"))
        }
    }

    /// A file that ends too early is damaged; after an I/O error the disk may still return it later.
    fn fill(&mut self, buffer: &mut [u8]) -> Result<(), SnapshotError> {
        self.file.read_exact(buffer).map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => damaged(&self.path, SHORT),
            _ => io_error(&self.path)(error),
        })?;
        self.left = self.left.saturating_sub(buffer.len() as u64);
        Ok(())
    }
}

/// Reads a shared file from its beginning, with a position of its own.
struct ReadAt {
    file: Arc<File>,
    at: u64,
}

impl Read for ReadAt {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.file.read_at(buffer, self.at)?;
        self.at += read as u64;
        Ok(read)
    }
}

pub fn create(path: &Path) -> io::Result<File> {
    OpenOptions::new().read(true).write(true).create(true).truncate(true).open(path)
}

fn write_part(out: &mut impl Write, part: &[u8]) -> io::Result<()> {
    let len = u32::try_from(part.len()).map_err(|_| io::Error::other("a chunk is over 4 GiB"))?;
    out.write_all(&len.to_le_bytes())?;
    out.write_all(&crc32fast::hash(part).to_le_bytes())?;
    out.write_all(part)
}

pub fn io_error(path: &Path) -> impl FnOnce(io::Error) -> SnapshotError {
    let path = path.to_owned();
    |error| SnapshotError::Io { path, error }
}

fn damaged(path: &Path, reason: &'static str) -> SnapshotError {
    SnapshotError::Damaged { path: path.to_owned(), reason }
}
