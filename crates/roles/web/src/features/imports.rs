//! Imports people from a file, from the accounts or from a PBX. A manager plans all rows first, and stores none if it refuses a row.
//!
//! An import takes longer than a request may, so a task of its own reads the progress, and continues if the client disconnects.

use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use people::{PERSON_TEXTS, RowAction};
use proto::{op, v1};
use tokio::sync::{Semaphore, watch};
use tokio::time::timeout;
use tonic::{Code, Status, Streaming};

use crate::clients::caller::Caller;
use crate::error::ApiError;
use crate::gate::ApiGate;
use crate::gate::addresses::AddressReader;
use crate::managers::Managers;
use crate::metrics::refused;

/// The largest file, in bytes: 100,000 rows of 300 bytes.
pub const MAX_IMPORT_BYTES: usize = 32 << 20;
/// The time for the plan, for each further piece, and for the wait until the parser is free.
const STEP_TIME: Duration = Duration::from_secs(60);

/// The files that are parsed, wait for the parser, or wait for their plan.
static FILES: Semaphore = Semaphore::const_new(8);
/// One file is parsed at a time, beside the threads that answer requests.
static PARSER: Semaphore = Semaphore::const_new(1);

/// An import that is planned. Unless it is a preview or is refused, its people are being stored.
pub struct Import {
    pub rows: Vec<v1::PlannedRow>,
    pub warnings: Vec<String>,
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
    pub managers: Arc<Managers>,
    pub gate: Arc<ApiGate>,
    pub addresses: Arc<AddressReader>,
}

impl ImportApi {
    /// Imports a CSV file, a workbook or the export of a PBX. `domain` is for rows whose address has no domain.
    pub async fn import_file(
        &self,
        caller: &Caller,
        file: Vec<u8>,
        domain: Option<&str>,
        is_preview: bool,
    ) -> Result<Import, ApiError> {
        self.gate.admit::<op::Import>(caller, Default::default()).await?;
        if file.len() > MAX_IMPORT_BYTES {
            return Err(too_large(MAX_IMPORT_BYTES));
        }
        let _place = FILES.try_acquire().map_err(|_| busy())?;
        let permit = timeout(STEP_TIME, PARSER.acquire()).await.map_err(|_| busy())?;
        let domain = domain.map(str::to_owned).or_else(|| self.addresses.only_domain(caller));
        let parse = move || {
            // The thread has the permit, because it continues if the client disconnects.
            let _permit = permit;
            let texts: Vec<_> = PERSON_TEXTS.iter().map(|field| (field.key, field.set_typed)).collect();
            sheets::people(&file, domain.as_deref(), &texts)
        };
        let sheet = tokio::task::spawn_blocking(parse)
            .await
            .map_err(|_| ApiError::bad_request("the file cannot be read", "save it as CSV in UTF-8"))??;
        let request = v1::ImportRequest { rows: sheet.rows, is_preview, ..Default::default() };
        let mut import = self.import(caller, request).await?;
        import.warnings.splice(..0, sheet.warnings);
        Ok(import)
    }

    /// Begins an import, and returns with its plan. Sets `rights` of the request.
    pub async fn import(&self, caller: &Caller, request: v1::ImportRequest) -> Result<Import, ApiError> {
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
        let (plan, pieces) =
            timeout(STEP_TIME, planned).await.map_err(|_| ApiError::timed_out())?.map_err(failed)?;
        let (sender, progress) = watch::channel(Progress { stored: plan.stored, failure: None });
        let managers = self.managers.clone();
        tokio::spawn(async move {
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
        Ok(Import { rows: plan.rows, warnings: plan.warnings, changes, progress })
    }
}

impl Import {
    /// Returns the number of rows with an action.
    pub fn count(&self, action: RowAction) -> usize {
        self.rows.iter().filter(|row| row.action == action.name()).count()
    }

    /// Waits for progress, and returns the number of people stored so far; `None` at the end.
    pub async fn progress(&mut self) -> Result<Option<u32>, ApiError> {
        let has_changed = self.progress.changed().await.is_ok();
        Ok(has_changed.then_some(self.stored()?))
    }

    /// Waits for the end, and returns the number of stored people.
    pub async fn finish(&mut self) -> Result<u32, ApiError> {
        while self.progress().await?.is_some() {}
        self.stored()
    }

    fn stored(&self) -> Result<u32, ApiError> {
        let Progress { stored, failure } = &*self.progress.borrow();
        let Some(failure) = failure.clone() else { return Ok(*stored) };
        Err(interrupted(failure, &format!("after at least {stored} of {} people", self.changes)))
    }
}

impl From<sheets::BadSheet> for ApiError {
    fn from(bad: sheets::BadSheet) -> ApiError {
        ApiError::bad_request(bad.to_string(), "correct the file and send it again; nothing was changed")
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

/// Reports the progress of an import. Returns the version of the catalogue at its end.
async fn follow(
    mut pieces: Streaming<v1::ImportPiece>,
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
    let error = format!("the import was interrupted {when}: {}", proto::reason(&status));
    let hint = "some people may be stored; send the same import again, which stores the others";
    ApiError::new(StatusCode::GATEWAY_TIMEOUT, error, hint)
}
