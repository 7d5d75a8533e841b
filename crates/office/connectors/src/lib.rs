//! Reports presence to other systems: signed webhooks, Microsoft Graph, and any HTTP service by a template.
//!
//! A node runs a [`Connector`] with [`run`] and sends it the newest state of each presentity for which this node is
//! responsible, and whether it has the lease. After a takeover the next node sends the last states again, with the same ids.
//!
//! | file | what | |
//! |---|---|---|
//! | `deliveries` | order, repeats, pauses and limits | pure |
//! | `state`, `template` | the values of a state, and their places in a request | pure |
//! | `webhook`, `http_service` | the requests of these connectors | pure |
//! | `reply`, `success` | what the status and the body of a response mean | pure |
//! | `graph` | Microsoft Graph, with its login, and the reading of Teams | |
//! | `guard` | servers that a URL may lead to, and an HTTP client for such URLs | |
//! | `stored` | connectors that came through the API, and their secrets | pure |
//! | `run`, `lease` | the task of a connector, which works only with the lease | |

mod connector;
mod connectors;
mod deliveries;
mod graph;
pub mod guard;
mod http_service;
mod lease;
pub mod metrics;
mod reply;
mod run;
mod secret;
mod settings;
mod state;
mod stored;
mod success;
mod template;
mod webhook;

use std::time::Duration;

pub use connector::Connector;
pub use connectors::{BadConnectors, Connectors, NetworkAccess};
pub use deliveries::{
    Deliveries, DeliveriesFull, Delivery, DeliveryCounts, DeliveryResult, DeliveryRules, Description,
    Outcomes, OwnStates,
};
pub use graph::{
    GroupPeople, GroupPerson, InheritedReading, ReadingGroup, ReadingHealth, TEAMS_LAG, TeamsReader,
};
pub use guard::normalized;
pub use run::run;
pub use secret::ConnectorSecret;
pub use state::ReportedState;
pub use stored::{Author, BadRequest, StoredConnector, qualified_name, short_name};

pub use crate::settings::{
    BadSettings, ConnectorSettings, ConnectorTarget, Flaw, GraphSettings, HttpSettings, WebhookSettings,
};

/// The limits of each request. Responses are short: a token or an error.
const LIMITS: guard::RequestLimits =
    guard::RequestLimits { timeout: Duration::from_secs(15), body: 64 * 1024 };
