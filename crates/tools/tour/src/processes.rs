//! The processes of the tour, and the temporary folder with their settings, logs and data.

use std::ffi::OsString;
use std::fs::{self, File, Permissions};
use std::io::Write;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

use anyhow::Context;
use tempfile::TempDir;
use toml::Table;

use crate::child::BILLING;
use crate::settings::{self, ADDRESSES, Settings};

/// A drop kills all processes, and then removes the folder.
pub struct Processes {
    pub settings: Settings,
    program: PathBuf,
    all: Vec<Process>,
    folder: TempDir,
}

struct Process {
    name: String,
    /// The role and its flags.
    command: Vec<OsString>,
    /// `None` while the process is known not to run.
    child: Option<Child>,
}

impl Processes {
    pub fn new(program: PathBuf, addresses: [SocketAddr; ADDRESSES]) -> anyhow::Result<Processes> {
        // The settings have the secret of the cluster and the operator's token.
        let private = Permissions::from_mode(0o700);
        let folder = tempfile::Builder::new().prefix("vedette-tour-").permissions(private).tempdir();
        let folder = folder.context("cannot create a temporary folder; set TMPDIR to a writable folder")?;
        Ok(Processes { settings: Settings::new(addresses), program, all: Vec::new(), folder })
    }

    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Starts the example billing server with these users. Like the other `add` methods it returns the process id.
    pub fn add_billing(&mut self, users: &[&str]) -> anyhow::Result<u32> {
        let file = self.write(BILLING, &settings::customers(users))?;
        let listen = format!("--listen={}", self.settings.billing);
        self.add(
            BILLING,
            vec![BILLING.into(), listen.into(), "--trace".into(), "--accounts".into(), file.into()],
        )
    }

    /// Starts a known process with its files, and returns its process id.
    pub fn start(&mut self, name: &str) -> anyhow::Result<u32> {
        let log = self.log_file(name);
        let log = File::options().create(true).append(true).open(&log);
        let log = log.with_context(|| format!("cannot write the log of {name}"))?;
        let mut command = Command::new(&self.program);
        let process = self.find(name)?;
        command.args(["tour", "--child"]).args(&process.command);
        command.stdin(Stdio::piped()).stdout(log.try_clone()?).stderr(log);
        // Otherwise Ctrl-C would reach each process too, and the tour could report their exits as a failure.
        command.process_group(0);
        // Variables for another cluster would override the files.
        for (variable, _) in std::env::vars_os() {
            if variable.as_encoded_bytes().starts_with(b"VEDETTE_") && variable != "VEDETTE_LOG" {
                command.env_remove(variable);
            }
        }
        let child = command.env("NO_COLOR", "1").spawn().with_context(|| format!("cannot start {name}"))?;
        Ok(process.child.insert(child).id())
    }

    /// Ends a process with SIGKILL, and returns the process id that it had.
    pub fn kill(&mut self, name: &str) -> anyhow::Result<u32> {
        let mut child = self.find(name)?.child.take().with_context(|| format!("{name} does not run"))?;
        child.kill()?;
        child.wait()?;
        Ok(child.id())
    }

    /// Returns the name and the process id of each process that runs.
    pub fn running(&self) -> impl Iterator<Item = (&str, u32)> {
        self.all.iter().filter_map(|process| Some((process.name.as_str(), process.child.as_ref()?.id())))
    }

    /// Returns a process that has ended without [`Self::kill`]. Each end is returned once.
    pub fn take_ended(&mut self) -> Option<(String, ExitStatus)> {
        self.all.iter_mut().find_map(|process| {
            let status = process.child.as_mut()?.try_wait().ok()??;
            process.child = None;
            Some((process.name.clone(), status))
        })
    }

    /// Types a command of the example billing server, such as `block sip:bob@vedette.test`.
    pub fn command_billing(&mut self, line: &str) -> anyhow::Result<()> {
        let child = self.find(BILLING)?.child.as_mut();
        let input = child.and_then(|child| child.stdin.as_mut()).context("billing does not run")?;
        writeln!(input, "{line}").context("billing does not run")
    }

    /// Returns all that a process has printed.
    pub fn log(&self, name: &str) -> anyhow::Result<String> {
        let log = fs::read(self.log_file(name)).with_context(|| format!("cannot read the log of {name}"))?;
        Ok(String::from_utf8_lossy(&log).into_owned())
    }

    pub fn add_role(&mut self, name: &str, role: &str, settings: &Table) -> anyhow::Result<u32> {
        let file = self.write(name, settings)?;
        self.add(name, vec![role.into(), "--config".into(), file.into()])
    }

    fn add(&mut self, name: &str, command: Vec<OsString>) -> anyhow::Result<u32> {
        self.all.push(Process { name: name.to_owned(), command, child: None });
        self.start(name)
    }

    fn write(&self, name: &str, content: &Table) -> anyhow::Result<PathBuf> {
        let file = self.folder().join(format!("{name}.toml"));
        fs::write(&file, content.to_string()).with_context(|| format!("cannot write {}", file.display()))?;
        Ok(file)
    }

    fn find(&mut self, name: &str) -> anyhow::Result<&mut Process> {
        let found = self.all.iter_mut().find(|process| process.name == name);
        found.with_context(|| format!("{name} is no process of the tour"))
    }

    fn log_file(&self, name: &str) -> PathBuf {
        self.folder().join(format!("{name}.log"))
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        // A clean stop would only save data that is removed next. Wait for each end, or a manager could still create files in the folder.
        for mut child in self.all.iter_mut().filter_map(|process| process.child.take()) {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}
