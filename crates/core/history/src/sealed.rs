//! Sealed files: the changes of one day, sorted, in compressed blocks, with an index of the presentities at the end.
//!
//! A block has a table of what the sources did, since they repeat a few states, and separate columns for presentities,
//! times and log positions, which compress better than whole changes. A file is written to another name and renamed, so
//! there is a complete file or none. Each block and the index have a checksum; a damaged block costs its changes only.

use std::collections::{BTreeSet, HashMap};
use std::fs::{self, File};
use std::io::{self, Write};
use std::ops::{Bound, Range};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use miniz_oxide::deflate::compress_to_vec;
use miniz_oxide::inflate::decompress_to_vec_with_limit;
use tempfile::TempPath;

use crate::encoding::{Reader, put, put_bytes, put_kind, put_step};
use crate::{DAY, SourceChange};

/// The extension of a file that is being written. A start removes such files.
pub const UNFINISHED: &str = "unfinished";
const MAGIC: &[u8; 8] = b"vedrec01";
/// The sizes and the checksum of the index, and the magic number.
const FOOTER: usize = 4 + 4 + MAGIC.len();
/// A block is written when it has this many changes, or this many bytes of text.
const BLOCK_CHANGES: usize = 4_096;
const BLOCK_TEXT: usize = 512 * 1024;
/// The most bytes of a decompressed block or index. A larger one is damaged.
const MAX_BYTES: usize = 64 << 20;
/// The bits of a position that count the commands of an entry.
const COMMAND_BITS: u32 = 10;

/// A complete file, open for reading.
pub struct Sealed {
    file: File,
    blocks: Vec<Block>,
}

/// Writes a file. Changes must come in their order.
pub struct Writer {
    path: PathBuf,
    file: io::BufWriter<File>,
    bytes: u64,
    blocks: Vec<Block>,
    pending: Vec<SourceChange>,
    pending_text: usize,
    effort: Effort,
    /// Removed when this is dropped.
    unfinished: TempPath,
}

/// How well a file is compressed.
#[derive(Clone, Copy)]
pub enum Effort {
    Quick = 1,
    Small = 7,
}

#[derive(Clone)]
struct Block {
    first: Box<str>,
    last: Box<str>,
    offset: u64,
    size: u32,
    checksum: u32,
}

impl Sealed {
    /// Fails with `InvalidData` if the file is damaged.
    pub fn open(path: &Path) -> io::Result<Sealed> {
        let file = File::open(path)?;
        let size = file.metadata()?.len();
        let mut footer = [0; FOOTER];
        let end = size.checked_sub(FOOTER as u64).ok_or_else(damaged)?;
        file.read_exact_at(&mut footer, end)?;
        let (index_size, checksum) = (word(&footer[..4]), word(&footer[4..8]));
        let begin = end.checked_sub(index_size.into()).filter(|_| footer[8..] == *MAGIC);
        let begin = begin.ok_or_else(damaged)?;
        let index = read_checked(&file, begin, index_size, checksum)?;
        let blocks = read_index(&index).filter(|blocks| blocks.iter().all(|block| block.end() <= begin));
        Ok(Sealed { file, blocks: blocks.ok_or_else(damaged)? })
    }

    /// Returns the blocks that may have changes of a presentity; all without one.
    pub fn blocks_of(&self, presentity: Option<&str>) -> Range<usize> {
        let Some(key) = presentity else { return 0..self.blocks.len() };
        let begin = self.blocks.partition_point(|block| &*block.last < key);
        begin..self.blocks.partition_point(|block| &*block.first <= key).max(begin)
    }

    /// Returns the changes of a block, or only those of a presentity. Fails with `InvalidData` if the block is damaged.
    pub fn read(&self, block: usize, presentity: Option<&str>) -> io::Result<Vec<SourceChange>> {
        let block = self.blocks.get(block).ok_or_else(damaged)?;
        let bytes = read_checked(&self.file, block.offset, block.size, block.checksum)?;
        decode(&bytes, presentity).ok_or_else(damaged)
    }
}

impl Block {
    fn end(&self) -> u64 {
        self.offset.saturating_add(self.size.into())
    }

    fn has_any(&self, people: &BTreeSet<Box<str>>) -> bool {
        let names = (Bound::Included(&*self.first), Bound::Included(&*self.last));
        people.range::<str, _>(names).next().is_some()
    }
}

impl Writer {
    pub fn create(path: PathBuf, effort: Effort) -> io::Result<Writer> {
        let unfinished = TempPath::try_from_path(path.with_extension(UNFINISHED))?;
        let file = io::BufWriter::new(File::create(&unfinished)?);
        let (blocks, pending) = (Vec::new(), Vec::new());
        Ok(Writer { path, file, bytes: 0, blocks, pending, pending_text: 0, effort, unfinished })
    }

