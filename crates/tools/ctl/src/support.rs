//! `vedette ctl support`: writes the reports of all processes to a ZIP file. Each process has removed what is private.

use std::collections::BTreeSet;
use std::fs::{self, OpenOptions};
use std::io::{self, Cursor, IsTerminal, Write};
use std::path::{Path, PathBuf};

use http_api::json::{SupportArchive, SupportPart, SupportProcess};
use http_api::long_lists::RowChoice;
use http_api::routes;
use jiff::Timestamp;
use serde::Serialize;
use tempfile::NamedTempFile;
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

use crate::client::Client;
use crate::failure::Failure;
use crate::output::Output;
use crate::{path_flag, status};

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  vedette ctl support support.zip
  vedette ctl support - > support.zip

The archive has the health, and the settings, version, metrics and latest log lines of every process. It has no secrets, no presence
documents and no addresses of users; it does name domains and servers. The command needs the operator's token.")]
pub struct Args {
    /// The ZIP file to write, or - for standard output
    #[arg(value_name = "FILE", value_parser = path_flag())]
    file: PathBuf,
}

/// The result.
#[derive(Serialize)]
struct WrittenArchive {
    file: String,
    processes: usize,
    missing: Vec<SupportPart>,
}

pub async fn run(client: &Client, args: &Args, out: &mut Output<'_>) -> Result<(), Failure> {
    let is_output = args.file == Path::new("-");
    if is_output && io::stdout().is_terminal() {
        let usage = "an archive is binary and cannot be written to a terminal: write a file name, or redirect the output";
        return Err(Failure::Usage(usage.into()));
    }
    client.require_token().await?;
    let archive = client.call(routes::SUPPORT).await?;
    let bytes = zipped(&archive, Timestamp::now())?;
    let file = args.file.display().to_string();
    let written = WrittenArchive { file, processes: archive.processes.len(), missing: archive.missing };
    if is_output {
        out.writer.write_all(&bytes)?;
        out.writer.flush()?;
        return Output { writer: &mut io::stderr(), as_json: out.as_json }.answer(&written, summary);
    }
    save(&args.file, &bytes).map_err(|error| {
        Failure::Usage(format!("cannot write {}: {error}; name a file in a writable folder", written.file))
    })?;
    out.answer(&written, summary)
}

/// Replaces the file only by a complete archive, with mode 0600. A link stays, and its target is replaced.
fn save(file: &Path, bytes: &[u8]) -> io::Result<()> {
    let is_pipe_or_device = file.exists() && !file.is_file();
    if is_pipe_or_device {
        return OpenOptions::new().write(true).open(file)?.write_all(bytes);
    }
    let file = fs::canonicalize(file).or_else(|_| std::path::absolute(file))?;
    let mut unfinished = NamedTempFile::new_in(file.parent().unwrap_or(Path::new("/")))?;
    unfinished.as_file_mut().write_all(bytes)?;
    unfinished.as_file().sync_all()?;
    unfinished.persist(file)?;
    Ok(())
}

fn summary(written: &WrittenArchive) -> String {
    let WrittenArchive { file, processes, missing } = written;
    let noun = if *processes == 1 { "process" } else { "processes" };
    format!("Wrote the state of {processes} {noun} to {file}.\n{}", missing_lines(missing))
}

fn missing_lines(missing: &[SupportPart]) -> String {
    let line = |part| format!("No answer from {part}: it is down, slow, or older than version 0.4.0.\n");
    missing.iter().map(line).collect()
}

fn zipped(archive: &SupportArchive, now: Timestamp) -> io::Result<Vec<u8>> {
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    let mut add = |name: &str, text: &str| -> io::Result<()> {
        zip.start_file(format!("vedette-support/{name}"), SimpleFileOptions::default())?;
        zip.write_all(text.as_bytes())
    };
    let summary = status::text(&archive.status, RowChoice::FirstProblems);
    add("status.txt", &(summary + &crate::view::positions(&archive.status)))?;
    add("status.json", &serde_json::to_string_pretty(&archive.status)?)?;
    let mut index = format!("Taken at {now:.0}.\n{}", missing_lines(&archive.missing));
    let mut folders = BTreeSet::new();
    for process in &archive.processes {
        let folder = new_folder(process, &mut folders);
        let parts: Vec<_> = process.parts.iter().map(ToString::to_string).collect();
        index +=
            &format!("{folder}/: version {} ({}); {}\n", process.version, process.commit, parts.join(", "));
        add(&format!("{folder}/settings.txt"), &process.settings)?;
        add(&format!("{folder}/metrics.txt"), &process.metrics)?;
        add(&format!("{folder}/log.txt"), &process.log)?;
    }
    add("processes.txt", &index)?;
    Ok(zip.finish()?.into_inner())
}

/// Returns a name that is not `taken` and is valid on every file system. Processes on several hosts may have the same address.
fn new_folder(process: &SupportProcess, taken: &mut BTreeSet<String>) -> String {
    let name = process.parts.first().map_or_else(|| "process".to_owned(), ToString::to_string);
    let name = name.replace(|char: char| !char.is_ascii_alphanumeric() && !"-.".contains(char), "_");
    let mut folder = name.clone();
    let mut number = 1;
    while !taken.insert(folder.clone()) {
        number += 1;
        folder = format!("{name}_{number}");
    }
    folder
}

#[cfg(test)]
mod tests {
    use http_api::json::SupportRole;

    use super::*;

    #[test]
    fn an_earlier_archive_is_replaced_and_never_cut() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("support.zip");
        save(&file, b"earlier").unwrap();
        let earlier = fs::File::open(&file).unwrap();

        save(&file, b"new").unwrap();

        assert_eq!(io::read_to_string(earlier).unwrap(), "earlier");
        assert_eq!(fs::read_to_string(&file).unwrap(), "new");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }

    #[test]
    fn each_process_has_a_folder_of_its_own_and_the_index_names_the_missing_parts() {
        let part = |role, name: &str| SupportPart { role, name: name.into() };
        let process = |log: &str| SupportProcess {
            parts: vec![part(SupportRole::AuthAdapter, "../a:1")],
            log: log.into(),
            ..SupportProcess::default()
        };
        let archive = SupportArchive {
            processes: vec![process("first"), process("second")],
            missing: vec![part(SupportRole::Manager, "m2")],
            ..SupportArchive::default()
        };

        let bytes = zipped(&archive, Timestamp::UNIX_EPOCH).unwrap();

        let mut zip = zip::ZipArchive::new(Cursor::new(bytes)).unwrap();
        let mut read = |name: &str| {
            io::read_to_string(zip.by_name(&format!("vedette-support/{name}")).unwrap()).unwrap()
        };
        assert_eq!(read("auth_adapter_.._a_1/log.txt"), "first");
        assert_eq!(read("auth_adapter_.._a_1_2/log.txt"), "second");
        assert!(read("processes.txt").contains("No answer from manager m2"));
    }
}
