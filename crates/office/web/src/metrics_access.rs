//! The bearer tokens of `/metrics` (RFC 6750), for a port that others than the operator can reach: metrics name the domains of customers.
//!
//! These tokens grant nothing else, and no other token opens `/metrics`, so a scraper never needs a token of the API.

use std::sync::Arc;

use api::clients::caller::bearer;
use api::clients::rights::Rights;
use api::clients::tokens::{BadToken, Token, TokenSecret, Tokens};
use api::server::health;
use axum::Router;
use axum::extract::{Request, State};
use axum::http::{StatusCode, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};

const REFUSAL: &str = "/metrics needs a bearer token here: send a token of `http.metrics_token_file`\n";

/// The clients that may read `/metrics`. The default admits all.
#[derive(Clone, Default)]
pub struct MetricsAccess(Option<Arc<Tokens>>);

impl MetricsAccess {
    /// Admits only requests with one of `tokens`. An empty list admits no request.
    pub fn by_tokens(tokens: Vec<String>) -> Result<MetricsAccess, BadToken> {
        let without_rights =
            |token| Token { secret: TokenSecret::Plain(token), rights: Rights::Domains([].into()) };
        let tokens = Tokens::new(tokens.into_iter().map(without_rights).collect())?;
        Ok(MetricsAccess(Some(Arc::new(tokens))))
    }

    /// Adds the check to the routes of [`health::router`]. The health checks stay open, because probes send no token.
    pub fn guard(self, routes: Router) -> Router {
        match self.0 {
            Some(tokens) => routes.route_layer(from_fn_with_state(tokens, check)),
            None => routes,
        }
    }
}

async fn check(State(tokens): State<Arc<Tokens>>, request: Request, next: Next) -> Response {
    let [.., metrics] = health::PATHS;
    let has_token = bearer(request.headers()).is_some_and(|token| tokens.find(token).is_some());
    if request.uri().path() == metrics && !has_token {
        return (StatusCode::UNAUTHORIZED, [(header::WWW_AUTHENTICATE, "Bearer")], REFUSAL).into_response();
    }
    next.run(request).await
}
