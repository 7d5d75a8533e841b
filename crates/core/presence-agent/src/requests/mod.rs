//! SIP requests as values: each file parses one method and makes its command. `responses` writes the answers.

pub(crate) mod common;
pub(crate) mod dialog_tags;
pub(crate) mod list_body;
pub(crate) mod message;
pub(crate) mod publish;
pub(crate) mod register;
pub(crate) mod responses;
pub(crate) mod subscribe;
pub(crate) mod summary;
