//! The [`Write`] of a gRPC call, and its admission at this manager.

use std::sync::Arc;
use std::time::Duration;

use people::Catalogue;
use presence::repeat::IdempotencyKey;
use presence::time::Timestamp;
use presence_agent::api::Write;
use proto::v1::ConnectorRights;
use proto::{RefusalCause, WriteMetadata};
use tonic::{Request, Status};
use tracing::debug;

use crate::groups::api_link::{Api, ApiLink};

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

/// Performs a write about a person. `store` resolves the address and proposes the change, again if an erasure came between.
pub async fn admitted<T, F>(link: &ApiLink, write: Write, store: impl Fn(Write) -> F) -> Result<T, Status>
where
    F: Future<Output = Result<T, Status>>,
{
    let at = |version| Write { admitted_at: Some(version), ..write.clone() };
    let version = write.admitted_at.unwrap_or(link.api()?.known_catalogue().catalogue.version());
    let refusal = match store(at(version)).await {
        Err(refusal) if RefusalCause::Erased.is_cause_of(&refusal) => refusal,
        result => return result,
    };
    let newest = link.catalogue().newest().await?.catalogue;
    if !is_still_admitted(&write, &newest) {
        return Err(refusal);
    }
    debug!(version, "An erasure has overtaken a write, which is admitted again");
    store(at(newest.version())).await
}

/// Returns whether the writer is no person, or a person who has not changed since the door checked the credential.
///
/// The credential of a person ends with the erasure, and only the door has that credential. But an erasure raises the revision of the
/// person, and the next user of the address begins with a still higher revision.
fn is_still_admitted(write: &Write, catalogue: &Catalogue) -> bool {
    let Some(version) = write.admitted_at else { return true };
    let Some(actor) = &write.actor else { return false };
    catalogue
        .present(&actor.who)
        .is_some_and(|person| person.address == actor.who && person.revision <= version)
}

#[cfg(test)]
mod tests {
    use presence_agent::api::Actor;
    use proto::v1::Person;
    use proto::v1::roster_change::Kind;

    use super::*;

    #[test]
    fn only_a_person_who_is_unchanged_since_the_admission_is_admitted_again() {
        let mut catalogue = Catalogue::default();
        set(&mut catalogue, "stays@lab.test", 0);
        set(&mut catalogue, "leaves@lab.test", 0);
        let admitted_at = Some(catalogue.version());
        set(&mut catalogue, "leaves@lab.test", 1);
        set(&mut catalogue, "next@lab.test", 0);

        let admitted = ["stays", "leaves", "next", "gone"].map(|user| {
            let actor = Actor { who: format!("{user}@lab.test"), ..Actor::default() };
            is_still_admitted(
                &Write { admitted_at, actor: Some(Arc::new(actor)), ..Write::internal() },
                &catalogue,
            )
        });

        assert_eq!(admitted, [true, false, false, false]);
    }

    fn set(catalogue: &mut Catalogue, address: &str, erasure: u64) {
        let person =
            Person { address: address.to_owned(), erasure, ..catalogue.person(address).unwrap_or_default() };
        catalogue.apply(vec![people::change(Kind::SetPerson(person))], 0).unwrap();
    }
}
