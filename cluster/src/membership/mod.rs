//! Membership of the cluster: how a node starts, joins, leaves and is replaced.
//!
//! | file | job |
//! |---|---|
//! | `startup` | opens the data folder, finds or founds the cluster, starts the node |
//! | `data_folder` | the node's id and incarnation on the disk; sets a damaged store aside |
//! | `bootstrap`, `rejoin_check` | decide what a node without a cluster, or a member, does at its start |
//! | `discovery_client`, `discovery_service`, `node_info` | ask other nodes who they are, and answer the same question |
//! | `secrets` | the proof that a node knows the cluster's secret, sent with every message |
//! | `local_node` | what this node tells others about itself, and what it knows about them |
//! | `message_filter` | rejects messages of other clusters, removed nodes and old copies |
//! | `member_changes`, `members` | rules and commands to add, replace, drain and remove members |
//! | `reconfiguration` | changes the voters of each Raft group to match the directory |
//! | `promotion` | whether a standby may found the next cluster |
//! | `succession` | relates a restored or promoted cluster to the lost one |
//! | `clock_comparison` | reads the clocks of the members, reports wrong ones, and confirms the time |
//! | `releases` | refuses to run beside a release before the previous one |
//! | `upgrade` | raises the cluster's level when every member supports more |

pub mod bootstrap;
pub mod clock_comparison;
pub mod data_folder;
pub mod discovery_client;
pub mod discovery_service;
pub mod local_node;
pub mod member_changes;
pub mod members;
pub mod message_filter;
pub mod node_info;
pub mod promotion;
pub mod reconfiguration;
pub mod rejoin_check;
pub mod releases;
pub mod secrets;
pub mod startup;
pub mod succession;
pub mod upgrade;
