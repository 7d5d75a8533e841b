//! The history of a presentity, as a JSON document, as lines of JSON, or as a table; its deletion; and the export of all
//! histories that a token covers.

use axum::Json;
use axum::body::Body;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use futures_util::{StreamExt, stream};
use presence::position::Position;
use proto::v1;
use serde::{Deserialize, Serialize};
use utoipa::IntoParams;

use super::csv;
use super::input::{DayEdge, Parameters, Presentity, Shared, parameters, time};
use crate::caller::Caller;
use crate::error::ApiError;
use crate::json::{Change, History, whole_in};

const CSV: &str = "text/csv; charset=utf-8; header=present";
pub const NDJSON: &str = "application/x-ndjson";
/// The default name of a downloaded export.
const CSV_FILE: &str = "attachment; filename=\"history.csv\"";
/// The maximum of changes in an answer about a presentity, and their number without a range.
const MAX_CHANGES: u32 = 10_000;
const LATEST: u32 = 32;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub struct HistoryQuery {
    /// `ndjson`: a Change in each line. `csv`: RFC 4180 with a head; a cell that a spreadsheet would take for a formula has an
    /// apostrophe in front.
    #[serde(default)]
    #[param(value_type = String, pattern = "json|csv|ndjson", default = "json")]
    format: Format,
    /// A time (`2026-03-01T00:00:00Z`, or `2026-03-01` in UTC), or a position (`812.3`): then only later changes. `from` is the same.
    #[serde(alias = "from")]
    since: Option<String>,
    /// Changes before this time. A date includes its day.
    to: Option<String>,
    /// The maximum number of changes; the latest are returned. The default is 32, and 10,000 with `since` or `to`.
    #[param(value_type = Option<u32>, minimum = 1, maximum = 10000)]
    limit: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Format {
    #[default]
    Json,
    Csv,
    Ndjson,
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub struct ExportQuery {
    /// As for one presentity, with the presentity as the first column or field.
    #[serde(default)]
    #[param(value_type = String, pattern = "csv|ndjson", default = "csv")]
    format: ExportFormat,
    /// Only the presentities of this domain.
    domain: Option<String>,
    /// Changes from this time on (RFC 3339, or a date in UTC).
    #[serde(alias = "since")]
    from: Option<String>,
    /// Changes before this time. A date includes its day.
    to: Option<String>,
}

#[derive(Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum ExportFormat {
    #[default]
    Csv,
    Ndjson,
}

/// A line of an export.
#[derive(Serialize)]
struct ExportedChange {
    presentity: String,
    #[serde(flatten)]
    change: Change,
}

pub async fn history(
    service: Shared,
    caller: Caller,
    Presentity(presentity): Presentity,
    query: Parameters<HistoryQuery>,
) -> Result<Response, ApiError> {
    let hint =
        "there are `format=json`, `csv` or `ndjson`, `since=` with a time or a position, `to=` and `limit=`";
    let HistoryQuery { format, since, to, limit } = parameters(query, hint)?;
    let has_range = since.is_some() || to.is_some();
    let since = since.as_deref().map_or(Some(Since::Ever), Since::parse).ok_or_else(|| {
        let hint =
            "write a time such as 2026-03-01T00:00:00Z, or the position of the last entry that you have";
        ApiError::bad_request("`since` is neither a time nor a position", hint)
    })?;
    let to = end(to.as_deref())?;
    let limit = match limit.as_deref().map(whole_in) {
        None if has_range => MAX_CHANGES,
        None => LATEST,
        Some(Some(limit @ 1..)) => u32::try_from(limit).unwrap_or(u32::MAX).min(MAX_CHANGES),
        Some(_) => {
            let hint = format!("write a number from 1 to {MAX_CHANGES}");
            return Err(ApiError::bad_request("`limit` is not a number of changes", hint));
        }
    };
    let request = v1::HistoryRequest { to, limit, ..since.request() };
    let found = service.history(&caller, &presentity, request).await?.changes;
    // A manager of an older release ignores the range.
    let found = found.into_iter().filter(|change| since.admits(change) && (to == 0 || change.at < to));
    let mut changes: Vec<Change> = found.map(Change::from).collect();
    changes.drain(..changes.len().saturating_sub(limit as usize));
    Ok(match format {
        Format::Json => Json(History { presentity: presentity.uri(), changes }).into_response(),
        Format::Ndjson => ([(header::CONTENT_TYPE, NDJSON)], lines(changes.iter())).into_response(),
        Format::Csv => ([(header::CONTENT_TYPE, CSV)], csv::table(&changes)).into_response(),
    })
}

pub async fn delete(
    service: Shared,
    caller: Caller,
    Presentity(presentity): Presentity,
) -> Result<StatusCode, ApiError> {
    service.delete_history(&caller, &presentity).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Streams the histories of a domain, or of everybody that the token covers.
pub async fn export(
    service: Shared,
    caller: Caller,
    query: Parameters<ExportQuery>,
) -> Result<Response, ApiError> {
    let hint = "there are `domain=`, `format=csv` or `ndjson`, `from=` and `to=` with times";
    let ExportQuery { format, domain, from, to } = parameters(query, hint)?;
    let from = from.map_or(Some(0), |text| time(&text, DayEdge::Begin)).ok_or_else(|| no_time("from"))?;
    let to = end(to.as_deref())?;
    let pieces = service.export(&caller, domain.as_deref(), from, to).await?;
    let (media_type, head) = match format {
        ExportFormat::Csv => (CSV, csv::export_head()),
        ExportFormat::Ndjson => (NDJSON, String::new()),
    };
    let pieces = pieces.map(move |piece| piece.map(|piece| exported(piece, format)));
    let pieces = stream::iter([Ok(head)]).chain(pieces);
    let mut response = ([(header::CONTENT_TYPE, media_type)], Body::from_stream(pieces)).into_response();
    if matches!(format, ExportFormat::Csv) {
        let name = header::HeaderValue::from_static(CSV_FILE);
        response.headers_mut().insert(header::CONTENT_DISPOSITION, name);
    }
    Ok(response)
}

fn exported(piece: v1::ExportPiece, format: ExportFormat) -> String {
    let changes = piece.changes.into_iter();
    let changes = changes.map(|change| (change.presentity, Change::from(change.change.unwrap_or_default())));
    match format {
        ExportFormat::Csv => csv::export_rows(changes),
        ExportFormat::Ndjson => {
            lines(changes.map(|(presentity, change)| ExportedChange { presentity, change }))
        }
    }
}

/// Parses the end of a range; 0 without one.
fn end(text: Option<&str>) -> Result<u64, ApiError> {
    text.map_or(Ok(0), |text| time(text, DayEdge::End).map(|at| at.max(1)).ok_or_else(|| no_time("to")))
}

fn no_time(parameter: &str) -> ApiError {
    let hint = "write it as 2026-03-01T08:00:00Z, or as a date such as 2026-03-01";
    ApiError::bad_request(format!("`{parameter}` is not a time"), hint)
}

/// Writes a line of JSON for each item.
fn lines(items: impl Iterator<Item = impl Serialize>) -> String {
    items.filter_map(|item| serde_json::to_string(&item).ok()).map(|line| line + "\n").collect()
}

/// The start of the range.
#[derive(Debug, PartialEq)]
enum Since {
    Ever,
    /// Milliseconds since 1970, inclusive.
    Time(u64),
    /// Exclusive: entries after this one.
    Position(Position),
}

impl Since {
    fn parse(text: &str) -> Option<Since> {
        match Position::parse(text) {
            Some(position) => Some(Since::Position(position)),
            None => time(text, DayEdge::Begin).map(Since::Time),
        }
    }

    fn request(&self) -> v1::HistoryRequest {
        let request = v1::HistoryRequest::default();
        match self {
            Since::Ever => request,
            Since::Time(from) => v1::HistoryRequest { from: *from, ..request },
            Since::Position(after) => v1::HistoryRequest { after: after.to_string(), ..request },
        }
    }

    fn admits(&self, change: &v1::Change) -> bool {
        match self {
            Since::Ever => true,
            Since::Time(time) => change.at >= *time,
            Since::Position(seen) => {
                Position::parse(&change.position).is_none_or(|position| position > *seen)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn since_is_a_time_or_a_position() {
        let position = Position::new(812, 3);
        assert_eq!(Since::parse("812.3"), Some(Since::Position(position)));
        assert_eq!(Since::parse("1970-01-02T00:00:00.5Z"), Some(Since::Time(86_400_500)));
        for text in ["", "yesterday", "812", "1.2.3"] {
            assert_eq!(Since::parse(text), None, "{text}");
        }
    }

    #[test]
    fn a_time_is_inclusive_and_a_position_exclusive() {
        let change = v1::Change { position: "7.1".into(), at: 500, ..Default::default() };

        assert!(Since::Time(500).admits(&change) && !Since::Time(501).admits(&change));
        let after = |index, offset| Since::Position(Position::new(index, offset)).admits(&change);
        assert!(after(7, 0) && !after(7, 1) && !after(8, 0));
    }
}
