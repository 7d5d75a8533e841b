//! SIP as values: messages, transactions, dialogs and digests (RFC 3261 and related RFCs).
//!
//! No I/O, clocks or random numbers. Received bytes enter through `StreamFramer` (streams) and `Message::parse`; no
//! input causes a panic or unlimited memory. Messages are written by `ResponseWriter`, `RequestWriter` and `Edit`.
//! There is no tree of typed headers: a message keeps its received bytes, and headers are parsed when they are used.

mod check;
pub mod control;
mod dialog;
pub mod digest;
pub mod digits;
mod edit;
mod fault;
mod flow_token;
mod frame;
pub mod header;
mod header_lines;
mod host;
mod leaky_bucket;
mod lex;
mod line_ends;
mod message;
mod method;
mod partial_head;
mod pbx_kind;
mod rate_limiter;
pub mod remote;
mod request_key;
mod secret;
mod source_network;
mod status;
mod time;
pub mod transaction;
mod transport;
pub mod uri;
mod wire;
mod write;

pub use check::CheckedHeaders;
pub use control::{ASKED_METHOD, LEADS, OwnRequests, Signed};
pub use dialog::{Addressing, DialogId, route_set};
pub use edit::Edit;
pub use fault::{Fault, NotSip};
pub use flow_token::FlowToken;
pub use frame::{Frame, Framed, StreamFramer};
pub use header::{CSeq, Contacts, Event, Name, NameAddr, Params, SubscriptionState, Via};
pub use leaky_bucket::LeakyBucket;
pub use lex::lower_case;
pub use message::Message;
pub use method::Method;
pub use pbx_kind::PbxKind;
pub use rate_limiter::{Rate, RateLimiter, TooOften};
pub use request_key::{RequestKey, RequestKeys, Sampling};
pub use secret::{Secret, SigningKey, equal_in_constant_time, hex, push_hex_bytes};
pub use source_network::SourceNetwork;
pub use status::reason;
pub use time::Instant;
pub use transport::Transport;
pub use uri::{BadUri, Scheme, Uri, unescape};
pub use wire::MessageLimits;
pub use write::{RequestWriter, ResponseWriter};
