//! The back ends, each a file or folder, behind one trait.

pub mod accounts_file;
pub mod billing;
pub mod billing_connector;
pub mod http_json;

use std::time::Duration;

use futures_util::stream::BoxStream;
use placement::PresentityKey;
use proto::v1::{AuthoriseResponse, Health, ListAccountsRequest, ListedAccounts};
use tokio::sync::mpsc;
use tonic::Status;

use crate::request::AuthorisationRequest;
use crate::response::Digests;

/// The accounts in one piece of a list, as in `auth.proto`.
pub const MAX_LISTED: usize = 1000;

/// The pieces of a list. A list that breaks off ends with an error.
pub type AccountPieces = BoxStream<'static, Result<ListedAccounts, Status>>;

#[tonic::async_trait]
pub trait Backend: Send + Sync + 'static {
    /// Returns whether responses may depend on the digest of the request.
    fn digests(&self) -> Digests {
        Digests::Ignored
    }

    /// Authorises a request by one call. The caller cancels it after `deadline` and checks the response.
    async fn authorise(
        &self,
        request: &AuthorisationRequest,
        deadline: Duration,
    ) -> Result<AuthoriseResponse, BillingFailure>;

    /// Returns the response if a recent call for another request has fetched all that decides this request.
    fn authorise_by_copy(&self, _request: &AuthorisationRequest) -> Option<AuthoriseResponse> {
        None
    }

    /// Connects to the back end, to check that it is reachable. Accounts that were read from a file always are.
    async fn reach(&self) -> std::io::Result<()> {
        Ok(())
    }

    /// Returns the health of a back end that does not depend on calls.
    fn health(&self) -> Option<Health> {
        None
    }

    /// Takes the served domains after a reload.
    fn set_domains(&self, _served: Vec<String>) {}

    /// Lists the accounts, for the directory of people. If the request names accounts, the list may be partial.
    async fn list(&self, _request: ListAccountsRequest) -> Result<AccountPieces, Status> {
        Err(Status::unimplemented("billing over HTTP has no list of accounts"))
    }

    /// Returns whether [`Self::list`] may cause work at billing.
    fn may_list(&self) -> bool {
        false
    }

    /// Returns whether a change of an account would be reported now.
    fn reports_changes(&self) -> bool {
        false
    }

    /// Reports changed accounts until `changes` is closed. Returns at once if accounts never change.
    async fn follow(&self, changes: mpsc::Sender<AccountChange>);
}

/// A change of accounts.
#[derive(Clone, Debug, PartialEq)]
pub enum AccountChange {
    /// These accounts changed.
    Accounts(Vec<PresentityKey>),
    /// These accounts changed, and their former passwords must stop working.
    Passwords(Vec<PresentityKey>),
    /// Follows an [`Self::Accounts`] that names a new account. Only managers of 0.5.0 receive it, as `all`: they do not recheck the watchers
    /// of a named address, who would otherwise go on seeing that address as unknown.
    Added,
    /// Any account may have changed.
    All,
    /// Changes were missed for some seconds: any account may have changed, though probably none has.
    Gap,
    /// Changes are no longer received, so cached answers are no longer fresh.
    Lost,
}

/// Why a call returned no usable answer.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum BillingFailure {
    /// No connection, or no response in time.
    #[error("{0}")]
    Unanswered(String),
    /// A response that is not a valid answer.
    #[error("{0}")]
    Bad(String),
    /// A value of the account cannot be interpreted, so its cached answers are invalid too.
    #[error("{0}")]
    Unclear(String),
}

impl BillingFailure {
    /// Returns the label `reason` in the metric of failed calls.
    pub(crate) fn label(&self) -> &'static str {
        match self {
            BillingFailure::Unanswered(_) => "unanswered",
            BillingFailure::Bad(_) | BillingFailure::Unclear(_) => "bad",
        }
    }
}

/// Why a back end cannot be used as configured.
#[derive(Debug, thiserror::Error)]
pub enum BadBackend {
    #[error(
        "{0:?} is not the URL of a billing server (like http://127.0.0.1:7400 or https://billing.example.com)"
    )]
    Url(String),
    #[error("{0:?} does not use https, but a CA or a certificate is configured: write https or remove them")]
    FilesWithoutTls(String),
    #[error("TLS to billing: {0}")]
    Files(#[from] tls::BadFiles),
    #[error(transparent)]
    Http(#[from] http_json::BadHttpConfig),
}
