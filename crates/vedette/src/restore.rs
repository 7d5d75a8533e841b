//! `vedette restore`: creates a new cluster from a backup or a survivor's data folder, by writing the data folder of its first manager.

use std::fs::File;
use std::io::{self, IsTerminal, Read};
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, bail};
use cluster::{BackupBegin, BackupPart, Founded, Founder, GroupStart, RestorePurpose};
use ctl::backup_encryption::decrypt;
use ctl::backup_progress::{Progress, Seen, size};
use ctl::{printable, span};
use subscription_manager::{BackupInventory, GroupConverter};

use crate::config::home;
use crate::demo;

/// The number of valid tokens that the report names.
const MAX_NAMES: usize = 20;

#[derive(clap::Args)]
#[command(after_help = "\
Examples:
  vedette restore vedette.backup --data /var/lib/vedette --name manager-1
  zstd -dc vedette.backup.zst | vedette restore - --data /var/lib/vedette
  vedette restore vedette.backup --data ./data/manager-1       for `vedette up --data ./data`
  vedette restore /var/lib/vedette --data /var/lib/vedette     this manager's disk is the only one left
  vedette restore /mnt/old-disk --data /var/lib/vedette        the same from another folder, which is only read
  vedette restore vedette.backup.age --identity backup.key --drill --data ./drill/manager-1 --name manager-1

Except for a drill, first stop all remaining processes of the lost cluster. Then start the manager of this folder with its
usual configuration and the `secret` of the lost cluster, with which phones can continue their dialogs (`vedette up` stores it in
DIR/up.toml). Start the other managers with empty data folders; they join. Restart the dispatchers.")]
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
    /// Make a copy to rehearse a restore. The copy contacts no other system, and production ignores it
    #[arg(long)]
    drill: bool,
    #[command(flatten)]
    identities: Identities,
}

#[derive(clap::Args)]
pub struct Identities {
    /// The private key of an encrypted backup, as `age-keygen` wrote it; may be repeated
    #[arg(long, value_name = "FILE", value_parser = home::flag())]
    identity: Vec<PathBuf>,
}

pub fn run(args: &Args) -> anyhow::Result<()> {
    if args.data.join("up.toml").exists() {
        let own = args.data.join(args.name.as_deref().unwrap_or("manager-1"));
        bail!("{} is the folder of `vedette up`: write --data {}", args.data.display(), own.display());
    }
    let source = name_of(&args.file);
    let mut seen = Seen::default();
    let mut progress = Progress::default();
    let purpose = if args.drill { RestorePurpose::Drill } else { RestorePurpose::Recovery };
    let now = runtime::unix_millis();
    let founder =
        Founder { data: &args.data, replace: args.replace, name: args.name.as_deref(), now, purpose };
    let mut converter = GroupConverter::default();
    let convert = |lost, start: &GroupStart<'_>| converter.convert(lost, start);
    let watch = |part: &BackupPart| {
        seen.note(part);
        progress.show(&seen);
    };
    let founded = if args.file.is_dir() {
        cluster::restore_folder(&args.file, founder, convert, watch)
    } else {
        cluster::restore(args.identities.open(&args.file)?, founder, convert, watch)
    };
    drop(progress);
    let mut founded = founded.with_context(|| format!("cannot restore {source}"))?;
    demo::mark_restored(&args.data, founded.backup.topology.level)?;
    let lacks = &mut founded.backup.lacks;
    lacks.extend(converter.lack().map(str::to_owned));
    lacks.dedup();
    let later =
        if args.drill || args.file == args.data { None } else { later_state(&founded, &converter.inventory) };
    let undone = undone(&founded, &converter.inventory, later.as_ref(), founder.now);
    print!("{}", report(&founded, &seen, &undone, &args.data, founder.now));
    Ok(())
}

impl Identities {
    /// Returns the plain bytes of a backup in a file or on standard input.
    pub fn open(&self, file: &Path) -> anyhow::Result<Box<dyn Read>> {
        let opened = if file != Path::new("-") {
            File::open(file).map_err(|error| error.to_string()).and_then(|file| decrypt(file, &self.identity))
        } else if io::stdin().is_terminal() {
            Err("standard input is a terminal: write a file name, or redirect the input".to_owned())
        } else {
            decrypt(io::stdin(), &self.identity)
        };
        opened.map_err(|reason| anyhow!("cannot read {}: {reason}", name_of(file)))
    }
}

pub fn name_of(file: &Path) -> String {
    if file == Path::new("-") { "the backup".to_owned() } else { file.display().to_string() }
}

