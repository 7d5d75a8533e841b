//! `vedette backup check`: reads a whole backup as a restore does, writes nothing, and reports its date and contents.

use std::path::{Path, PathBuf};

use anyhow::Context;
use cluster::{BackupBegin, BackupPart};
use ctl::backup_progress::{Progress, Seen, size};
use ctl::printable;
use subscription_manager::BackupInventory;

use crate::config::home;
use crate::restore::{self, Identities};

#[derive(clap::Args)]
#[command(arg_required_else_help = false, after_help = EXAMPLES)]
pub struct Args {
    #[command(subcommand)]
    step: Step,
}

#[derive(clap::Subcommand)]
enum Step {
    /// Read a whole backup, and print its date and what it contains
    #[command(after_help = EXAMPLES)]
    Check {
        /// A backup, or a folder of backups for the last written one; - reads standard input
        #[arg(value_name = "FILE", value_parser = home::flag())]
        file: PathBuf,
        #[command(flatten)]
        identities: Identities,
    },
}

const EXAMPLES: &str = "\
Examples:
  vedette backup check vedette.backup
  vedette backup check /var/backups/vedette --identity backup.key
  zstd -dc vedette.backup.zst | vedette backup check -

Needs memory for the state of one group. Exits with 0 if the backup is complete and this release can read it, and with 2 if not.";

/// Returns the report.
pub fn run(args: &Args) -> anyhow::Result<String> {
    let Step::Check { file, identities } = &args.step;
    let file = if file.is_dir() { latest_in(file)? } else { file.clone() };
    let name = restore::name_of(&file);
    let mut inventory = BackupInventory::default();
    let mut seen = Seen::default();
    let mut progress = Progress::default();
    let watch = |part: &BackupPart| {
        seen.note(part);
        progress.show(&seen);
    };
    let backup = cluster::read_backup(identities.open(&file)?, |group| inventory.read(group), watch);
    let backup = backup.with_context(|| format!("{name} cannot be restored"))?;
    Ok(format!("Checked {name}: it is complete.\n{}", contents(&backup, &inventory, &seen)))
}

fn latest_in(folder: &Path) -> anyhow::Result<PathBuf> {
    let latest = ctl::latest_backup(folder).with_context(|| format!("cannot read {}", folder.display()))?;
    let latest = latest.with_context(|| {
        format!("{} has no file vedette-TIME.backup: name the file of the backup", folder.display())
    })?;
    eprintln!(
        "vedette: checking only the file that was written last; in a copied folder that may be an older backup"
    );
    Ok(latest)
}

fn contents(backup: &BackupBegin, inventory: &BackupInventory, seen: &Seen) -> String {
    let topology = &backup.topology;
    let age = match runtime::unix_millis().checked_sub(backup.taken_at) {
        Some(age) => format!("{} ago", ctl::span(age / 1000)),
        None => "ahead of this machine's clock".to_owned(),
    };
    let mut rows = vec![
        ("taken", format!("{}, {age}", ctl::taken_at(backup))),
        ("cluster", format!("{}, level {}, release {}", topology.cluster, topology.level, backup.release)),
        ("groups", seen.groups.to_string()),
        ("state", size(seen.bytes)),
        ("history", size(seen.record_bytes)),
    ];
    rows.extend(inventory.counts(backup.taken_at).into_iter().map(|(kind, count)| (kind, count.to_string())));
    rows.extend(backup.lacks.iter().map(|lack| ("warning", lack.clone())));
    rows.extend(topology.hold().map(|hold| ("warning", hold.reason().to_owned())));
    rows.iter().map(|(name, value)| format!("  {name:<18}{}\n", printable(value))).collect()
}
