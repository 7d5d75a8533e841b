//! The stored documents of users and domains: rules, lists, call rules and calendars.

use std::sync::Arc;

use axum::body::Bytes;
use document_kinds::DocumentKind;
use placement::PresentityKey;
use proto::{Operation, Precondition, op, v1};
use rpc::RefusalCause;
use tonic::{Code, Status};

use crate::clients::caller::Caller;
use crate::clients::rights::Rights;
use crate::clients::throttle::RequestKind;
use crate::error::{ApiError, ApiResult};
use crate::features::conditions;
use crate::gate::ApiGate;
use crate::gate::addresses::address;
use crate::managers::ManagerClient;

/// How often a change of a document is tried.
const CHANGE_ATTEMPTS: usize = 5;

#[derive(Clone)]
pub struct DocumentApi {
    pub managers: Arc<ManagerClient>,
    pub gate: Arc<ApiGate>,
}

impl DocumentApi {
    /// Returns a document about a presentity or a domain; see `Presence.GetDocument`.
    pub async fn get(
        &self,
        caller: &Caller,
        subject: &PresentityKey,
        kind: DocumentKind,
    ) -> ApiResult<v1::Document> {
        let request = v1::GetDocumentRequest { presentity: address(subject), name: kind.name().to_owned() };
        self.gate.call::<op::GetDocument>(caller, request).await
    }

    /// Returns such a document to a caller whose rights were checked.
    pub async fn stored(&self, subject: &PresentityKey, kind: DocumentKind) -> ApiResult<v1::Document> {
        let request = v1::GetDocumentRequest { presentity: address(subject), name: kind.name().to_owned() };
        Ok(self.managers.read::<op::GetDocument>(request).await?)
    }

    /// Replaces such a document, unless it has changed since it was read.
    pub async fn set(
        &self,
        caller: &Caller,
        subject: &PresentityKey,
        request: v1::SetDocumentRequest,
    ) -> ApiResult<v1::Document> {
        let request = v1::SetDocumentRequest { presentity: address(subject), ..request };
        let request = self.gate.admit::<op::SetDocument>(caller, request).await?;
        Ok(self.store(caller, request).await??)
    }

    /// Refuses a caller who may not write the documents of an address, without counting a request. A door calls this before it reads a
    /// large body or asks billing about the content.
    pub async fn check_writer(&self, caller: &Caller, subject: &PresentityKey) -> ApiResult<()> {
        self.gate.authorize(op::SetDocument::INFO.right, caller, subject).await.map(drop)
    }

    /// Changes such a document. `change` makes the new one from the present one, again if another change came between.
    pub async fn change<E: From<ApiError>>(
        &self,
        caller: &Caller,
        subject: &PresentityKey,
        kind: DocumentKind,
        mut change: impl FnMut(&v1::Document) -> Result<Bytes, E>,
    ) -> Result<v1::Document, E> {
        let request = v1::SetDocumentRequest {
            presentity: address(subject),
            name: kind.name().to_owned(),
            ..Default::default()
        };
        let admitted = self.gate.admit::<op::SetDocument>(caller, request).await?;
        let subject = &self.gate.addresses.subject(&admitted.presentity)?;
        let mut present = self.stored(subject, kind).await?;
        for _ in 0..CHANGE_ATTEMPTS {
            let request = v1::SetDocumentRequest {
                document: change(&present)?,
                replaces: present.position.clone(),
                ..admitted.clone()
            };
            let refusal = match self.store(caller, request).await? {
                Ok(document) => return Ok(document),
                Err(status)
                    if status.code() == Code::FailedPrecondition
                        && !RefusalCause::Level.is_cause_of(&status) =>
                {
                    status
                }
                Err(status) => return Err(ApiError::from(status).into()),
            };
            let replaced = std::mem::replace(&mut present, self.stored(subject, kind).await?);
            // A limit is refused with the same code as a changed document.
            if present.position == replaced.position {
                return Err(ApiError::from(refusal).into());
            }
        }
        Err(ApiError::busy(reasons::changed_by_others(), "send the change again").into())
    }

    /// Replaces such a document if it meets the condition.
    pub async fn overwrite(
        &self,
        caller: &Caller,
        subject: &PresentityKey,
        kind: DocumentKind,
        document: Bytes,
        condition: &Precondition,
    ) -> ApiResult<v1::Document> {
        let replace =
            |present: &v1::Document| conditions::check(condition, present).map(|()| document.clone());
        self.change(caller, subject, kind, replace).await
    }

    /// Returns the addresses of the stored lists.
    pub async fn lists(&self, caller: &Caller) -> ApiResult<Vec<String>> {
        Ok(self.gate.call::<op::FindLists>(caller, Default::default()).await?.addresses)
    }

    /// Refuses to make a list of an account's address, because its watchers would get the list instead of the user.
    async fn check_no_account(&self, caller: &Caller, address: &PresentityKey) -> ApiResult<()> {
        // A user's rights cover only the user, also where billing knows no accounts.
        let is_user = matches!(caller.rights, Some(Rights::User(_) | Rights::Reception(_)));
        if is_user || self.gate.readers.resolve(RequestKind::Write, address).await?.is_account {
            return Err(ApiError::conflict(
                reasons::address_of_user(&address.uri()),
                reasons::other_list_address(),
            ));
        }
        Ok(())
    }

    /// Sends a document to the managers. Every write of a document passes here.
    async fn store(
        &self,
        caller: &Caller,
        request: v1::SetDocumentRequest,
    ) -> ApiResult<Result<v1::Document, Status>> {
        if request.name == DocumentKind::List.name() && !request.document.is_empty() {
            self.check_no_account(caller, &self.gate.addresses.subject(&request.presentity)?).await?;
        }
        Ok(self.managers.perform::<op::SetDocument>(caller, request).await)
    }
}
