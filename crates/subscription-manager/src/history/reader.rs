//! Reads the permanent history for API clients and for other managers.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use cluster::HistoryFile;
use history::{ChangeKind, Query, Recorder, SourceChange, TimeSpan, Who};
use placement::timeouts;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tonic::Status;
use tracing::warn;

/// The most changes in the answer about one presentity.
pub const MAX_CHANGES: usize = 10_000;
/// Exports and transfers at a time.
const READERS: usize = 4;
/// Pieces that wait for the reader, and the changes of each.
const PIECES: usize = 4;
const PIECE: usize = 1_000;
/// A piece also ends with the change that reaches this size. The audit entries of one command are one change of many kilobytes, so after
/// an import 1,000 changes would exceed the 4 MiB that a manager of 0.5.0 accepts, at every attempt.
const PIECE_BYTES: usize = 1 << 20;
/// How long an export waits for the adoption after a first start. The HTTP role waits 2 s for the first piece.
const ADOPTION_WAIT: Duration = timeouts::below(Duration::from_secs(1), timeouts::API_READ);

/// Clones share the limit.
#[derive(Clone)]
pub struct HistoryReader {
    recorder: Recorder,
    readers: Arc<Semaphore>,
    /// See `tasks::adoption`.
    is_adopted: watch::Receiver<bool>,
}

impl HistoryReader {
    pub fn new(recorder: Recorder, is_adopted: watch::Receiver<bool>) -> HistoryReader {
        HistoryReader { recorder, readers: Arc::new(Semaphore::new(READERS)), is_adopted }
    }

    /// Returns whether the files have the histories of the state, after a short wait if needed.
    pub async fn is_adopted(&self) -> bool {
        let mut is_adopted = self.is_adopted.clone();
        let adopted = tokio::time::timeout(ADOPTION_WAIT, is_adopted.wait_for(|is_adopted| *is_adopted));
        matches!(adopted.await, Ok(Ok(_)))
    }

    pub fn has_gaps(&self) -> bool {
        !self.recorder.gaps().borrow().is_empty()
    }

    /// Opens the files for a backup. Blocks.
    pub fn open_files(&self) -> io::Result<Vec<HistoryFile>> {
        self.recorder.sync();
        let files = self.recorder.store().open_files()?;
        Ok(files.into_iter().map(|(name, file, bytes)| HistoryFile { name, file, bytes }).collect())
    }

    /// Calls a function with the history on a thread that may block.
    pub async fn with<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Recorder) -> T + Send + 'static,
    ) -> Result<T, Status> {
        let recorder = self.recorder.clone();
        let read = runtime::spawn_blocking(move || read(&recorder));
        read.await.map_err(|error| Status::internal(error.to_string()))
    }

    /// Returns the latest changes of a presentity, oldest first, at most `limit`.
    pub async fn latest(
        &self,
        presentity: &str,
        span: TimeSpan,
        limit: usize,
    ) -> Result<Vec<SourceChange>, Status> {
        let query = Query::new(Who::Presentity(presentity.into()), span);
        let read = self.with(move |recorder| latest(recorder, &query, limit)).await?;
        read.map_err(|error| failed(&error))
    }

    /// Reserves a place for a stream.
    pub fn reserve(&self) -> Result<OwnedSemaphorePermit, Status> {
        self.readers.clone().try_acquire_owned().map_err(|_| {
            Status::resource_exhausted(format!("this manager already serves {READERS} exports; retry later"))
        })
    }

    /// Streams changes in pieces, after the piece `first`.
    pub fn stream<T: Send + 'static>(
        &self,
        place: OwnedSemaphorePermit,
        query: Query,
        first: T,
        piece: impl Fn(Vec<SourceChange>) -> T + Send + 'static,
    ) -> mpsc::Receiver<Result<T, Status>> {
        self.stream_with(place, first, move |recorder, send| {
            each_piece(recorder, &query, |changes| send(piece(changes)))
        })
    }

    /// Streams the piece `first`, and then those that `read` sends from a thread that may block.
    pub fn stream_with<T: Send + 'static>(
        &self,
        place: OwnedSemaphorePermit,
        first: T,
        read: impl FnOnce(&Recorder, &dyn Fn(T) -> io::Result<()>) -> io::Result<()> + Send + 'static,
    ) -> mpsc::Receiver<Result<T, Status>> {
        let (sender, pieces) = mpsc::channel(PIECES);
        let recorder = self.recorder.clone();
        tokio::task::spawn_blocking(move || {
            let _until_it_ends = place;
            // A reader that is gone ends the stream.
            let send = |item| sender.blocking_send(Ok(item)).map_err(|_| io::ErrorKind::BrokenPipe.into());
            let sent = send(first).and_then(|()| read(&recorder, &send));
            if let Err(error) =
                sent.inspect_err(|error: &io::Error| warn!(%error, "An export of the record ended early"))
            {
                let _ = sender.blocking_send(Err(failed(&error)));
            }
        });
        pieces
    }
}

