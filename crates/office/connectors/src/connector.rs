//! A connector with checked settings.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp as Date;
use limits::GrowingPause;
use placement::Slot;
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::debug;

use crate::deliveries::{Delivery, DeliveryResult, DeliveryRules, Description, OwnStates};
use crate::graph::{Graph, TeamsReader, WritePace};
use crate::guard::{GuardedClient, normalized};
use crate::http_service::HttpService;
use crate::settings::{BadSettings, ConnectorSettings, ConnectorTarget, Flaw};
use crate::webhook::Webhook;
use crate::{LIMITS, reply};

const PAUSES: GrowingPause = GrowingPause::new(Duration::from_secs(1), Duration::from_secs(300));
/// The time for which a refused state is repeated.
const GIVE_UP: Duration = Duration::from_secs(86_400);
const MAX_CONNECTIONS: usize = 64;
const MAX_PRESENTITIES: usize = 10_000_000;

/// Reports the states of presentities to another system. Clones share a login.
#[derive(Clone)]
pub struct Connector {
    rules: DeliveryRules,
    domains: Vec<String>,
    is_tenants: bool,
    client: GuardedClient,
    service: Arc<Service>,
    /// Of the writes to Teams.
    pace: Arc<WritePace>,
    descriptions: Option<watch::Sender<Description>>,
    pub(crate) clock: Arc<dyn Fn() -> Date + Send + Sync>,
}

enum Service {
    Webhook(Webhook),
    Graph(Arc<Graph>),
    Http(HttpService),
}

impl Connector {
    /// `client` is shared by all connectors, and decides to which servers they may connect.
    pub fn new(settings: ConnectorSettings, client: GuardedClient) -> Result<Connector, BadSettings> {
        let made = Service::new(&settings, &client).and_then(|service| {
            let rules = rules(&settings, &service)?;
            Ok((service, rules))
        });
        let (service, rules) = made.map_err(|flaw| BadSettings { name: settings.name, flaw })?;
        Ok(Connector {
            rules,
            domains: settings.domains.iter().map(|domain| normalized(domain)).collect(),
            is_tenants: false,
            client,
            service: Arc::new(service),
            pace: Arc::new(WritePace::new(Box::new(|| u32::from(Slot::COUNT)))),
            descriptions: None,
            clock: Arc::new(Date::now),
        })
    }

    /// Sends a description to `descriptions` after each change, for operators.
    pub fn with_descriptions(self, descriptions: watch::Sender<Description>) -> Connector {
        Connector { descriptions: Some(descriptions), ..self }
    }

    /// Dates the requests by `clock`, not by this machine. Receivers refuse a webhook whose time is some minutes off.
    pub fn with_clock(self, clock: impl Fn() -> Date + Send + Sync + 'static) -> Connector {
        Connector { clock: Arc::new(clock), ..self }
    }

    /// Gives this clone the share of one group in the limit of Teams. `slots` returns the number of the group's slots.
    pub fn with_slots(self, slots: Box<dyn Fn() -> u32 + Send + Sync>) -> Connector {
        Connector { pace: Arc::new(WritePace::new(slots)), ..self }
    }

    pub fn name(&self) -> &str {
        &self.rules.origin
    }

    /// Returns the domains whose presentities are reported, [`normalized`]; all domains if it is empty.
    pub fn domains(&self) -> &[String] {
        &self.domains
    }

    /// Returns the number of requests that may be in progress at a time.
    pub fn connections(&self) -> usize {
        self.rules.connections
    }

    /// Returns whether the states go to Teams, which must not get a status that was read there.
    pub fn is_teams(&self) -> bool {
        matches!(*self.service, Service::Graph(_))
    }

    /// Returns `None` unless the connector has the setting `read`.
    pub fn reader(&self) -> Option<TeamsReader> {
        let Service::Graph(graph) = &*self.service else { return None };
        graph.reads.then(|| TeamsReader {
            connector: self.name().to_owned(),
            graph: graph.clone(),
            connections: self.rules.connections,
            max_users: self.rules.presentities,
            clock: self.clock.clone(),
        })
    }

    pub(crate) fn of_tenant(self) -> Connector {
        Connector { is_tenants: true, ..self }
    }

