//! A disk in memory that loses unsynced writes when it is killed, and can be killed in the middle of a write.
//!
//! `seen` is the volatile cache, `synced` what a kill leaves. A batch may fail: afterwards the disk is dead or works
//! again, and the test chooses what is left of the batch. A `Fault` breaks the contract of
//! `Disk`, to check that the tests detect it. Damage changes synced content.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::ops::RangeInclusive;
use std::sync::Arc;

use parking_lot::Mutex;
use placement::GroupId;

use super::super::disk::{Disk, Key, Write};
use crate::random::SeededRandom;

const PAST: usize = 32;

type DiskContent = BTreeMap<Key, Vec<u8>>;

pub struct CrashDisk(Mutex<State>);

#[derive(Default)]
struct State {
    seen: DiskContent,
    synced: DiskContent,
    fault: Fault,
    /// Writes whose sync a fault delays.
    delayed: Vec<Write>,
    /// The synced content after each batch, of this run and the one before.
    past: VecDeque<DiskContent>,
    batches: u64,
    failure: Option<BatchFailure>,
    dead: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Fault {
    #[default]
    None,
    /// A batch is synced only with the next one.
    AcknowledgesBeforeSync,
    LosesVotes,
    /// A purge mark is synced only after the purged records are removed.
    MarksAfterPurge,
}

/// The batch that fails.
#[derive(Clone, Copy, Debug)]
pub struct BatchFailure {
    pub at: u64,
    pub error: io::ErrorKind,
    pub left: Remains,
    pub then: AfterFailure,
}

/// What is synced of the failed batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remains {
    Nothing,
    /// All of it, though the write returned an error.
    Everything,
    /// The writes before this position.
    Before(usize),
    /// The writes before this position, and the first half of the one there.
    Torn(usize),
    /// The writes before this position, and the one there with a changed byte.
    Garbled(usize),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AfterFailure {
    Dead,
    Heals,
}

impl CrashDisk {
    pub fn new(fault: Fault) -> Arc<CrashDisk> {
        Arc::new(CrashDisk(Mutex::new(State { fault, ..State::default() })))
    }

    /// Makes a batch fail, counted from the next one.
    pub fn fail(&self, failure: BatchFailure) {
        let mut state = self.0.lock();
        let at = failure.at + state.batches;
        state.failure = Some(BatchFailure { at, ..failure });
    }

    /// Returns the disk that the next start finds: with what was synced on this one.
    pub fn kill(&self) -> Arc<CrashDisk> {
        let mut state = self.0.lock();
        state.dead = true;
        let (synced, fault) = (state.synced.clone(), state.fault);
        let earlier = state.past.len().saturating_sub(state.batches as usize);
        let past = state.past.split_off(earlier);
        Arc::new(CrashDisk(Mutex::new(State {
            seen: synced.clone(),
            synced,
            fault,
            past,
            ..State::default()
        })))
    }

    /// Returns the disk that the next start would find after a kill now.
    pub fn copy(&self) -> Arc<CrashDisk> {
        let State { synced, fault, .. } = &*self.0.lock();
        let (seen, synced) = (synced.clone(), synced.clone());
        Arc::new(CrashDisk(Mutex::new(State { seen, synced, fault: *fault, ..State::default() })))
    }

    /// Goes back some batches, like a drive that reported syncs without doing them.
    pub fn forget(&self, batches: usize) {
        let mut state = self.0.lock();
        if let Some(at) = state.past.len().checked_sub(batches + 1) {
            let before = state.past[at].clone();
            state.replace(before);
        }
    }

    /// Restores an older value of some key, if there is one.
    pub fn revert_one(&self, random: &mut SeededRandom) {
        let mut state = self.0.lock();
        let mut older: Vec<(Key, Vec<u8>)> = Vec::new();
        for content in &state.past {
            for (key, now) in &state.synced {
                match content.get(key) {
                    Some(then) if then != now => older.push((*key, then.clone())),
                    _ => {}
                }
            }
        }
        if !older.is_empty() {
            let (key, value) = older.swap_remove(random.position(older.len()));
            let mut content = state.synced.clone();
            content.insert(key, value);
            state.replace(content);
        }
    }

