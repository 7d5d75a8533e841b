//! The same histories on real files: copied while they are in use, killed, and damaged.

use std::ffi::OsString;
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;

use tempfile::TempDir;

use super::super::log_files::LogFiles;
use super::crash_disk::{CrashDisk, Fault};
use super::folder_for_marks;
use super::ledger::Ledger;
use super::node_run::{End, Marks, NodeRun, StartFailure, nothing_yet};
use crate::random::{SeededRandom, seeds};

/// Environment variable with the seed and folder for a child process.
const CHILD: &str = "VEDETTE_CRASH_CHILD";

#[test]
fn files_copied_while_in_use_have_what_was_acknowledged() {
    for seed in seeds(2) {
        let (files, ledgers) = lived(seed);

        let refused = begin(files.path(), ledgers).err();

        assert!(refused.is_none(), "seed {seed}: {refused:?}");
    }
}

#[test]
fn a_killed_process_has_kept_what_it_acknowledged() {
    for seed in seeds(4) {
        let files = tempfile::tempdir().unwrap();
        let enough = 20 + SeededRandom::new(!seed).below(200);

        let steps = live_in_a_process(files.path(), seed, "", |step| step == enough);

        let refused = begin(files.path(), acknowledged(seed, steps)).err();
        assert!(refused.is_none(), "seed {seed}, {steps} steps: {refused:?}");
    }
}

/// A limit of the file size stands for a full disk: no file of the process grows beyond it.
#[test]
fn a_process_with_a_full_disk_acknowledges_no_more_writes_and_has_kept_the_others() {
    for seed in seeds(test_inputs::cases(1, 4)) {
        let files = tempfile::tempdir().unwrap();
        let blocks = 60 + SeededRandom::new(!seed).below(100);

        let limit = format!("ulimit -f {blocks}; trap '' XFSZ;");
        let steps = live_in_a_process(files.path(), seed, &limit, |_| false);

        let refused = begin(files.path(), acknowledged(seed, steps)).err();
        assert!(refused.is_none(), "seed {seed}, {steps} steps: {refused:?}");
    }
}

/// The child process of the tests above; does nothing by itself. It ends when a write fails.
#[test]
fn a_process_of_its_own() {
    let Ok(asked) = std::env::var(CHILD) else {
        return;
    };
    let (seed, folder) = asked.split_once(' ').unwrap();
    let mut random = SeededRandom::new(seed.parse().unwrap());
    let mut run = begin(Path::new(folder), nothing_yet()).unwrap();
    for step in 1.. {
        if run.run_steps(1, &mut random) == End::StartRefusal {
            return;
        }
        println!("step {step}");
    }
}

#[test]
fn damaged_files_are_complete_or_refused_with_an_error() {
    let (files, ledgers) = lived(1);
    for name in parts(files.path()) {
        let mut refused = 0;
        for seed in seeds(18) {
            let damaged = copied(files.path());
            damage(&damaged.path().join(&name), &mut SeededRandom::new(seed));

            match begin(damaged.path(), ledgers.clone()) {
                Ok(_) => {}
                Err(NotBegun::Store(_) | NotBegun::Log(StartFailure::Refused(_))) => refused += 1,
                Err(NotBegun::Log(StartFailure::Broken(broken))) => panic!("{name:?}, seed {seed}: {broken}"),
            }
        }
        assert!(refused > 0, "{name:?}");
    }
}

#[test]
fn without_the_marks_damage_would_lose_acknowledged_writes() {
    let (files, ledgers) = lived(1);
    let parts = parts(files.path());
    let missed = |name: &Path, seed| {
        let damaged = copied(files.path());
        damage(&damaged.path().join(name), &mut SeededRandom::new(seed));
        let disk = LogFiles::open(&damaged.path().join("log")).ok()?;
        let begun = NodeRun::start(Arc::new(disk), damaged.path(), ledgers.clone(), Marks::Ignored);
        begun.err().filter(|failure| matches!(failure, StartFailure::Broken(_)))
    };

    assert!((0..18).find_map(|seed| parts.iter().find_map(|name| missed(name, seed))).is_some());
}

#[test]
fn missing_files_are_refused_with_an_error() {
    let (files, ledgers) = lived(2);
    let log = files.path().join("log");
    let names: Vec<OsString> = fs::read_dir(&log).unwrap().map(|file| file.unwrap().file_name()).collect();
    for name in names {
        let damaged = copied(files.path());
        let missing = damaged.path().join("log").join(&name);
        if missing.is_dir() {
            fs::remove_dir_all(&missing).unwrap()
        } else {
            fs::remove_file(&missing).unwrap()
        }

        match begin(damaged.path(), ledgers.clone()) {
            Ok(_) => assert!(name != "db" && name != "entries", "without {name:?} nothing can be there"),
            Err(NotBegun::Store(_) | NotBegun::Log(StartFailure::Refused(_))) => {}
            Err(NotBegun::Log(StartFailure::Broken(broken))) => panic!("without {name:?}: {broken}"),
        }
    }
    fs::remove_dir_all(&log).unwrap();
    assert!(matches!(begin(files.path(), ledgers), Err(NotBegun::Log(StartFailure::Refused(_)))));
}

