//! Fills the gaps of the permanent history from other managers: a manager that is new, or was away for long, gets a
//! snapshot instead of the log entries with the changes.
//!
//! Another manager either has a whole gap or names the parts that it lacks too; these become gaps of their own. A part
//! that every other member lacks was never recorded, and is given up. Days are stored one by one, so an interrupted
//! transfer continues at its last day.

use std::sync::Arc;
use std::time::Duration;

use cluster::Members;
use history::{Gap, Recorder, SourceChange, day_of};
use placement::{NodeId, Topology};
use rpc::v1::record_client::RecordClient;
use tokio::sync::watch;
use tokio::time::timeout;
use tonic::{Code, Status};
use tracing::{debug, info, warn};

use crate::history::codec;
use crate::wire::MAX_MESSAGE_BYTES;

/// Pause after a manager that may have a gap did not answer.
const RETRY_AFTER: Duration = Duration::from_secs(5);
/// A manager that sends nothing for this time is asked again later.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// Changes in memory before they are written.
const BATCH: usize = 50_000;

pub struct GapFiller {
    pub recorder: Recorder,
    pub members: Members,
    pub topology: watch::Receiver<Arc<Topology>>,
    pub me: NodeId,
}

/// What another manager did about a gap.
enum Answer {
    Filled,
    /// It lacks these parts.
    Missing(Vec<Gap>),
}

impl GapFiller {
    /// Runs until it is aborted.
    pub async fn run(self) {
        let mut gaps = self.recorder.gaps();
        loop {
            let known = gaps.borrow_and_update().clone();
            let mut is_done = true;
            for gap in known {
                is_done &= self.fill(gap).await;
            }
            if !is_done {
                tokio::time::sleep(RETRY_AFTER).await;
            } else if gaps.changed().await.is_err() {
                return;
            }
        }
    }

    /// Returns whether the gap was filled, divided or given up.
    async fn fill(&self, gap: Gap) -> bool {
        let others: Vec<_> =
            self.topology.borrow().members.keys().copied().filter(|node| *node != self.me).collect();
        let mut is_lost = true;
        for node in others {
            match self.fill_from(node, gap).await {
                Ok(Answer::Filled) => {
                    info!(group = gap.group, manager = %node, "Filled a gap of the record of changes");
                    return true;
                }
                Ok(Answer::Missing(missing)) => {
                    if missing != [gap] {
                        return self.replace(gap, divide(gap, &missing)).await;
                    }
                }
                // It keeps no record, or runs an older release.
                Err(status) if status.code() == Code::Unimplemented => {}
                Err(status) => {
                    debug!(manager = %node, reason = rpc::reason(&status), "Cannot fill a gap of the record yet");
                    is_lost = false;
                }
            }
        }
        if is_lost {
            info!(
                group = gap.group,
                "No manager has a part of the record of changes, which was not recorded then"
            );
            return self.replace(gap, Vec::new()).await;
        }
        false
    }

    async fn fill_from(&self, node: NodeId, mut gap: Gap) -> Result<Answer, Status> {
        let silent = |_| Status::deadline_exceeded("no answer");
        let channel = self.members.channel(node).ok_or_else(|| Status::unavailable("no member any more"))?;
        // A manager of 0.5.0 sends 1,000 changes in a piece, however large they are.
        let mut client = RecordClient::new(channel).max_decoding_message_size(MAX_MESSAGE_BYTES);
        let mut pieces = timeout(RESPONSE_TIMEOUT, client.fill(codec::encode_gap(gap)))
            .await
            .map_err(silent)??
            .into_inner();
        let mut batch: Vec<SourceChange> = Vec::new();
        while let Some(piece) = timeout(RESPONSE_TIMEOUT, pieces.message()).await.map_err(silent)?? {
            if !piece.missing.is_empty() {
                return Ok(Answer::Missing(piece.missing.into_iter().map(codec::gap).collect()));
            }
            let changes = codec::filled_changes(piece, gap);
            let next = changes.first().map(|change| day_of(change.at));
            let is_new_day = batch.last().is_some_and(|last| next.is_some_and(|next| next > day_of(last.at)));
            if batch.len() >= BATCH || is_new_day {
                self.store(std::mem::take(&mut batch)).await?;
            }
            if let Some(day) = next.filter(|_| is_new_day) {
                let rest = Gap { day, ..gap };
                if !self.replace(gap, vec![rest]).await {
                    return Err(Status::aborted("the gap has changed"));
                }
                gap = rest;
            }
            batch.extend(changes);
        }
        self.store(batch).await?;
        match self.replace(gap, Vec::new()).await {
            true => Ok(Answer::Filled),
            false => Err(Status::aborted("the gap has changed")),
        }
    }

    async fn store(&self, changes: Vec<SourceChange>) -> Result<(), Status> {
        let recorder = self.recorder.clone();
        let stored = runtime::spawn_blocking(move || recorder.store().fill(changes)).await;
        let stored = stored.map_err(|error| Status::internal(error.to_string()))?;
        stored.map_err(|error| {
            warn!(%error, "Cannot store changes of another manager");
            Status::internal(error.to_string())
        })
    }

    /// Returns whether that was stored.
    async fn replace(&self, gap: Gap, rest: Vec<Gap>) -> bool {
        let recorder = self.recorder.clone();
        let replaced = runtime::spawn_blocking(move || recorder.replace_gap(gap, &rest)).await;
        matches!(replaced, Ok(Ok(())))
    }
}

/// Returns the gap as the parts that are missing elsewhere, and those between them.
fn divide(gap: Gap, missing: &[Gap]) -> Vec<Gap> {
    let mut missing: Vec<_> =
        missing.iter().filter(|part| gap.after <= part.after && part.upto <= gap.upto).collect();
    missing.sort_by_key(|part| part.after);
    let mut parts = Vec::new();
    let mut after = gap.after;
    for part in missing.into_iter().filter(|part| part.after < part.upto) {
        if after < part.after {
            parts.push(Gap { after, upto: part.after, ..gap });
        }
        parts.push(Gap { after: part.after.max(after), upto: part.upto, ..gap });
        after = after.max(part.upto);
    }
    if after < gap.upto {
        parts.push(Gap { after, ..gap });
    }
    parts.retain(|part| part.after < part.upto);
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_is_divided_at_the_parts_that_are_missing_elsewhere() {
        let part = |after, upto| Gap { group: 1, after, upto, day: 3 };
        let divided = |missing: &[Gap]| divide(part(10, 20), missing);

        assert_eq!(divided(&[part(12, 15)]), [part(10, 12), part(12, 15), part(15, 20)]);
        assert_eq!(divided(&[part(15, 20), part(10, 11)]), [part(10, 11), part(11, 15), part(15, 20)]);
        // No answer makes a gap longer.
        assert_eq!(divided(&[part(0, 30)]), [part(10, 20)]);
    }
}