    /// Returns the name in metrics. These need no log-in, so the connectors of tenants share a label that no connector can have.
    pub(crate) fn label(&self) -> &str {
        if self.is_tenants { "(tenants)" } else { self.name() }
    }

    pub(crate) fn rules(&self) -> &DeliveryRules {
        &self.rules
    }

    pub(crate) fn describe(&self, description: impl FnOnce() -> Description) {
        if let Some(descriptions) = &self.descriptions {
            descriptions.send_replace(description());
        }
    }

    pub(crate) async fn deliver(&self, delivery: &Delivery) -> DeliveryResult {
        // Ask once for all requests of a delivery. Otherwise those for former addresses could use up each turn.
        if let Some(wait) = self.pace.postponement(Instant::now()) {
            return DeliveryResult::Postponed { wait };
        }
        if self.service.names_users_by_email() {
            for last in delivery.state().last_states() {
                match self.send(&Delivery::Send(last)).await {
                    DeliveryResult::Delivered { .. } => {}
                    later @ (DeliveryResult::Unavailable { .. } | DeliveryResult::Postponed { .. }) => {
                        return later;
                    }
                    // The server refuses a mistyped address for ever, which must not hold up the corrected address.
                    refusal => debug!(connector = self.name(), ?refusal, "A former mail address was refused"),
                }
            }
        }
        self.send(delivery).await
    }

    async fn send(&self, delivery: &Delivery) -> DeliveryResult {
        let now = (self.clock)();
        match &*self.service {
            Service::Graph(graph) => graph.deliver(delivery, &self.pace).await,
            _ if matches!(delivery, Delivery::Withdraw(_)) => DeliveryResult::Delivered { renew: None },
            // By Standard Webhooks the status alone decides.
            Service::Webhook(webhook) => {
                reply::result(self.client.send(webhook.request(delivery.state(), now), LIMITS).await, now)
            }
            Service::Http(service) if service.lacks_email(delivery.state()) => {
                DeliveryResult::Rejected { reason: crate::template::NO_EMAIL.into() }
            }
            Service::Http(service) => match service.request(delivery.state()) {
                Some(request) => service.result(self.client.send(request, LIMITS).await, now),
                None => DeliveryResult::Rejected { reason: "the state does not fit into `url`".into() },
            },
        }
    }
}

impl Service {
    fn new(settings: &ConnectorSettings, client: &GuardedClient) -> Result<Service, Flaw> {
        Ok(match &settings.target {
            ConnectorTarget::Webhook(webhook) => {
                let uri = client.guard().check_url(&webhook.url)?;
                Service::Webhook(Webhook::new(uri, &webhook.secret, webhook.previous_secret.as_ref())?)
            }
            ConnectorTarget::Graph(graph) => Service::Graph(Arc::new(Graph::new(graph, client)?)),
            ConnectorTarget::Http(http) => Service::Http(HttpService::new(http, client.guard())?),
        })
    }

    fn names_users_by_email(&self) -> bool {
        match self {
            Service::Webhook(_) => false,
            Service::Graph(graph) => graph.names_users_by_email(),
            Service::Http(service) => service.names_users_by_email(),
        }
    }
}

fn rules(settings: &ConnectorSettings, service: &Service) -> Result<DeliveryRules, Flaw> {
    let is_in_name = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if !(1..=64).contains(&settings.name.len()) || !settings.name.bytes().all(is_in_name) {
        return Err(Flaw::Name);
    }
    for (name, value, max) in [
        ("connections", settings.connections, MAX_CONNECTIONS),
        ("presentities", settings.presentities, MAX_PRESENTITIES),
    ] {
        if !(1..=max).contains(&value) {
            return Err(Flaw::Limit(name, value, 1, max));
        }
    }
    Ok(DeliveryRules {
        origin: settings.name.clone(),
        own_states: match service {
            Service::Graph(_) => OwnStates::Withdraw,
            Service::Webhook(_) | Service::Http(_) => OwnStates::Ignore,
        },
        connections: settings.connections,
        presentities: settings.presentities,
        pauses: PAUSES,
        give_up: GIVE_UP,
    })
}

impl fmt::Debug for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Connector {{ {} }}", self.name())
    }
}