/// Describes the changes that the restore undoes.
fn undone(
    founded: &Founded,
    restored: &BackupInventory,
    later: Option<&BackupInventory>,
    now: u64,
) -> String {
    let mut text = format!(
        "This undoes every change after {}: revoked tokens, ended sessions and former passwords work again, and erased people and \
         deleted histories are back. Repeat those revocations and erasures. Tenants that were suspended since then are served \
         again, and resumptions and limits are undone too: check `vedette ctl tenant`. The counts of usage since then are lost.\n",
        ctl::taken_at(&founded.backup)
    );
    let tokens = restored.tokens_missing_in(&BackupInventory::default(), now);
    if !tokens.is_empty() {
        let first = printable(&tokens[..tokens.len().min(MAX_NAMES)].join(", "));
        let more = if tokens.len() > MAX_NAMES { ", ...; `vedette ctl token` lists all" } else { "" };
        text += &format!("  Valid tokens ({}): {first}{more}\n", tokens.len());
    }
    // These lists are not cut, because no other command prints them.
    if let Some(later) = later {
        for name in restored.tokens_missing_in(later, now) {
            text += &format!("  Revoked, and valid again: the token {}\n", printable(&name));
        }
        for address in restored.people_missing_in(later) {
            text += &format!("  Erased, and back again: {}\n", printable(&address));
        }
        let suspended = restored.suspended_tenants();
        let suspended_later = later.suspended_tenants();
        for name in suspended_later.difference(&suspended) {
            text += &format!("  Suspension undone: the tenant {}\n", printable(name));
        }
        for name in suspended.difference(&suspended_later) {
            text += &format!("  Suspended again: the tenant {}\n", printable(name));
        }
    }
    text
}

/// Returns the contents of the replaced files, if they can be read and have a later state of the same cluster.
fn later_state(founded: &Founded, restored: &BackupInventory) -> Option<BackupInventory> {
    let mut inventory = BackupInventory::default();
    let replaced = cluster::read_survivor(founded.set_aside.as_ref()?, |group| inventory.read(group)).ok()?;
    let is_related = replaced.topology.cluster.is_related_to(founded.cluster);
    (is_related && inventory.is_later_than(restored)).then_some(inventory)
}

fn report(founded: &Founded, seen: &Seen, undone: &str, data: &Path, now: u64) -> String {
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
    let with_up = start_with_up(name, data);
    let data = data.display();
    let steps = if cluster.is_drill() {
        format!(
            "It is a drill: production ignores it, and it contacts no connector, PBX, peer or calendar. It has none of the subscriptions and \
             registrations of production's phones.\n\n  \
             1. Start {name} with `manager.data` = {data} and addresses of its own. {with_up}\n  \
             2. Give its dispatcher, API server and `ctl` only that manager: with production's addresses they work on production.\n"
        )
    } else {
        format!(
            "{undone}{}\n  \
             1. Start {name} with `manager.data` = {data} and the `secret` of the lost cluster (for `vedette up --data DIR`: its DIR/up.toml).\n  \
             2. Start {others}; they join. Empty data folders always work; docs/recovery.md says when the old ones do.\n  \
             3. Restart the dispatchers.\n",
            effects_outside(backup)
        )
    };
    format!(
        "Restored {} of cluster {}, as it was {age} ago, for the new cluster {cluster}.\n{notes}{steps}",
        size(seen.bytes + seen.record_bytes),
        backup.topology.cluster,
    )
}

/// `vedette up` on any other folder would found an ordinary cluster, which has effects outside.
fn start_with_up(name: &str, data: &Path) -> String {
    if name != "manager-1" || !data.ends_with(name) {
        return "For `vedette up --data DIR`, restore with `--data DIR/manager-1 --name manager-1`."
            .to_owned();
    }
    let parent = data.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    format!("Or run `vedette up --managers 1 --data {}`.", parent.display())
}

fn effects_outside(backup: &BackupBegin) -> String {
    const REAL: &str = "The new cluster replaces the old one, and contacts the real connectors, PBXs and peers; for a rehearsal use --drill.";
    const HELD: &str = "it has no effect outside until `vedette ctl hold release`.";
    if backup.topology.is_held {
        format!("The new cluster is held as the old one was: {HELD}\n")
    } else if backup.secrets.is_empty() {
        format!("{REAL}\n")
    } else {
        format!("{REAL}\nUnder another `secret` {HELD}\n")
    }
}
