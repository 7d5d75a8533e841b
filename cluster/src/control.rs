//! What changes a running cluster, by the log of the system group.
//!
//! | file | job |
//! |---|---|
//! | `keeper` | applies that log, and publishes the topology on this node |
//! | `members`, `member_sync` | add, drain and remove members; make the voters of each group follow |
//! | `discovery_service` | tells other nodes who this node is, and admits new members |
//! | `hold` | releases a cluster that was restored under another secret |
//! | `splits`, `moves` | new groups, and the places of their replicas |
//! | `clock_comparison` | reads the clocks of the members, reports wrong ones, and confirms the time |
//! | `promotion` | whether a standby may found the next cluster |
//! | `switchover` | moves the votes to the second site |
//! | `upgrade` | raises the cluster's level when every member supports more |

pub mod clock_comparison;
pub mod discovery_service;
pub mod hold;
pub mod keeper;
pub mod member_sync;
pub mod members;
pub mod moves;
pub mod promotion;
pub mod splits;
pub mod switchover;
pub mod upgrade;
