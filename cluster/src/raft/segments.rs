//! The entries of all groups, in files that are only appended to ("segments").
//!
//! A batch is one write and one sync at the end of the last segment. An index in memory has the place of each entry. Segments are
//! deleted from the oldest on, when their entries are purged or overwritten; so the removal of an entry is never forgotten before
//! the entry itself. A few entries of a quiet group may keep old segments: they are then appended again. So are those of
//! segments that are erased. No file is used twice.
//!
//! Each segment grows by zeros in large steps, because a write that makes its file grow is expensive to sync.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::ops::RangeBounds;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::{Mutex, RwLock};
use placement::GroupId;

use super::batch;
use super::disk::{Key, Write};
use crate::atomic_file;

/// At this size the next segment begins.
#[cfg(not(test))]
const FULL: u64 = 8 * 1024 * 1024;
/// Small, so that a short test fills several.
#[cfg(test)]
const FULL: u64 = 4 * 1024;
/// A segment grows by this size.
const STEP: u64 = FULL / 16;
/// The zeros of a step are written in parts of this size.
const PAGE: u64 = 4096;
/// Segments beyond twice the size of the present entries; above, the oldest entries are appended again.
const SPARE: usize = 4;

pub struct Segments {
    folder: PathBuf,
    index: RwLock<Index>,
    end: Mutex<End>,
}

#[derive(Default)]
struct Index {
    places: BTreeMap<Key, Place>,
    segments: BTreeMap<u64, Segment>,
}

#[derive(Clone, Copy)]
struct Place {
    segment: u64,
    offset: u64,
    length: u32,
}

struct Segment {
    file: Arc<File>,
    /// Bytes of its present entries.
    live: u64,
    /// The lowest index of each group that was written to it, present or not.
    lowest: BTreeMap<GroupId, u64>,
}

/// Where the next batch is written.
struct End {
    segment: u64,
    file: Arc<File>,
    at: u64,
    record: Vec<u8>,
}

impl Segments {
    /// Opens the segments in this folder, which must exist. The next batch begins a new one.
    pub fn open(folder: &Path) -> io::Result<Segments> {
        let mut index = Index::default();
        for number in numbers(folder)? {
            let path = path(folder, number);
            let file = Arc::new(File::open(&path)?);
            index.segments.insert(number, Segment::new(file));
            let bytes = fs::read(&path)?;
            let mut last = 0..0;
            for batch in batch::decode_all(&bytes, Some(number)) {
                last = last.end..last.end + batch::encoded_size(&batch);
                index.apply(&batch, number, last.start as u64);
            }
            write_again(&path, &bytes[last.clone()], last.start as u64)?;
        }
        let next = index.segments.last_key_value().map_or(1, |(last, _)| last + 1);
        let end = End::begin(folder, next)?;
        index.segments.insert(next, Segment::new(end.file.clone()));
        let segments =
            Segments { folder: folder.to_owned(), index: RwLock::new(index), end: Mutex::new(end) };
        segments.shrink()?;
        Ok(segments)
    }

    /// Returns when the batch is on the disk.
    pub fn append(&self, batch: &[Write]) -> io::Result<()> {
        let mut end = self.end.lock();
        if end.at >= FULL {
            self.begin_next(&mut end)?;
        }
        let at = end.append(batch)?;
        self.index.write().apply(batch, end.segment, at);
        Ok(())
    }

    /// Removes the entries of a group up to this index. They may be back after a crash, and are then removed again.
    pub fn purge(&self, group: GroupId, upto: u64) -> io::Result<()> {
        let mut index = self.index.write();
        let purged = index.places.range(Key::entry(group, 0)..=Key::entry(group, upto));
        for key in purged.map(|(key, _)| *key).collect::<Vec<_>>() {
            index.remove(&key);
        }
        drop(index);
        self.shrink()
    }

