//! Authentication of requests, and the questions to billing with their answers.

mod authorisation;
mod cache;
pub(crate) mod catalogue;
pub(crate) mod coverage;
pub mod demo;
pub(crate) mod identity;
pub(crate) mod peers;

pub use authorisation::{
    Authorisation, AuthorisationPriority, AuthorisationRequest, BillingDecision, BillingLimit, Digest,
    Invalidated, LoginFailure, LoginRefused, Proof, Subject,
};
pub(crate) use cache::AuthorisationCache;
pub use coverage::CheckedList;
