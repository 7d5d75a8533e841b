//! Connectors over gRPC, for the HTTP role: it knows whose token a client has, and this manager which URLs an operator permits.

use std::collections::BTreeMap;

use bytes::Bytes;
use connectors::guard::Forbidden;
use connectors::{Author, BadConnectors, BadRequest, BadSettings, ConnectorSettings, Flaw, StoredConnector};
use document_kinds::DocumentKind;
use metrics::counter;
use proto::v1::{
    Connector, ConnectorList, ConnectorRemoved, ConnectorRights, ListConnectorsRequest,
    RemoveConnectorRequest, SetConnectorRequest,
};
use rpc::v1::connectors_server::Connectors;
use rpc::{RpcResult, refused};
use subscription_manager::metrics::FULL;
use subscription_manager::office::checked_write;
use tonic::{Code, Request, Response, Status};

use crate::links::integrations::{IntegrationEntries, Integrations};
use crate::links::requests::{Delivered, JobRequest};
use crate::state::{OfficeApi, OfficeLink};
use crate::writes::conditions::{catch_up_integrations, change_integration, for_tenant};

pub struct ConnectorsService {
    pub link: OfficeLink,
}

impl Connectors for ConnectorsService {
    async fn list(&self, request: Request<ListConnectorsRequest>) -> RpcResult<ConnectorList> {
        let rights = request.into_inner().rights.unwrap_or_default();
        let api = self.link.api()?;
        let mut delivered = BTreeMap::new();
        catch_up_integrations(&self.link).await?;
        for (name, of_group) in self.link.ask_all_jobs(JobRequest::Deliveries).await.into_iter().flatten() {
            add(delivered.entry(name).or_default(), of_group);
        }
        let mut connectors = listed(&api.integrations, &rights, &delivered);
        let is_locked = api.locks_entries_for(&rights);
        connectors.iter_mut().for_each(|connector| connector.is_locked &= is_locked);
        Ok(Response::new(ConnectorList { connectors }))
    }

    async fn set(&self, request: Request<SetConnectorRequest>) -> RpcResult<Connector> {
        let write = for_tenant(checked_write(&self.link, &request)?, request.get_ref().rights.as_ref());
        let SetConnectorRequest { rights, name, settings } = request.into_inner();
        let api = self.link.api()?;
        let rights = rights.unwrap_or_default();
        let _turn = api.integrations.turn.lock().await;
        let stored_name = self.stored_name(&rights, &name).await?;
        if api.integrations.entries().connectors.is_in_settings(&stored_name) {
            let error = format!("the settings file of the managers has a connector {name:?}, which wins");
            return Err(refused(Code::FailedPrecondition, error, "choose another name, or remove it there"));
        }
        let replace = |stored: &Bytes| {
            let before = StoredConnector::read(stored);
            // Only this manager adds a domain to a name. Otherwise a tenant could take the names of other tenants.
            let is_own = before.as_ref().is_some_and(|before| opens(&rights, before));
            if !is_own && connectors::short_name(&name) != name {
                return Err(Status::invalid_argument(Flaw::Name.to_string()));
            }
            if !stored.is_empty() && !is_own {
                let error = format!("the name {name:?} is taken");
                return Err(refused(Code::FailedPrecondition, error, "choose another one"));
            }
            check_unlocked(api, &rights, stored)?;
            let stored = checked(&name, &settings, before.as_ref(), &rights, api)?;
            Ok(stored.document().into())
        };
        let key = document_kinds::connector_key(&stored_name);
        let (revision, document) =
            change_integration(&self.link, &key, DocumentKind::Connector, write, replace).await?;
        let settings = StoredConnector::read(&document).and_then(|stored| stored.settings().ok());
        let settings = settings.ok_or_else(|| Status::internal("the connector cannot be read"))?;
        let settings = ConnectorSettings { name, ..settings };
        Ok(Response::new(Connector { revision, ..shown(&settings, false, String::new(), None) }))
    }

