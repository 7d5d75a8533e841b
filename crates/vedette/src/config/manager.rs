//! `[manager]`: the addresses of a manager, its cluster, and its neighbours.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, bail};
use cluster::{Declared, DeclaredMember, Keys, Levels, NodeConfig, Spread};
use connectors::guard::ProxyRules;
use connectors::{Connectors, NetworkAccess};
use office_services::OfficeConfig;
use placement::host_port;
use presence_agent::Tenants;
use presence_agent::config::AgentLimits;
use serde::Deserialize;
use sip::Secret;
use sip::digest::Algorithm;
use subscription_manager::{Auth, ManagerConfig, ManagerCustomers};

use super::{Advertise, Problems, Settings, home, lacks, networks};

/// The number of groups with which a cluster is founded.
pub const DEFAULT_GROUPS: u32 = 1;

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Manager {
    /// Its name in the cluster.
    pub name: String,
    /// The address for dispatchers.
    pub sip: Option<SocketAddr>,
    /// `host:port` for dispatchers, if it differs from `sip`.
    pub advertise_sip: Option<String>,
    /// The address for managers and the HTTP role.
    pub grpc: Option<SocketAddr>,
    #[serde(deserialize_with = "home::setting")]
    pub data: Option<PathBuf>,
    /// The initial managers, the same list at each of them: all must run to create the cluster. Later managers use the list to find
    /// the cluster.
    pub members: Vec<Member>,
    /// The name of its site, if `members` has no entry for it. A manager of the second site is a standby.
    pub site: Option<String>,
    /// The number of Raft groups with which the cluster is created.
    pub groups: Option<u32>,
    /// The number of managers that hold each group, 3 or 5; without it, all.
    pub copies: Option<usize>,
    /// The same, only for a cluster that is created or restored with this setting.
    pub initial_copies: Option<usize>,
    /// Managers of one zone may fail together.
    pub zone: String,
    /// The time after which the copies of a silent manager are rebuilt elsewhere; 0: never.
    pub rebuild_after_seconds: Option<u64>,
    /// "open", "directory", or the URLs of auth-adapters.
    pub auth: Vec<String>,
    /// The algorithms of challenges, in this order: "MD5", "SHA-256", "SHA-512-256".
    pub algorithms: Option<Vec<String>>,
    /// Other systems that get the states of presentities.
    pub connectors: Vec<connectors::ConnectorSettings>,
    /// Addresses and networks besides public ones to which they may connect.
    pub connector_networks: Vec<String>,
    /// Addresses and networks besides public ones from which the calendars of users are read.
    pub calendar_networks: Vec<String>,
    /// The same for the OpenID providers of tenants.
    pub issuer_networks: Vec<String>,
    /// CAs that all of them trust beside the system's, a PEM file.
    #[serde(deserialize_with = "home::setting")]
    pub connector_ca: Option<PathBuf>,
    /// The URL of a forward proxy for all of them. It may contain a password.
    pub connector_proxy: Option<connectors::ConnectorSecret>,
    /// Domains, addresses and networks that are reached without the proxy.
    pub connector_no_proxy: Vec<String>,
    /// Host names that the proxy looks up, so that their addresses are not checked.
    pub connector_proxy_names: Vec<String>,
    /// The PBXs of domains.
    pub pbxs: Vec<pbx::PbxSettings>,
    /// The CA of their AMI over TLS, a PEM file; the default is the system's CAs.
    #[serde(deserialize_with = "home::setting")]
    pub ami_ca: Option<PathBuf>,
    /// The StatefulSet of this manager's pod, which leaves the cluster when it is removed by a scale-down.
    pub kubernetes: Option<String>,
    /// The time after which the feature level is raised automatically once all managers run a newer release; 0: never.
    pub finish_upgrade_seconds: Option<u64>,
    #[serde(rename = "*")]
    pub agent: presence_agent::config::AgentSettings,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Member {
    pub name: String,
    /// `host:port` for the other managers.
    pub grpc: String,
    #[serde(default)]
    pub site: String,
}

impl Settings {
    /// Returns the customers for a reload. They must agree with the settings that keep their values until a restart.
    pub fn customers(&self) -> anyhow::Result<(ManagerCustomers, pbx::Pbxs)> {
        let mut problems = Problems::default();
        let tenants = problems.take(self.tenants(), Tenants::default());
        problems.take(self.peer_servers(), Vec::new());
        let pbxs = self.pbxs(&mut problems);
        problems.end()?;
        Ok((ManagerCustomers { domains: self.domains.clone(), tenants }, pbxs))
    }

    pub fn manager_config(&self) -> anyhow::Result<(ManagerConfig, OfficeConfig)> {
        let (own, mut problems) = (&self.manager, Problems::default());
        if own.name.is_empty() {
            problems.add_lack(&["manager.name"], "`manager.name` is missing: set it to the name of this manager in the cluster, such as manager-1");
        }
        let sip = problems.address("manager.sip", own.sip, "dispatchers, such as 127.0.0.1:7101");
        let grpc = problems.address("manager.grpc", own.grpc, "other managers, such as 127.0.0.1:7201");
        let advertise = self.advertise.as_ref().map(|advertise| advertise.at("manager.grpc", grpc));
        let advertise = problems.take(advertise.transpose(), None);
        let known_sip = problems
            .take(advertised(own.advertise_sip.as_deref(), self.advertise.as_ref(), sip), sip.to_string());
        let known_grpc = problems.take(own_address(own, advertise.as_deref(), grpc), grpc.to_string());
        let data = own.data.clone().ok_or_else(|| {
            lacks(&["manager.data"], "`manager.data` is missing: set it to a folder for the log of this node")
        });
        let data = problems.take(data, PathBuf::new());
        let tenants = problems.take(self.tenants(), Tenants::default());
        let secret = problems.take(self.shared_secret(), Secret::new(""));
        let members = own.members.iter().cloned().map(|Member { name, grpc, site }| DeclaredMember {
            name,
            grpc,
            site,
        });
        let listed =
            own.members.iter().find(|member| member.name == own.name).map(|member| member.site.clone());
        let raise_after = own.finish_upgrade_seconds.map_or(Levels::default().raise_after, unless_zero);
        let mut agent = own.agent.clone();
        problems.take(agent.normalise(&self.domains).map_err(anyhow::Error::msg), ());
        let config = ManagerConfig {
            node: NodeConfig {
                name: own.name.clone(),
                grpc: known_grpc,
                sip: known_sip,
                advertise,
                site: own.site.clone().or(listed).unwrap_or_default(),
                declared: Declared {
                    members: members.collect(),
                    groups: own.groups.unwrap_or(DEFAULT_GROUPS).max(1),
                },
                keys: Keys::new(secret.derive("members").keys().map(|key| key.sign(&[]))),
                secrets: secret.ids(),
                data,
                detours: [].into(),
                internal_tls: self.internal_tls.clone(),
                timings: cluster::RaftTimings::default(),
                limits: self.limits.cluster.clone(),
                levels: Levels { raise_after, ..Levels::default() },
                spread: problems.take(spread(own), Spread::default()),
            },
            sip,
            grpc,
            domains: self.domains.clone(),
            tenants,
            peers: problems.take(self.peer_servers(), Vec::new()),
            secret,
            auth: problems.take(authorisation(self), Auth::Open),
            agent: presence_agent::config::AgentSettings {
                algorithms: problems.take(algorithms(own), Vec::new()),
                subscribe: self.expires.subscribe,
                publish: self.expires.publish,
                register: self.expires.register,
                ..agent
            },
            agent_limits: AgentLimits {
                message_seconds: self.messages.seconds(),
                history_seconds: self.history.in_memory(),
                ..self.limits.agent
            },
            limits: self.limits.links,
            room: self.limits.room,
            record: history::HistoryLimits { keep_days: self.history.keep_days, ..self.limits.record },
            traces: self.traces.of("manager", &own.name),
        };
        let office = OfficeConfig {
            connectors: problems.take(connectors(own), Connectors::default()),
            pbxs: self.pbxs(&mut problems),
        };
        problems.take(self.limits.check_for_manager(), ());
        if !own.name.is_empty()
            && let Err(error) = subscription_manager::Manager::check(&config)
        {
            problems.add_lack(&["manager.members"], format!("{error:#}"));
        }
        problems.end()?;
        Ok((config, office))
    }
}

fn spread(own: &Manager) -> anyhow::Result<Spread> {
    if own.zone.trim().contains(char::is_whitespace) {
        bail!("`manager.zone` is {:?}, which has a space: write one word", own.zone);
    }
    let checked = |key, copies| match copies {
        None | Some(3 | 5) => Ok(copies.unwrap_or(0)),
        Some(other) => Err(anyhow::anyhow!(
            "`manager.{key}` is {other}: set it to 3, or to 5 to survive the loss of two managers"
        )),
    };
    Ok(Spread {
        copies: checked("copies", own.copies)?,
        initial_copies: checked("initial_copies", own.initial_copies)?,
        zone: own.zone.trim().to_owned(),
        common: subscription_manager::catalogue_slot(),
        rebuild_after: own.rebuild_after_seconds.map_or(Spread::default().rebuild_after, unless_zero),
        ..Spread::default()
    })
}

/// Returns `None` for 0, which means never.
fn unless_zero(seconds: u64) -> Option<Duration> {
    (seconds > 0).then(|| Duration::from_secs(seconds))
}

fn connectors(own: &Manager) -> anyhow::Result<Connectors> {
    let network = NetworkAccess {
        connector_networks: networks("manager.connector_networks", &own.connector_networks)?,
        calendar_networks: networks("manager.calendar_networks", &own.calendar_networks)?,
        issuer_networks: networks("manager.issuer_networks", &own.issuer_networks)?,
        ca: own.connector_ca.clone(),
        proxy: proxy(own)?,
    };
    Connectors::new(own.connectors.clone(), network).context("`manager.connectors`")
}

/// Variables such as HTTPS_PROXY are not used: hosts set them for other programs, and the proxy would get the states of users.
fn proxy(own: &Manager) -> anyhow::Result<Option<ProxyRules>> {
    let (direct, trusted) = (&own.connector_no_proxy, &own.connector_proxy_names);
    match &own.connector_proxy {
        Some(url) => Ok(Some(ProxyRules::new(url.reveal(), direct, trusted)?)),
        None if direct.is_empty() && trusted.is_empty() => Ok(None),
        None => bail!(lacks(
            &["manager.connector_proxy"],
            "`manager.connector_no_proxy` and `manager.connector_proxy_names` have no effect without `manager.connector_proxy`: set it, or remove them"
        )),
    }
}

/// Returns where managers authorise requests.
fn authorisation(settings: &Settings) -> anyhow::Result<Auth> {
    let urls = &settings.manager.auth;
    if urls.is_empty() {
        bail!(lacks(
            &["manager.auth"],
            "`manager.auth` is missing: set it to the URL of an auth-adapter, such as http://127.0.0.1:7300, to \"directory\", or to \"open\""
        ));
    }
    if *urls == ["open"] {
        return Ok(Auth::Open);
    }
    if *urls == ["directory"] {
        return Ok(Auth::Directory);
    }
    for url in urls {
        if !url.starts_with("http://") && !url.starts_with("https://") {
            bail!(
                "`manager.auth`: {url:?} is neither \"open\", \"directory\" nor the URL of an auth-adapter: write it as http://host:port"
            );
        }
        check_scheme(url, settings)?;
    }
    Ok(Auth::Adapters(urls.clone()))
}

/// Returns the gRPC address for other managers: that in `members`, the advertised one, or the one it listens on.
fn own_address(own: &Manager, advertised: Option<&str>, grpc: SocketAddr) -> anyhow::Result<String> {
    let declared = own.members.iter().find(|member| member.name == own.name);
    match declared.map(|member| member.grpc.as_str()).or(advertised) {
        Some(address) => Ok(address.to_owned()),
        None if grpc.ip().is_unspecified() => bail!(lacks(
            &["advertise", "manager.members"],
            format!(
                "`manager.grpc` is {grpc}, to which no manager can connect, and `manager.members` has no entry for {}: set \
                 `advertise` to the address or host of this machine",
                own.name
            )
        )),
        None => Ok(grpc.to_string()),
    }
}

/// Rejects a URL whose scheme contradicts `[tls]`.
fn check_scheme(auth: &str, settings: &Settings) -> anyhow::Result<()> {
    match (auth.starts_with("https://"), settings.internal_tls.is_plain()) {
        // `tls.mode = "prefer"` allows both.
        _ if !settings.internal_tls.is_plain() && settings.internal_tls.accepts_plain() => Ok(()),
        (true, true) => bail!(lacks(
            &["tls"],
            format!(
                "`manager.auth` is {auth}, but `tls` is not set: set `tls.cert`, `tls.key` and `tls.ca`, or write http://"
            )
        )),
        (false, false) => bail!(
            "`manager.auth` is {auth}, but `tls` is set, and then the auth-adapter requires TLS: write https://"
        ),
        _ => Ok(()),
    }
}

/// Returns the SIP address for dispatchers.
fn advertised(
    address: Option<&str>,
    advertise: Option<&Advertise>,
    sip: SocketAddr,
) -> anyhow::Result<String> {
    match (address, advertise) {
        (Some(address), _) if host_port::is_valid(address) => Ok(address.to_owned()),
        (Some(address), _) => {
            bail!("`manager.advertise_sip`: {address:?} is no address: write it as host:port")
        }
        (None, Some(advertise)) => advertise.at("manager.sip", sip),
        (None, None) if sip.ip().is_unspecified() => {
            bail!(lacks(
                &["advertise"],
                format!(
                    "`manager.sip` is {sip}, to which no dispatcher can connect: set `advertise` to the address or host of this machine"
                )
            ))
        }
        (None, None) => Ok(sip.to_string()),
    }
}

fn algorithms(own: &Manager) -> anyhow::Result<Vec<Algorithm>> {
    let Some(names) = &own.algorithms else { return Ok(own.agent.algorithms.clone()) };
    if names.is_empty() {
        bail!(lacks(
            &["manager.algorithms"],
            "`manager.algorithms` is empty, so phones could not authenticate: write one or more of MD5, SHA-256 and SHA-512-256"
        ));
    }
    let known = |name: &String| {
        Algorithm::parse(name).with_context(|| {
            format!("`manager.algorithms`: {name:?} is not supported: write MD5, SHA-256 or SHA-512-256")
        })
    };
    names.iter().map(known).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::with;

    #[test]
    fn the_agent_gets_its_keys_of_the_manager_section() {
        let required =
            ["manager.name=m", "manager.sip=127.0.0.1:1", "manager.grpc=127.0.0.1:2", "manager.data=d"];
        let more = ["manager.members=[{name=m, grpc=m:2}]", "manager.auth=open", "secret=0123456789abcdef"];
        let config =
            |own: &[&str]| with(&[&required[..], &more, own].concat()).unwrap().manager_config().unwrap().0;

        let unset = config(&[]).agent;
        let set = config(&[
            "manager.separate_tenants=no",
            "manager.confirm_unlisted_watchers=yes",
            "limits.wrong_passwords=30",
        ]);

        assert_eq!((unset.separate_tenants, unset.confirm_unlisted_watchers), (None, None));
        assert_eq!(
            (set.agent.separate_tenants, set.agent.confirm_unlisted_watchers),
            (Some(false), Some(true))
        );
        assert_eq!(set.agent_limits.wrong_passwords, sip::Rate { per_second: 0.5, burst: 30 });
    }

    #[test]
    fn lamps_and_mailboxes_are_read_as_people_write_them() {
        let required =
            ["manager.name=m", "manager.sip=127.0.0.1:1", "manager.grpc=127.0.0.1:2", "manager.data=d"];
        let more = ["manager.members=[{name=m, grpc=m:2}]", "manager.auth=open", "secret=0123456789abcdef"];
        let config = |own| {
            with(&[&required[..], &more, &["domains=lab.test", own]].concat()).unwrap().manager_config()
        };
        let error = |own| format!("{:#}", config(own).expect_err("an error"));

        let lamps = config("manager.lamps=[{domains=LAB.test, show=[DND, offline]}]").unwrap().0.agent.lamps;
        let mailboxes =
            config("manager.mailboxes=[{address=600, users=[101, Bob@LAB.test]}]").unwrap().0.agent.mailboxes;

        assert_eq!((&*lamps[0].domains[0], lamps[0].show.len()), ("lab.test", 2));
        assert_eq!((&*mailboxes[0].address, &*mailboxes[0].users[0]), ("600@lab.test", "101@lab.test"));
        assert!(error("manager.lamps=[{domains=other.test, show=forward}]").contains("is not served"));
        assert!(error("manager.lamps=[{show=forward}, {show=offline}]").contains("two entries"));
        assert!(error("manager.mailboxes=[{address=600, users=[a@other.test]}]").contains("is not served"));
    }

    #[test]
    fn the_scheme_of_an_auth_url_must_agree_with_the_tls_settings() {
        let ca = test_authority::Authority::new();
        let party = ca.party(&["127.0.0.1"], None);
        let plain = Settings::default();
        let secure = Settings { internal_tls: party.internal_tls.clone(), ..Settings::default() };

        assert!(check_scheme("http://a:1", &plain).is_ok() && check_scheme("https://a:1", &secure).is_ok());
        assert!(check_scheme("https://a:1", &plain).is_err() && check_scheme("http://a:1", &secure).is_err());
        let either = Settings { internal_tls: party.internal_tls.allow_plain(), ..Settings::default() };
        assert!(check_scheme("http://a:1", &either).is_ok() && check_scheme("https://a:1", &either).is_ok());
    }
}
