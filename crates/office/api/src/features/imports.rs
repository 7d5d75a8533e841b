//! Imports people from a file, from the accounts or from a PBX. A manager plans all rows first, and stores none if it refuses a row.
//!
//! An import takes longer than a request may, so a task of its own reads the progress, and continues if the client disconnects.

mod choices;
mod files;

use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use http_api::json::Imported;
use http_api::query::{ImportOrigin, ImportQuery};
use proto::{op, v1};
use provisioning::RowAction;
use reasons::{Reason, frozen};
use rpc::ReceivedStream;
use tokio::sync::watch;
use tokio::time::timeout;
use tonic::{Code, Status};

use crate::clients::caller::Caller;
use crate::error::{ApiError, ApiResult};
use crate::gate::ApiGate;
use crate::managers::ManagerClient;
use crate::metrics::refused;

/// The largest file, in bytes: 100,000 rows of 300 bytes.
pub const MAX_IMPORT_BYTES: usize = 32 << 20;
/// The time for the plan, for each further piece, and for the wait until the parser is free.
const STEP_TIME: Duration = Duration::from_secs(60);

/// An import that is planned. Unless it is a preview or is refused, its people are being stored.
pub struct Import {
    /// The first piece of the manager's answer, which has the rows and the warnings.
    pub plan: v1::ImportPiece,
    /// About the reading of a file. They come before the warnings of the plan.
    pub file_warnings: Vec<Reason>,
    /// The number of people to store.
    changes: usize,
    /// Closed at the end.
    progress: watch::Receiver<Progress>,
}

struct Progress {
    stored: u32,
    failure: Option<Status>,
}

pub struct ImportApi {
    pub managers: Arc<ManagerClient>,
    pub gate: Arc<ApiGate>,
}

impl ImportApi {
    /// Imports from a source that the managers read: the accounts, a PBX, or the rows that wait.
    pub async fn import_source(&self, caller: &Caller, query: &ImportQuery) -> ApiResult<Import> {
        let mut request = choices::request(query)?;
        if query.source == Some(ImportOrigin::Pbx) && request.domain.is_empty() {
            request.domain = self.gate.addresses.only_domain(caller).ok_or_else(|| {
                ApiError::bad_request("the token covers several domains", reasons::name_pbx_domain())
            })?;
        }
        self.import(caller, request).await
    }

    /// Begins an import, and returns with its plan. Sets `rights` of the request.
    pub async fn import(&self, caller: &Caller, request: v1::ImportRequest) -> ApiResult<Import> {
        let request = self.gate.admit::<op::Import>(caller, request).await?;
        let planned = async {
            let mut pieces = self.managers.perform::<op::Import>(caller, request).await?;
            Ok::<_, Status>((pieces.message().await?.unwrap_or_default(), pieces))
        };
        // A connection that breaks has no code of the manager.
        let failed = |status: Status| {
            if matches!(status.code(), Code::Unknown | Code::Cancelled | Code::DeadlineExceeded) {
                interrupted(status, "before its plan arrived")
            } else {
                status.into()
            }
        };
        let (mut plan, pieces) =
            timeout(STEP_TIME, planned).await.map_err(|_| ApiError::timed_out())?.map_err(failed)?;
        complete_plan_of_0_5_0(&mut plan);
        let (sender, progress) = watch::channel(Progress { stored: plan.stored, failure: None });
        let managers = self.managers.clone();
        runtime::spawn(async move {
            match follow(pieces, plan.version, &sender).await {
                Ok(version) => managers.reach(version).await,
                Err(status) => sender.send_modify(|progress| progress.failure = Some(status)),
            }
        });
        let changes = plan
            .rows
            .iter()
            .filter(|row| RowAction::named(&row.action).is_some_and(RowAction::stores))
            .count();
        Ok(Import { plan, file_warnings: Vec::new(), changes, progress })
    }
}

impl Import {
    /// Returns the number of rows with an action.
    pub fn count(&self, action: RowAction) -> usize {
        self.plan.rows.iter().filter(|row| row.action == action.name()).count()
    }

    /// Returns the numbers of the plan, without its lists.
    pub fn counts(&self, preview: bool) -> Imported {
        let [refused, skipped, changed, added, same] = RowAction::ALL.map(|action| self.count(action));
        let changing = || self.plan.absent.iter().filter(|person| person.is_changed);
        Imported {
            preview,
            added,
            changed,
            same,
            skipped,
            refused,
            waiting: self.plan.rows.iter().filter(|row| row.waits).count(),
            hidden: changing().filter(|person| !person.is_disabled).count(),
            blocked: changing().filter(|person| person.is_disabled).count(),
            needs_confirmation: self.plan.needs_confirmation,
            ..Imported::default()
        }
    }

