//! The steps of a standby's process when its site is promoted: it stops, the founder restores its own data folder, and it starts again.

use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use std::{fs, io};

use anyhow::Context;
use cluster::{Founder, GroupStart, RestorePurpose};
use subscription_manager::GroupConverter;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::telemetry;

/// The time for the answer to the operator to leave.
const ANSWER: Duration = Duration::from_millis(100);
/// This file is in the data folder while the founder restores that folder.
const UNFINISHED: &str = "promotion.unfinished";

/// Stops a promoted manager. Closes the HTTP port only after another stop: a liveness probe would end a long restore.
pub async fn order_stops(promoted: CancellationToken, stop: CancellationToken, http: CancellationToken) {
    if stop.run_until_cancelled(promoted.cancelled()).await.is_none() {
        return http.cancel();
    }
    info!("This standby is promoted: it stops, and founds a new cluster from its data");
    tokio::time::sleep(ANSWER).await;
    stop.cancel();
}

/// Founds the cluster if the previous process ended while it replaced the files for that. Before or after that step the folder is whole.
pub async fn resume(data: &Path) -> anyhow::Result<()> {
    let mark = data.join(UNFINISHED);
    if !mark.exists() {
        return Ok(());
    }
    if cluster::has_interrupted_restore(data) {
        info!("The promotion of this manager was interrupted, and continues");
        found_cluster(data.to_owned()).await?;
    }
    fs::remove_file(&mark).with_context(|| format!("cannot remove {}", mark.display()))
}

/// Does what `vedette restore DATA --data DATA` does.
pub async fn found_cluster(data: PathBuf) -> anyhow::Result<()> {
    let found = move || {
        // The next start removes the mark. A full disk must not prevent the restore, which releases the reserve.
        if let Err(error) = fs::write(data.join(UNFINISHED), "") {
            warn!(%error, "Cannot mark the promotion, so it would not continue after a failure");
        }
        let founder = Founder {
            data: &data,
            replace: true,
            name: None,
            now: runtime::unix_millis(),
            purpose: RestorePurpose::Recovery,
        };
        let mut converter = GroupConverter::for_promotion();
        let convert = |lost, start: &GroupStart<'_>| converter.convert(lost, start);
        let founded = cluster::restore_folder(&data, founder, convert, |_| {})?;
        if let Some(lack) = converter.lack() {
            warn!(lack, "The new cluster lacks a part of the record");
        }
        let earlier_files = founded.set_aside.unwrap_or_default();
        info!(cluster = %founded.cluster, earlier_files = %earlier_files.display(), "Founded a new cluster");
        anyhow::Ok(())
    };
    runtime::spawn_blocking(found).await?.context("the promotion failed")
}

/// Starts this program again in the same process. A service manager would wait first, and there may be none. Returns only after a failure.
/// `program` is the path from the start, since an upgrade may have replaced the file.
pub async fn restart(program: io::Result<PathBuf>) -> anyhow::Error {
    info!("The manager starts again, as a member of the new cluster");
    telemetry::finish().await;
    let error = match program {
        Ok(program) => Command::new(program).args(std::env::args_os().skip(1)).exec(),
        Err(error) => error,
    };
    anyhow::Error::from(error).context("cannot start again by itself: start this manager")
}