    /// Deletes the oldest segment if any segment has bytes of a group's entries up to this index. Returns whether no segment had
    /// them. Does nothing before these entries are purged.
    pub fn erase_step(&self, group: GroupId, upto: u64) -> io::Result<bool> {
        let index = self.index.read();
        let has_bytes = |segment: &Segment| segment.lowest.get(&group).is_some_and(|lowest| *lowest <= upto);
        if !index.segments.values().any(has_bytes) {
            return Ok(true);
        }
        let is_purged = index.places.range(Key::entry(group, 0)..=Key::entry(group, upto)).next().is_none();
        let is_last = index.segments.len() == 1;
        drop(index);
        if is_purged {
            if is_last {
                self.begin_next(&mut self.end.lock())?;
            }
            let (oldest, entries) = self.oldest()?;
            self.delete(oldest, &entries)?;
        }
        Ok(false)
    }

    /// Returns the first entry with one of these keys.
    pub fn first(&self, keys: impl RangeBounds<Key>) -> io::Result<Option<(Key, Vec<u8>)>> {
        let index = self.index.read();
        let Some((&key, &place)) = index.places.range(keys).next() else { return Ok(None) };
        // A segment is removed only after all its places.
        let file = index.segments[&place.segment].file.clone();
        // Writes need not wait for the read.
        drop(index);
        Ok(Some((key, place.read(&file)?)))
    }

    fn begin_next(&self, end: &mut End) -> io::Result<()> {
        *end = End::begin(&self.folder, end.segment + 1)?;
        self.index.write().segments.insert(end.segment, Segment::new(end.file.clone()));
        Ok(())
    }

    /// Deletes the oldest segments while they have no entries, or too few. An unreadable segment stays.
    fn shrink(&self) -> io::Result<()> {
        while self.is_oldest_superfluous()
            && let Ok((oldest, entries)) = self.oldest()
        {
            self.delete(oldest, &entries)?;
        }
        Ok(())
    }

    fn is_oldest_superfluous(&self) -> bool {
        let segments = &self.index.read().segments;
        let live: u64 = segments.values().map(|segment| segment.live).sum();
        let is_unused = segments.values().next().is_some_and(|oldest| oldest.live == 0);
        segments.len() > if is_unused { 1 } else { SPARE + (2 * live / FULL) as usize }
    }

    /// Returns the number of the oldest segment, and its present entries.
    fn oldest(&self) -> io::Result<(u64, Vec<Write>)> {
        let index = self.index.read();
        let (oldest, segment) = index.segments.first_key_value().expect("the last segment is never deleted");
        let entries = index.places.iter().filter(|(_, place)| place.segment == *oldest);
        let entry = |(key, place): (&Key, &Place)| Ok(Write::Put(*key, place.read(&segment.file)?));
        Ok((*oldest, entries.map(entry).collect::<io::Result<_>>()?))
    }

    /// Appends the present entries of the oldest segment again, and deletes that segment.
    fn delete(&self, oldest: u64, entries: &[Write]) -> io::Result<()> {
        if !entries.is_empty() {
            self.append(entries)?;
        }
        self.index.write().segments.remove(&oldest);
        fs::remove_file(path(&self.folder, oldest))?;
        // An older segment must not be back without the newer ones.
        File::open(&self.folder)?.sync_all()
    }
}

impl Segment {
    fn new(file: Arc<File>) -> Segment {
        Segment { file, live: 0, lowest: BTreeMap::new() }
    }
}

impl Place {
    fn read(&self, file: &File) -> io::Result<Vec<u8>> {
        let mut value = vec![0; self.length as usize];
        file.read_exact_at(&mut value, self.offset)?;
        Ok(value)
    }
}

impl Index {
    /// Applies a batch that was written at this offset.
    fn apply(&mut self, batch: &[Write], segment: u64, offset: u64) {
        for (key, offset, length) in batch::places(batch, offset) {
            self.remove(&key);
            let Some(length) = length else { continue };
            self.places.insert(key, Place { segment, offset, length });
            if let Some(segment) = self.segments.get_mut(&segment) {
                segment.live += u64::from(length);
                let lowest = segment.lowest.entry(key.group()).or_insert(u64::MAX);
                *lowest = key.index().min(*lowest);
            }
        }
    }

