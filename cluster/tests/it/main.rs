//! Tests of the replicated log with real disks and loopback sockets, three nodes in one process.

mod harness;
mod ledger;
mod relays;

mod advertised;
mod backup;
mod bootstrap;
mod damage;
mod elections;
mod erasure;
mod failover;
mod lease;
mod limits;
mod members;
mod message_checks;
mod mutual_tls;
mod replacement;
mod replication;
mod restart;
mod secrets;
mod slow_nodes;
mod topology;
mod upgrade;