    async fn remove(&self, request: Request<RemoveConnectorRequest>) -> RpcResult<ConnectorRemoved> {
        let write = for_tenant(checked_write(&self.link, &request)?, request.get_ref().rights.as_ref());
        let RemoveConnectorRequest { rights, name } = request.into_inner();
        let api = self.link.api()?;
        let rights = rights.unwrap_or_default();
        let key = document_kinds::connector_key(&self.stored_name(&rights, &name).await?);
        change_integration(&self.link, &key, DocumentKind::Connector, write, |stored| {
            if StoredConnector::read(stored)
                .map_or(rights.is_operator && !stored.is_empty(), |stored| opens(&rights, &stored))
            {
                return check_unlocked(api, &rights, stored).map(|()| Bytes::new());
            }
            if rights.is_operator && api.integrations.entries().connectors.is_in_settings(&name) {
                let error = format!("the connector {name:?} is in the settings file of the managers");
                return Err(refused(Code::FailedPrecondition, error, "remove it there"));
            }
            let hint = reasons::list_connectors();
            Err(refused(Code::NotFound, format!("there is no connector {name:?}"), hint))
        })
        .await?;
        Ok(Response::new(ConnectorRemoved {}))
    }
}

impl ConnectorsService {
    async fn stored_name(&self, rights: &ConnectorRights, name: &str) -> Result<String, Status> {
        if !rights.domains.is_empty() {
            catch_up_integrations(&self.link).await?;
        }
        Ok(stored_name(&self.link.api()?.integrations.entries(), rights, name))
    }
}

/// Returns the name under which a client's connector is stored, or will be stored. Each tenant has its own names.
fn stored_name(entries: &IntegrationEntries, rights: &ConnectorRights, name: &str) -> String {
    let is_own = |candidate: &String| {
        let entry = entries.connectors.stored.get(candidate);
        let stored = entry.and_then(|entry| StoredConnector::read(&entry.document));
        stored.is_some_and(|stored| opens(rights, &stored))
    };
    let is_free = |candidate: &String| entries.connectors.get(candidate).is_none();
    let qualified = rights.domains.iter().map(|domain| connectors::qualified_name(name, domain));
    let mut candidates = std::iter::once(name.to_owned()).chain(qualified);
    let own = candidates.clone().find(is_own);
    own.or_else(|| candidates.find(is_free)).unwrap_or_else(|| name.to_owned())
}

fn check_unlocked(api: &OfficeApi, rights: &ConnectorRights, document: &[u8]) -> Result<(), Status> {
    if api.locks_entries_for(rights)
        && StoredConnector::read(document).is_some_and(|stored| stored.by_operator())
    {
        return Err(subscription_manager::office::locked("connector"));
    }
    Ok(())
}

/// Checks the settings that a client sent.
fn checked(
    name: &str,
    settings: &[u8],
    before: Option<&StoredConnector>,
    rights: &ConnectorRights,
    api: &OfficeApi,
) -> Result<StoredConnector, Status> {
    let author = if rights.is_operator { Author::Operator } else { Author::Tenant(&rights.domains) };
    let stored = StoredConnector::new(name, settings, before, author).map_err(bad_request)?;
    let typed = stored.settings().map_err(bad_request)?;
    // Without domains the connector of one customer would get the users of all customers.
    if !opens(rights, &stored) {
        let own = rights.domains.join(", ");
        return Err(Status::invalid_argument(format!(
            "`domains`: the connector is for one tenant; write {own}"
        )));
    }
    let served = api.domains()?;
    let is_served = |domain: &&String| !served.contains(&connectors::normalized(domain));
    if let Some(foreign) = typed.domains.iter().find(is_served).filter(|_| rights.is_operator) {
        let served = served.to_vec().join(", ");
        let error = format!("`domains`: {foreign:?} is not served here; use {served}");
        return Err(Status::invalid_argument(error));
    }
    api.integrations.connector_settings.stored(&stored).map_err(|bad| match bad {
        BadConnectors::Settings(BadSettings { flaw: Flaw::Url(Forbidden::Address(address)), .. }) => {
            let hint = match rights.is_operator {
                true => "use another one, or add its network to `manager.connector_networks`",
                false => "use another one, or ask the operator to set this connector",
            };
            refused(Code::InvalidArgument, format!("`url`: the address {address} is not public"), hint)
        }
        BadConnectors::Settings(bad) => Status::invalid_argument(bad.flaw.to_string()),
        BadConnectors::NoCa => Status::failed_precondition(bad.to_string()),
        bad => Status::invalid_argument(bad.to_string()),
    })?;
    if let Some(full) = full(&api.integrations.entries(), &typed, api.limits().connectors) {
        counter!(FULL, "bound" => "connectors").increment(1);
        let error = format!("there are {} connectors for {full}, the limit", api.limits().connectors);
        let hint = "remove one, or ask the operator to raise `limits.connectors`";
        return Err(refused(Code::FailedPrecondition, error, hint));
    }
    Ok(stored)
}

