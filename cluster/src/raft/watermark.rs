//! Records outside the store how far each log reaches.
//!
//! A truncated store opens without an error, as if its last records had never been written: they cannot be
//! distinguished from a write that a power cut interrupted. Such a node would vote without records that it has
//! acknowledged. So a log that ends before its mark, or has another record there, is refused. A mark is never ahead
//! of the disk: it is raised after a sync, and lowered before records are truncated.
//!
//! The marks are in two files. `latest` is overwritten before a write is acknowledged, without a sync: it is exact
//! after a crash of the process. `synced` is updated about once a second and survives a power cut.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use placement::GroupId;
use prost::Message;
use proto::v1;
use tokio::time::Instant;
use tracing::warn;

use super::{LogId, Vote, next, wire};
use crate::atomic_file::{self, existing};

const EVERY: Duration = Duration::from_secs(1);
const LATEST: &str = "latest";
const SYNCED: &str = "synced";

pub struct Watermark {
    folder: PathBuf,
    latest: File,
    marks: BTreeMap<GroupId, Mark>,
    /// `synced` is older than `marks`.
    behind: bool,
    noted: Option<Instant>,
    /// The last save failed, which was logged.
    has_failed: bool,
}

/// What the stored log of a group must contain at least.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Mark {
    pub last: Option<LogId>,
    pub vote: Option<Vote>,
}

impl Watermark {
    /// Opens the marks in this data folder.
    pub fn open(data: &Path) -> io::Result<Watermark> {
        let folder = data.join("watermark");
        fs::create_dir_all(&folder)?;
        File::open(data)?.sync_all()?;
        let marks = Watermark::read_marks(data)?;
        let path = folder.join(LATEST);
        let latest = OpenOptions::new().read(true).write(true).create(true).truncate(false).open(&path)?;
        Ok(Watermark { folder, latest, marks, behind: false, noted: None, has_failed: false })
    }

    /// Reads the marks in this data folder, and writes nothing.
    pub fn read_marks(data: &Path) -> io::Result<BTreeMap<GroupId, Mark>> {
        let content = |name| existing(fs::read(data.join("watermark").join(name)));
        let mut marks = content(SYNCED)?.map_or(Ok(BTreeMap::new()), |bytes| read(&bytes))?;
        // After a power cut this file may have any content; then only the synced marks count.
        for (group, mark) in read(&content(LATEST)?.unwrap_or_default()).unwrap_or_default() {
            marks.entry(group).or_default().rise(mark);
        }
        Ok(marks)
    }

    pub fn marks(&self) -> &BTreeMap<GroupId, Mark> {
        &self.marks
    }

    /// Returns whether each group is at the last of its `marks`.
    pub fn has(&self, marks: &[(GroupId, Mark)]) -> bool {
        let mut last_marks = BTreeMap::new();
        for (group, mark) in marks {
            last_marks.insert(*group, *mark);
        }
        last_marks.iter().all(|(group, mark)| self.marks.get(group) == Some(mark))
    }

    /// Lowers the marks before records are truncated. `marks`: those of the logs after each of the next writes.
    pub fn lower(&mut self, marks: &[(GroupId, Mark)]) -> io::Result<()> {
        let mut lowered = false;
        for (group, mark) in marks {
            let noted = self.marks.entry(*group).or_default();
            if next(mark.last) < next(noted.last) {
                noted.last = mark.last;
                lowered = true;
            }
        }
        if !lowered {
            return Ok(());
        }
        self.overwrite()?;
        self.latest.sync_data()?;
        self.save()
    }

    /// Raises the marks after the sync and before the writes are acknowledged.
    pub fn raise(&mut self, marks: &[(GroupId, Mark)]) -> io::Result<()> {
        if marks.is_empty() {
            return Ok(());
        }
        self.marks.extend(marks.iter().copied());
        self.behind = true;
        self.overwrite()
    }

    /// Updates the synced file if it is due, or at once if `now`.
    ///
    /// # Errors
    ///
    /// The data folder was deleted: nothing that is written now will be found later.
    pub fn note(&mut self, now: bool) -> io::Result<()> {
        let due = now || self.noted.is_none_or(|noted| noted.elapsed() >= EVERY);
        if !self.behind || !due {
            return Ok(());
        }
        match self.save() {
            // An older mark is weaker but not wrong.
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                if !std::mem::replace(&mut self.has_failed, true) {
                    warn!(%error, folder = %self.folder.display(), "Cannot save how far the log reaches; trying again each second");
                }
                Ok(())
            }
            saved => saved,
        }
    }

    fn overwrite(&self) -> io::Result<()> {
        self.latest.write_all_at(&self.content(), 0)
    }

    fn save(&mut self) -> io::Result<()> {
        self.noted = Some(Instant::now());
        atomic_file::replace(&self.folder.join(SYNCED), &self.content())?;
        (self.behind, self.has_failed) = (false, false);
        Ok(())
    }

    /// Encodes the marks after their checksum and length; older bytes that follow in the file are ignored.
    fn content(&self) -> Vec<u8> {
        let mark = |(group, mark): (&GroupId, &Mark)| v1::LogMark {
            group: group.0,
            last: mark.last.as_ref().map(wire::log_id),
            vote: mark.vote.as_ref().map(wire::vote),
        };
        let marks = v1::LogMarks { marks: self.marks.iter().map(mark).collect() }.encode_to_vec();
        let mut content = Vec::with_capacity(8 + marks.len());
        content.extend_from_slice(&crc32fast::hash(&marks).to_le_bytes());
        // A node has a few groups, with some fifty bytes each.
        content.extend_from_slice(&(marks.len() as u32).to_le_bytes());
        content.extend_from_slice(&marks);
        content
    }
}

