//! The files of the history: one journal, and for each day its sealed files.
//!
//! | file | content |
//! |---|---|
//! | `journal-N` | the latest changes, and the state of the history |
//! | `DATE-jN` | the changes of journal N of that day. Such files of the present journal are left from a crash and removed |
//! | `DATE-N` | several files of a day merged into one, or changes from another manager |
//! | `adopted` | the id of the cluster whose histories in memory were added to the files |
//!
//! All methods block.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs::File;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::{fs, vec};

use metrics::counter;
use tracing::{info, warn};

use crate::journal::{self, Frame, Journal, State};
use crate::metrics::{CHANGES, DAYS_DROPPED, failed, show};
use crate::sealed::{self, Effort, Sealed, UNFINISHED, Writer, damaged};
use crate::{Gap, Query, SourceChange, TimeSpan, date, day_of};

/// A longer journal is sealed, so that its changes fit into memory while they are sorted.
const JOURNAL_BYTES: u64 = 4 << 20;
/// Files of the present day that are merged.
const MAX_FILES: usize = 16;
/// Above this number two gaps of a group become one, which is filled twice.
const MAX_GAPS: usize = 64;
const ADOPTED: &str = "adopted";

/// What the history may keep.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct HistoryLimits {
    /// Days before the present one.
    pub keep_days: u32,
    /// The size of all files. Above it the oldest days are deleted.
    pub bytes: u64,
}

impl Default for HistoryLimits {
    fn default() -> HistoryLimits {
        HistoryLimits { keep_days: 365, bytes: 10 << 30 }
    }
}

pub struct Store {
    folder: PathBuf,
    limits: HistoryLimits,
    journal: Journal,
    state: State,
    files: BTreeMap<u32, Vec<SealedFile>>,
    /// The number of the next merged file.
    next: u64,
    /// The presentities whose histories were deleted, with the positions of that. Changes before it that come from other
    /// managers are dropped.
    deleted: HashMap<Box<str>, u64>,
    removal: Option<Removal>,
    /// The present day of the logs.
    today: u32,
    /// The first day that is not too old.
    oldest: u32,
    /// Days whose files could not be merged today.
    unmerged: BTreeSet<u32>,
}

struct SealedFile {
    path: PathBuf,
    bytes: u64,
}

/// Returns whether the history was deleted after this change.
fn is_deleted(deleted: &HashMap<Box<str>, u64>, change: &SourceChange) -> bool {
    deleted.get(&change.presentity).is_some_and(|upto| change.position <= *upto)
}

/// A deletion that is being performed, day by day.
struct Removal {
    people: BTreeSet<Box<str>>,
    days: Vec<u32>,
}

/// The changes of one day in their order, read from all its files.
pub struct Merge {
    parts: Vec<Part>,
    query: Query,
    failure: Option<io::Error>,
}

struct Part {
    file: Option<(PathBuf, Sealed)>,
    blocks: Range<usize>,
    next: Option<SourceChange>,
    changes: vec::IntoIter<SourceChange>,
}