    fn remove(&mut self, key: &Key) {
        let Some(place) = self.places.remove(key) else { return };
        if let Some(segment) = self.segments.get_mut(&place.segment) {
            segment.live -= u64::from(place.length);
        }
    }
}

impl End {
    fn begin(folder: &Path, segment: u64) -> io::Result<End> {
        let path = path(folder, segment);
        let file = OpenOptions::new().read(true).write(true).create(true).truncate(true).open(path)?;
        File::open(folder)?.sync_all()?;
        Ok(End { segment, file: Arc::new(file), at: 0, record: Vec::new() })
    }

    /// Returns the offset of the batch when it is on the disk.
    fn append(&mut self, batch: &[Write]) -> io::Result<u64> {
        batch::encode(batch, self.segment, &mut self.record);
        let at = self.at;
        let ends = self.at + self.record.len() as u64;
        let allocated = ends.next_multiple_of(STEP);
        if allocated > at.next_multiple_of(STEP) {
            write_zeros(&self.file, ends, allocated)?;
        }
        self.file.write_all_at(&self.record, at)?;
        self.file.sync_data()?;
        self.at = ends;
        // Frees the memory of an unusually large batch.
        self.record.clear();
        self.record.shrink_to(STEP as usize);
        Ok(at)
    }
}

/// Writes one page at a time. Linux caches a larger write as one unit (a folio), and each later write and sync of a small batch would
/// visit all blocks of that unit.
fn write_zeros(file: &File, mut at: u64, end: u64) -> io::Result<()> {
    let zeros = [0; PAGE as usize];
    while at < end {
        let next = (at + 1).next_multiple_of(PAGE).min(end);
        file.write_all_at(&zeros[..(next - at) as usize], at)?;
        at = next;
    }
    Ok(())
}

/// Stores the last batch of a segment, which counts as stored from now on. The process may have ended before its sync, or
/// because its sync failed. Then Linux keeps the pages in its cache as clean, and another sync alone would not write them.
fn write_again(path: &Path, batch: &[u8], at: u64) -> io::Result<()> {
    let file = OpenOptions::new().write(true).open(path)?;
    file.write_all_at(batch, at)?;
    file.sync_data()
}

/// Returns the numbers of the segments, oldest first.
fn numbers(folder: &Path) -> io::Result<Vec<u64>> {
    atomic_file::numbers(folder, |name| u64::from_str_radix(name, 16).ok().filter(|_| name.len() >= 8))
}