impl Mark {
    fn rise(&mut self, other: Mark) {
        if next(other.last) > next(self.last) {
            self.last = other.last;
        }
        if other.vote > self.vote {
            self.vote = other.vote;
        }
    }
}

fn read(bytes: &[u8]) -> io::Result<BTreeMap<GroupId, Mark>> {
    let damaged = || io::Error::new(io::ErrorKind::InvalidData, "the watermark is damaged");
    let (checksum, bytes) = bytes.split_first_chunk::<4>().ok_or_else(damaged)?;
    let (len, bytes) = bytes.split_first_chunk::<4>().ok_or_else(damaged)?;
    let content = bytes.get(..u32::from_le_bytes(*len) as usize).ok_or_else(damaged)?;
    if crc32fast::hash(content) != u32::from_le_bytes(*checksum) {
        return Err(damaged());
    }
    let marks = v1::LogMarks::decode(content).map_err(|_| damaged())?.marks;
    let mark = |mark: v1::LogMark| {
        let last = mark.last.map(wire::read_log_id);
        let vote = mark.vote.map(wire::read_vote);
        (GroupId(mark.group), Mark { last, vote })
    };
    Ok(marks.into_iter().map(mark).collect())
}

#[cfg(test)]
mod tests {
    use openraft::CommittedLeaderId;

    use super::*;

    const GROUP: GroupId = GroupId(3);

    #[test]
    fn a_mark_is_read_back() {
        let folder = tempfile::tempdir().unwrap();
        let mark = Mark { vote: Some(Vote::new(2, 1)), ..to(40).1 };
        Watermark::open(folder.path()).unwrap().raise(&[(GROUP, mark)]).unwrap();

        assert_eq!(Watermark::open(folder.path()).unwrap().marks()[&GROUP], mark);
    }

    #[test]
    fn the_synced_marks_count_when_a_power_cut_damages_the_latest_ones() {
        let folder = tempfile::tempdir().unwrap();
        let mut watermark = Watermark::open(folder.path()).unwrap();
        watermark.raise(&[to(40)]).unwrap();
        let older = fs::read(latest(&folder)).unwrap();
        watermark.raise(&[to(50)]).unwrap();
        watermark.note(true).unwrap();

        for left in [b"".as_slice(), b"nonsense that is long enough", &older[..7], &older] {
            fs::write(latest(&folder), left).unwrap();

            assert_eq!(Watermark::open(folder.path()).unwrap().marks()[&GROUP].last, id(50));
        }
    }

    #[test]
    fn a_truncation_lowers_every_mark_on_the_disk_at_once() {
        let folder = tempfile::tempdir().unwrap();
        let mut watermark = Watermark::open(folder.path()).unwrap();
        watermark.raise(&[to(40)]).unwrap();
        watermark.note(true).unwrap();

        watermark.lower(&[to(30)]).unwrap();

        assert_eq!(Watermark::open(folder.path()).unwrap().marks()[&GROUP].last, id(30));
        fs::remove_file(latest(&folder)).unwrap();
        assert_eq!(Watermark::open(folder.path()).unwrap().marks()[&GROUP].last, id(30));
    }

    #[test]
    fn a_mark_is_never_ahead_of_what_is_written_with_it() {
        let folder = tempfile::tempdir().unwrap();
        let mut watermark = Watermark::open(folder.path()).unwrap();
        let round = [to(50), to(40)];

        watermark.lower(&round).unwrap();
        watermark.raise(&round).unwrap();

        assert_eq!(watermark.marks()[&GROUP].last, id(40));
    }

    #[test]
    fn marks_in_quick_succession_are_synced_once() {
        let folder = tempfile::tempdir().unwrap();
        let mut watermark = Watermark::open(folder.path()).unwrap();
        for last in 1..100 {
            watermark.raise(&[to(last)]).unwrap();
            watermark.note(false).unwrap();
        }

        let synced = read(&fs::read(folder.path().join("watermark/synced")).unwrap()).unwrap();
        assert_eq!(synced[&GROUP].last, id(1));
    }

    #[test]
    fn a_deleted_folder_is_an_error() {
        let folder = tempfile::tempdir().unwrap();
        let mut watermark = Watermark::open(folder.path()).unwrap();
        fs::remove_dir_all(folder.path()).unwrap();

        watermark.raise(&[to(40)]).unwrap();

        assert_eq!(watermark.note(true).unwrap_err().kind(), io::ErrorKind::NotFound);
    }

    #[test]
    fn damaged_marks_are_refused() {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("watermark")).unwrap();
        fs::write(folder.path().join("watermark/synced"), b"nonsense").unwrap();

        assert!(Watermark::open(folder.path()).is_err());
    }

    fn latest(data: &tempfile::TempDir) -> PathBuf {
        data.path().join("watermark/latest")
    }

    fn to(index: u64) -> (GroupId, Mark) {
        (GROUP, Mark { last: id(index), vote: None })
    }

    fn id(index: u64) -> Option<LogId> {
        Some(LogId::new(CommittedLeaderId::new(2, 1), index))
    }
}