/// Returns sled's file and the segment with the newest entries.
fn parts(folder: &Path) -> [PathBuf; 2] {
    let segments = fs::read_dir(folder.join("log/entries")).unwrap().map(|file| file.unwrap().file_name());
    let is_used = |name: &OsString| {
        fs::read(folder.join("log/entries").join(name)).unwrap().iter().any(|byte| *byte != 0)
    };
    let newest = segments.filter(is_used).max().expect("there are entries");
    ["log/db".into(), Path::new("log/entries").join(newest)]
}

/// Why a run could not start.
#[derive(Debug, thiserror::Error)]
enum NotBegun {
    #[error("{0}")]
    Store(std::io::Error),
    #[error("{0}")]
    Log(#[from] StartFailure),
}

fn begin(folder: &Path, ledgers: Vec<Ledger>) -> Result<NodeRun, NotBegun> {
    let disk = Arc::new(LogFiles::open(&folder.join("log")).map_err(NotBegun::Store)?);
    let run = NodeRun::start(disk.clone(), folder, ledgers, Marks::Used);
    if run.is_err() {
        disk.close();
    }
    Ok(run?)
}

/// Some runs, each on a copy of the files that the one before was using, and a copy of the last files.
fn lived(seed: u64) -> (TempDir, Vec<Ledger>) {
    let (mut files, mut random) = (tempfile::tempdir().unwrap(), SeededRandom::new(seed));
    let mut ledgers = nothing_yet();
    for _ in 0..4 {
        let mut run = begin(files.path(), ledgers).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        run.run_steps(120, &mut random);
        let copy = copied(files.path());
        (files, ledgers) = (copy, run.end());
    }
    (files, ledgers)
}

/// Runs a process with this seed until it ends, or is killed when `enough` accepts its steps. Returns the steps that
/// it reported.
fn live_in_a_process(folder: &Path, seed: u64, before: &str, enough: impl Fn(u64) -> bool) -> u64 {
    let mut child = Command::new("sh")
        .args([
            "-c",
            &format!(
                "{before} exec \"$0\" --nocapture --exact raft::crash_test::on_files::a_process_of_its_own"
            ),
        ])
        .arg(std::env::current_exe().unwrap())
        .env(CHILD, format!("{seed} {}", folder.display()))
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let output = BufReader::new(child.stdout.take().unwrap());
    let mut steps = 0;
    // Steps reported before the kill takes effect count as well.
    for line in output.lines() {
        if let Some(step) = line.unwrap().strip_prefix("step ") {
            steps = step.parse().unwrap();
            if enough(steps) {
                child.kill().unwrap();
            }
        }
    }
    let status = child.wait().unwrap();
    assert!(status.success() || status.code().is_none(), "it fell over: {status}");
    assert!(steps > 10, "it ended at once");
    steps
}

/// Returns what a process has acknowledged in these steps, by running the same steps in memory.
fn acknowledged(seed: u64, steps: u64) -> Vec<Ledger> {
    let (marks, mut random) = (folder_for_marks(), SeededRandom::new(seed));
    let disk = CrashDisk::new(Fault::None);
    let mut run = NodeRun::start(disk, marks.path(), nothing_yet(), Marks::Used).unwrap();
    run.run_steps(steps, &mut random);
    run.end()
}

/// Truncates, changes or zeroes a part of a file.
fn damage(path: &Path, random: &mut SeededRandom) {
    let mut bytes = fs::read(path).unwrap();
    let used = 1 + bytes.iter().rposition(|byte| *byte != 0).unwrap();
    let (at, kilobyte) = (random.position(used), used.saturating_sub(1024));
    let mut garble = |bytes: &mut [u8]| bytes.iter_mut().for_each(|byte| *byte = random.below(256) as u8);
    match at % 6 {
        0 => bytes.truncate(at),
        1 => bytes.truncate(used - 1 - at % 300),
        2 => bytes[at] ^= 0x10,
        3 => garble(&mut bytes[at..used.min(at + 64)]),
        4 => garble(&mut bytes[kilobyte..used]),
        _ => bytes[at / 4096 * 4096..].iter_mut().take(4096).for_each(|byte| *byte = 0),
    }
    fs::write(path, bytes).unwrap();
}

pub fn copied(from: &Path) -> TempDir {
    let to = tempfile::tempdir().unwrap();
    copy(from, to.path());
    to
}

fn copy(from: &Path, to: &Path) {
    for file in fs::read_dir(from).unwrap() {
        let file = file.unwrap();
        let to = to.join(file.file_name());
        if file.file_type().unwrap().is_dir() {
            fs::create_dir(&to).unwrap();
            copy(&file.path(), &to);
        } else {
            fs::copy(file.path(), to).unwrap();
        }
    }
}
