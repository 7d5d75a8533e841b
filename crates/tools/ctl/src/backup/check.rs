//! `vedette ctl backup --check`: passes a backup to `vedette backup check -` before it is encrypted, so that the check needs no private key.

use std::io::{self, Write};
use std::process::{Child, Command, Stdio};

use crate::failure::Failure;

/// The process of the check. It ends when its input is closed.
pub struct RunningCheck(Child);

impl RunningCheck {
    pub fn start() -> Result<RunningCheck, Failure> {
        let mut command = Command::new(std::env::current_exe().map_err(cannot_run)?);
        command.args(["backup", "check", "-"]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command.spawn().map(RunningCheck).map_err(cannot_run)
    }

    pub fn push(&mut self, piece: &[u8]) {
        if let Some(input) = &mut self.0.stdin {
            // A check that lacks a piece fails, and `finish` returns its reason.
            let _ = input.write_all(piece);
        }
    }

    /// Returns the report of the check.
    pub fn finish(self) -> Result<String, Failure> {
        let output = self.0.wait_with_output().map_err(cannot_run)?;
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).trim_end().to_owned());
        }
        let error = String::from_utf8_lossy(&output.stderr);
        let reason = error.lines().last().unwrap_or("give this command memory for the state of one group");
        Err(Failure::Incomplete(format!("its check ended with {}: {reason}", output.status)))
    }
}

fn cannot_run(error: io::Error) -> Failure {
    Failure::Incomplete(format!("cannot run `vedette backup check`: {error}"))
}