/// A piece never has changes of two days.
fn each_piece(
    recorder: &Recorder,
    query: &Query,
    mut send: impl FnMut(Vec<SourceChange>) -> io::Result<()>,
) -> io::Result<()> {
    let days = recorder.store().days(query.span);
    for day in days {
        let mut merge = recorder.store().day(day, query)?;
        loop {
            let changes = take_piece(&mut merge);
            if changes.is_empty() {
                break;
            }
            send(changes)?;
        }
        merge.finish()?;
    }
    Ok(())
}

fn take_piece(changes: &mut impl Iterator<Item = SourceChange>) -> Vec<SourceChange> {
    let mut piece = Vec::new();
    let mut bytes = 0;
    while piece.len() < PIECE
        && bytes < PIECE_BYTES
        && let Some(change) = changes.next()
    {
        bytes += match &change.kind {
            ChangeKind::Published(summary) => summary.len(),
            ChangeKind::Removed | ChangeKind::Expired => 0,
        };
        piece.push(change);
    }
    piece
}

fn latest(recorder: &Recorder, query: &Query, limit: usize) -> io::Result<Vec<SourceChange>> {
    let days = recorder.store().days(query.span);
    let mut found = Vec::new();
    let mut count = 0;
    for day in days.into_iter().rev() {
        let mut of_day = std::collections::VecDeque::new();
        let mut merge = recorder.store().day(day, query)?;
        for change in &mut merge {
            if of_day.len() >= limit - count {
                of_day.pop_front();
            }
            of_day.push_back(change);
        }
        merge.finish()?;
        count += of_day.len();
        found.push(of_day);
        if count >= limit {
            break;
        }
    }
    Ok(found.into_iter().rev().flatten().collect())
}

fn failed(error: &io::Error) -> Status {
    Status::internal(format!("the record of changes cannot be read: {error}"))
}

#[cfg(test)]
mod tests {
    use history::HistoryLimits;
    use prost::Message as _;

    use super::*;
    use crate::history::codec::fill_piece;

    #[test]
    fn the_audit_entries_of_a_large_import_travel_in_pieces_that_every_release_accepts() {
        let folder = tempfile::tempdir().unwrap();
        let recorder = Recorder::open(folder.path(), 1, HistoryLimits::default()).unwrap();
        let change = |position: u64| SourceChange {
            presentity: catalogue::audit_key().as_str().into(),
            at: 1,
            group: 1,
            position,
            source: "audit".into(),
            kind: ChangeKind::Published(position.to_be_bytes().repeat(2_000).into()),
        };
        recorder.store().fill((1..=350).map(change).collect()).unwrap();

        let mut pieces = Vec::new();
        each_piece(&recorder, &Query::of_everything(), |changes| {
            pieces.push(fill_piece(changes));
            Ok(())
        })
        .unwrap();

        assert_eq!(pieces.iter().map(|piece| piece.changes.len()).sum::<usize>(), 350);
        assert!(pieces.iter().all(|piece| piece.encoded_len() < 4 << 20));
    }
}
