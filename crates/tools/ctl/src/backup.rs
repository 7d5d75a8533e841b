//! `vedette ctl backup`: writes a backup of the cluster to a file, to a folder of backups, or to standard output.
//!
//! Every part is checked when it arrives. The file has a temporary name until it is complete. In a folder the name contains
//! the time, and old backups can be removed, so a scheduled backup needs no script.

mod check;

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, IsTerminal, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use cluster::{BackupBegin, BackupDecoder};
use http_api::routes;
use jiff::Timestamp;
use jiff::civil::DateTime;
use serde::Serialize;
use tempfile::{NamedTempFile, TempPath};

use self::check::RunningCheck;
use super::client::Client;
use super::failure::Failure;
use super::output::Output;
use crate::backup_encryption::Recipients;
use crate::backup_progress::{Progress, Seen, size};
use crate::path_flag;
use crate::table::printable;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  vedette ctl backup vedette.backup
  vedette ctl backup - | zstd > vedette.backup.zst
  vedette ctl backup /var/backups/vedette --keep 14        run daily by a timer, keeps the latest 14
  vedette ctl backup vedette.backup.age --recipient age1... --check

`vedette restore` creates a new cluster from a backup.
A backup contains the whole state and the history of statuses, but no accounts file, no `secret` and no other settings: back these
up too (with `vedette up --data DIR` the file DIR/up.toml). The file has a temporary name until it is complete. The command needs
the operator's token. Without a majority of the managers it writes what one of them has, with a warning, and removes no backup.")]
pub struct Args {
    /// The file to write, a folder for files named by their time, or - for standard output
    #[arg(value_name = "FILE", value_parser = path_flag())]
    file: PathBuf,
    /// Keep the N latest backups in the folder, and remove older ones
    #[arg(long, value_name = "N", value_parser = number_to_keep)]
    keep: Option<u32>,
    /// Encrypt for this public key of `age-keygen`; may be repeated
    #[arg(long, value_name = "KEY")]
    recipient: Vec<String>,
    /// Encrypt for the public keys in this file, one in each line; may be repeated
    #[arg(long, value_name = "FILE", value_parser = path_flag())]
    recipients_file: Vec<PathBuf>,
    /// Run `vedette backup check` on the backup as it arrives; needs memory for one group, and no private key
    #[arg(long)]
    check: bool,
}

/// The result.
#[derive(Debug, Serialize)]
struct Written {
    file: String,
    /// Before encryption.
    bytes: u64,
    is_encrypted: bool,
    cluster: String,
    level: u32,
    groups: usize,
    taken_at: String,
    /// The size of the record of changes in it.
    record_bytes: u64,
    /// What it may lack.
    warnings: Vec<String>,
    /// Older backups that were removed.
    removed: Vec<String>,
    /// The report of `--check`.
    #[serde(skip_serializing_if = "Option::is_none")]
    check: Option<String>,
}

/// The name of a backup in a folder, such as `vedette-20260301T031700Z.backup`.
const NAME: &str = "vedette-%Y%m%dT%H%M%SZ.backup";
/// Follows that name if the backup is encrypted.
const ENCRYPTED: &str = ".age";

pub async fn run(client: &Client, args: &Args, out: &mut Output<'_>) -> Result<(), Failure> {
    let written = tokio::select! {
        written = write(client, args, out.writer) => written?,
        _ = tokio::signal::ctrl_c() => return Err(Failure::Incomplete("it was interrupted".into())),
    };
    let text = if out.as_json { serde_json::to_string_pretty(&written)? } else { written.to_string() };
    if is_output(&args.file) {
        // Standard output has the backup.
        eprintln!("{text}");
    } else {
        writeln!(out.writer, "{text}")?;
    }
    Ok(())
}

