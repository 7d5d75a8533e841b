//! Decides where each group is for one manager, and what goes there. It does no I/O; [`Router`] describes how to use it.
//!
//! Groups exchange *calls*, which get exactly one answer, and *feeds*, which bring each listener the newest value of each key. Both work the
//! same within a manager and between managers. Their content is in [`presence_agent::exchange`].
//!
//! | module | job |
//! |---|---|
//! | `routes` | where each group is, and which group gets a SIP message |
//! | `calls` | the calls without an answer |
//! | `backlog` | what one listener lacks of one feed |
//! | `quotas` | the subscriptions of each account in each group |
//! | `agents` | the agents at this manager, and what waits for them |
//! | `remote` | a group at other managers, and the stream to one of its replicas |
//! | `replica_stream` | the other end of such a stream |

mod agents;
mod backlog;
mod calls;
mod messages;
mod outputs;
mod passed_requests;
mod quotas;
mod remote;
mod replica_stream;
mod router;
mod routes;
#[cfg(test)]
mod tests;

pub use agents::AgentStatus;
pub use messages::{FromReplica, StreamId, ToReplica};
pub use outputs::{RouterBound, RouterEvent, RouterOutput, RouterWakeup, StreamEnd, UnexpectedInput};
pub use replica_stream::is_routed;
pub use router::{Router, RouterLimits, TICK};
pub use routes::{AgentState, GroupLocation, GroupRoutes, SipRoute};
