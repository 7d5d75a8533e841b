//! The HTTP and gRPC API for programs, the web pages for people, and the health checks of every process.
//!
//! This role stores no presence. Every answer comes from a manager over gRPC, so any number of instances may run, and
//! a client may use any of them. It authenticates clients and limits their requests. SIP and the authorisation of
//! watchers belong to the managers.
//!
//! | file | what |
//! |---|---|
//! | `service` | the operations of the API, with their checks |
//! | `api` | the routes and handlers of HTTP |
//! | `connectors`, `pbxs`, `operations` | the operations about connectors, about PBXs, and about the cluster |
//! | `people`, `imports`, `passes` | the operations about the directory of people, and about stored tokens, invitations and sessions |
//! | `grpc`, `reflection` | the gRPC server, on the same port, and its description |
//! | `pages` | web pages: "My status", the wallboard, and pages for operators |
//! | `follow`, `streams`, `events` | the one way to follow state, its limits, and server-sent events |
//! | `caller`, `tokens`, `rights` | authentication of clients, and the rights of a token |
//! | `gate` | the check of rights, for the present owner of an address; again while a stream lasts |
//! | `readers` | asks managers for the owners of addresses, for sessions, and for the views of users |
//! | `domains` | the served domains, which change at run time |
//! | `throttle` | limits of requests |
//! | `refusals` | logs refused requests |
//! | `proxies`, `base_path` | the client's address and the path of this port behind a reverse proxy |
//! | `cors` | calls by scripts of other sites |
//! | `managers`, `address_selection` | the gRPC client, with failover between managers |
//! | `writes` | the repeat key and the deadline of every write |
//! | `health` | `/healthz`, `/readyz`, `/metrics` and gRPC's health service, which every role offers |
//! | `server` | the HTTP server with limits, which every role uses |

mod address_selection;
mod api;
mod base_path;
mod blocks;
mod caller;
mod checks;
mod clock;
mod conditions;
mod config;
mod connectors;
mod cors;
mod domains;
mod error;
mod events;
mod follow;
mod gate;
mod grpc;
pub mod health;
mod imports;
mod managers;
pub mod metrics;
mod operations;
mod outages;
mod pages;
mod passes;
mod pbxs;
mod people;
mod proxies;
mod readers;
mod reflection;
mod refusals;
mod rights;
pub mod server;
mod service;
mod streams;
mod throttle;
mod tokens;
mod writes;
mod xcap;

use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use axum::middleware::{from_fn, from_fn_with_state};
use http_api::json;
use ipnet::IpNet;
use tokio_util::sync::CancellationToken;

pub use crate::api::CallState;
pub use crate::base_path::{BadBasePath, BasePath};
use crate::caller::{Access, OpenReads};
pub use crate::config::*;
pub use crate::cors::{BadCorsOrigin, CorsOrigin};
use crate::managers::Managers;
pub use crate::rights::Rights;
use crate::server::Server;
use crate::service::Service;
pub use crate::throttle::Rates;
use crate::tokens::Tokens;
pub use crate::tokens::{BadToken, Token, TokenSecret};

/// The role, with an open port, before it serves.
pub struct Web {
    /// Without the tokens.
    config: Config,
    server: Server,
    managers: Arc<Managers>,
    access: Access,
    sessions: pages::Sessions,
}

/// Why the role does not start, in one line.
#[derive(Debug, thiserror::Error)]
pub enum BindError {
    #[error(transparent)]
    Listen(#[from] server::BindError),
    #[error(
        "`http.managers` is missing: the API needs the gRPC address of at least one manager, as host:port"
    )]
    NoManagers,
    #[error("{0:?} is not the gRPC address of a manager: write it as host:port, such as 127.0.0.1:7101")]
    BadManager(String),
    #[error(transparent)]
    BadToken(#[from] BadToken),
    #[error("a rate of `http.rate` allows no requests: `per_second` must be above 0 and `burst` at least 1")]
    BadRate,
}

impl Web {
    /// Checks the settings without opening a port.
    pub fn check(config: Config) -> Result<(), BindError> {
        Managers::new(&config.managers, &config.internal_tls)?;
        Tokens::new(config.tokens)?;
        config.rates.check()
    }

    /// Opens the port. Connections to managers are opened by the first request, so managers may start later.
    pub async fn bind(mut config: Config) -> Result<Web, BindError> {
        let managers = Arc::new(Managers::new(&config.managers, &config.internal_tls)?);
        let sessions = pages::Sessions::new(&config.tokens);
        let tokens = Tokens::new(std::mem::take(&mut config.tokens))?;
        config.rates.check()?;
        let server = Server::bind(config.listen).await?;
        let open_reads = match config.open_reads {
            Some(true) => OpenReads::All,
            None if server.address().ip().is_loopback() => OpenReads::Local,
            _ => OpenReads::None,
        };
        Ok(Web { config, server, managers, access: Access { tokens, open_reads }, sessions })
    }

    /// Returns the listening address, with the actual port if the configured one was 0.
    pub fn address(&self) -> SocketAddr {
        self.server.address()
    }

    /// Serves until `shutdown`, then finishes the requests in progress. Event streams end at once.
    pub async fn serve(self, shutdown: CancellationToken) {
        let Web { config, server, managers, access, sessions } = self;
        let service = Arc::new(Service::new(managers.clone(), access, &config, shutdown.clone()));
        let ready = if config.needs_manager { both(config.ready, managers.clone()) } else { config.ready };
        let trusted_proxies: Arc<[IpNet]> = config.trusted_proxies.into();
        // The timeout of a call begins with its first byte, not when its message is complete.
        let calls = Router::new()
            .route(grpc::PATH, grpc::Grpc::presence(service.clone()))
            .route_service(grpc::STATES_PATH, grpc::Grpc::states(service.clone()))
            .route_service(grpc::CALL_POLICY_PATH, grpc::Grpc::call_policy(service.clone()))
            .layer(from_fn(api::in_time));
        let documents = xcap::router(service.clone()).layer(from_fn(api::in_time));
        let pages = pages::router(service.clone(), sessions);
        let routes = api::router(service.clone(), config.call_state, config.calendar_bytes);
        let router = cors::share(routes.merge(documents), &config.cors_origins)
            .merge(calls)
            .merge(pages)
            .layer(from_fn(refusals::record))
            .layer(from_fn(writes::record_begin))
            .layer(from_fn_with_state(trusted_proxies, proxies::use_client_address))
            .merge(reflection::router(shutdown.clone()))
            .merge(health::router(ready, config.metrics, &grpc::SERVICES, shutdown.clone()))
            .layer(from_fn_with_state(config.draining, server::close_while_draining));
        tokio::select! {
            () = server.serve(config.base_path.serve(router), shutdown) => {}
            () = managers.probe() => {}
            () = service.domains.follow(&managers) => {}
        }
    }
}

impl Rates {
    /// Refuses a rate that allows no request.
    pub fn check(&self) -> Result<(), BindError> {
        let is_valid = [self.reads, self.writes, self.failures]
            .iter()
            .all(|rate| rate.per_second.is_finite() && rate.per_second >= 1e-6 && rate.burst >= 1);
        is_valid.then_some(()).ok_or(BindError::BadRate)
    }
}

fn both(ready: health::Ready, managers: Arc<Managers>) -> health::Ready {
    Arc::new(move || {
        let warning = ready()?;
        if managers.any_serving() {
            Ok(warning)
        } else {
            Err(format!("no manager serves: asked {}", managers.addresses()))
        }
    })
}