    pub fn push(&mut self, change: SourceChange) -> io::Result<()> {
        self.pending_text += change.text();
        self.pending.push(change);
        match self.pending.len() >= BLOCK_CHANGES || self.pending_text >= BLOCK_TEXT {
            true => self.write_pending(),
            false => Ok(()),
        }
    }

    /// Syncs and names the file. Returns its size. Without changes there is no file, and the size is 0.
    pub fn finish(mut self) -> io::Result<u64> {
        self.write_pending()?;
        if self.blocks.is_empty() {
            return Ok(0);
        }
        let index = compress_to_vec(&write_index(&self.blocks), self.effort as u8);
        self.file.write_all(&index)?;
        self.file.write_all(&(index.len() as u32).to_le_bytes())?;
        self.file.write_all(&crc32fast::hash(&index).to_le_bytes())?;
        self.file.write_all(MAGIC)?;
        let file = self.file.into_inner().map_err(io::IntoInnerError::into_error)?;
        file.sync_all()?;
        self.unfinished.persist(&self.path)?;
        sync_folder(&self.path)?;
        Ok(self.bytes + (index.len() + FOOTER) as u64)
    }

    fn write_pending(&mut self) -> io::Result<()> {
        let changes = std::mem::take(&mut self.pending);
        self.pending_text = 0;
        let (Some(first), Some(last)) = (changes.first(), changes.last()) else { return Ok(()) };
        let (first, last) = (first.presentity.clone(), last.presentity.clone());
        let bytes = compress_to_vec(&encode(&changes), self.effort as u8);
        self.write_block(first, last, &bytes)
    }

    fn write_block(&mut self, first: Box<str>, last: Box<str>, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all(bytes)?;
        let (size, checksum) = (bytes.len() as u32, crc32fast::hash(bytes));
        self.blocks.push(Block { first, last, offset: self.bytes, size, checksum });
        self.bytes += bytes.len() as u64;
        Ok(())
    }
}

/// Replaces a file by one without some changes of these presentities. Returns its size, 0 if nothing is left, or `None` if it had no
/// changes of them. A damaged block is dropped, because it may have some.
pub fn remove(
    path: &Path,
    people: &BTreeSet<Box<str>>,
    is_removed: impl Fn(&SourceChange) -> bool,
) -> io::Result<Option<u64>> {
    let sealed = Sealed::open(path).map_err(|error| if is_lost(&error) { damaged() } else { error })?;
    let read = |number| match sealed.read(number, None) {
        // It may have changes of these presentities.
        Err(error) if is_lost(&error) => Ok(None),
        read => read.map(Some),
    };
    let mut affected = BTreeSet::new();
    for (number, _) in sealed.blocks.iter().enumerate().filter(|(_, block)| block.has_any(people)) {
        if read(number)?.is_none_or(|changes| changes.iter().any(&is_removed)) {
            affected.insert(number);
        }
    }
    if affected.is_empty() {
        return Ok(None);
    }
    let mut writer = Writer::create(path.to_owned(), Effort::Small)?;
    for (number, block) in sealed.blocks.iter().enumerate() {
        if affected.contains(&number) {
            let others = read(number)?.into_iter().flatten().filter(|change| !is_removed(change));
            others.into_iter().try_for_each(|change| writer.push(change))?;
            continue;
        }
        writer.write_pending()?;
        let mut bytes = vec![0; block.size as usize];
        match sealed.file.read_exact_at(&mut bytes, block.offset) {
            Err(error) if is_lost(&error) => continue,
            read => read?,
        }
        writer.write_block(block.first.clone(), block.last.clone(), &bytes)?;
        // The copy of a damaged block must not get a valid checksum.
        if let Some(copy) = writer.blocks.last_mut() {
            copy.checksum = block.checksum;
        }
    }
    let size = writer.finish()?;
    if size == 0 {
        fs::remove_file(path)?;
    }
    Ok(Some(size))
}

/// Returns whether a read failed because the data is damaged, or the disk cannot read it (EIO).
fn is_lost(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::InvalidData || error.raw_os_error() == Some(5)
}

/// Makes new and removed names in the folder of a file durable.
pub fn sync_folder(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), |folder| File::open(folder)?.sync_all())
}

fn read_checked(file: &File, offset: u64, size: u32, checksum: u32) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; size as usize];
    file.read_exact_at(&mut bytes, offset)?;
    if crc32fast::hash(&bytes) != checksum {
        return Err(damaged());
    }
    decompress_to_vec_with_limit(&bytes, MAX_BYTES).map_err(|_| damaged())
}

