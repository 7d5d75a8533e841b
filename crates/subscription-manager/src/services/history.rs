//! The gRPC service of the permanent history: exports, deletion, and changes for other managers.

use bytes::Bytes;
use catalogue::Tenancy;
use document_kinds::DocumentKind;
use futures_util::future::join_all;
use history::{Query, Who};
use placement::GroupId;
use presence_agent::api::ApiRequest;
use proto::v1::{
    DeleteHistoryRequest, DeleteHistoryResponse, ExportPiece, ExportRequest, FillPiece, HistoryRequest,
    HistoryResponse, RecordGap,
};
use rpc::v1::record_server::Record;
use rpc::{ReplyStream, RpcResult};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

use crate::call;
use crate::groups::api_link::ApiLink;
use crate::history::codec::{encode_gap, fill_piece, gap};
use crate::history::reader::MAX_CHANGES;
use crate::history::writer::change;
use crate::routing::input::DriverInput;
use crate::services::codec;
use crate::services::writes::checked_write;

/// The changes of an answer without a limit.
const LATEST: usize = 32;

#[derive(Clone)]
pub struct HistoryService {
    pub(super) link: ApiLink,
}

impl HistoryService {
    /// Returns the latest changes of a presentity, from memory and from disk.
    pub(crate) async fn read(&self, request: HistoryRequest) -> Result<HistoryResponse, Status> {
        let after = codec::position(&request.after).map_err(rpc::invalid)?.unwrap_or_default();
        let limit = if request.limit == 0 { LATEST } else { MAX_CHANGES.min(request.limit as usize) };
        let (key, group) = self.link.key(&request.presentity).await?;
        let span = codec::span(
            request.from.max(self.link.api()?.known_catalogue().owned_since(key.domain())),
            request.to,
        );
        // It may just have been deleted at another manager.
        self.link.catch_up(group).await?;

        let in_memory = call!(self.link, group, ApiRequest::History(key.clone()), History(entries));
        let has_all = in_memory.len() >= limit && request.to == 0
            || in_memory.first().is_some_and(|first| first.position <= after || first.at.0 < span.from);
        let mut changes: Vec<_> = in_memory.iter().map(|entry| change(&key, entry, group.0)).collect();
        changes.retain(|change| span.contains(change.at));
        let mut incomplete = false;
        let [past, future] = span.past_and_future(self.link.api()?.catalogue_time());
        if let Some(reader) = self.link.api()?.history.as_ref().filter(|_| !has_all) {
            // The changes of a group at other managers arrive once a second.
            self.link.ask(group, DriverInput::FlushHistory).await?;
            let (_, deleted) = self.link.document(group, key.clone(), DocumentKind::HistoryDeleted).await?;
            let mut recorded = reader.latest(key.as_str(), past, limit).await?;
            recorded.extend(reader.latest(key.as_str(), future, limit).await?);
            changes.extend(recorded.into_iter().filter(|change| change.position > deleted.0));
            incomplete = reader.with(|recorder| !recorder.store().gaps().is_empty()).await?;
        }
        changes.retain(|change| change.position > after.0);
        // The history has the changes from before a split under the former group.
        changes.iter_mut().for_each(|change| change.group = group.0);
        changes.sort_unstable();
        changes.dedup();
        // Changes that wrong clocks have dated ahead must not displace the later ones, nor pass for the newest.
        changes.sort_by_key(|change| past.contains(change.at));
        changes.drain(..changes.len().saturating_sub(limit));
        if changes.iter().any(|change| future.contains(change.at)) {
            changes.sort_by_key(|change| change.position);
        }
        let changes = changes.into_iter().map(codec::recorded_change).collect();
        Ok(HistoryResponse { changes, incomplete })
    }
}

impl Record for HistoryService {
    async fn export(&self, request: Request<ExportRequest>) -> RpcResult<ReplyStream<ExportPiece>> {
        let ExportRequest { domains, from, to } = request.into_inner();
        let reader = self.link.api()?.kept_history()?;
        let place = reader.reserve()?;
        let is_adopted = reader.is_adopted().await;
        let (groups, is_complete) = self.link.api()?.all_groups().await;
        let reports = groups.into_iter().map(|group| self.link.ask(group, DriverInput::FlushHistory));
        let has_all_groups = join_all(reports).await.iter().all(Result::is_ok)
            && is_complete
            && !self.link.api()?.demux.has_lost_group();
        let incomplete = reader.with(|recorder| {
            recorder.sync();
            !recorder.store().gaps().is_empty()
        });
        let first = ExportPiece {
            incomplete: incomplete.await? || !is_adopted || !has_all_groups,
            changes: Vec::new(),
        };
        let tenancy =
            if domains.is_empty() { Tenancy::default() } else { self.link.api()?.known_catalogue() };
        let who = if domains.is_empty() { Who::Everybody } else { Who::Domains(domains) };
        let query = Query::new(who, codec::span(from, to));
        let audit = catalogue::audit_key();
        let pieces = reader.stream(place, query, first, move |mut changes| {
            changes.retain(|change| *change.presentity != *audit.as_str());
            // Only the export of everything has the changes of a domain's former tenant.
            changes
                .retain(|change| tenancy.owned_since(catalogue::domain_of(&change.presentity)) <= change.at);
            codec::export_piece(changes)
        });
        Ok(Response::new(Box::pin(ReceiverStream::new(pieces))))
    }

    async fn delete_history(
        &self,
        request: Request<DeleteHistoryRequest>,
    ) -> RpcResult<DeleteHistoryResponse> {
        let (key, group) = self.link.key(&request.get_ref().presentity).await?;
        // An equal document would be taken for a repeated command.
        let document = |_: &Bytes, replaces| Ok(format!("after {replaces}").into());
        let write = checked_write(&self.link, &request)?;
        // An alias has a history if it was the main address earlier.
        let aliases = self.link.resolve(key.clone()).await?.addresses;
        let (position, _) = self
            .link
            .change_document(group, &key, DocumentKind::HistoryDeleted, write.clone(), document)
            .await?;
        for address in aliases.iter().filter(|address| **address != key) {
            let group = self.link.api()?.demux.group_of(address);
            let deleted = self
                .link
                .change_document(
                    group,
                    address,
                    DocumentKind::HistoryDeleted,
                    write.part(address.as_str()),
                    document,
                )
                .await;
            deleted.map_err(|_| {
                Status::deadline_exceeded("the history is partly deleted; send the request again")
            })?;
        }
        Ok(Response::new(DeleteHistoryResponse { position: position.to_string() }))
    }

    async fn fill(&self, request: Request<RecordGap>) -> RpcResult<ReplyStream<FillPiece>> {
        let gap = gap(request.into_inner());
        let reader = self.link.api()?.kept_history()?;
        let place = reader.reserve()?;
        self.link.ask(GroupId(gap.group), DriverInput::FlushHistory).await?;
        let known = reader.with(move |recorder| {
            recorder.sync();
            let store = recorder.store();
            (store.complete(gap.group), store.missing(gap))
        });
        let (complete, missing) = known.await?;
        if complete < gap.upto {
            return Err(Status::unavailable("this manager has not applied that part of the log yet"));
        }
        // The caller asks for the other parts one by one.
        let query = if missing.is_empty() { Query::of_gap(gap) } else { Query::of_nothing() };
        let first = FillPiece { missing: missing.into_iter().map(encode_gap).collect(), changes: Vec::new() };
        let pieces = reader.stream(place, query, first, fill_piece);
        Ok(Response::new(Box::pin(ReceiverStream::new(pieces))))
    }
}