impl Store {
    /// Opens or creates the history of a cluster. The positions of another cluster do not count.
    pub fn open(folder: &Path, cluster: u64, limits: HistoryLimits) -> io::Result<Store> {
        fs::create_dir_all(folder)?;
        let (mut journals, mut files) = (BTreeMap::new(), BTreeMap::<u32, Vec<_>>::new());
        let (mut sealings, mut next) = (Vec::new(), 1);
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            let (path, bytes) = (entry.path(), entry.metadata()?.len());
            if path.extension().is_some_and(|extension| extension == UNFINISHED) {
                fs::remove_file(path)?;
            } else if let Some(number) = journal::number_of(&path) {
                journals.insert(number, path);
            } else if let Some((day, number)) = parse_name(&path) {
                match number {
                    Number::Journal(number) => sealings.push((day, number, SealedFile { path, bytes })),
                    Number::Merged(number) => {
                        next = next.max(number + 1);
                        files.entry(day).or_default().push(SealedFile { path, bytes });
                    }
                }
            }
        }
        let last = journals.keys().copied().chain(sealings.iter().map(|(_, number, _)| *number)).max();
        let (mut found, had_journal) = (None, !journals.is_empty());
        while let Some((number, path)) = journals.pop_last() {
            if found.is_none() {
                found = Journal::open(path.clone(), number)?;
            }
            if found.as_ref().is_none_or(|(journal, _)| journal.number != number) {
                // Its changes are sealed, or its creation was interrupted.
                fs::remove_file(path)?;
            }
        }
        let (journal, state) = match found {
            Some(found) => found,
            None => {
                let (number, state) = (last.map_or(1, |last| last + 1), State::default());
                let mut journal = Journal::create(journal_path(folder, number), number, &state)?;
                journal.was_cut = had_journal;
                (journal, state)
            }
        };
        for (day, number, file) in sealings {
            match number < journal.number {
                true => files.entry(day).or_default().push(file),
                false => fs::remove_file(file.path)?,
            }
        }
        let (deleted, removal) = (HashMap::new(), None);
        let folder = folder.to_owned();
        let mut store = Store {
            folder,
            limits,
            journal,
            state,
            files,
            next,
            deleted,
            removal,
            today: 0,
            oldest: 0,
            unmerged: BTreeSet::new(),
        };
        if store.state.cluster != cluster {
            store.set_state(State { cluster, ..State::default() })?;
        }
        Ok(store)
    }

    /// Begins to delete the histories that are deleted in this part of a log, unless that was done before. Call
    /// [`Self::remove_next`] until it returns `false`, then [`Self::write`].
    pub(crate) fn begin_removal(&mut self, applied: &AppliedRange) -> io::Result<()> {
        let complete = self.complete(applied.group);
        let mut people = BTreeSet::new();
        for (presentity, position) in &applied.deleted {
            let known = self.deleted.entry(presentity.clone()).or_default();
            *known = (*known).max(*position);
            if *position > complete {
                people.insert(presentity.clone());
            }
        }
        // After an error the earlier removal is still pending.
        people.extend(self.removal.take().into_iter().flat_map(|removal| removal.people));
        if people.is_empty() {
            return Ok(());
        }
        self.removal = Some(Removal { people: people.clone(), days: Vec::new() });
        if !self.journal.changes(|change| people.contains(&change.presentity))?.is_empty() {
            self.seal()?;
        }
        self.removal = Some(Removal { people, days: self.files.keys().copied().collect() });
        Ok(())
    }

    /// Deletes the histories from the files of one day. Returns whether there may be more.
    pub(crate) fn remove_next(&mut self) -> io::Result<bool> {
        let Some(Removal { people, days }) = &mut self.removal else { return Ok(false) };
        let Some(day) = days.last().copied() else {
            self.removal = None;
            return Ok(false);
        };
        let deleted = &self.deleted;
        let is_deleted = |change: &SourceChange| is_deleted(deleted, change);
        // Those without bytes were removed by an earlier attempt.
        for file in self.files.get_mut(&day).into_iter().flatten().filter(|file| file.bytes > 0) {
            match sealed::remove(&file.path, people, is_deleted) {
                Ok(size) => file.bytes = size.unwrap_or(file.bytes),
                Err(error) if error.kind() == ErrorKind::InvalidData => {
                    // Nothing in it can be read.
                    warn!(file = %file.path.display(), "Removing a damaged file of the record");
                    fs::remove_file(&file.path)?;
                    file.bytes = 0;
                }
                Err(error) => return Err(error),
            }
        }
        days.pop();
        self.drop_empty(day);
        Ok(true)
    }

    /// Writes the changes to the journal. Those that are known are skipped.
    pub(crate) fn write(&mut self, applied: AppliedRange) -> io::Result<()> {
        if self.removal.is_some() {
            return Err(io::Error::other("a history could not be deleted"));
        }
        let AppliedRange { group, after, upto, mut changes, .. } = applied;
        let complete = self.complete(group);
        if upto <= complete {
            return Ok(());
        }
        if after > complete {
            let gap = Gap { group, after: complete, upto: after, day: 0 };
            info!(group, from = complete, to = after, "The record has a gap, which other managers fill");
            let mut state = self.state.clone();
            state.complete.insert(group, after);
            state.add_gap(gap);
            self.set_state(state)?;
        }
        changes.retain(|change| change.position > complete && !self.is_deleted(change));
        let count = changes.len() as u64;
        self.journal.append(&Frame::Changes { group, upto, changes })?;
        self.state.complete.insert(group, upto);
        counter!(CHANGES).increment(count);
        if self.journal.bytes >= JOURNAL_BYTES { self.seal() } else { Ok(()) }
    }

    pub fn sync(&self) -> io::Result<()> {
        self.journal.sync()
    }

    /// Seals and merges files, and deletes what is too old or too much. `now` is the calendar time, and ages are counted up to
    /// `deletion_time`; both may go back. Each call merges at most one day.
    pub fn maintain(&mut self, now: u64, deletion_time: u64) -> io::Result<()> {
        let today = day_of(now);
        if today != self.today {
            self.today = today;
            self.unmerged.clear();
        }
        if self.journal.days.first().is_some_and(|day| *day < self.today) {
            self.seal()?;
        }
        self.oldest = day_of(deletion_time).saturating_sub(self.limits.keep_days);
        while let Some(day) = self.files.keys().next().copied().filter(|day| *day < self.oldest) {
            self.drop_day(day)?;
        }
        while self.bytes() > self.limits.bytes
            && let Some(day) = self.files.keys().next().copied()
        {
            let (limit, day_name) = (self.limits.bytes, date::name(day));
            warn!(day = day_name, limit, "The record is too large: deleting its oldest day");
            counter!(DAYS_DROPPED).increment(1);
            self.drop_day(day)?;
        }
        let max_files = |day| if day < self.today { 1 } else { MAX_FILES };
        let is_due =
            |day: &u32, files: &[SealedFile]| files.len() > max_files(*day) && !self.unmerged.contains(day);
        if let Some((&day, _)) = self.files.iter().find(|(day, files)| is_due(day, files))
            && let Err(error) = self.merge(day)
        {
            self.unmerged.insert(day);
            return Err(error);
        }
        show(self.bytes(), self.state.gaps.len());
        Ok(())
    }

    /// Returns the days with changes in a span, oldest first.
    pub fn days(&self, span: TimeSpan) -> Vec<u32> {
        let days: BTreeSet<_> = self.files.keys().chain(&self.journal.days).copied().collect();
        days.into_iter().filter(|day| span.touches(*day)).collect()
    }

    /// Returns the changes of a day.
    pub fn day(&self, day: u32, query: &Query) -> io::Result<Merge> {
        let mut merge = merge_files(self.files.get(&day).map_or(&[][..], Vec::as_slice), query)?;
        if self.journal.days.contains(&day) {
            let changes = self.journal.changes(|change| day_of(change.at) == day && query.admits(change))?;
            merge.parts.push(Part { file: None, blocks: 0..0, next: None, changes: changes.into_iter() });
        }
        Ok(merge)
    }

    /// Returns the position in the log of a group up to which the history is complete, apart from the gaps.
    pub fn complete(&self, group: u32) -> u64 {
        self.state.complete.get(&group).copied().unwrap_or(0)
    }

    /// Returns up to where each group is complete, if a crash or a damaged disk has cost the journal its end.
    pub fn cut_at(&self) -> Option<BTreeMap<u32, u64>> {
        self.journal.was_cut.then(|| self.state.complete.clone())
    }

    pub fn gaps(&self) -> &[Gap] {
        &self.state.gaps
    }

    /// Returns the parts of a gap that are missing here too.
    pub fn missing(&self, gap: Gap) -> Vec<Gap> {
        let known = self.state.gaps.iter().filter(|known| known.group == gap.group);
        let common = known.map(|known| Gap {
            after: known.after.max(gap.after),
            upto: known.upto.min(gap.upto),
            ..gap
        });
        common.filter(|common| common.after < common.upto).collect()
    }

    /// Adds changes from another manager, except those that were deleted since.
    pub fn fill(&mut self, mut changes: Vec<SourceChange>) -> io::Result<()> {
        changes.retain(|change| day_of(change.at) >= self.oldest && !self.is_deleted(change));
        changes.sort_unstable();
        changes.dedup();
        for (day, changes) in by_day(changes) {
            let file = self.write_file(day, self.next.to_string(), changes)?;
            self.next += 1;
            self.files.entry(day).or_default().push(file);
        }
        Ok(())
    }

    /// Replaces a gap by what remains of it. Does nothing if it is unknown.
    pub fn replace_gap(&mut self, gap: Gap, rest: &[Gap]) -> io::Result<()> {
        let mut state = self.state.clone();
        let Some(at) = state.gaps.iter().position(|known| *known == gap) else { return Ok(()) };
        state.gaps.splice(at..=at, rest.iter().copied());
        self.set_state(state)
    }

    /// Opens all files for a backup. Returns their names, and the bytes of each that count; these do not change.
    pub fn open_files(&self) -> io::Result<Vec<(String, File, u64)>> {
        let sealed =
            self.files.values().flatten().filter(|file| file.bytes > 0).map(|file| (&file.path, file.bytes));
        let open = |(path, bytes): (&PathBuf, u64)| {
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            Ok((name, File::open(path)?, bytes))
        };
        sealed.chain([(&self.journal.path, self.journal.bytes)]).map(open).collect()
    }

    /// Makes the history of a lost cluster complete for a group of the new one. `applied` has all deleted histories, and the changes
    /// that the history may lack.
    pub fn carry_over(&mut self, mut applied: AppliedRange) -> io::Result<()> {
        self.begin_removal(&applied)?;
        while self.remove_next()? {}
        // They may be too many for a frame of the journal.
        self.fill(std::mem::take(&mut applied.changes))?;
        self.write(applied)?;
        self.sync()
    }

    /// Returns whether [`Self::set_adopted`] was called in this cluster.
    pub fn has_adopted(&self) -> bool {
        fs::read_to_string(self.folder.join(ADOPTED)).is_ok_and(|text| text == self.state.cluster.to_string())
    }

    /// Notes that the histories in memory were added. After a power failure they may be added again.
    pub fn set_adopted(&self) -> io::Result<()> {
        fs::write(self.folder.join(ADOPTED), self.state.cluster.to_string())
    }

    fn is_deleted(&self, change: &SourceChange) -> bool {
        is_deleted(&self.deleted, change)
    }

    fn set_state(&mut self, state: State) -> io::Result<()> {
        self.journal.append(&Frame::State(state.clone()))?;
        self.state = state;
        Ok(())
    }

    fn bytes(&self) -> u64 {
        self.journal.bytes + self.files.values().flatten().map(|file| file.bytes).sum::<u64>()
    }

    /// Writes the changes of the journal to files of their days, and begins a new journal.
    fn seal(&mut self) -> io::Result<()> {
        let number = self.journal.number;
        let mut written = Vec::new();
        for day in self.journal.days.clone() {
            let changes = self.journal.changes(|change| day_of(change.at) == day)?;
            written.push((day, self.write_file(day, format!("j{number}"), changes)?));
        }
        let path = journal_path(&self.folder, number + 1);
        let created = Journal::create(path.clone(), number + 1, &self.state);
        let created = created.and_then(|journal| sealed::sync_folder(&path).map(|()| journal));
        match created {
            Ok(journal) => {
                let old = std::mem::replace(&mut self.journal, journal);
                for (day, file) in written {
                    self.files.entry(day).or_default().push(file);
                }
                fs::remove_file(old.path)
            }
            Err(error) => {
                // A start would use it instead of the present journal.
                let _ = fs::remove_file(path);
                Err(error)
            }
        }
    }

    /// Writes the files of a past day as one, or the smaller half of those of the present day: so a change is written again only
    /// when the size of its file has doubled.
    fn merge(&mut self, day: u32) -> io::Result<()> {
        let effort = self.effort(day);
        let Some(files) = self.files.get_mut(&day) else { return Ok(()) };
        files.sort_unstable_by_key(|file| file.bytes);
        let count = if day < self.today { files.len() } else { files.len() / 2 };
        let mut merge = merge_files(&files[..count], &Query::of_everything())?;
        let path = self.folder.join(format!("{}-{}", date::name(day), self.next));
        let mut writer = Writer::create(path.clone(), effort)?;
        for change in &mut merge {
            writer.push(change)?;
        }
        merge.finish()?;
        let file = SealedFile { path, bytes: writer.finish()? };
        self.next += 1;
        let old: Vec<_> = files.splice(..count, [file]).collect();
        self.drop_empty(day);
        old.into_iter().try_for_each(|file| fs::remove_file(file.path))
    }

    /// Files of the present day will be merged, so they are compressed quickly.
    fn effort(&self, day: u32) -> Effort {
        if day < self.today { Effort::Small } else { Effort::Quick }
    }

    fn write_file(&self, day: u32, number: String, changes: Vec<SourceChange>) -> io::Result<SealedFile> {
        let path = self.folder.join(format!("{}-{number}", date::name(day)));
        let mut writer = Writer::create(path.clone(), self.effort(day))?;
        changes.into_iter().try_for_each(|change| writer.push(change))?;
        Ok(SealedFile { path, bytes: writer.finish()? })
    }

    fn drop_day(&mut self, day: u32) -> io::Result<()> {
        for file in self.files.remove(&day).into_iter().flatten() {
            fs::remove_file(file.path)?;
        }
        Ok(())
    }

    fn drop_empty(&mut self, day: u32) {
        if let Some(files) = self.files.get_mut(&day) {
            files.retain(|file| file.bytes > 0);
            if files.is_empty() {
                self.files.remove(&day);
            }
        }
    }
}

