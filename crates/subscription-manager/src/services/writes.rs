//! The [`Write`] of a gRPC call, and its admission at this manager.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use catalogue::{BadChangeKind, Catalogue, Tenancy};
use document_kinds::DocumentKind;
use placement::PresentityKey;
use presence::position::Position;
use presence::repeat::IdempotencyKey;
use presence::time::Timestamp;
use presence_agent::api::{ApiReply, SetDocument, Write};
use proto::UnmetCondition;
use proto::v1::{ConnectorRights, PassKind};
use rpc::{RefusalCause, WriteMetadata};
use tonic::{Request, Status};
use tracing::debug;

use crate::groups::api_link::{Api, ApiLink};
use crate::groups::documents;
use crate::refusals::refusal;

/// Returns the write of a call. Its deadline is in the log time of the system group, which the driver of a group converts to its own.
pub fn write_of<T>(request: &Request<T>) -> Write {
    let WriteMetadata { idempotency_key, deadline, actor, admitted_at, condition } =
        WriteMetadata::read(request.metadata());
    Write {
        idempotency_key: idempotency_key.map(|key| IdempotencyKey(key.to_be_bytes())),
        deadline: deadline.map(Timestamp),
        actor: actor.map(|sent| Arc::new(sent.into())),
        admitted_at,
        condition,
    }
}

/// Returns the write of a call, unless the writer was revoked, blocked or erased after the door had checked the credential.
pub fn checked_write<T>(link: &ApiLink, request: &Request<T>) -> Result<Write, Status> {
    let write = write_of(request);
    check_writer(link.api()?, &write)?;
    Ok(write)
}

/// Lets the administrators of the writer's tenant read the audit entry of something that has no domain.
pub fn for_tenant(mut write: Write, rights: Option<&ConnectorRights>) -> Write {
    if let Some(actor) = &mut write.actor
        && let Some(domain) = rights.and_then(|rights| rights.domains.first())
    {
        Arc::make_mut(actor).domain.clone_from(domain);
    }
    write
}

/// Returns the time until the deadline; `None` if the write has no deadline.
pub fn time_left(write: &Write, api: &Api) -> Option<Duration> {
    Some(Duration::from_millis(write.deadline?.0.saturating_sub(api.system.now().log)))
}

/// Performs a write about `address`. `store` resolves the address and proposes the change, again if an erasure came between.
pub async fn admitted<T, F>(
    link: &ApiLink,
    write: Write,
    address: Option<&PresentityKey>,
    store: impl Fn(Write) -> F,
) -> Result<T, Status>
where
    F: Future<Output = Result<T, Status>>,
{
    let at = |version| Write { admitted_at: Some(version), ..write.clone() };
    let version = write.admitted_at.unwrap_or(link.api()?.known_catalogue().catalogue.version());
    match store(at(version)).await {
        Err(status) if RefusalCause::Erased.is_cause_of(&status) => {}
        result => return result,
    }
    let newest = link.catalogue().newest().await?.catalogue;
    check_writer(link.api()?, &write)?;
    // The door has admitted the write for the user of the address at that version, not for the next user.
    if write.admitted_at.is_some()
        && !address.is_some_and(|address| is_unchanged(&newest, address.as_str(), version))
    {
        return Err(refusal(BadChangeKind::Conflict.because(
            "the user of the address may have been erased while the request was on its way",
            "check who has the address before you send the request again",
        )));
    }
    debug!(version, "An erasure has overtaken a write, which is admitted again");
    store(at(newest.version())).await
}

