//! The history of a presentity, as a JSON document, as lines of JSON, or as a table; its deletion; and the export of all
//! histories that a token covers.

use std::time::Duration;

use axum::Json;
use axum::body::Body;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use document_kinds::DocumentKind;
use futures_util::{StreamExt, TryStreamExt, stream};
use http_api::json::{Change, History};
use http_api::names::NDJSON;
use http_api::query::{ExportFormat, ExportQuery, HistoryFormat, HistoryQuery};
use notation::{BadInput, DayEdge, ListedParty, Party};
use placement::PresentityKey;
use presence::position::Position;
use proto::v1;
use rpc::ReceivedStream;
use serde::Serialize;
use tokio::time::timeout;

use super::WARNING;
use super::csv::{self, CSV};
use super::input::{Parameters, PresentityPath, Shared, parameters, time};
use crate::clients::caller::Caller;
use crate::error::{ApiError, ApiResult};
use crate::service::ApiService;

/// The changes that a manager returns at a time.
const PAGE: u32 = 10_000;
/// The changes in an answer without a range.
const LATEST: u32 = 32;
const ONLY_LATEST: &str = "these are the latest 32 changes; `since` or `limit` gives earlier ones";
const INCOMPLETE: &str = "no manager that answers has the whole record, so changes may be missing";
/// How long the record is searched for a domain that is not served.
const SEARCH_TIME: Duration = Duration::from_secs(3);

/// A line of an export.
#[derive(Serialize)]
pub struct ExportedChange {
    pub presentity: String,
    #[serde(flatten)]
    pub change: Change,
    /// As the directory has them at the time of the export.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub department: String,
}

pub async fn history(
    service: Shared,
    caller: Caller,
    PresentityPath(presentity): PresentityPath,
    query: Parameters<HistoryQuery>,
) -> ApiResult<Response> {
    let hint =
        "there are `format=json`, `csv` or `ndjson`, `since=` with a time or a position, `to=` and `limit=`";
    let HistoryQuery { format, since, to, limit } = parameters(query, hint)?;
    let has_range = since.is_some() || to.is_some();
    let since = since.as_deref().map(start).transpose()?.unwrap_or_default();
    let to = end(to.as_deref())?;
    check_range(since.from, to)?;
    let (max, is_default) = (service.limits().history_changes, !has_range && limit.is_none());
    let limit = match limit.as_deref().map(notation::whole_number) {
        None if has_range => u32::MAX,
        // One more shows whether there are earlier ones.
        None => LATEST + 1,
        Some(Some(limit @ 1..)) => u32::try_from(limit).unwrap_or(u32::MAX),
        Some(_) => {
            let hint = format!("write a number from 1 to {max}");
            return Err(ApiError::bad_request("`limit` is not a number of changes", hint));
        }
    };
    let page =
        |to, limit| page(&service, &caller, &presentity, v1::HistoryRequest { to, limit, ..since.clone() });
    let found = latest(page, to, limit, max.saturating_add(is_default.into())).await?;
    let is_cut = is_default && found.len() > LATEST as usize;
    let changes: Vec<Change> = found.into_iter().skip(is_cut.into()).map(Change::from).collect();
    let warning = is_cut.then_some(ONLY_LATEST);
    let body = match format {
        HistoryFormat::Json => {
            let warning = warning.unwrap_or_default().to_owned();
            Json(History { presentity: presentity.uri(), changes, warning }).into_response()
        }
        HistoryFormat::Ndjson => ([(header::CONTENT_TYPE, NDJSON)], lines(changes.iter())).into_response(),
        HistoryFormat::Csv => ([(header::CONTENT_TYPE, CSV)], csv::table(&changes)).into_response(),
    };
    Ok((warning.map(|warning| [(WARNING, warning)]), body).into_response())
}

async fn page(
    service: &ApiService,
    caller: &Caller,
    presentity: &PresentityKey,
    request: v1::HistoryRequest,
) -> ApiResult<Vec<v1::Change>> {
    Ok(service.history.changes(caller, presentity, request).await?.changes)
}