impl Iterator for Merge {
    type Item = SourceChange;

    fn next(&mut self) -> Option<SourceChange> {
        for part in &mut self.parts {
            if let Err(error) = part.load(&self.query) {
                self.failure = Some(error);
            }
        }
        let first = self.parts.iter().filter_map(|part| part.next.as_ref()).min()?.clone();
        // It may be in several files.
        self.parts.iter_mut().for_each(|part| drop(part.next.take_if(|next| *next == first)));
        Some(first)
    }
}

impl Merge {
    /// Returns the first failed read, after which changes are missing. Damaged blocks are skipped and logged.
    pub fn finish(self) -> io::Result<()> {
        self.failure.map_or(Ok(()), Err)
    }
}

impl Part {
    /// Reads blocks until there is a change.
    fn load(&mut self, query: &Query) -> io::Result<()> {
        while self.next.is_none() {
            self.next = self.changes.next();
            if self.next.is_some() {
                break;
            }
            let (Some((path, file)), Some(block)) = (&self.file, self.blocks.next()) else { break };
            match file.read(block, query.presentity()) {
                Ok(mut changes) => {
                    changes.retain(|change| query.admits(change));
                    self.changes = changes.into_iter();
                }
                Err(error) if error.kind() == ErrorKind::InvalidData => warn_damaged(path),
                Err(error) => {
                    self.blocks = 0..0;
                    return Err(error);
                }
            }
        }
        Ok(())
    }
}

