//! The import of people from a file, the accounts or a PBX: first a preview, then the change.
//!
//! The second request may reach another server, so no server keeps the file. The preview carries a small file in its form. A large
//! file is chosen again, and its hash shows that it is the file of the preview.

use std::time::Duration;

use askama::Template;
use axum::body::{Body, to_bytes};
use axum::http::{HeaderMap, StatusCode, header};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use people::RowAction;
use proto::v1::{self, ImportSource};
use sha2::{Digest, Sha256};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::form::{Form, answer};
use super::upload::Upload;
use super::{Scope, Visit};
use crate::clients::throttle::RequestKind;
use crate::error::ApiError;
use crate::features::imports::{Import, MAX_IMPORT_BYTES};
use crate::pages::visitor::{Answer, Fields, Frame, lasts, sentence};

/// The largest file that a preview carries, in bytes.
const MAX_KEPT_BYTES: usize = 2 << 20;
/// A file, and the other fields of the form.
const MAX_UPLOAD_BYTES: usize = MAX_IMPORT_BYTES + (64 << 10);
const UPLOAD_TIME: Duration = Duration::from_secs(120);
/// The rows that a preview shows.
const MAX_ROWS: usize = 2_000;

/// Limits the memory of uploads.
static UPLOADS: Semaphore = Semaphore::const_new(4);

#[derive(Template)]
#[template(path = "admin/import.html")]
struct ImportPage {
    frame: Frame,
    form: Form,
    scope: Scope,
    preview: Option<Preview>,
}

struct Preview {
    source: String,
    domain: String,
    /// The file in base64; empty if it is too large.
    kept: String,
    /// The SHA-256 of the file; empty for other sources.
    hash: String,
    warnings: Vec<String>,
    rows: Vec<v1::PlannedRow>,
    left_out: usize,
    refused: usize,
    changed: usize,
    added: usize,
    same: usize,
    skipped: usize,
}

pub async fn page(visit: Visit) -> Answer {
    show(&visit, Form::after(&visit.query), None).await
}

pub async fn send(visit: Visit, headers: HeaderMap, body: Body) -> Answer {
    let busy =
        |_| ApiError::busy("other imports are running; try again in a minute", "send the file again later");
    let _permit = UPLOADS.try_acquire().map_err(busy)?;
    let upload = match received(&headers, body).await {
        Ok(upload) => upload,
        Err(error) => return show(&visit, Form::refused(Fields::default(), error), None).await,
    };
    let fields = Fields::of_form(&visit.pages, &visit.visitor, upload.fields.as_bytes())?;
    // An upload may take minutes, in which the session can end.
    if !lasts(&visit.pages, RequestKind::Write, visit.caller(), &visit.visitor.session).await? {
        return Err(ApiError::forbidden(
            "the log-in or its rights have ended during the upload",
            "log in again",
        )
        .into());
    }
    match import(&visit, &fields, upload).await {
        Ok((form, preview)) => show(&visit, form, preview).await,
        Err(error) => show(&visit, Form::refused(fields, error), None).await,
    }
}

async fn show(visit: &Visit, form: Form, preview: Option<Preview>) -> Answer {
    let scope = visit.scope().await;
    answer(form, |form| ImportPage { frame: visit.visitor.frame(), form, scope, preview })
}

async fn received(headers: &HeaderMap, body: Body) -> Result<Upload, ApiError> {
    let slow = |_| {
        let error = format!("the file did not arrive within {} s", UPLOAD_TIME.as_secs());
        ApiError::new(StatusCode::REQUEST_TIMEOUT, error, "split it, or use a faster connection")
    };
    let large = |_| {
        let error =
            format!("the file is larger than {} MiB, or its transfer broke off", MAX_IMPORT_BYTES >> 20);
        ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, error, "split it, or send it again")
    };
    let body = timeout(UPLOAD_TIME, to_bytes(body, MAX_UPLOAD_BYTES)).await.map_err(slow)?.map_err(large)?;
    let content_type = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let content_type = content_type.unwrap_or_default().to_owned();
    blocking(move || Upload::parse(&content_type, body)).await
}

/// Performs the preview or the import. An import with a refused row changes nothing, and is shown as a preview.
async fn import(visit: &Visit, fields: &Fields, upload: Upload) -> Result<(Form, Option<Preview>), ApiError> {
    let (service, caller) = (visit.service(), visit.caller());
    let (source, domain, is_preview) =
        (fields.get("source"), fields.get("domain"), fields.get("do") != "apply");
    let (mut kept, mut hash) = (String::new(), String::new());
    let mut import = match source {
        "accounts" | "pbx" => {
            let source = if source == "pbx" { ImportSource::Pbx } else { ImportSource::Accounts }.into();
            let request =
                v1::ImportRequest { source, domain: domain.to_owned(), is_preview, ..Default::default() };
            service.imports.import(caller, request).await?
        }
        _ => {
            let file;
            (file, hash) = blocking(move || file_of(upload)).await?;
            if !is_preview && hash != fields.get("hash") {
                let hint = "make a preview of this file first; nothing was changed";
                return Err(ApiError::bad_request("this is not the file of the preview", hint));
            }
            if file.len() <= MAX_KEPT_BYTES {
                kept = URL_SAFE_NO_PAD.encode(&file);
            }
            service
                .imports
                .import_file(caller, file, Some(domain).filter(|domain| !domain.is_empty()), is_preview)
                .await?
        }
    };
    let [refused, skipped, changed, added, same] = RowAction::ALL.map(|action| import.count(action));
    if !is_preview && refused == 0 {
        import.finish().await?;
        let skipped = if skipped > 0 { format!(", {skipped} skipped") } else { String::new() };
        let notice =
            format!("The import is complete: {added} added, {changed} changed, {same} unchanged{skipped}.");
        return Ok((Form::noting(notice), None));
    }
    let Import { mut rows, warnings, .. } = import;
    rows.sort_by_key(|row| RowAction::named(&row.action));
    let left_out = rows.len().saturating_sub(MAX_ROWS);
    rows.truncate(MAX_ROWS);
    let (source, domain) = (source.to_owned(), domain.to_owned());
    let warnings = warnings.iter().map(|warning| sentence(warning)).collect();
    let preview = Preview {
        source,
        domain,
        kept,
        hash,
        warnings,
        rows,
        left_out,
        refused,
        changed,
        added,
        same,
        skipped,
    };
    Ok((Form::noting(""), Some(preview)))
}

/// Returns the chosen or the kept file, and its hash.
fn file_of(upload: Upload) -> Result<(Vec<u8>, String), ApiError> {
    let file = match upload.file.is_empty() {
        true => URL_SAFE_NO_PAD.decode(&upload.kept).unwrap_or_default(),
        false => upload.file.into(),
    };
    if file.is_empty() {
        return Err(ApiError::bad_request(
            "no file is chosen, or the file is empty",
            "choose a file with people",
        ));
    }
    let hash = sip::hex(&Sha256::digest(&file));
    Ok((file, hash))
}

/// Reads megabytes beside the threads that answer requests.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ApiError> + Send + 'static,
) -> Result<T, ApiError> {
    let stopped = |_| ApiError::busy("the server stops", "send the file again");
    tokio::task::spawn_blocking(work).await.map_err(stopped)?
}
