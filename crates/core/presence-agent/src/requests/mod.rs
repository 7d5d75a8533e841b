//! SIP requests as values: each file parses one method and makes its command. `responses` writes the answers.

pub(crate) mod call;
pub(crate) mod client_request;
pub(crate) mod common;
pub(crate) mod dial;
pub(crate) mod dialog_tags;
pub mod feature_code;
pub(crate) mod intent;
pub(crate) mod list_body;
pub(crate) mod message;
pub(crate) mod publish;
pub(crate) mod rates;
pub(crate) mod register;
pub(crate) mod report;
pub(crate) mod responses;
pub(crate) mod subscribe;
pub(crate) mod summary;