fn merge_files(files: &[SealedFile], query: &Query) -> io::Result<Merge> {
    let mut parts = Vec::new();
    for SealedFile { path, .. } in files {
        match Sealed::open(path) {
            Ok(file) => {
                let blocks = file.blocks_of(query.presentity());
                let changes = Vec::new().into_iter();
                parts.push(Part { file: Some((path.clone(), file)), blocks, next: None, changes });
            }
            Err(error) if error.kind() == ErrorKind::InvalidData => warn_damaged(path),
            Err(error) => return Err(error),
        }
    }
    Ok(Merge { parts, query: query.clone(), failure: None })
}

impl State {
    fn add_gap(&mut self, gap: Gap) {
        self.gaps.push(gap);
        let of_group = self.gaps.iter().enumerate().filter(|(_, known)| known.group == gap.group);
        let of_group: Vec<_> = of_group.map(|(at, _)| at).collect();
        if of_group.len() > MAX_GAPS {
            let last = self.gaps.remove(of_group[MAX_GAPS]);
            let before = &mut self.gaps[of_group[MAX_GAPS - 1]];
            *before = Gap { upto: last.upto, day: 0, ..*before };
        }
    }
}

/// The number in the name of a sealed file.
enum Number {
    Journal(u64),
    Merged(u64),
}

