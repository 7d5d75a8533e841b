//! Opens the data folders and backups of releases with this build. The archives and their scripts are in `tests/released`.

mod defaults;
mod fixture;
mod http;
mod level_1;
mod level_2;
mod level_3;
mod level_4;
mod level_5;
mod office;

use std::path::Path;
use std::process::Command;

use test_kit::Server;

use crate::VEDETTE;

fn unpack(archive: &str, folder: &Path) {
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(archive);
    let unpacked = Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(folder).status();
    assert!(unpacked.expect("there is a tar").success());
}

/// Raises the cluster to the highest level of this build, unless it is at that level.
fn finish_upgrade(server: &Server) {
    const MAX_ATTEMPTS: usize = 10;
    // The command is refused if a manager records its start at the same time.
    let is_interrupted = |error: &String| error.contains("a member started or changed");
    let mut attempts = (0..MAX_ATTEMPTS).map(|_| server.try_ctl(&["upgrade", "finish"]));
    let result = attempts.find(|result| !result.as_ref().is_err_and(is_interrupted));
    let finished = result.expect("the members stop changing").expect("the upgrade finishes");
    assert!(finished.contains("the highest that its managers support"), "{finished}");
}

/// Checks that the cluster stands at the level of the previous release, to which it raises older data by itself.
fn assert_upgrade_unfinished(server: &Server) {
    let shown = server.ctl(&["upgrade"]);
    let expected = format!("the cluster is at level {} and can be raised", cluster::LEVEL - 1);
    assert!(shown.starts_with(&expected), "{shown}");
}

fn back_up(server: &Server, backup: &Path) {
    server.ctl(&["backup", backup.to_str().expect("a plain path")]);
}

/// Replaces the manager's folder in the data folder of `vedette up`.
fn restore(backup: &Path, data: &Path) {
    let manager = data.join("manager-1");
    std::fs::remove_dir_all(&manager).expect("the archive has this folder");
    run_restore(backup, &manager);
}

/// Creates a new cluster from the manager's folder in the data folder of `vedette up`.
fn restore_in_place(data: &Path) {
    run_restore(&data.join("manager-1"), &data.join("manager-1"));
}

fn run_restore(source: &Path, manager: &Path) {
    let output = VEDETTE.command().arg("restore").arg(source).arg("--data").arg(manager).output();
    let output = output.expect("the binary starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
