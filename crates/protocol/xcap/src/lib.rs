//! XCAP (RFC 4825) without I/O: phones read and change documents on the server, or single elements and attributes of them.
//!
//! `Target::parse` reads a request URI. `read`, `write` and `remove` are GET, PUT and DELETE: they get the stored document and
//! return the answer or the next document, or a `Refusal` with its HTTP status. The caller authenticates the user, stores the
//! document and gives it an entity-tag. `services_of` reads the lists to which a user can subscribe (RFC 4826).

mod document;
mod edit;
mod entity_tag;
mod refusal;
mod schema;
mod selector;
mod services;
mod target;
mod usage;

pub use document::DOCUMENT_BYTES;
pub use edit::{Found, Written, read, remove, write};
pub use entity_tag::check_entity_tag;
pub use refusal::Refusal;
pub use selector::NodeSelector;
pub use services::{Service, services_of};
pub use target::{Target, Tree};
pub use usage::{Usage, capabilities};
