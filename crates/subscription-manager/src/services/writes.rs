//! The [`Write`] of a gRPC call, and its admission at this manager.

use std::sync::Arc;

use catalogue::{BadChangeKind, Catalogue, Tenancy};
use placement::PresentityKey;
use presence::repeat::IdempotencyKey;
use presence::time::Timestamp;
use presence_agent::api::Write;
use proto::v1::PassKind;
use rpc::{RefusalCause, WriteMetadata};
use tonic::{Request, Status};
use tracing::debug;

use crate::groups::api_link::{ApiLink, MemberApi};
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

fn check_writer(api: &MemberApi, write: &Write) -> Result<(), Status> {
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