/// Returns the latest `limit` changes before `to`, oldest first. `page` does the same for up to [`PAGE`] changes.
async fn latest<F: Future<Output = ApiResult<Vec<v1::Change>>>>(
    page: impl Fn(u64, u32) -> F,
    mut to: u64,
    limit: u32,
    max: u32,
) -> ApiResult<Vec<v1::Change>> {
    let (mut changes, wanted) = (Vec::<v1::Change>::new(), limit.min(max.saturating_add(1)) as usize);
    loop {
        let mut earlier = page(to, limit.min(PAGE)).await?;
        let is_last = earlier.len() < PAGE as usize;
        if let Some(first) = changes.first().map(|first| Position::parse(&first.position)) {
            earlier.retain(|change| Position::parse(&change.position) < first);
        }
        // The millisecond at which a page begins may have more changes.
        let next = earlier.first().map(|first| first.at + 1);
        changes.splice(..0, earlier);
        match next {
            Some(next) if !is_last && changes.len() < wanted => to = next,
            _ => break,
        }
    }
    changes.drain(..changes.len().saturating_sub(wanted));
    if changes.len() > max as usize {
        crate::metrics::refused("history_changes");
        let hint = "ask for a shorter range, for the latest with `limit`, or for the export of the domain, which has any length";
        return Err(ApiError::bad_request(format!("the range has more than {max} changes"), hint));
    }
    Ok(changes)
}