/// Returns the domain, or all domains, for which there are too many connectors to add this one.
fn full(entries: &IntegrationEntries, new: &ConnectorSettings, max: usize) -> Option<String> {
    let others = || entries.stored_connectors().filter(|other| other.name != new.name);
    let domains = |settings: &ConnectorSettings| -> Vec<String> {
        settings.domains.iter().map(|domain| connectors::normalized(domain)).collect()
    };
    if new.domains.is_empty() {
        let count = others().filter(|other| other.domains.is_empty()).count();
        return (count >= max).then(|| "all domains".to_owned());
    }
    let is_full = |domain: &String| others().filter(|other| domains(other).contains(domain)).count() >= max;
    domains(new).into_iter().find(is_full)
}

/// Returns whether a client with these rights may see and change a connector.
fn opens(rights: &ConnectorRights, stored: &StoredConnector) -> bool {
    let is_own = |domain: &String| rights.domains.contains(&connectors::normalized(domain));
    let is_covered =
        |settings: ConnectorSettings| !settings.domains.is_empty() && settings.domains.iter().all(is_own);
    catalogue::covers_all(rights) || stored.settings().is_ok_and(is_covered)
}

fn listed(
    integrations: &Integrations,
    rights: &ConnectorRights,
    delivered: &BTreeMap<String, Delivered>,
) -> Vec<Connector> {
    let hold = integrations.egress.hold().map_or("", placement::ClusterHold::reason);
    let in_file = integrations.connector_settings.iter().filter(|_| catalogue::covers_all(rights));
    let in_file =
        in_file.map(|(settings, _)| shown(settings, true, hold.to_owned(), delivered.get(&settings.name)));
    let entries = integrations.entries();
    let stored = entries.connectors.stored.iter().filter_map(|(name, entry)| {
        let stored = StoredConnector::read(&entry.document).filter(|stored| opens(rights, stored))?;
        let is_hidden = entries.connectors.is_in_settings(name);
        let problem = match &entry.runnable {
            _ if is_hidden => "the settings file of the managers has a connector with this name".to_owned(),
            Err(reason) => reason.clone(),
            Ok(_) => hold.to_owned(),
        };
        let revision = integrations.revision(
            &document_kinds::connector_key(name),
            DocumentKind::Connector,
            &entry.document,
        );
        let delivered = delivered.get(name).filter(|_| !is_hidden);
        let mut settings = stored.settings().ok()?;
        if stored_name(&entries, rights, &settings.name) != *name {
            settings.name.clone_from(name);
        }
        Some(Connector {
            revision,
            is_locked: stored.by_operator(),
            ..shown(&settings, false, problem, delivered)
        })
    });
    in_file.chain(stored).collect()
}

fn shown(
    settings: &ConnectorSettings,
    is_in_file: bool,
    problem: String,
    delivered: Option<&Delivered>,
) -> Connector {
    let Delivered { waiting, last, failure, mut health } = delivered.cloned().unwrap_or_default();
    if !problem.is_empty() {
        health.failed(subscription_manager::office::now(), &problem);
    }
    Connector {
        name: settings.name.clone(),
        settings: serde_json::to_vec(settings).unwrap_or_default().into(),
        is_in_file,
        problem,
        waiting: waiting as u64,
        last_delivery: last.0,
        last_error: failure.unwrap_or_default(),
        health: Some(health),
        revision: String::new(),
        is_locked: false,
    }
}

/// Adds the deliveries of another group.
fn add(sum: &mut Delivered, other: Delivered) {
    sum.waiting += other.waiting;
    sum.last = sum.last.max(other.last);
    sum.failure = other.failure.or(sum.failure.take());
    sum.health.follow(&other.health);
}