fn write_index(blocks: &[Block]) -> Vec<u8> {
    let mut index = Vec::new();
    for block in blocks {
        put_bytes(&mut index, block.first.as_bytes());
        put_bytes(&mut index, block.last.as_bytes());
        put(&mut index, block.offset);
        put(&mut index, block.size.into());
        put(&mut index, block.checksum.into());
    }
    index
}

fn read_index(index: &[u8]) -> Option<Vec<Block>> {
    let (mut reader, mut blocks) = (Reader(index), Vec::new());
    while !reader.0.is_empty() {
        blocks.push(Block {
            first: reader.text()?.into(),
            last: reader.text()?.into(),
            offset: reader.number()?,
            size: reader.small()?,
            checksum: reader.small()?,
        });
    }
    Some(blocks)
}

/// The columns of a block, in the order of the file.
#[derive(Default)]
struct Columns {
    /// What the sources did, each once.
    events: Vec<u8>,
    /// For each presentity: its name, as the difference from the one before; the group; the number of its changes.
    people: Vec<u8>,
    /// For each change: the time since the one before, the entry and the command in the log, and the number of the event.
    times: Vec<u8>,
    entries: Vec<u8>,
    commands: Vec<u8>,
    numbers: Vec<u8>,
}

fn encode(changes: &[SourceChange]) -> Vec<u8> {
    let (mut columns, mut known) = (Columns::default(), HashMap::with_capacity(changes.len()));
    let (mut name, mut entry) = ("", 0);
    let day = changes.first().map_or(0, |change| change.at - change.at % DAY);
    let same = |one: &SourceChange, next: &SourceChange| {
        one.presentity == next.presentity && one.group == next.group
    };
    for of_one in changes.chunk_by(same) {
        let presentity = &*of_one[0].presentity;
        let shared = name.bytes().zip(presentity.bytes()).take_while(|(one, other)| one == other).count();
        put(&mut columns.people, shared as u64);
        put_bytes(&mut columns.people, &presentity.as_bytes()[shared..]);
        put(&mut columns.people, of_one[0].group.into());
        put(&mut columns.people, of_one.len() as u64);
        name = presentity;
        let mut at = day;
        for change in of_one {
            let next = known.len() as u64;
            let number = *known.entry((&change.source, &change.kind)).or_insert_with(|| {
                put_bytes(&mut columns.events, change.source.as_bytes());
                put_kind(&mut columns.events, &change.kind);
                next
            });
            put_step(&mut columns.times, at, change.at);
            put_step(&mut columns.entries, entry, change.position >> COMMAND_BITS);
            put(&mut columns.commands, change.position & ((1 << COMMAND_BITS) - 1));
            put(&mut columns.numbers, number);
            (at, entry) = (change.at, change.position >> COMMAND_BITS);
        }
    }
    let mut block = Vec::new();
    put(&mut block, day);
    let Columns { events, people, times, entries, commands, numbers } = columns;
    for column in [events, people, times, entries, commands, numbers] {
        put_bytes(&mut block, &column);
    }
    block
}

/// Returns `None` if the block is damaged.
fn decode(block: &[u8], only: Option<&str>) -> Option<Vec<SourceChange>> {
    let mut reader = Reader(block);
    let day = reader.number()?;
    let mut column = || reader.bytes().map(Reader);
    let (mut events, mut people) = (column()?, column()?);
    let (mut times, mut entries, mut commands, mut numbers) = (column()?, column()?, column()?, column()?);
    let mut known = Vec::new();
    while !events.0.is_empty() {
        known.push((events.text()?, events.kind()?));
    }
    let (mut changes, mut name, mut entry) = (Vec::new(), Vec::new(), 0);
    while !people.0.is_empty() {
        let shared = usize::try_from(people.number()?).ok().filter(|shared| *shared <= name.len())?;
        name.truncate(shared);
        name.extend_from_slice(people.bytes()?);
        let presentity = std::str::from_utf8(&name).ok()?;
        let (group, count) = (people.small()?, people.number()?);
        let is_read = only.is_none_or(|only| only == presentity);
        let mut at = day;
        for _ in 0..count {
            at = times.step(at)?;
            entry = entries.step(entry)?;
            let (command, number) = (commands.number()?, usize::try_from(numbers.number()?).ok()?);
            if !is_read {
                continue;
            }
            let (source, kind) = known.get(number)?;
            changes.push(SourceChange {
                presentity: presentity.into(),
                at,
                group,
                position: entry << COMMAND_BITS | command,
                source: (*source).into(),
                kind: kind.clone(),
            });
        }
    }
    Some(changes)
}

fn word(bytes: &[u8]) -> u32 {
    bytes.iter().rev().fold(0, |word, byte| word << 8 | u32::from(*byte))
}

pub fn damaged() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the checksum or the content is wrong")
}

#[cfg(test)]
mod tests;
