//! Reads the audit log from the history, newest first. It is read one day at a time.

use std::collections::BTreeMap;
use std::io;

use catalogue::Tenancy;
use futures_util::StreamExt;
use history::{ChangeKind, Query, Recorder, SourceChange, Who};
use placement::PresentityKey;
use prost::Message as _;
use proto::v1::{AuditEntries, AuditEntry, AuditLine, AuditPiece, AuditRequest};
use rpc::ReplyStream;
use subscription_manager::office::{DriverInput, span};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use crate::state::OfficeLink;

/// The lines of one piece.
const PIECE: usize = 1_000;
const INCOMPLETE: &str = "some presence servers do not answer, so the latest entries may be missing";

pub async fn read(link: &OfficeLink, request: AuditRequest) -> Result<ReplyStream<AuditPiece>, Status> {
    let api = link.api()?;
    let reader = link.api()?.kept_history()?;
    let place = reader.reserve()?;
    let (groups, mut is_complete) = api.all_groups().await;
    for group in groups {
        // The client may just have made a change at another manager.
        match link.catch_up(group).await {
            Ok(_) => link.ask(group, DriverInput::FlushHistory).await?,
            Err(_) if api.demux.is_lost(group) => is_complete = false,
            Err(error) => return Err(error),
        }
    }
    let warning = if is_complete { String::new() } else { INCOMPLETE.to_owned() };
    let state = api.catalogue()?;
    let now = api.catalogue_time();
    let first = AuditPiece { lines: Vec::new(), is_partial: !state.is_audited, warning };
    let pieces = reader.stream_with(place, first, move |recorder, send| {
        newest_first(recorder, &state.tenancy, &request, now, |lines| {
            send(AuditPiece { lines, ..AuditPiece::default() })
        })
    });
    Ok(ReceiverStream::new(pieces).boxed())
}

fn newest_first(
    recorder: &Recorder,
    tenancy: &Tenancy,
    request: &AuditRequest,
    now: u64,
    mut send: impl FnMut(Vec<AuditLine>) -> io::Result<()>,
) -> io::Result<()> {
    // Entries that wrong clocks have dated ahead come last, so that they do not hide the newest ones.
    let [past, future] = span(request.from, request.to).past_and_future(now);
    let queries =
        [past, future].map(|span| Query::new(Who::Presentity(catalogue::audit_key().as_str().into()), span));
    let rights = request.rights.clone().unwrap_or_default();
    let search = catalogue::Words::of(&request.search);
    let since: BTreeMap<_, _> =
        rights.domains.iter().map(|domain| (domain, tenancy.owned_since(domain))).collect();
    let shown = |at: u64, entry: AuditEntry| {
        // A date in the future does not show which tenant had the domain.
        let is_own = |since: &u64| *since == 0 || *since <= at && past.contains(at);
        let is_covered = catalogue::covers_all(&rights) || since.get(&entry.domain).is_some_and(is_own);
        let name = |address: &str| {
            tenancy
                .catalogue
                .present(address)
                .filter(|person| person.address == address && person.since <= at)
                .unwrap_or_default()
                .name
        };
        let line = is_covered.then(|| AuditLine {
            at,
            who_name: name(&entry.who),
            whom_name: name(&entry.whom),
            entry: Some(entry),
        });
        line.filter(|line| search.is_empty() || search.match_text(&searched(line)))
    };
    let mut left = if request.limit == 0 { usize::MAX } else { request.limit as usize };
    recorder.sync();
    let days = queries.iter().flat_map(|query| {
        let days = recorder.store().days(query.span);
        days.into_iter().rev().map(move |day| (day, query))
    });
    for (day, query) in days {
        let mut merge = recorder.store().day(day, query)?;
        let changes: Vec<_> = merge.by_ref().collect();
        merge.finish()?;
        let mut lines = changes
            .into_iter()
            .rev()
            .flat_map(|change| entries(change).filter_map(|(at, entry)| shown(at, entry)));
        loop {
            let piece: Vec<_> = lines.by_ref().take(PIECE.min(left)).collect();
            if piece.is_empty() {
                break;
            }
            left -= piece.len();
            send(piece)?;
        }
        if left == 0 {
            break;
        }
    }
    Ok(())
}

/// Returns the text in which a search looks, with the users also without their escapes.
fn searched(AuditLine { entry, who_name, whom_name, .. }: &AuditLine) -> String {
    let Some(AuditEntry { who, door, client, what, whom, detail, .. }) = entry else { return String::new() };
    let users = [who, whom].map(|address| PresentityKey::restored(address).user().into_owned());
    let fields = [who, door, client, what, whom, detail, who_name, whom_name].into_iter().chain(&users);
    fields.map(String::as_str).collect::<Vec<_>>().join("\n")
}

/// Returns the entries of one command with their time, the last one first.
fn entries(change: SourceChange) -> impl Iterator<Item = (u64, AuditEntry)> {
    let unreadable = |error: prost::DecodeError| {
        vec![AuditEntry {
            what: "unreadable entry".to_owned(),
            detail: error.to_string(),
            ..AuditEntry::default()
        }]
    };
    let entries = match &change.kind {
        ChangeKind::Published(encoded) => {
            AuditEntries::decode(&**encoded).map_or_else(unreadable, |all| all.entries)
        }
        _ => Vec::new(),
    };
    entries.into_iter().rev().map(move |entry| (change.at, entry))
}