async fn write(client: &Client, args: &Args, out: &mut dyn Write) -> Result<Written, Failure> {
    let Args { file, keep, .. } = args;
    // A link stays, and its target is replaced.
    let target = fs::read_link(file).ok().filter(|_| file.is_file() || !file.exists());
    let file = &target.map_or_else(|| file.clone(), |target| file.with_file_name(target));
    let folder = file.is_dir().then_some(file);
    if folder.is_none() && file.as_os_str().as_encoded_bytes().ends_with(b"/") {
        let usage = format!("the folder {} does not exist: create it, or write a file name", file.display());
        return Err(Failure::Usage(usage));
    }
    if keep.is_some() && folder.is_none() {
        let usage = format!(
            "--keep removes old backups from a folder, but {} is not a folder: write the path of one",
            file.display()
        );
        return Err(Failure::Usage(usage));
    }
    if is_output(file) {
        if io::stdout().is_terminal() {
            let usage = "a backup is binary and cannot be written to a terminal: write a file name, or redirect the output";
            return Err(Failure::Usage(usage.into()));
        }
        let (written, _) = copy(client, args, out, Path::new("the output")).await?;
        return Ok(written);
    }
    // A pipe or a device.
    if fs::metadata(file).is_ok_and(|found| !found.is_file() && !found.is_dir()) {
        let usage = format!("{} is no regular file: write `-`, and redirect the output", file.display());
        return Err(Failure::Usage(usage));
    }
    if has_private_key(file) {
        let usage = format!(
            "{} has a private key, which the backup would replace: write another file name",
            file.display()
        );
        return Err(Failure::Usage(usage));
    }
    let mut unfinished = unfinished(&folder.map_or(file.clone(), |folder| folder.join("vedette.backup")))?;
    let (written, begin) = copy(client, args, unfinished.as_file_mut(), file).await?;
    let suffix = if written.is_encrypted { ENCRYPTED } else { "" };
    let name = folder.map_or_else(|| file.clone(), |folder| folder.join(name(&begin) + suffix));
    finish(unfinished, &name).map_err(cannot_write(&name))?;
    // The older backups may have changes that a manager without a majority lacks. The timer of a drill may write to production's folder.
    let keep = keep.filter(|_| !begin.without_majority && begin.topology.hold().is_none());
    let removed = match folder.zip(keep) {
        Some((folder, keep)) => remove_old(folder, &name, keep as usize).map_err(cannot_write(folder))?,
        None => Vec::new(),
    };
    Ok(Written { file: name.display().to_string(), removed, ..written })
}

/// Downloads the backup to `out`, whose name in errors is `file`.
async fn copy(
    client: &Client,
    args: &Args,
    out: &mut dyn Write,
    file: &Path,
) -> Result<(Written, BackupBegin), Failure> {
    let recipients = Recipients::read(&args.recipient, &args.recipients_file).map_err(Failure::Usage)?;
    client.require_token().await?;
    let mut response = client.open(routes::BACKUP).await?;
    let mut check = args.check.then(RunningCheck::start).transpose()?;
    let mut out = recipients.writer(out).map_err(cannot_write(file))?;
    let mut decoder = BackupDecoder::default();
    let mut seen = Seen::default();
    let mut progress = Progress::default();
    let mut bytes = 0;
    let bad = |bad: cluster::BadBackup| Failure::Incomplete(bad.to_string());
    let broken =
        |error| Failure::Incomplete(format!("the manager or the API stopped sending ({error}); try again"));
    while let Some(piece) = response.chunk().await.map_err(broken)? {
        out.write_all(&piece).map_err(cannot_write(file))?;
        if let Some(check) = &mut check {
            check.push(&piece);
        }
        bytes += piece.len() as u64;
        decoder.push(&piece);
        while let Some(part) = decoder.next_part().map_err(bad)? {
            seen.note(&part);
        }
        progress.show(&seen);
    }
    decoder.finish().map_err(bad)?;
    let check = check.map(RunningCheck::finish).transpose()?;
    out.finish().map_err(cannot_write(file))?;
    let begin = seen.begin.ok_or_else(|| Failure::Incomplete("it has no header".into()))?;
    let mut warnings = begin.lacks.clone();
    warnings.extend(begin.topology.hold().map(|hold| hold.to_string()));
    if recipients.is_empty() && args.file.to_string_lossy().ends_with(ENCRYPTED) {
        warnings.push(format!("it is NOT encrypted, although its name ends in {ENCRYPTED}: add --recipient"));
    }
    let written = Written {
        file: args.file.display().to_string(),
        bytes,
        is_encrypted: !recipients.is_empty(),
        cluster: begin.topology.cluster.to_string(),
        level: begin.topology.level,
        groups: seen.groups,
        taken_at: taken_at(&begin).to_string(),
        record_bytes: seen.record_bytes,
        warnings,
        removed: Vec::new(),
        check,
    };
    Ok((written, begin))
}

