//! Membership of the cluster: how a node starts, joins, leaves and is replaced.
//!
//! | file | job |
//! |---|---|
//! | `data_folder` | the node's id and incarnation on the disk; sets a damaged store aside |
//! | `bootstrap`, `rejoin_check` | decide what a node without a cluster, or a member, does at its start |
//! | `discovery_client`, `node_info` | ask other nodes who they are |
//! | `secret_check` | refuses a start with secrets that the members do not accept |
//! | `local_node` | what this node tells others about itself, and what it knows about them |
//! | `message_filter` | rejects messages of other clusters, removed nodes and old copies |
//! | `member_changes` | the rules to add, replace, drain and remove members |
//! | `reconfiguration` | changes the voters of each Raft group to match the topology |
//! | `succession` | relates a restored or promoted cluster to the lost one |
//! | `agreement` | a standby's agreement to a promotion, on the disk; stops a founder that another cluster has overtaken |
//! | `releases` | refuses to run beside a release before the previous one |

pub mod agreement;
pub mod bootstrap;
pub mod data_folder;
pub mod discovery_client;
pub mod local_node;
pub mod member_changes;
pub mod message_filter;
pub mod node_info;
pub mod reconfiguration;
pub mod rejoin_check;
pub mod releases;
pub mod secret_check;
pub mod succession;
