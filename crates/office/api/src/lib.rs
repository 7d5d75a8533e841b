//! The HTTP and gRPC API for programs, and what the pages and SCIM share with it: the gate, the operations and the way to the managers.
//!
//! It stores no presence. Every answer comes from a manager over gRPC, so any number of instances may run, and
//! a client may use any of them. It authenticates clients and limits their requests. SIP and the authorisation of
//! watchers belong to the managers.
//!
//! A module imports only those below it in this table. `http_api` defines the routes and their JSON.
//!
//! | module | what |
//! |---|---|
//! | `rest`, `xcap`, `grpc` | the doors, which only translate |
//! | `follow` | follows the states of people, for streams and pages |
//! | `tenant_health` | the health of tenants, from several features |
//! | `service` | the list of the parts that the doors share |
//! | `features` | the operations, a type for each feature |
//! | `gate` | identifies a client, reads its addresses, and decides its rights |
//! | `managers` | the gRPC client: failover, the idempotency key and deadline of a write, and what is cached |
//! | `config` | the settings |
//! | `clients` | callers, tokens, rights, and the limits of their requests |
//! | `refusals` | labels and logs refused requests |
//! | `server` | the HTTP server and the health checks, which every role uses; reverse proxies and CORS |
//! | `error`, `metrics` | the errors of all doors; the metrics |

pub mod clients;
pub mod config;
pub mod error;
pub mod features;
pub mod follow;
pub mod gate;
pub mod grpc;
pub mod managers;
pub mod metrics;
pub mod refusals;
pub mod rest;
pub mod server;
pub mod service;
pub mod tenant_health;
pub mod xcap;