/// Returns the backup that was last written to a folder. The names may come from a wrong clock, so they decide only between equal times.
pub fn latest_backup(folder: &Path) -> io::Result<Option<PathBuf>> {
    let mut latest = None;
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if is_backup_name(&entry.file_name().to_string_lossy()) {
            latest = latest.max(Some((entry.metadata()?.modified()?, entry.path())));
        }
    }
    Ok(latest.map(|(_, path)| path))
}

fn has_private_key(file: &Path) -> bool {
    const MAX_KEY_BYTES: u64 = 4_096;
    let is_small = fs::metadata(file).is_ok_and(|found| found.len() <= MAX_KEY_BYTES);
    is_small && fs::read_to_string(file).is_ok_and(|text| text.contains("AGE-SECRET-KEY-"))
}

fn number_to_keep(text: &str) -> Result<u32, &'static str> {
    text.parse::<u32>()
        .ok()
        .filter(|number| *number > 0)
        .ok_or("write 1 or more; without --keep all backups stay")
}

fn is_backup_name(name: &str) -> bool {
    DateTime::strptime(NAME, name.trim_suffix(ENCRYPTED)).is_ok()
}

fn is_output(file: &Path) -> bool {
    file == Path::new("-")
}

fn name(begin: &BackupBegin) -> String {
    // In production's folder the backup of a drill must neither count for `--keep` nor pass for the latest backup.
    let prefix = if begin.topology.cluster.is_drill() { "drill-" } else { "" };
    format!("{prefix}{}", taken_at(begin).strftime(NAME))
}

/// Returns the time of a backup, in whole seconds.
pub fn taken_at(begin: &BackupBegin) -> Timestamp {
    i64::try_from(begin.taken_at / 1000)
        .ok()
        .and_then(|at| Timestamp::from_second(at).ok())
        .unwrap_or_default()
}

/// Removes all but `keep` backups and returns their names. `new` and other files stay. A backup with a later name stays and does not count,
/// because one of the two dates comes from a wrong clock.
fn remove_old(folder: &Path, new: &Path, keep: usize) -> io::Result<Vec<String>> {
    let mut backups = Vec::new();
    for entry in fs::read_dir(folder)? {
        let name = entry?.file_name().into_string().unwrap_or_default();
        if is_backup_name(&name) && *folder.join(&name) < *new {
            backups.push(name);
        }
    }
    // The names sort by time.
    backups.sort_unstable();
    backups.truncate(backups.len().saturating_sub(keep - 1));
    backups.iter().try_for_each(|name| fs::remove_file(folder.join(name)))?;
    Ok(backups)
}

/// Creates a temporary file beside this one, with mode 0600, because it contains who watches whom.
fn unfinished(file: &Path) -> Result<NamedTempFile, Failure> {
    let mut path = file.as_os_str().to_owned();
    path.push(".unfinished");
    let path = PathBuf::from(path);
    if File::open(&path).is_ok_and(|other| matches!(other.try_lock_shared(), Err(TryLockError::WouldBlock))) {
        return Err(Failure::Incomplete(format!(
            "another backup is being written to {}; wait for its end",
            path.display()
        )));
    }
    // A file of a killed process may have other permissions.
    let _ = fs::remove_file(&path);
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path);
    // Some network file systems have no locks.
    let named = file
        .inspect(|file| _ = file.try_lock())
        .and_then(|file| Ok(NamedTempFile::from_parts(file, TempPath::try_from_path(&path)?)));
    named.map_err(cannot_write(&path))
}