fn parse_name(path: &Path) -> Option<(u32, Number)> {
    let (day, number) = path.file_name()?.to_str()?.rsplit_once('-')?;
    let number = match number.strip_prefix('j') {
        Some(number) => Number::Journal(number.parse().ok()?),
        None => Number::Merged(number.parse().ok()?),
    };
    Some((date::parse(day)?, number))
}

fn journal_path(folder: &Path, number: u64) -> PathBuf {
    folder.join(format!("journal-{number}"))
}

/// Splits sorted changes by day.
fn by_day(changes: Vec<SourceChange>) -> BTreeMap<u32, Vec<SourceChange>> {
    let mut days = BTreeMap::<u32, Vec<_>>::new();
    for change in changes {
        days.entry(day_of(change.at)).or_default().push(change);
    }
    days
}

fn warn_damaged(path: &Path) {
    failed();
    warn!(file = %path.display(), error = %damaged(), "Skipping a damaged part of the record");
}

/// A part of the log of a group that was applied: the positions above `after`, up to `upto`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct AppliedRange {
    pub group: u32,
    pub after: u64,
    pub upto: u64,
    pub changes: Vec<SourceChange>,
    /// Presentities whose history was deleted, with the positions of that. All changes before are removed.
    pub deleted: Vec<(Box<str>, u64)>,
}

#[cfg(test)]
mod tests;