fn bad_request(bad: BadRequest) -> Status {
    match bad {
        BadRequest::Domain(..) => Status::permission_denied(bad.to_string()),
        bad => Status::invalid_argument(bad.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::links::integrations::tests::{known, store_connector};

    fn operator() -> ConnectorRights {
        ConnectorRights { is_operator: true, domains: Vec::new() }
    }

    fn tenant(domains: &[&str]) -> ConnectorRights {
        let domains = domains.iter().map(ToString::to_string).collect();
        ConnectorRights { is_operator: false, domains }
    }

    fn add(known: &Integrations, name: &str, domains: &[&str]) {
        let sent = serde_json::json!({
            "kind": "webhook",
            "url": "https://a.test",
            "secret": "whsec_aHVudGVyMmh1bnRlcjJodW50ZXIyaHVudGVy",
            "domains": domains,
        });
        let stored = StoredConnector::new(name, sent.to_string().as_bytes(), None, Author::Operator);
        store_connector(known, name, &stored.ok().unwrap().document());
    }

    #[test]
    fn a_tenant_sees_the_connectors_that_report_its_domains_alone() {
        let known = known(&["file"]);
        add(&known, "acme", &["acme.test"]);
        add(&known, "both", &["Acme.test", "globex.test"]);
        add(&known, "all", &[]);
        let seen = |rights: &ConnectorRights| -> Vec<String> {
            listed(&known, rights, &BTreeMap::new()).into_iter().map(|one| one.name).collect()
        };

        assert_eq!(seen(&operator()), ["file", "acme", "all", "both"]);
        assert_eq!(seen(&tenant(&["acme.test"])), ["acme"]);
        assert_eq!(seen(&tenant(&["acme.test", "globex.test"])), ["acme", "both"]);
        assert_eq!(seen(&tenant(&[])), [] as [&str; 0]);
    }

    #[test]
    fn each_tenant_has_its_own_names() {
        let known = known(&["file"]);
        let globex = tenant(&["globex.test"]);
        add(&known, "teams", &["acme.test"]);
        let stored = |rights: &ConnectorRights, name| stored_name(&known.entries(), rights, name);
        let seen = |rights: &ConnectorRights| -> Vec<String> {
            listed(&known, rights, &BTreeMap::new()).into_iter().map(|one| one.name).collect()
        };

        add(&known, &stored(&globex, "teams"), &["globex.test"]);

        assert_eq!(seen(&globex), ["teams"]);
        assert_eq!(seen(&operator()), ["file", "teams", "teams~globex.test"]);
        assert_eq!(stored(&tenant(&["acme.test"]), "teams"), "teams");
        assert_eq!(["file", "new"].map(|name| stored(&globex, name)), ["file~globex.test", "new"]);
    }

    #[test]
    fn a_name_in_the_settings_file_is_explained() {
        let known = known(&["helpdesk"]);
        add(&known, "helpdesk", &["acme.test"]);
        let delivered = [("helpdesk".to_owned(), Delivered { waiting: 2, ..Delivered::default() })].into();

        let [stored] = &listed(&known, &tenant(&["acme.test"]), &delivered)[..] else {
            panic!("there is one")
        };

        assert!(stored.problem.contains("the settings file") && stored.waiting == 0, "{stored:?}");
        assert!(stored.health.as_ref().is_some_and(|health| health.is_failing()), "{stored:?}");
        let all = listed(&known, &operator(), &delivered);
        assert_eq!(all.iter().map(|one| one.waiting).collect::<Vec<_>>(), [2, 0]);
    }

    #[test]
    fn each_domain_has_a_limit_of_connectors() {
        let known = known(&[]);
        add(&known, "a", &["acme.test"]);
        add(&known, "b", &["acme.test", "globex.test"]);
        add(&known, "c", &[]);
        let full = |name: &str, domains: &[&str]| {
            let sent = serde_json::json!({ "kind": "http", "url": "https://a.test", "domains": domains });
            let new = StoredConnector::new(name, sent.to_string().as_bytes(), None, Author::Operator);
            full(&known.entries(), &new.ok().unwrap().settings().unwrap(), 2)
        };

        assert_eq!(full("d", &["globex.test", "ACME.test"]).as_deref(), Some("acme.test"));
        assert_eq!(full("a", &["acme.test"]), None, "it replaces one");
        assert_eq!((full("d", &["globex.test"]), full("d", &[])), (None, None));
        add(&known, "e", &[]);
        assert_eq!(full("d", &[]).as_deref(), Some("all domains"));
    }
}