fn finish(unfinished: NamedTempFile, file: &Path) -> io::Result<()> {
    unfinished.as_file().sync_all()?;
    unfinished.persist(file)?;
    let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty());
    File::open(folder.unwrap_or(Path::new(".")))?.sync_all()
}

fn cannot_write(path: &Path) -> impl FnOnce(io::Error) -> Failure {
    let path = path.display().to_string();
    move |error| Failure::Incomplete(format!("cannot write {path}: {error}"))
}

impl std::fmt::Display for Written {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Written {
            file, bytes, cluster, level, groups, taken_at, record_bytes, warnings, removed, ..
        } = self;
        let groups = if *groups == 1 { "1 group".to_owned() } else { format!("{groups} groups") };
        write!(
            f,
            "{file}: cluster {cluster} at level {level}, {groups}, {}, taken at {taken_at}",
            size(*bytes)
        )?;
        match record_bytes {
            0 => write!(f, ", without a record of changes")?,
            bytes => write!(f, ", with {} of the record of changes", size(*bytes))?,
        }
        if self.is_encrypted {
            write!(f, ", encrypted")?;
        }
        if let Some(report) = &self.check {
            write!(f, "\n{report}")?;
        }
        warnings.iter().try_for_each(|warning| write!(f, "\nwarning: {}", printable(warning)))?;
        removed.iter().try_for_each(|name| write!(f, "\nremoved {name}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keep_removes_the_oldest_backups_but_neither_the_new_one_nor_one_that_is_dated_ahead() {
        let folder = tempfile::tempdir().unwrap();
        let taken = |day: u64| {
            let taken_at = 1_772_335_020_000 + day * 86_400_000;
            name(&BackupBegin { taken_at, ..BackupBegin::default() })
        };
        let others = ["vedette-notes.backup", "vedette.backup", "vedette-20260301T031700Z.backup.zst"];
        for name in [0, 3, 1, 2, 700].map(taken).iter().map(String::as_str).chain(others) {
            fs::write(folder.path().join(name), "").unwrap();
        }

        let new = folder.path().join(taken(3));

        let removed = remove_old(folder.path(), &new, 2).unwrap();

        assert_eq!(removed, ["vedette-20260301T031700Z.backup", "vedette-20260302T031700Z.backup"]);
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 3 + others.len());
        assert!(remove_old(folder.path(), &new, 14).unwrap().is_empty());
    }

    #[test]
    fn encrypted_backups_count_and_the_latest_is_the_last_written() {
        let folder = tempfile::tempdir().unwrap();
        let names = [
            "vedette-20290301T031700Z.backup",
            "vedette-20260301T031700Z.backup.age",
            "vedette-20260302T031700Z.backup.age",
            "notes",
        ];
        for (second, name) in (1..).zip(names) {
            let written_at = std::time::UNIX_EPOCH + std::time::Duration::from_secs(second);
            File::create(folder.path().join(name)).unwrap().set_modified(written_at).unwrap();
        }

        let latest = latest_backup(folder.path()).unwrap().unwrap();

        assert_eq!(latest, folder.path().join(names[2]));
        assert_eq!(remove_old(folder.path(), &latest, 1).unwrap(), [names[1]]);
    }

    #[test]
    fn the_backup_of_a_drill_does_not_count_in_a_folder() {
        let mut begin = BackupBegin::default();
        assert!(is_backup_name(&name(&begin)));

        begin.topology.cluster = placement::ClusterId::of_drill(7);

        assert!(!is_backup_name(&name(&begin)));
    }

    #[test]
    fn an_unfinished_backup_does_not_replace_the_previous_one() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("vedette.backup");
        fs::write(&file, "yesterday's").unwrap();

        drop(unfinished(&file).unwrap());
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
        assert_eq!(fs::read(&file).unwrap(), b"yesterday's");

        let first = unfinished(&file).unwrap();
        assert!(unfinished(&file).unwrap_err().to_string().contains("another backup"));
        finish(first, &file).unwrap();
        assert_eq!(fs::read(&file).unwrap(), b"");
    }
}