    /// Returns the warnings, except those that only repeat the question of a row.
    pub fn warnings_without_questions(&self) -> impl Iterator<Item = Reason> {
        let of_plan =
            self.plan.warnings.iter().filter(|warning| !self.plan.repeated_questions.contains(warning));
        self.file_warnings.iter().cloned().chain(of_plan.map(|warning| self.with_code(warning)))
    }

    fn with_code(&self, warning: &str) -> Reason {
        let clause = self.plan.warning_clauses.iter().find(|clause| clause.text == warning);
        proto::reason_of(warning, Vec::from_iter(clause.cloned()))
    }

    /// Waits for progress, and returns the number of people stored so far; `None` at the end.
    pub async fn progress(&mut self) -> ApiResult<Option<u32>> {
        let has_changed = self.progress.changed().await.is_ok();
        Ok(has_changed.then_some(self.stored()?))
    }

    /// Waits for the end, and returns the number of stored people.
    pub async fn finish(&mut self) -> ApiResult<u32> {
        while self.progress().await?.is_some() {}
        self.stored()
    }

    fn stored(&self) -> ApiResult<u32> {
        let Progress { stored, failure } = &*self.progress.borrow();
        let Some(failure) = failure.clone() else { return Ok(*stored) };
        Err(interrupted(failure, &format!("after at least {stored} of {} people", self.changes)))
    }
}

pub fn too_large(max_bytes: usize) -> ApiError {
    refused("import_size");
    ApiError::new(
        StatusCode::PAYLOAD_TOO_LARGE,
        format!("the file has more than {max_bytes} bytes"),
        "import it in parts",
    )
}

pub fn busy() -> ApiError {
    refused("imports");
    ApiError::busy("this server is reading too many files of people", "send the file again in a few seconds")
}

/// A manager of 0.5.0 sends only the warnings. Without the two fields, the preview would not ask before an import locks its sender out.
fn complete_plan_of_0_5_0(plan: &mut v1::ImportPiece) {
    plan.logs_sender_out |= plan.warnings.iter().any(|warning| frozen::logs_sender_out(warning));
    if plan.repeated_questions.is_empty() {
        let questions = plan.warnings.iter().filter(|warning| frozen::repeats_question(warning));
        plan.repeated_questions = questions.cloned().collect();
    }
}

/// Reports the progress of an import. Returns the version of the catalogue at its end.
async fn follow(
    mut pieces: ReceivedStream<v1::ImportPiece>,
    mut version: u64,
    progress: &watch::Sender<Progress>,
) -> Result<u64, Status> {
    let silent = |_| Status::deadline_exceeded("the manager reports no progress");
    while let Some(piece) = timeout(STEP_TIME, pieces.message()).await.map_err(silent)?? {
        version = version.max(piece.version);
        progress.send_modify(|progress| progress.stored = piece.stored);
    }
    Ok(version)
}

/// Never 503, which would mean that nothing was stored.
fn interrupted(status: Status, when: &str) -> ApiError {
    // The manager says how far the import came.
    if status.code() == Code::FailedPrecondition {
        return status.into();
    }
    let error = format!("the import was interrupted {when}: {}", rpc::reason(&status));
    let hint = "some people may be stored; send the same import again, which stores the others";
    ApiError::outcome_unknown(error, hint)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_warnings_of_a_manager_of_0_5_0_mark_a_lock_out_and_the_questions() {
        let question = "line 2 (101@a.test) waits for a decision: is this the same person?";
        for (warning, logs_out) in [
            (catalogue::OWN_LOCK_OUT, true),
            ("you move yourself to 102@a.test, which ends your session", true),
            ("line 3 (you move yourself to B) is skipped, because it is empty", false),
        ] {
            let warnings = vec![warning.to_owned(), question.to_owned()];
            let mut plan = v1::ImportPiece { warnings, ..Default::default() };

            complete_plan_of_0_5_0(&mut plan);

            assert_eq!(plan.logs_sender_out, logs_out, "{warning}");
            assert_eq!(plan.repeated_questions, [question]);
        }
    }
}
