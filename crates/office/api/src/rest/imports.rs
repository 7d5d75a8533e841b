//! `POST /v1/people/import`, which limits the time of each of its steps and not that of the request.

use std::mem::take;

use axum::body::Body;
use axum::http::header::{self, CONTENT_TYPE};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use futures_util::{StreamExt, stream};
use http_api::json::{ImportLine, Imported, ImportedColumn, Refusal};
use http_api::names::NDJSON;
use http_api::query::ImportQuery;
use proto::{op, v1};
use provisioning::RowAction;
use sheets::SheetColumn;

use super::history::{domain_of, lines};
use super::input::{Parameters, Shared, parameters, prefers};
use super::uploads::{FileKind, Upload, Uploads};
use crate::clients::caller::Caller;
use crate::error::{ApiError, ApiResult};
use crate::features::imports::{self, Import};
use crate::managers::writes::in_own_time;

pub const FILES: FileKind = FileKind {
    name: "file",
    if_slow: "import it in parts",
    too_large: imports::too_large,
    busy: imports::busy,
};

pub async fn import(
    service: Shared,
    Extension(uploads): Extension<Uploads>,
    caller: Caller,
    query: Parameters<ImportQuery>,
    headers: HeaderMap,
    sent: Body,
) -> ApiResult<Response> {
    // Before the body, so that only an administrator makes this process hold one.
    service.gate.access.check::<op::Import>(&caller)?;
    let hint = "there are `preview`, `domain`, `source=accounts`, `pbx` or `waiting`, `columns`, `encoding`, `skip`, `same`, `replace`, \
                `different`, `new_ids`, `complete`, `hide_missing`, `confirm`, `block_disabled` and `keep`";
    let mut query = parameters(query, hint)?;
    query.domain = query.domain.as_deref().map(domain_of).transpose()?;
    let mut columns = Vec::new();
    let mut import = match query.source {
        None if headers.get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(b"multipart/")) => {
            let hint = "send the file itself as the body, as `curl --data-binary @FILE` does";
            return Err(ApiError::bad_request("the body is a form", hint));
        }
        None => {
            let Upload { bytes, permit: _permit } = uploads.receive(&headers, sent).await?;
            if bytes.is_empty() {
                return Err(ApiError::bad_request(
                    "the body is empty",
                    "send a CSV or xlsx file, or ask for `source=accounts` or `pbx`",
                ));
            }
            // An upload may take minutes, in which the token can be revoked.
            let caller = in_own_time(service.gate.identify_again(&caller)).await?;
            service.imports.import_file(&caller, bytes.into(), &query, &mut columns).await?
        }
        Some(_) => service.imports.import_source(&caller, &query).await?,
    };
    let refusal = refused_rows(&import);
    let shown_refusal = refusal.as_ref().map(ApiError::refusal).unwrap_or_default();
    let planned = planned(&mut import, columns, query.preview, shown_refusal);
    if prefers(&headers, NDJSON) {
        return Ok(with_progress(import, planned));
    }
    if let Some(refusal) = refusal {
        return Ok(refusal.with_body(Json(planned)));
    }
    Ok(Json(Imported { stored: import.finish().await?, ..planned }).into_response())
}

fn refused_rows(import: &Import) -> Option<ApiError> {
    let v1::PlannedRow { line, detail, .. } =
        import.plan.rows.iter().find(|row| RowAction::named(&row.action) == Some(RowAction::Refused))?;
    let refused = import.count(RowAction::Refused);
    let error =
        format!("{refused} of {} rows are refused, first line {line}: {detail}", import.plan.rows.len());
    let hint = "correct these rows or name them in `skip`, and send the import again; nothing was changed";
    Some(ApiError::new(StatusCode::UNPROCESSABLE_ENTITY, error, hint))
}

/// Takes the plan out of an import.
fn planned(import: &mut Import, columns: Vec<SheetColumn>, preview: bool, refusal: Refusal) -> Imported {
    let counts = import.counts(preview);
    let Refusal { code, error, hint, request_id, .. } = refusal;
    let (disabled, missing): (Vec<_>, Vec<_>) =
        take(&mut import.plan.absent).into_iter().partition(|person| person.is_disabled);
    let columns = columns.into_iter().map(|column| ImportedColumn {
        name: column.name,
        meaning: column.meaning.name().to_owned(),
        chosen: column.is_chosen,
    });
    Imported {
        warnings: import
            .file_warnings
            .iter()
            .map(ToString::to_string)
            .chain(take(&mut import.plan.warnings))
            .collect(),
        repeated_questions: take(&mut import.plan.repeated_questions),
        rows: take(&mut import.plan.rows).into_iter().map(Into::into).collect(),
        columns: columns.collect(),
        missing: missing.into_iter().map(Into::into).collect(),
        disabled: disabled.into_iter().map(Into::into).collect(),
        error,
        hint,
        code,
        request_id,
        ..counts
    }
}

fn with_progress(import: Import, planned: Imported) -> Response {
    let total = if planned.preview || planned.refused > 0 { 0 } else { planned.added + planned.changed };
    let progress = stream::unfold(Some((import, planned)), move |state| async move {
        let (mut import, planned) = state?;
        let last = match import.progress().await {
            Ok(Some(stored)) => {
                return Some((ImportLine::Progress { stored, total }, Some((import, planned))));
            }
            _ if planned.refused > 0 => Ok(0),
            _ => import.finish().await,
        };
        Some((
            last.map_or_else(
                |error| ImportLine::Failed(error.refusal()),
                |stored| ImportLine::Done(Box::new(Imported { stored, ..planned })),
            ),
            None,
        ))
    });
    let all = stream::iter([ImportLine::Progress { stored: 0, total }]).chain(progress);
    let body = Body::from_stream(all.map(|line| Ok::<_, !>(lines([line].into_iter()))));
    ([(header::CONTENT_TYPE.as_str(), NDJSON), crate::rest::events::UNBUFFERED], body).into_response()
}
