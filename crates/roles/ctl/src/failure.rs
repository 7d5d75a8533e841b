//! The errors of `vedette ctl`, each displayed in one line with a remedy, and their exit status.

use std::process::ExitCode;
use std::{fmt, io};

use super::table::printable;

#[derive(Debug)]
pub enum Failure {
    Usage(String),
    Unreachable {
        api: String,
        reason: String,
    },
    NotVedette {
        api: String,
        reason: String,
    },
    Refused {
        status: u16,
        error: String,
        hint: String,
    },
    ChecksFailed {
        failed: usize,
        of: usize,
    },
    /// A SIP round trip failed.
    Probe(String),
    /// A backup is incomplete.
    Incomplete(String),
    /// The cluster cannot perform the command now.
    NotDone(String),
    Output(io::Error),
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

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failure::Usage(text) | Failure::Probe(text) | Failure::NotDone(text) => write!(f, "{text}"),
            Failure::Unreachable { api, reason } => write!(
                f,
                "no server answers at {api} ({reason}): start one with `vedette up`, \
                 or set --api URL or VEDETTE_API to another"
            ),
            Failure::NotVedette { api, reason } => {
                write!(
                    f,
                    "the server at {api} is not Vedette's API ({reason}): set --api URL or VEDETTE_API to the API"
                )
            }
            Failure::Refused { status, error, hint } => {
                write!(f, "refused ({status}): {}; {}", printable(error), printable(hint))
            }
            Failure::ChecksFailed { failed, of } => write!(f, "{failed} of {of} checks failed"),
            Failure::Incomplete(reason) => write!(f, "the backup failed: {reason}"),
            Failure::Output(error) => write!(f, "cannot write the answer: {error}"),
            Failure::ReaderGone => write!(f, "the reader of the output has ended"),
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
