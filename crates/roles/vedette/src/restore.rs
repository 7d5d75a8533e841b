//! `vedette restore`: creates a new cluster from a backup or a survivor's data folder, by writing the data folder of its first manager.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context, bail};
use cluster::{BackupPart, Founded, Founder, GroupStart};
use ctl::backup_progress::{Progress, Seen, size};
use ctl::span;
use subscription_manager::GroupConverter;

use crate::config::home;

#[derive(clap::Args)]
#[command(after_help = "\
Examples:
  vedette restore vedette.backup --data /var/lib/vedette --name manager-1
  zstd -dc vedette.backup.zst | vedette restore - --data /var/lib/vedette
  vedette restore vedette.backup --data ./data/manager-1       for `vedette up --data ./data`
  vedette restore /var/lib/vedette --data /var/lib/vedette     this manager's disk is the only one left
  vedette restore /mnt/old-disk --data /var/lib/vedette        the same from another folder, which is only read

First stop all remaining processes of the lost cluster. Then start the manager of this folder with its usual configuration and the
`secret` of the lost cluster, with which phones can continue their dialogs (`vedette up` stores it in DIR/up.toml). Start the other
managers with empty data folders; they join. Restart the dispatchers.")]
pub struct Args {
    /// The file written by `vedette ctl backup`, or the data folder of a stopped manager; - reads standard input
    #[arg(value_name = "FILE|FOLDER", value_parser = home::flag())]
    file: PathBuf,
    /// The data folder of the new cluster's first manager (`manager.data`), empty or missing
    #[arg(long, value_name = "DIR", value_parser = home::flag())]
    data: PathBuf,
    /// The name of that manager (`manager.name`) [default: that of FOLDER's manager, or of the first manager in the lost cluster]
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Accept a DIR with files, and move them to its folder quarantine-N at the end [default if DIR is FOLDER]
    #[arg(long)]
    replace: bool,
}

pub fn run(args: &Args) -> anyhow::Result<()> {
    if args.data.join("up.toml").exists() {
        let own = args.data.join(args.name.as_deref().unwrap_or("manager-1"));
        bail!("{} is the folder of `vedette up`: write --data {}", args.data.display(), own.display());
    }
    let source = args.file.display().to_string();
    let (mut seen, mut progress) = (Seen::default(), Progress::default());
    let founder = Founder { data: &args.data, replace: args.replace, name: args.name.as_deref(), now: now() };
    let mut converter = GroupConverter::default();
    let convert = |lost, start: &GroupStart<'_>| converter.convert(lost, start);
    let watch = |part: &BackupPart| {
        seen.note(part);
        progress.show(&seen);
    };
    let founded = if args.file.is_dir() {
        cluster::restore_folder(&args.file, founder, convert, watch)
    } else {
        let backup = open(&args.file).with_context(|| format!("cannot read {source}"))?;
        cluster::restore(backup, founder, convert, watch)
    };
    drop(progress);
    let mut founded = founded.with_context(|| format!("cannot restore {source}"))?;
    let lacks = &mut founded.backup.lacks;
    lacks.extend(converter.lack().map(str::to_owned));
    lacks.dedup();
    print!("{}", report(&founded, &seen, &args.data, founder.now));
    Ok(())
}

fn open(file: &Path) -> io::Result<Box<dyn Read>> {
    Ok(match file == Path::new("-") {
        true => Box::new(io::stdin()),
        false => Box::new(File::open(file)?),
    })
}

fn report(founded: &Founded, seen: &Seen, data: &Path, now: u64) -> String {
    let Founded { cluster, name, backup, has_history, set_aside } = founded;
    let age = span(now.saturating_sub(backup.taken_at) / 1000);
    let others =
        backup.topology.members.values().map(|member| member.name.as_str()).filter(|other| other != name);
    let mut others: Vec<_> = others.collect();
    others.sort_unstable();
    // A founder with a new name may have other neighbours than the lost cluster had.
    let are_known = !others.is_empty() && backup.topology.id_of(name).is_some();
    let others = if are_known { others.join(", ") } else { "other managers".to_owned() };
    let mut notes: String = backup.lacks.iter().map(|lack| format!("Warning: {lack}.\n")).collect();
    if !has_history {
        notes += "It has no record of changes. The new record begins with the latest changes of each user.\n";
    }
    if let Some(folder) = set_aside {
        notes += &format!(
            "The earlier files are in {}; remove that folder when the new cluster serves.\n",
            folder.display()
        );
    }
    format!(
        "Restored {} of cluster {}, as it was {age} ago, for the new cluster {cluster}.\n{notes}\n  \
         1. Start {name} with `manager.data` = {} and the `secret` of the lost cluster.\n  \
         2. Start {others}; they join. Empty data folders always work; docs/recovery.md says when the old ones do.\n  \
         3. Restart the dispatchers.\n",
        size(seen.bytes + seen.record_bytes),
        backup.topology.cluster,
        data.display(),
    )
}

pub fn now() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
