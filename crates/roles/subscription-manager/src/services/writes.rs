//! The [`Write`] of a gRPC call, and its admission at this manager.

use std::sync::Arc;
use std::time::Duration;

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
    // The credential of a person ends with the erasure. Only the door has that credential, so only the door can admit the write again.
    if write.admitted_at.is_some() {
        return store(write).await;
    }
    let at = |version| Write { admitted_at: Some(version), ..write.clone() };
    let known = link.api()?.known_catalogue().catalogue.version();
    match store(at(known)).await {
        Err(refusal) if RefusalCause::Erased.is_cause_of(&refusal) => {
            debug!(version = known, "An erasure has overtaken a write, which is admitted again");
        }
        result => return result,
    }
    let newest = link.catalogue().newest().await?.catalogue.version();
    store(at(newest)).await
}
