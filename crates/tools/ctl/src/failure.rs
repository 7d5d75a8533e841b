//! The errors of `vedette ctl`, each displayed in one line with a remedy, and their exit status.

use std::io;
use std::process::ExitCode;

use http_api::json::{ErrorCode, Refusal, RefusalClauses};
use http_client::FailedStage;
use reasons::{ClauseCode, frozen};
use serde_json::json;

use super::table::{printable, printable_lines};

/// The clauses whose refusal has a remedy in the terms of the API, and the remedies with commands.
const REMEDIES: [(ClauseCode, &str); 8] = [
    (
        ClauseCode::start_newer_release,
        "start the newer release at these managers, or remove a lost one with `vedette ctl member remove`; then finish again",
    ),
    (ClauseCode::list_pbxs, "`vedette ctl pbx` lists them"),
    (ClauseCode::list_connectors, "`vedette ctl connectors` lists them"),
    (ClauseCode::list_tenants, "`vedette ctl tenant` lists them"),
    (ClauseCode::name_pbx_domain, "name that of the PBX with --domain"),
    (ClauseCode::operator_state, "`vedette ctl pbx` and `vedette ctl tenant` show the state of a tenant"),
    (ClauseCode::put_calendar, "`vedette ctl calendar set` sets one"),
    (ClauseCode::find_people, "`vedette ctl people search` finds people, and `people add` adds a person"),
];

#[derive(Debug, thiserror::Error)]
pub enum Failure {
    #[error("{0}")]
    Usage(String),
    #[error("no server answers at {api} ({reason}): {}", remedy_for_no_answer(.api, *.stage))]
    Unreachable { api: String, reason: String, stage: FailedStage },
    #[error("the server at {api} is not Vedette's API ({reason}): set --api URL or VEDETTE_API to the API")]
    NotVedette { api: String, reason: String },
    #[error("refused ({status}): {}", printable(&explanation(*.status, .refusal)))]
    Refused { status: u16, refusal: Refusal },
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
    /// Returns an error of the API in words for the user of a command.
    pub fn of_api(status: u16, mut refusal: Refusal) -> Failure {
        if refusal.code == ErrorCode::UnknownRoute {
            refusal.error =
                "the role that serves this API runs an older release without support for this command".into();
            refusal.hint = "upgrade that role, then try again".into();
            refusal.clauses = None;
        }
        let of_0_5_0 =
            RefusalClauses { error: frozen::reason(&refusal.error), hint: frozen::reason(&refusal.hint) };
        if let Some(remedy) = remedy_with_command(refusal.clauses.as_deref().unwrap_or(&of_0_5_0)) {
            refusal.hint = remedy.to_owned();
            if let Some(clauses) = &mut refusal.clauses {
                clauses.hint = remedy.into();
            }
        }
        Failure::Refused { status, refusal }
    }

    /// Returns a refusal that the command decides by an answer of the API.
    pub fn refused(status: u16, error: String, hint: String) -> Failure {
        let code = ErrorCode::of_status(status);
        Failure::Refused { status, refusal: Refusal { code, error, hint, ..Refusal::default() } }
    }

    /// Writes the error to standard error, as text or as one line of JSON. Returns the exit status.
    pub fn report(&self, as_json: bool) -> ExitCode {
        let text = if as_json { self.json().to_string() } else { format!("vedette ctl: {self}") };
        eprintln!("{}", printable_lines(&text));
        self.exit_code()
    }

    /// Has the fields of the API's errors, and `status` if the API refused.
    fn json(&self) -> serde_json::Value {
        match self {
            Failure::Refused { status, refusal } => {
                let mut fields = json!(refusal);
                fields["status"] = (*status).into();
                fields["exit_code"] = self.exit_status().into();
                fields
            }
            _ => json!({ "error": self.to_string(), "hint": "", "exit_code": self.exit_status() }),
        }
    }

    pub fn exit_code(&self) -> ExitCode {
        ExitCode::from(self.exit_status())
    }

    fn exit_status(&self) -> u8 {
        match self {
            Failure::ReaderGone => 0,
            Failure::Refused { .. }
            | Failure::ChecksFailed { .. }
            | Failure::Probe(_)
            | Failure::Incomplete(_)
            | Failure::NotDone(_)
            | Failure::Output(_) => 1,
            Failure::Usage(_) | Failure::Unreachable { .. } | Failure::NotVedette { .. } => 2,
        }
    }

    pub fn is_of_older_api(&self) -> bool {
        matches!(self, Failure::Refused { refusal, .. } if refusal.code == ErrorCode::UnknownRoute)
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

fn remedy_with_command(RefusalClauses { error, hint }: &RefusalClauses) -> Option<&'static str> {
    if error.argument(ClauseCode::operator_field, "field") == Some("upstream") {
        return Some("add --beside (in a file, leave the field out), or ask the operator");
    }
    let found = REMEDIES.iter().find(|(code, _)| hint.has(*code) || error.has(*code));
    found.map(|(_, remedy)| *remedy)
}

/// Names the request only for a failure of the server, whose operator can look it up.
fn explanation(status: u16, Refusal { error, hint, request_id, .. }: &Refusal) -> String {
    if status < 500 || request_id.is_empty() {
        return format!("{error}; {hint}");
    }
    format!("{error}; {hint} (request {request_id})")
}

fn remedy_for_no_answer(api: &str, stage: FailedStage) -> &'static str {
    if stage == FailedStage::Proxy {
        "check --api-proxy"
    } else if stage == FailedStage::Answer {
        "the command may have taken effect, so look before you repeat it; --api URL or VEDETTE_API names another server"
    } else if api == crate::API {
        "if this machine is part of a cluster, set --api URL or VEDETTE_API to a running API server, or ask the managers with \
         --config FILE; otherwise start Vedette with `vedette up`"
    } else {
        "start that server, or set --api URL or VEDETTE_API to another. To ask the managers directly, give only --config FILE"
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_remedy_names_a_command_or_a_flag() {
        for (error, hint, remedy) in [
            ("no PBX".into(), reasons::list_pbxs(), "`vedette ctl pbx`"),
            (reasons::operator_field(&"upstream"), "leave it out".into(), "--beside"),
        ] {
            let clauses = RefusalClauses { error, hint };
            let (error, hint) = (clauses.error.to_string(), clauses.hint.to_string());
            let of_0_5_0 = Refusal { code: ErrorCode::of_status(403), error, hint, ..Refusal::default() };
            let clauses = Some(Box::new(clauses));
            let refusal = Refusal { code: ErrorCode::of_status(403), clauses, ..Refusal::default() };

            assert!(Failure::of_api(403, refusal).to_string().contains(remedy), "{remedy}");
            assert!(Failure::of_api(403, of_0_5_0).to_string().contains(remedy), "{remedy} from 0.5.0");
        }
    }
}