fn path(folder: &Path, number: u64) -> PathBuf {
    folder.join(format!("{number:08x}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const GROUP: GroupId = GroupId(1);

    fn put(group: GroupId, index: u64, value: u8) -> Write {
        Write::Put(Key::entry(group, index), vec![value; 100])
    }

    fn present(segments: &Segments, group: GroupId) -> Vec<(u64, u8)> {
        let entry = |index| segments.first(Key::entry(group, index)..=Key::entry(group, index)).unwrap();
        (0..3_000).filter_map(entry).map(|(key, value)| (key.index(), value[0])).collect()
    }

    #[test]
    fn entries_are_there_again_after_a_start_and_the_last_write_counts() {
        let folder = tempfile::tempdir().unwrap();
        let segments = Segments::open(folder.path()).unwrap();
        segments.append(&[put(GROUP, 1, 1), put(GROUP, 2, 1), put(GROUP, 3, 1)]).unwrap();
        segments.append(&[Write::Remove(Key::entry(GROUP, 3)), put(GROUP, 2, 2)]).unwrap();

        let again = Segments::open(folder.path()).unwrap();
        again.append(&[put(GROUP, 3, 3)]).unwrap();

        let expected = [(1, 1), (2, 2), (3, 3)];
        assert_eq!(present(&again, GROUP), expected);
        assert_eq!(present(&Segments::open(folder.path()).unwrap(), GROUP), expected);
    }

    #[test]
    fn a_start_writes_the_last_batch_again_because_its_sync_may_have_failed() {
        let folder = tempfile::tempdir().unwrap();
        let segments = Segments::open(folder.path()).unwrap();
        (1..=2).for_each(|index| segments.append(&[put(GROUP, index, 1)]).unwrap());
        let path = path(folder.path(), 1);
        let before = fs::read(&path).unwrap();
        File::open(&path).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();

        Segments::open(folder.path()).unwrap();

        assert!(fs::metadata(&path).unwrap().modified().unwrap() > std::time::UNIX_EPOCH);
        assert_eq!(fs::read(&path).unwrap(), before);
    }

    #[test]
    fn zeros_fill_exactly_their_range_over_several_pages() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(file.path(), [1; 10_000]).unwrap();

        write_zeros(file.as_file(), 100, 9_000).unwrap();

        assert_eq!(fs::read(file.path()).unwrap(), [vec![1; 100], vec![0; 8_900], vec![1; 1_000]].concat());
    }

    #[test]
    fn purged_segments_are_deleted() {
        let folder = tempfile::tempdir().unwrap();
        let segments = Segments::open(folder.path()).unwrap();
        for index in 1..=400 {
            segments.append(&[put(GROUP, index, 1)]).unwrap();
        }
        assert!(numbers(folder.path()).unwrap().len() > 10);

        segments.purge(GROUP, 395).unwrap();

        assert!(numbers(folder.path()).unwrap().len() <= 2);
        assert_eq!(present(&segments, GROUP).len(), 5);
    }

    #[test]
    fn erased_entries_are_in_no_file_and_all_others_stay_also_after_a_crash_at_any_step() {
        const SECRET: u8 = 0xee;
        let other = GroupId(2);
        for steps in 0..20 {
            let folder = tempfile::tempdir().unwrap();
            let has_secret = |number| {
                fs::read(path(folder.path(), number))
                    .unwrap()
                    .windows(100)
                    .any(|bytes| bytes == [SECRET; 100])
            };
            let segments = Segments::open(folder.path()).unwrap();
            for index in 1..=50 {
                let value = if index <= 48 { SECRET } else { 1 };
                segments.append(&[put(GROUP, index, value), put(other, index, 2)]).unwrap();
            }
            assert!(!segments.erase_step(GROUP, 48).unwrap());
            assert_eq!(present(&segments, GROUP).len(), 50, "only purged entries are erased");
            segments.purge(GROUP, 48).unwrap();
            (0..steps).for_each(|_| _ = segments.erase_step(GROUP, 48).unwrap());

            let again = Segments::open(folder.path()).unwrap();
            again.purge(GROUP, 48).unwrap();
            while !again.erase_step(GROUP, 48).unwrap() {}

            assert!(!numbers(folder.path()).unwrap().into_iter().any(has_secret), "{steps}");
            let again = Segments::open(folder.path()).unwrap();
            assert_eq!((present(&again, GROUP), present(&again, other).len()), (vec![(49, 1), (50, 1)], 50));
        }
    }

    #[test]
    fn a_quiet_group_does_not_keep_the_segments_of_a_busy_one() {
        let folder = tempfile::tempdir().unwrap();
        let quiet = GroupId(2);
        let segments = Segments::open(folder.path()).unwrap();
        for index in 1..=2_000 {
            segments.append(&[put(GROUP, index, 1)]).unwrap();
            if index % 100 == 0 {
                segments.append(&[put(quiet, index, 2)]).unwrap();
                segments.purge(GROUP, index - 10).unwrap();
            }
        }

        assert!(numbers(folder.path()).unwrap().len() <= SPARE + 2);
        let expected: Vec<_> = (1..=20).map(|index| (index * 100, 2)).collect();
        assert_eq!(present(&segments, quiet), expected);
        assert_eq!(present(&Segments::open(folder.path()).unwrap(), quiet), expected);
    }
}
