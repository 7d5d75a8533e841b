//! The health of backups. Any manager may take one, so the managers exchange what they know, and each keeps it in a file.
//!
//! It is not in the log, so it also works without a majority.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use cluster::{Clocks, Members};
use futures_util::future::join_all;
use placement::{NodeId, Topology};
use prost::Message;
use proto::v1::{Health, Work};
use rpc::v1::backup_health_client::BackupHealthClient;
use tokio::sync::watch;
use tokio::time::timeout;
use tracing::warn;

/// Interval of the exchanges while nothing changes, for managers that were not reachable.
const INTERVAL: Duration = Duration::from_secs(30);
const ANSWER_WAIT: Duration = Duration::from_secs(2);
/// A date that is further ahead, in milliseconds, comes from wrong clocks.
const MAX_AHEAD: u64 = 60_000;

/// Clones share their state.
#[derive(Clone)]
pub struct BackupHealth {
    health: watch::Sender<Health>,
    path: PathBuf,
    clocks: Clocks,
}

impl BackupHealth {
    /// Reads the file in the data folder. Without a readable file the health comes from the other managers.
    pub fn open(data: &Path, clocks: Clocks) -> BackupHealth {
        let path = data.join(cluster::BACKUP_HEALTH);
        let stored = fs::read(&path).ok().and_then(|bytes| Health::decode(&bytes[..]).ok());
        BackupHealth { health: watch::Sender::new(stored.unwrap_or_default()), path, clocks }
    }

    /// Records an attempt: what the backup may lack, or why it failed.
    pub fn record(&self, outcome: Result<Vec<String>, String>) {
        self.merge(Health::default());
        let now = self.clocks.wall_time();
        self.health.send_modify(|health| match outcome {
            Ok(lacks) => health.succeeded(now, lacks),
            Err(reason) => health.failed(now, reason),
        });
    }

    /// Returns `None` before the first attempt.
    pub fn work(&self) -> Option<Work> {
        let health = self.without_future(self.health.borrow().clone());
        (health != Health::default()).then(|| as_work(health))
    }

    /// Saves each change and exchanges it with the other members. Runs until it is aborted.
    pub async fn share(self, members: Members, topology: watch::Receiver<Arc<Topology>>, me: NodeId) {
        let mut changes = self.health.subscribe();
        let mut saved = changes.borrow().clone();
        loop {
            let health = changes.borrow_and_update().clone();
            let others: Vec<_> =
                topology.borrow().members.keys().copied().filter(|node| *node != me).collect();
            let exchanges =
                others.into_iter().filter_map(|node| members.channel(node)).map(async |channel| {
                    let mut client = BackupHealthClient::new(channel);
                    if let Ok(Ok(theirs)) = timeout(ANSWER_WAIT, client.exchange(health.clone())).await {
                        self.merge(theirs.into_inner());
                    }
                });
            let (_, is_saved) =
                tokio::join!(join_all(exchanges), async { health == saved || self.save(&health).await });
            if is_saved {
                saved = health;
            }
            let _ = timeout(INTERVAL, changes.changed()).await;
        }
    }

    pub fn known(&self) -> Health {
        self.health.borrow().clone()
    }

    pub fn merge(&self, other: Health) {
        self.health.send_if_modified(|health| {
            let merged = Work::merged([health.clone(), other].map(|part| as_work(self.without_future(part))))
                .pop()
                .and_then(|work| work.health);
            merged.is_some_and(|merged| std::mem::replace(health, merged) != *health)
        });
    }

    /// Drops the attempts that wrong clocks have dated ahead, which would hide all later attempts.
    fn without_future(&self, mut health: Health) -> Health {
        let limit = self.clocks.majority_time().map_or(u64::MAX, |now| now.saturating_add(MAX_AHEAD));
        for time in [&mut health.last_success, &mut health.last_failure] {
            if *time > limit {
                *time = 0;
            }
        }
        health
    }

    /// Returns whether the file was written.
    async fn save(&self, health: &Health) -> bool {
        let path = self.path.clone();
        let bytes = health.encode_to_vec();
        let saved = runtime::spawn_blocking(move || {
            let unfinished = path.with_extension("unfinished");
            let mut file = fs::File::create(&unfinished)?;
            file.write_all(&bytes)?;
            file.sync_all()?;
            fs::rename(unfinished, path)
        });
        let saved = saved.await.map_err(io::Error::other).flatten();
        saved.inspect_err(|error| warn!(%error, "Cannot save the time of the last backup")).is_ok()
    }
}

fn as_work(health: Health) -> Work {
    Work { kind: super::WorkKind::Backup.name().to_owned(), health: Some(health), ..Work::default() }
}