/// Changes the document of a connector or a PBX if the condition of the write holds. Returns the new revision and document.
///
/// `change` makes the new document from the present document, again if another change came between. Its refusals come before the
/// condition, which would otherwise tell a client about the entries of other tenants.
pub async fn change_integration(
    link: &ApiLink,
    key: &PresentityKey,
    kind: DocumentKind,
    write: Write,
    change: impl Fn(&Bytes) -> Result<Bytes, Status>,
) -> Result<(String, Bytes), Status> {
    let group = documents::group_of(link.api()?, key, kind);
    let conditional = |stored: &Bytes, position: Position| -> Result<Bytes, Status> {
        let document = change(stored)?;
        check_revision(&write, "the entry", (!stored.is_empty()).then_some(position))?;
        Ok(document)
    };
    let unmet = match link.change_document(group, key, kind, write.clone(), conditional).await {
        Ok((position, document)) => return Ok((position.to_string(), document)),
        Err(status) if RefusalCause::Condition.is_cause_of(&status) && write.idempotency_key.is_some() => {
            status
        }
        Err(status) => return Err(status),
    };
    // The first attempt of this write may have made its own condition false. The log checks the idempotency key before the position. No
    // document has this content or this position, so the command changes nothing, and succeeds only as a repeat.
    let outdated = SetDocument {
        key: key.clone(),
        kind,
        document: Bytes::from_static(b"{}"),
        replaces: Position(u64::MAX),
        write,
    };
    match documents::store(link, group, outdated).await? {
        ApiReply::Done(_) => debug!(%key, "A write with a false condition is the repeat of a stored write"),
        _ => return Err(unmet),
    }
    let (stored, position) = link.document(group, key.clone(), kind).await?;
    let document = change(&stored)?;
    // The client must not get the revision of a later document, which it could then replace unread.
    Ok((if document == stored { position.to_string() } else { String::new() }, document))
}

/// Compares the condition of a write with the revision of a thing, which is `None` if the thing does not exist.
pub fn check_revision(
    write: &Write,
    thing: &str,
    revision: Option<impl std::fmt::Display>,
) -> Result<(), Status> {
    write.condition.check(revision).map_err(|unmet| {
        refusal(BadChangeKind::ConditionUnmet.because(unmet.reason(thing), UnmetCondition::REMEDY))
    })
}

fn check_writer(api: &Api, write: &Write) -> Result<(), Status> {
    let (Some(version), Some(actor)) = (write.admitted_at, &write.actor) else { return Ok(()) };
    let tenancy = api.known_catalogue();
    if tenancy.catalogue.version() <= version || has_rights(&tenancy, &actor.who, api.catalogue_time()) {
        return Ok(());
    }
    debug!(version, who = actor.who, "The rights of a writer have ended since the admission");
    Err(refusal(BadChangeKind::Forbidden.because(
        format!("the rights of {} ended while the request was on its way", actor.who),
        "use another token or account",
    )))
}

/// Returns whether an actor still has any rights. Only the door has the key of a token, so any valid token with that name counts.
fn has_rights(tenancy: &Tenancy, who: &str, now: u64) -> bool {
    let Some(name) = who.strip_prefix("token ") else {
        return tenancy.catalogue.present(who).is_some_and(|person| tenancy.holder_of(&person).is_some());
    };
    let mut named = tenancy.catalogue.credentials(now).filter(|credential| credential.name == name);
    named.any(|credential| tenancy.holder(PassKind::Token, &credential.key, now).is_some())
}

/// Returns whether an address belongs to a person who has not changed since a version. An erasure raises the revision of the person,
/// and the next user of the address begins with a still higher revision.
fn is_unchanged(catalogue: &Catalogue, address: &str, version: u64) -> bool {
    catalogue.present(address).is_some_and(|person| person.revision <= version)
}

#[cfg(test)]
mod tests {
    use proto::v1::Person;
    use proto::v1::catalogue_change::Kind;

    use super::*;

    #[test]
    fn only_a_person_who_is_unchanged_since_the_admission_is_admitted_again() {
        let mut catalogue = Catalogue::default();
        set(&mut catalogue, "stays@lab.test", 0);
        set(&mut catalogue, "leaves@lab.test", 0);
        let admitted_at = catalogue.version();
        set(&mut catalogue, "leaves@lab.test", 1);
        set(&mut catalogue, "next@lab.test", 0);

        let admitted = ["stays", "leaves", "next", "gone"]
            .map(|user| is_unchanged(&catalogue, &format!("{user}@lab.test"), admitted_at));

        assert_eq!(admitted, [true, false, false, false]);
    }

    fn set(catalogue: &mut Catalogue, address: &str, erasure: u64) {
        let person =
            Person { address: address.to_owned(), erasure, ..catalogue.person(address).unwrap_or_default() };
        catalogue.apply(vec![catalogue::change(Kind::SetPerson(person))], 0).unwrap();
    }
}