    /// Changes a byte of some value, or truncates it.
    pub fn damage_one(&self, random: &mut SeededRandom) {
        let mut state = self.0.lock();
        let mut content = state.synced.clone();
        if content.is_empty() {
            return;
        }
        let at = random.position(content.len());
        if let Some(value) = content.values_mut().nth(at) {
            let place = random.position(value.len());
            if random.one_in(2) { value[place] ^= 1 << random.below(8) } else { value.truncate(place) }
        }
        state.replace(content);
    }

    /// Removes some value.
    pub fn lose_one(&self, random: &mut SeededRandom) {
        let mut state = self.0.lock();
        let mut content = state.synced.clone();
        if !content.is_empty() {
            let at = random.position(content.len());
            let key = content.keys().nth(at).copied();
            key.map(|key| content.remove(&key));
        }
        state.replace(content);
    }
}

impl Disk for CrashDisk {
    fn write(&self, batch: Vec<Write>) -> io::Result<()> {
        let mut state = self.0.lock();
        if state.dead {
            return Err(io::Error::other("the disk is dead"));
        }
        state.batches += 1;
        perform(&mut state.seen, &batch);
        match state.failure {
            Some(failure) if failure.at < state.batches => {
                state.failure = None;
                state.dead = failure.then == AfterFailure::Dead;
                state.sync(failure.left.of(batch));
                Err(failure.error.into())
            }
            _ => {
                state.sync(batch);
                Ok(())
            }
        }
    }

    fn first(&self, keys: RangeInclusive<Key>) -> io::Result<Option<(Key, Vec<u8>)>> {
        Ok(self.0.lock().seen.range(keys).next().map(|(key, value)| (*key, value.clone())))
    }

    fn erase_step(&self, _: GroupId, _: u64) -> io::Result<bool> {
        Ok(true)
    }

    fn purge(&self, group: GroupId, upto: u64) -> io::Result<()> {
        let mut state = self.0.lock();
        if state.dead {
            return Err(io::Error::other("the disk is dead"));
        }
        let is_purged = |key: &Key| (Key::entry(group, 0)..=Key::entry(group, upto)).contains(key);
        state.seen.retain(|key, _| !is_purged(key));
        state.synced.retain(|key, _| !is_purged(key));
        Ok(())
    }
}

impl State {
    fn sync(&mut self, batch: Vec<Write>) {
        let of = |kind, key: &Key| key.0[0] == kind;
        let (now, later): (Vec<Write>, Vec<Write>) = batch.into_iter().partition(|write| match write {
            Write::Put(key, _) => match self.fault {
                Fault::None => true,
                Fault::AcknowledgesBeforeSync => false,
                Fault::LosesVotes => !of(b'v', key),
                Fault::MarksAfterPurge => !of(b'p', key),
            },
            Write::Remove(_) => self.fault != Fault::AcknowledgesBeforeSync,
        });
        let delayed = match self.fault {
            Fault::LosesVotes => Vec::new(),
            _ => std::mem::take(&mut self.delayed),
        };
        perform(&mut self.synced, &delayed);
        perform(&mut self.synced, &now);
        self.delayed.extend(later);
        self.past.push_back(self.synced.clone());
        if self.past.len() > PAST {
            self.past.pop_front();
        }
    }

    fn replace(&mut self, content: DiskContent) {
        self.seen = content.clone();
        self.synced = content;
    }
}

impl Remains {
    fn of(self, mut batch: Vec<Write>) -> Vec<Write> {
        let (place, spoil): (usize, fn(&mut Vec<u8>)) = match self {
            Remains::Nothing => return Vec::new(),
            Remains::Everything => return batch,
            Remains::Before(place) => {
                batch.truncate(place);
                return batch;
            }
            Remains::Torn(place) => (place, |value| value.truncate(value.len() / 2)),
            Remains::Garbled(place) => {
                (place, |value| *value.last_mut().expect("a value holds a checksum") ^= 1)
            }
        };
        batch.truncate(place + 1);
        match batch.last_mut() {
            Some(Write::Put(_, value)) => spoil(value),
            Some(Write::Remove(_)) | None => {}
        }
        batch
    }
}

fn perform(content: &mut DiskContent, batch: &[Write]) {
    for write in batch {
        match write {
            Write::Put(key, value) => _ = content.insert(*key, value.clone()),
            Write::Remove(key) => _ = content.remove(key),
        }
    }
}