pub async fn delete(
    service: Shared,
    caller: Caller,
    PresentityPath(presentity): PresentityPath,
) -> ApiResult<StatusCode> {
    service.history.delete(&caller, &presentity).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Streams the histories of a domain, or of everybody that the token covers.
pub async fn export(service: Shared, caller: Caller, query: Parameters<ExportQuery>) -> ApiResult<Response> {
    let hint = "there are `domain=`, `format=csv` or `ndjson`, `from=` and `to=` with times";
    let ExportQuery { format, domain, from, to } = parameters(query, hint)?;
    let (from, to) = range(from.as_deref(), to.as_deref())?;
    let domain = domain.as_deref().map(domain_of).transpose()?;
    let (mut pieces, is_complete) = service.history.export(&caller, domain.as_deref(), from, to).await?;
    let first = match &domain {
        Some(domain) => first_if_not_served(&service, domain, &mut pieces).await?,
        None => None,
    };
    let pieces = stream::iter(first.map(Ok)).chain(pieces);
    service.audit.note_later(&caller, "history exported", domain.as_deref());
    let rows = pieces.and_then(move |piece| {
        let service = service.clone();
        let caller = caller.clone();
        async move { Ok(exported(&service, &caller, piece, format).await) }
    });
    let body = match format {
        ExportFormat::Csv => csv::download(
            "history.csv",
            Body::from_stream(stream::iter([Ok(csv::export_head())]).chain(rows)),
        ),
        ExportFormat::Ndjson => ([(header::CONTENT_TYPE, NDJSON)], Body::from_stream(rows)).into_response(),
    };
    Ok(((!is_complete).then_some([(WARNING, INCOMPLETE)]), body).into_response())
}

/// Returns a page of the changes before a change, or of the latest changes, newest first. Also returns `before` of the next page.
pub async fn earlier_changes(
    service: &ApiService,
    caller: &Caller,
    presentity: &PresentityKey,
    before: Option<v1::Change>,
) -> ApiResult<(Vec<Change>, Option<v1::Change>)> {
    // The millisecond at which a page begins may have more changes.
    let to = before.as_ref().map_or(0, |first| first.at + 1);
    let request = v1::HistoryRequest { to, limit: PAGE, ..v1::HistoryRequest::default() };
    let mut changes = page(service, caller, presentity, request).await?;
    let is_last = changes.len() < PAGE as usize;
    if let Some(first) = before.map(|first| Position::parse(&first.position)) {
        changes.retain(|change| Position::parse(&change.position) < first);
    }
    let next = changes.first().filter(|_| !is_last).cloned();
    Ok((changes.into_iter().rev().map(Change::from).collect(), next))
}

pub fn domain_of(text: &str) -> ApiResult<String> {
    let with_at = if text.contains('@') { text.to_owned() } else { format!("@{}", text.trim()) };
    match &notation::parties(&with_at)?[..] {
        [ListedParty { party: Party::Domain(domain), .. }] => Ok(domain.clone()),
        _ => Err(BadInput::new(text, "is not one domain", "write for example domain=example.com").into()),
    }
}

/// Refuses a domain that is not served, unless the record has changes from a time when it was. Returns the piece that shows this.
async fn first_if_not_served(
    service: &ApiService,
    domain: &str,
    pieces: &mut ReceivedStream<v1::ExportPiece>,
) -> ApiResult<Option<v1::ExportPiece>> {
    // Only the managers know the served domains, and they refuse to look up a document of another domain.
    let found = service.documents.stored(&PresentityKey::of_domain(domain), DocumentKind::CallRules).await;
    let Some(refusal) = found.err().filter(|error| error.status() == StatusCode::BAD_REQUEST) else {
        return Ok(None);
    };
    let first = async {
        loop {
            match pieces.message().await? {
                Some(piece) if piece.changes.is_empty() => {}
                piece => return Ok::<_, ApiError>(piece),
            }
        }
    };
    timeout(SEARCH_TIME, first).await.unwrap_or(Ok(None))?.map(Some).ok_or(refusal)
}

async fn exported(
    service: &ApiService,
    caller: &Caller,
    piece: v1::ExportPiece,
    format: ExportFormat,
) -> String {
    let people = service
        .people
        .named(caller, piece.changes.iter().map(|change| change.presentity.clone()).collect())
        .await;
    let changes = piece.changes.into_iter().map(|v1::PresentityChange { presentity, change }| {
        let (name, department) = people
            .get(&presentity)
            .map(|person| (person.name.clone(), person.department.clone()))
            .unwrap_or_default();
        ExportedChange { presentity, change: change.unwrap_or_default().into(), name, department }
    });
    match format {
        ExportFormat::Csv => csv::export_rows(changes),
        ExportFormat::Ndjson => lines(changes),
    }
}

/// Parses the parameters `from` and `to` as milliseconds since 1970; each is 0 if it is absent.
pub fn range(from: Option<&str>, to: Option<&str>) -> ApiResult<(u64, u64)> {
    let (from, to) = (from.map_or(Ok(0), |text| time("from", text, DayEdge::Begin))?, end(to)?);
    check_range(from, to).map(|()| (from, to))
}

/// Parses the end of a range; 0 without one.
fn end(text: Option<&str>) -> ApiResult<u64> {
    text.map_or(Ok(0), |text| time("to", text, DayEdge::End).map(|at| at.max(1)))
}

fn check_range(from: u64, to: u64) -> ApiResult<()> {
    match to != 0 && to < from {
        true => Err(ApiError::bad_request("the range ends before it begins", "swap `from` and `to`")),
        false => Ok(()),
    }
}

/// Writes a line of JSON for each item.
pub fn lines(items: impl Iterator<Item = impl Serialize>) -> String {
    items.filter_map(|item| serde_json::to_string(&item).ok()).map(|line| line + "\n").collect()
}

/// Parses the start of a range: a time, which is inclusive, or a position, which is exclusive.
fn start(text: &str) -> ApiResult<v1::HistoryRequest> {
    let all = v1::HistoryRequest::default();
    match Position::parse(text) {
        Some(after) => Ok(v1::HistoryRequest { after: after.to_string(), ..all }),
        None => Ok(v1::HistoryRequest { from: time("since", text, DayEdge::Begin)?, ..all }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn since_is_a_time_or_a_position() {
        let parsed = |text| start(text).ok().map(|request| (request.after, request.from));
        assert_eq!(parsed("812.3"), Some(("812.3".to_owned(), 0)));
        assert_eq!(parsed("1970-01-02T00:00:00.5Z"), Some((String::new(), 86_400_500)));
        for text in ["", "yesterday", "812", "1.2.3"] {
            assert_eq!(parsed(text), None, "{text}");
        }
    }

    #[tokio::test]
    async fn a_range_is_complete_or_refused() {
        // Seven changes have the same millisecond.
        let change =
            |index: u64| v1::Change { position: format!("{index}.0"), at: index / 7, ..Default::default() };
        let read = async |count: u64, limit| {
            let page = |to: u64, limit: u32| async move {
                let end = if to == 0 { count } else { count.min(to * 7) };
                Ok((end.saturating_sub(limit.into())..end).map(change).collect())
            };
            latest(page, 0, limit, 50_000).await.map_err(|error| error.to_string())
        };

        assert_eq!(read(25_000, u32::MAX).await, Ok((0..25_000).map(change).collect()));
        assert_eq!(read(60_000, 12_000).await, Ok((48_000..60_000).map(change).collect()));
        assert!(read(50_001, u32::MAX).await.unwrap_err().contains("more than 50000 changes"));
    }
}
