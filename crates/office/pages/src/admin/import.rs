//! The import of people from a file, the accounts or a PBX: first a preview, then the change.
//!
//! The second request may reach another server, so no server keeps the file. The preview carries a small file in its form. A large
//! file is chosen again, and its hash shows that it is the file of the preview.

mod preview;
mod words;

use std::time::Duration;

use api::clients::throttle::RequestKind;
use api::error::{ApiError, ApiResult};
use api::features::imports::{Import, MAX_IMPORT_BYTES};
use askama::Template;
use axum::body::{Body, Bytes, to_bytes};
use axum::http::{HeaderMap, StatusCode, header};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http_api::json;
use http_api::query::ImportQuery;
use provisioning::RowAction;
use sha2::{Digest, Sha256};
use sheets::SheetColumn;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use self::preview::{Preview, fingerprint, query_of};
use self::words::summary;
use super::form::{Form, answer};
use super::upload::Upload;
use super::{Scope, Visit};
use crate::frame::Frame;
use crate::language::{Language, t};
use crate::session::escape;
use crate::visitor::{Answer, Fields, lasts, sentence};

/// The largest file that a preview carries, in bytes.
const MAX_KEPT_BYTES: usize = 2 << 20;
/// A file, and the other fields of the form.
const MAX_UPLOAD_BYTES: usize = MAX_IMPORT_BYTES + (1 << 20);
const UPLOAD_TIME: Duration = Duration::from_secs(120);

/// Limits the memory of uploads.
static UPLOADS: Semaphore = Semaphore::const_new(4);

#[derive(Template)]
#[template(path = "admin/import.html")]
struct ImportPage {
    frame: Frame,
    form: Form,
    scope: Scope,
    preview: Option<Preview>,
    /// The address or the token's name of the visitor.
    sender: String,
    offers_accounts: bool,
    offers_pbx: bool,
    /// The source that is selected when the page opens.
    first_source: &'static str,
}

pub async fn page(visit: Visit) -> Answer {
    if visit.query.get("source") != "waiting" {
        return show(&visit, Form::after(&visit.query), None).await;
    }
    // A link must not preselect a decision.
    let fields =
        Fields::parse(format!("source=waiting&domain={}", escape(visit.query.get("domain"))).as_bytes());
    match import(&visit, &fields, Upload::default()).await {
        Ok((form, preview)) => show(&visit, form, preview).await,
        Err(error) => show(&visit, Form::refused(Fields::default(), error), None).await,
    }
}

pub async fn send(visit: Visit, headers: HeaderMap, body: Body) -> Answer {
    let busy = |_| ApiError::busy(t("admin-import-busy"), t("admin-import-send-later"));
    let _permit = UPLOADS.try_acquire().map_err(busy)?;
    let upload = match received(&headers, body).await {
        Ok(upload) => upload,
        Err(error) => return show(&visit, Form::refused(Fields::default(), error), None).await,
    };
    let fields = Fields::of_form(&visit.visitor, upload.fields.as_bytes())?;
    // An upload may take minutes, in which the session can end.
    if !lasts(&visit.visitor.pages, RequestKind::Write, visit.caller(), &visit.visitor.session).await? {
        return Err(ApiError::forbidden(t("admin-import-logged-out"), t("admin-import-log-in-again")).into());
    }
    match import(&visit, &fields, upload).await {
        Ok((form, preview)) => show(&visit, form, preview).await,
        Err(error) => show(&visit, Form::refused(fields, error), None).await,
    }
}

async fn show(visit: &Visit, form: Form, preview: Option<Preview>) -> Answer {
    let scope = visit.scope().await;
    let offers_accounts = preview.is_none() && has_outer_accounts(visit, &scope.domain).await;
    let offers_pbx = preview.is_none() && has_ami(visit).await;
    answer(form, |form| ImportPage {
        first_source: if offers_pbx && visit.query.get("source") == "pbx" { "pbx" } else { "file" },
        frame: visit.visitor.frame(),
        form,
        scope,
        preview,
        sender: visit.caller().who.clone(),
        offers_accounts,
        offers_pbx,
    })
}

/// Returns whether the accounts of phones are outside the directory. The details of any address say that.
async fn has_outer_accounts(visit: &Visit, domain: &str) -> bool {
    let Ok(address) = visit.service().addresses.presentity(&format!("user@{domain}")) else { return false };
    visit.service().people.get(visit.caller(), &address).await.is_ok_and(|details| !details.has_accounts)
}

async fn has_ami(visit: &Visit) -> bool {
    let found = visit.service().pbxs.list(visit.caller(), "").await;
    found.is_ok_and(|found| {
        json::Pbxs::from(found)
            .pbxs
            .iter()
            .any(|pbx| pbx.state.ami.as_ref().is_some_and(|link| link.status != json::PbxLinkStatus::Down))
    })
}

