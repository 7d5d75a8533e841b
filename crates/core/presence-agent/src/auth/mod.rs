//! Authentication of requests, and the questions to billing with their answers.

mod authorisation;
mod cache;
pub(crate) mod identity;
pub(crate) mod peers;
pub(crate) mod roster;

pub use authorisation::{
    Authorisation, AuthorisationRequest, BillingDecision, Digest, Invalidated, LoginFailure, LoginRefused, AuthorisationPriority,
    Proof, Subject,
};
pub(crate) use cache::AuthorisationCache;
