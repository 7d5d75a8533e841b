//! The one way in which this role follows state, for pages, event streams and gRPC.
//!
//! | file | what |
//! |---|---|
//! | `selection` | the people behind addresses, lists and names |
//! | `feed` | one `Readers.FollowBoard` stream, across failures of managers |
//! | `board` | a feed of statuses, as one caller may see them; pages show it |
//! | `states` | a board for programs: `/v1/states`, and the gRPC service `States` |
//! | `documents` | a feed of whole documents: `/v1/events`, and `Presence.Watch` |
//! | `recheck` | the repeated checks of the rights of those two streams |

pub mod board;
pub mod documents;
mod feed;
mod recheck;
pub mod selection;
pub mod states;

pub use feed::{IfUnavailable, Outage};
