//! The errors of `vedette ctl`, each displayed in one line with a remedy, and their exit status.

use std::io;
use std::process::ExitCode;

use super::table::printable;

#[derive(Debug, thiserror::Error)]
pub enum Failure {
    #[error("{0}")]
    Usage(String),
    #[error(
        "no server answers at {api} ({reason}): start one with `vedette up`, or set --api URL or VEDETTE_API to another"
    )]
    Unreachable { api: String, reason: String },
    #[error("the server at {api} is not Vedette's API ({reason}): set --api URL or VEDETTE_API to the API")]
    NotVedette { api: String, reason: String },
    #[error("refused ({status}): {}; {}", printable(.error), printable(.hint))]
    Refused { status: u16, error: String, hint: String },
    #[error("{failed} of {of} checks failed")]
    ChecksFailed { failed: usize, of: usize },
    /// A SIP round trip failed.
    #[error("{0}")]
    Probe(String),
    #[error("the backup failed: {0}")]
    Incomplete(String),
    /// The cluster cannot perform the command now.
    #[error("{0}")]
    NotDone(String),
    #[error("cannot write the answer: {0}")]
    Output(io::Error),
    #[error("the reader of the output has ended")]
    ReaderGone,
}

impl Failure {
    pub fn exit_code(&self) -> ExitCode {
        ExitCode::from(match self {
            Failure::ReaderGone => 0,
            Failure::Refused { .. }
            | Failure::ChecksFailed { .. }
            | Failure::Probe(_)
            | Failure::Incomplete(_)
            | Failure::NotDone(_)
            | Failure::Output(_) => 1,
            Failure::Usage(_) | Failure::Unreachable { .. } | Failure::NotVedette { .. } => 2,
        })
    }

    /// Returns whether the error may be temporary.
    pub fn may_pass(&self) -> bool {
        match self {
            Failure::Unreachable { .. } => true,
            Failure::Refused { status, .. } => *status >= 500 || *status == 429,
            _ => false,
        }
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Failure {
        match error.kind() {
            io::ErrorKind::BrokenPipe => Failure::ReaderGone,
            _ => Failure::Output(error),
        }
    }
}

impl From<serde_json::Error> for Failure {
    fn from(error: serde_json::Error) -> Failure {
        Failure::Output(error.into())
    }
}
