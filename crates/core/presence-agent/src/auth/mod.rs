//! Authentication of requests, and their authorisation by billing.

pub(crate) mod addresses;
mod authorisation;
mod cache;
mod decision;
mod failed_logins;
pub(crate) mod identity;
mod reauthorisation;
mod recheck_queue;
mod tenants;

pub use authorisation::{
    Authorisation, AuthorisationRequest, Decision, Digest, Invalidated, LoginFailure, LoginRefused, Proof,
    Subject,
};
pub(crate) use cache::AuthorisationCache;
pub(crate) use recheck_queue::RecheckQueue;
pub use tenants::{Tenant, Tenants};
