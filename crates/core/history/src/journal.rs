//! The journal: changes in the order in which they came, with the state of the history.
//!
//! It is a sequence of frames, each with its size and checksum. A frame that a crash cut short ends the journal; the
//! next one overwrites it. The first frame has the whole state, so older journals are not needed.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use crate::encoding::{Reader, put, put_change};
use crate::{Gap, SourceChange, day_of};

/// The size and the checksum of a frame.
const HEAD: usize = 8;
/// A larger frame is damaged.
const MAX_BYTES: usize = 64 << 20;

pub struct Journal {
    pub path: PathBuf,
    pub number: u64,
    pub bytes: u64,
    /// The days of its changes.
    pub days: BTreeSet<u32>,
    /// It had bytes after its last valid frame when it was opened.
    pub was_cut: bool,
    file: File,
}

/// What the history knows besides changes.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct State {
    /// The cluster whose logs the positions belong to.
    pub cluster: u64,
    /// For each group the position up to which the history is complete, apart from the gaps.
    pub complete: BTreeMap<u32, u64>,
    pub gaps: Vec<Gap>,
}

pub enum Frame {
    State(State),
    /// Changes of a group, and the position up to which it is complete with them.
    Changes {
        group: u32,
        upto: u64,
        changes: Vec<SourceChange>,
    },
}

impl Journal {
    /// Creates a journal and syncs it.
    pub fn create(path: PathBuf, number: u64, state: &State) -> io::Result<Journal> {
        let file = OpenOptions::new().read(true).write(true).create(true).truncate(true).open(&path)?;
        let mut journal = Journal { path, number, bytes: 0, days: BTreeSet::new(), was_cut: false, file };
        journal.append(&Frame::State(state.clone()))?;
        journal.sync()?;
        Ok(journal)
    }

    /// Opens a journal. Returns `None` if it has no state: its creation was interrupted.
    pub fn open(path: PathBuf, number: u64) -> io::Result<Option<(Journal, State)>> {
        let file = OpenOptions::new().read(true).write(true).open(&path)?;
        let mut journal = Journal { path, number, bytes: 0, days: BTreeSet::new(), was_cut: false, file };
        let (mut found, mut days) = (None, BTreeSet::new());
        journal.bytes = journal.read(|frame| match frame {
            Frame::State(state) => found = Some(state),
            Frame::Changes { group, upto, changes } => {
                days.extend(changes.iter().map(|change| day_of(change.at)));
                if let Some(state) = &mut found {
                    state.complete.insert(group, upto);
                }
            }
        })?;
        (journal.days, journal.was_cut) = (days, journal.file.metadata()?.len() > journal.bytes);
        // What follows the last valid frame must not continue a later one.
        journal.file.set_len(journal.bytes)?;
        Ok(found.map(|state| (journal, state)))
    }

    /// After an error nothing was added.
    pub fn append(&mut self, frame: &Frame) -> io::Result<()> {
        let bytes = frame.encoded();
        if let Err(error) = self.file.write_all_at(&bytes, self.bytes) {
            // If this fails too, the next frame overwrites the rest.
            let _ = self.file.set_len(self.bytes);
            return Err(error);
        }
        self.bytes += bytes.len() as u64;
        if let Frame::Changes { changes, .. } = frame {
            self.days.extend(changes.iter().map(|change| day_of(change.at)));
        }
        Ok(())
    }

    pub fn sync(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    /// Returns the changes that satisfy `admits`, in their order, each once.
    pub fn changes(&self, admits: impl Fn(&SourceChange) -> bool) -> io::Result<Vec<SourceChange>> {
        let mut found = Vec::new();
        self.read(|frame| {
            if let Frame::Changes { changes, .. } = frame {
                found.extend(changes.into_iter().filter(&admits));
            }
        })?;
        found.sort_unstable();
        found.dedup();
        Ok(found)
    }

    /// Reads all valid frames. Returns where they end.
    fn read(&self, mut take: impl FnMut(Frame)) -> io::Result<u64> {
        let size = self.file.metadata()?.len();
        let mut at = 0;
        while let Some(left) = (size - at).checked_sub(HEAD as u64) {
            let mut head = [0; HEAD];
            self.file.read_exact_at(&mut head, at)?;
            let (length, checksum) = head.split_at(4);
            let length = u32::from_le_bytes(length.try_into().unwrap_or_default()) as usize;
            if length > MAX_BYTES || length as u64 > left {
                break;
            }
            let mut bytes = vec![0; length];
            self.file.read_exact_at(&mut bytes, at + HEAD as u64)?;
            if crc32fast::hash(&bytes).to_le_bytes() != *checksum {
                break;
            }
            let Some(frame) = Frame::decoded(&bytes) else { break };
            take(frame);
            at += (HEAD + length) as u64;
        }
        Ok(at)
    }
}

impl Frame {
    fn encoded(&self) -> Vec<u8> {
        let mut bytes = vec![0; HEAD];
        match self {
            Frame::State(State { cluster, complete, gaps }) => {
                bytes.push(0);
                put(&mut bytes, *cluster);
                put(&mut bytes, complete.len() as u64);
                for (group, upto) in complete {
                    put(&mut bytes, (*group).into());
                    put(&mut bytes, *upto);
                }
                for gap in gaps {
                    for number in [gap.group.into(), gap.after, gap.upto, gap.day.into()] {
                        put(&mut bytes, number);
                    }
                }
            }
            Frame::Changes { group, upto, changes } => {
                bytes.push(1);
                put(&mut bytes, (*group).into());
                put(&mut bytes, *upto);
                changes.iter().for_each(|change| put_change(&mut bytes, change));
            }
        }
        let (size, checksum) = ((bytes.len() - HEAD) as u32, crc32fast::hash(&bytes[HEAD..]));
        bytes[..4].copy_from_slice(&size.to_le_bytes());
        bytes[4..HEAD].copy_from_slice(&checksum.to_le_bytes());
        bytes
    }

    fn decoded(bytes: &[u8]) -> Option<Frame> {
        let mut reader = Reader(bytes);
        match reader.byte()? {
            0 => {
                let mut state = State { cluster: reader.number()?, ..State::default() };
                for _ in 0..reader.number()? {
                    state.complete.insert(reader.small()?, reader.number()?);
                }
                while !reader.0.is_empty() {
                    state.gaps.push(Gap {
                        group: reader.small()?,
                        after: reader.number()?,
                        upto: reader.number()?,
                        day: reader.small()?,
                    });
                }
                Some(Frame::State(state))
            }
            1 => {
                let (group, upto, mut changes) = (reader.small()?, reader.number()?, Vec::new());
                while !reader.0.is_empty() {
                    changes.push(reader.change()?);
                }
                Some(Frame::Changes { group, upto, changes })
            }
            _ => None,
        }
    }
}

/// Returns the number of a journal from its file name.
pub fn number_of(path: &Path) -> Option<u64> {
    path.file_name()?.to_str()?.strip_prefix("journal-")?.parse().ok()
}

#[cfg(test)]
mod tests;
