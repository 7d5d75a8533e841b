//! Writes of the API to the catalogue.

use document_kinds::DocumentKind;
use placement::PresentityKey;
use prost::Message as _;
use proto::v1;
use proto::v1::DocumentPlace;
use proto::v1::catalogue_change::Kind::{AddPass, SetPerson};
use proto::v1::command::Kind;

use crate::api::{ApiReply, ApiTicket, ChangeCatalogue};
use crate::context::Context;
use crate::context::pending::Waiting;
use crate::mutants::{Mutant, broken};
use crate::operations::writes;

pub(crate) fn change_catalogue(
    cx: &mut Context<'_>,
    ticket: ApiTicket,
    ChangeCatalogue { mut changes, audit, write }: ChangeCatalogue,
) {
    if !cx.admit_api(ticket) {
        return;
    }
    // An operator must be able to log in while a manager is short of room.
    let adds = |change: &v1::CatalogueChange| match &change.kind {
        Some(SetPerson(person)) => person.revision == 0 && person.erasure == 0,
        Some(AddPass(pass)) => pass.kind() != v1::PassKind::Session,
        _ => false,
    };
    if let Some(bound) = cx.status.shortage.filter(|_| changes.iter().any(adds)) {
        cx.outbox.note_full(bound);
        return cx.outbox.reply(ticket, ApiReply::Short(bound));
    }
    cx.env.tenancy.guard_limits(&mut changes);
    let deadline = write.deadline.filter(|_| !broken(Mutant::CatalogueDeadlineRenewed));
    let command = v1::ChangeCatalogue {
        changes,
        repeat_key: writes::idempotency_key(cx, &write),
        deadline: deadline.unwrap_or(cx.now.write_deadline()).0,
        audit: v1::AuditEntries { entries: audit }.encode_to_vec().into(),
    };
    cx.outbox.propose(Waiting::Api(ticket), Kind::ChangeCatalogue(command));
}

/// Returns where this group stores a document for a key of its own.
pub(crate) fn place_of(cx: &Context<'_>, key: &PresentityKey, kind: DocumentKind) -> DocumentPlace {
    if cx.env.holds(key) && cx.shard.catalogue().documents().has_moved(key, kind) {
        DocumentPlace::Catalogue
    } else {
        DocumentPlace::Group
    }
}
