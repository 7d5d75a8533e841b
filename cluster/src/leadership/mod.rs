//! Leadership of a Raft group: elections, leases and leadership transfer.
//!
//! | file | job |
//! |---|---|
//! | `timings` | all times, and why two owners do not send at once; read it first |
//! | `raft_role` | the voters, and which node leads |
//! | `election_timer` | when this node asks for pre-votes, and when it starts an election |
//! | `lease` | until when a node may act on what it owns |
//! | `last_heard` | when each member last sent something |
//! | `followers`, `vote_guard` | when a leader sends a heartbeat, and whether a follower accepts it |
//! | `speeds`, `progress` | how fast the members are, and which of them loses its duty although it answers |
//! | `leader_state` | all of the above behind one lock, with the machine's clock |
//! | `leader_balancer`, `transfer_order` | which voter should lead a group, and how it gets the leadership |
//!
//! All but `leader_state` are values that take the time as an argument.

pub mod election_timer;
pub mod followers;
pub mod last_heard;
pub mod leader_balancer;
pub mod leader_state;
pub mod lease;
pub mod progress;
pub mod raft_role;
pub mod speeds;
pub mod timings;
pub mod transfer_order;
pub mod vote_guard;