async fn received(headers: &HeaderMap, body: Body) -> ApiResult<Upload> {
    let slow = |_| {
        let error = t("admin-import-slow").count(UPLOAD_TIME.as_secs());
        ApiError::new(StatusCode::REQUEST_TIMEOUT, error, t("admin-import-slow-remedy"))
    };
    let large = |_| {
        let error = t("admin-import-large").count(MAX_IMPORT_BYTES >> 20);
        ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, error, t("admin-import-large-remedy"))
    };
    let body = timeout(UPLOAD_TIME, to_bytes(body, MAX_UPLOAD_BYTES)).await.map_err(slow)?.map_err(large)?;
    let content_type = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let content_type = content_type.unwrap_or_default().to_owned();
    blocking(move || Upload::parse(&content_type, body)).await
}

/// Performs the preview or the import. An import with a refused row changes nothing, and is shown as a preview.
async fn import(visit: &Visit, fields: &Fields, upload: Upload) -> ApiResult<(Form, Option<Preview>)> {
    let mut query = query_of(fields);
    let is_file = query.source.is_none();
    let (file, hash) = if is_file { blocking(move || file_of(upload)).await? } else { Default::default() };
    let is_apply = fields.get("do") == "apply";
    // The choices of a preview name the lines of its file.
    if hash != fields.get("hash") && (is_apply || !fields.get("hash").is_empty()) {
        let hint = t("admin-import-other-file-remedy");
        return Err(ApiError::bad_request(t("admin-import-other-file"), hint));
    }
    let mut form = Form::noting("");
    let mut columns = Vec::new();
    if is_apply && !was_shown(visit, fields, &query, &file).await? {
        form.warning = t("admin-import-not-yet").into();
    } else if is_apply {
        query.preview = false;
        match begin(visit, &query, &file, &mut columns).await {
            Ok(import) if import.count(RowAction::Refused) == 0 => return Ok((finish(import).await?, None)),
            Ok(_) => {}
            Err(error) => form = Form::refused(Fields::default(), error),
        }
        query.preview = true;
    }
    let import = match begin(visit, &query, &file, &mut columns).await {
        Ok(import) => Some(import),
        // The error of the import says whether people were stored.
        Err(_) if !form.problem.is_empty() => return Ok((form, None)),
        // Another encoding or other meanings of the columns may help.
        Err(error) if is_file && error.status() == StatusCode::BAD_REQUEST => {
            form = Form::refused(Fields::default(), error);
            None
        }
        Err(error) => return Err(error),
    };
    let kept = if file.len() <= MAX_KEPT_BYTES { URL_SAFE_NO_PAD.encode(&file) } else { String::new() };
    Ok((form, Some(Preview { kept, hash, ..Preview::new(fields, columns, import) })))
}

/// Returns whether the preview has shown the effect of the choices. Since then an extension may have got another holder, and
/// other people may be missing.
async fn was_shown(visit: &Visit, fields: &Fields, query: &ImportQuery, file: &Bytes) -> ApiResult<bool> {
    if fingerprint(query) != fields.get("seen") {
        return Ok(false);
    }
    let has_choices = query.same.is_some()
        || query.different.is_some()
        || query.replace.is_some()
        || query.hide_missing
        || query.block_disabled;
    // Without any choice an import can still log out the person who sends it.
    if !has_choices && visit.caller().own_address().is_none() {
        return Ok(true);
    }
    let import = begin(visit, query, file, &mut Vec::new()).await?;
    Ok(Preview::new(fields, Vec::new(), Some(import)).was_asked_by(fields))
}

async fn begin(
    visit: &Visit,
    query: &ImportQuery,
    file: &Bytes,
    columns: &mut Vec<SheetColumn>,
) -> ApiResult<Import> {
    let imports = &visit.service().imports;
    match query.source {
        Some(_) => imports.import_source(visit.caller(), query).await,
        None => imports.import_file(visit.caller(), file.clone(), query, columns).await,
    }
}

/// Waits for the end of an import, and returns its notice.
async fn finish(mut import: Import) -> ApiResult<Form> {
    import.finish().await?;
    let mut form = Form::noting(t("admin-import-done").with("summary", summary(&import.counts(false))));
    // An answer has consequences that the preview, which was made before the answer, has not shown.
    let warnings = import.warnings_without_questions();
    form.warning = warnings.map(|warning| sentence(&warning)).collect::<Vec<_>>().join(" ");
    Ok(form)
}

/// Returns the chosen or the kept file, and its hash.
fn file_of(upload: Upload) -> ApiResult<(Bytes, String)> {
    let file = if upload.file.is_empty() {
        Bytes::from(URL_SAFE_NO_PAD.decode(&upload.kept).unwrap_or_default())
    } else {
        upload.file
    };
    if file.is_empty() {
        return Err(ApiError::bad_request(t("admin-import-no-file"), t("admin-import-no-file-remedy")));
    }
    let hash = sip::hex(&Sha256::digest(&file));
    Ok((file, hash))
}

/// Reads megabytes beside the threads that answer requests.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> ApiResult<T> + Send + 'static) -> ApiResult<T> {
    let stopped = |_| ApiError::busy(t("admin-import-stopping"), t("admin-import-send-later"));
    // The language is a value of the request's task, so the other thread would word a refusal in English.
    let language = Language::current();
    runtime::spawn_blocking(move || language.within(work)).await.map_err(stopped)?
}
