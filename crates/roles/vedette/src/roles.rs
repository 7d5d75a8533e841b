//! Starts and stops each role. `vedette up` uses the same configurations.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::{Context, bail};
use auth_adapter::AuthAdapter;
use cluster::Members;
use connectors::Connectors;
use dispatcher::transport::origins::{Origin, Origins};
use dispatcher::{Dispatcher, directory};
use dispatcher::{Endpoint, Listener, ListenerProtocol, Upstream};
use ipnet::IpNet;
use placement::host_port;
use presence_agent::Tenants;
use proxy::upstream::locate::Destination;
use sip::Secret;
use sip::digest::Algorithm;
use subscription_manager::{Auth, Manager};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};
use web::health::{Metrics, Ready};

use crate::config::{self, Problems, RoleArgs, Settings};
use crate::kubernetes::Kubernetes;
use crate::{build_info, descriptors, shutdown, telemetry};

/// openraft logs an error for each message to a node that does not answer; the crate `cluster` logs what is relevant.
const LOG: &str = "info,openraft=off,sled=warn,h2=error";

pub async fn dispatcher(args: RoleArgs) -> anyhow::Result<()> {
    let (mut settings, metrics, shutdown) = start(&args)?;
    settings.dispatcher.look_up().await?;
    let config = dispatcher_config(&settings)?;
    warn_if_exposed("dispatcher.inner", config.inner.bind, &settings);
    let cluster = config.cluster.clone();
    let refused =
        directory::secrets::refused(cluster.clone(), config.secret.ids(), config.internal_tls.clone());
    let dispatcher = Dispatcher::bind(config).await?;
    // The HTTP server runs until the drain has ended, so that /readyz answers "not ready" during it.
    let ended = CancellationToken::new();
    let http = serve_http(&settings, Api::Beside, dispatcher_ready(&dispatcher), metrics, &ended).await?;
    info!(listen = ?dispatcher.listeners(), "The dispatcher is serving");
    tokio::select! {
        () = dispatcher.serve_until(shutdown, shutdown::interrupted()) => {}
        replaced = cluster.replaced() => return Err(replaced.into()),
        objection = refused => bail!("{objection}"),
    }
    ended.cancel();
    http.await.context("HTTP")
}

pub async fn manager(args: RoleArgs) -> anyhow::Result<()> {
    let (settings, metrics, shutdown) = start(&args)?;
    let config = manager_config(&settings)?;
    warn_if_exposed("manager.sip", config.sip, &settings);
    warn_if_exposed("manager.grpc", config.grpc, &settings);
    let own = &settings.manager;
    let kubernetes = own.kubernetes.as_deref().map(|set| Kubernetes::of_this_pod(set, &own.name));
    let (kubernetes, data, stop) = (kubernetes.transpose()?, config.data.clone(), CancellationToken::new());
    let manager = Manager::bind(config).await?;
    let http = serve_http(&settings, Api::Needed, Arc::new(manager.ready()), metrics, &stop).await?;
    info!(name = own.name, "The manager is starting");
    let leaving = tokio::spawn(leave_or_stop(kubernetes, manager.members(), shutdown, stop.clone()));
    manager.serve(stop).await?;
    http.await.context("HTTP")?;
    if leaving.await.context("cannot leave the cluster")? {
        cluster::empty_folder(&data).with_context(|| {
            format!(
                "cannot empty the data folder {}; remove its files before this manager starts again",
                data.display()
            )
        })?;
    }
    Ok(())
}

/// Stops the manager after the signal; first it leaves the cluster if Kubernetes needs fewer pods. Returns whether it left.
async fn leave_or_stop(
    kubernetes: Option<Kubernetes>,
    members: Arc<OnceLock<Members>>,
    signal: CancellationToken,
    stop: CancellationToken,
) -> bool {
    let clean_up = async {
        match &kubernetes {
            Some(kubernetes) => kubernetes.remove_the_missing(&members).await,
            None => std::future::pending().await,
        }
    };
    tokio::select! {
        () = signal.cancelled() => {}
        // The manager has stopped for another reason.
        () = stop.cancelled() => return false,
        () = clean_up => {}
    }
    let has_left = match &kubernetes {
        Some(kubernetes) => kubernetes.leave_if_not_wanted(members.get()).await,
        None => false,
    };
    stop.cancel();
    has_left
}

pub async fn auth(args: RoleArgs) -> anyhow::Result<()> {
    let (settings, metrics, shutdown) = start(&args)?;
    let config = auth_config(&settings)?;
    let listen = config.listen;
    warn_if_exposed("auth.listen", listen, &settings);
    let adapter = AuthAdapter::bind(config).await?;
    let http = serve_http(&settings, Api::Needed, Arc::new(adapter.ready()), metrics, &shutdown).await?;
    info!(%listen, "The auth-adapter is serving");
    adapter.serve(shutdown).await?;
    http.await.context("HTTP")
}

/// Runs only the API, which is ready while a manager answers.
pub async fn http(args: RoleArgs) -> anyhow::Result<()> {
    let (settings, metrics, shutdown) = start(&args)?;
    let listen = settings
        .http
        .listen
        .context("`http.listen` is missing: set it to the address of the API, such as 127.0.0.1:8080")?;
    let web = web::Web::bind(web_config(&settings, listen, always_ready(), metrics)?).await?;
    info!(%listen, "The HTTP and gRPC API is serving");
    web.serve(shutdown).await;
    Ok(())
}

pub fn auth_config(settings: &Settings) -> anyhow::Result<auth_adapter::Config> {
    let mut config = settings.auth.adapter(&settings.internal_tls)?;
    // The settings of an auth-adapter need no `domains`.
    if settings.domains_named {
        config.domains.clone_from(&settings.domains);
    }
    Ok(config)
}

pub fn always_ready() -> Ready {
    Arc::new(|| Ok(()))
}

/// Warns about an inner port that other hosts can use without a certificate.
fn warn_if_exposed(key: &str, address: SocketAddr, settings: &Settings) {
    if !address.ip().is_loopback() && settings.internal_tls.accepts_plain() {
        warn!(
            key, %address,
            "An inner port is not on loopback and accepts connections without TLS: set [tls], or allow only the cluster's hosts in the firewall"
        );
    }
}

fn start(args: &RoleArgs) -> anyhow::Result<(Settings, Metrics, CancellationToken)> {
    let mut settings = args.load()?;
    let metrics = telemetry::start(LOG, &mut settings)?;
    info!(version = build_info::VERSION, commit = build_info::COMMIT, "Starting");
    if !build_info::is_optimised() {
        warn!("This build is {}", build_info::NOT_OPTIMISED);
    }
    settings.internal_tls = settings.tls.internal_tls()?;
    tokio::spawn(settings.internal_tls.clone().keep_fresh());
    Ok((settings, metrics, shutdown::on_signal()?))
}

/// Whether a role is ready when no manager answers its API.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Api {
    /// Not ready.
    Needed,
    /// Ready.
    Beside,
}

/// Serves /healthz, /readyz and /metrics of a role, and the API if `http.managers` is set.
async fn serve_http(
    settings: &Settings,
    api: Api,
    ready: Ready,
    metrics: Metrics,
    shutdown: &CancellationToken,
) -> anyhow::Result<tokio::task::JoinHandle<()>> {
    let Some(listen) = settings.http.listen else { return Ok(tokio::spawn(async {})) };
    let shutdown = shutdown.clone();
    if settings.http.managers.is_empty() {
        let server = web::server::Server::bind(listen).await?;
        let router = web::health::router(ready, metrics);
        return Ok(tokio::spawn(async move { server.serve(router, shutdown).await }));
    }
    let config = web_config(settings, listen, ready, metrics)?;
    let web = web::Web::bind(web::Config { needs_manager: api == Api::Needed, ..config }).await?;
    Ok(tokio::spawn(web.serve(shutdown)))
}

/// The readiness of a dispatcher. An unreachable upstream only adds a warning.
fn dispatcher_ready(dispatcher: &Dispatcher) -> Ready {
    let status = dispatcher.status();
    Arc::new(move || {
        if let Some(warning) = status.warning() {
            web::health::add_warning(warning);
        }
        status.ready()
    })
}

/// The readiness of a whole cluster: a manager must accept the dispatcher's requests.
pub fn cluster_ready(dispatcher: &Dispatcher) -> Ready {
    let (status, dispatcher) = (dispatcher.status(), dispatcher_ready(dispatcher));
    Arc::new(move || status.serves().and_then(|()| dispatcher()))
}

pub fn web_config(
    settings: &Settings,
    listen: SocketAddr,
    ready: Ready,
    metrics: Metrics,
) -> anyhow::Result<web::Config> {
    let own = &settings.http;
    let mut problems = Problems::default();
    let tokens = problems.take(settings.tokens(), Vec::new());
    let trusted_proxies = problems.take(networks("http.trusted_proxies", &own.trusted_proxies), Vec::new());
    problems.take(own.rates().check().map_err(anyhow::Error::from), ());
    problems.end()?;
    Ok(web::Config {
        listen,
        managers: own.managers.clone(),
        internal_tls: settings.internal_tls.clone(),
        tokens,
        open_reads: own.open_reads,
        rates: own.rates(),
        trusted_proxies,
        call_state: own.call_state(),
        domains: settings.domains.clone(),
        event_streams: own.event_streams.unwrap_or(web::DEFAULT_EVENT_STREAMS),
        ready,
        needs_manager: true,
        metrics,
    })
}

/// Also starts to follow the directory, which needs a runtime.
pub fn dispatcher_config(settings: &Settings) -> anyhow::Result<dispatcher::Config> {
    let mut config = dispatcher_settings(settings)?;
    let (places, timings) = (&settings.dispatcher.directory, directory::Timings::default());
    let followed = directory::follow_cluster(places, timings, settings.internal_tls.clone())?;
    (config.managers, config.cluster) = (followed.managers, followed.cluster);
    let advertise = settings.advertise.as_ref();
    let address = advertise.map(|advertise| advertise.address("dispatcher.inner", config.inner.bind));
    config.inner.advertise = address.transpose()?;
    Ok(config)
}

/// Starts nothing; the list of managers is empty.
pub fn dispatcher_settings(settings: &Settings) -> anyhow::Result<dispatcher::Config> {
    let own = &settings.dispatcher;
    let mut problems = Problems::default();
    let inner = own
        .inner
        .context("`dispatcher.inner` is missing: set it to the address for managers, such as 127.0.0.1:7000");
    let inner = problems.take(inner, STAND_IN);
    if inner.ip().is_unspecified() && settings.advertise.is_none() {
        problems.add(format!(
            "`dispatcher.inner` is {inner}, to which no manager can connect: set `advertise` to the address or host of this \
             machine"
        ));
    }
    if own.listen.is_empty() && own.listeners.is_empty() {
        problems.add("`dispatcher.listen` and `dispatcher.listeners` are empty: set an address for phones, such as 127.0.0.1:5060");
    }
    problems.take(directory::check(&own.directory).context("`dispatcher.directory`"), ());
    let secret = problems.take(settings.shared_secret(), Secret::new(""));
    let (_, no_managers) = watch::channel(Vec::new());
    let mut config = dispatcher::Config::new([], inner, no_managers, secret);
    config.internal_tls = settings.internal_tls.clone();
    config.listeners = problems.take(listeners(own), Vec::new());
    let front = own.front();
    let is_without_front = matches!(front, Ok(None));
    config.phone_tls = problems.take(front, None);
    if let (true, Some(listener)) =
        (is_without_front, config.listeners.iter().find(|listener| listener.protocol.over_tls()))
    {
        let address = listener.endpoint.bind;
        problems.add(format!(
            "the listener {address} uses TLS, but `dispatcher.cert` and `dispatcher.key` are missing: set them to the certificate for phones and its key"
        ));
    }
    config.domains = settings.domains.clone();
    config.upstream =
        problems.take(own.upstream.as_deref().map(|uri| upstream(uri, settings)).transpose(), None);
    config.trusted_peers =
        problems.take(networks("dispatcher.trusted_peers", &own.trusted_peers), Vec::new());
    config.proxies = problems.take(networks("dispatcher.proxy_protocol", &own.proxy_protocol), Vec::new());
    if let Some(seconds) = own.max_call_duration {
        config.observe_calls = Some(Duration::from_secs(seconds));
    }
    config.observe_calls = config.observe_calls.filter(|_| own.observe_calls != Some(false));
    config.call_rules = own.call_rules != Some(false);
    config.keeps_messages = settings.messages.keep_days > 0;
    config.oversize_udp = own.oversize_udp;
    config.reconnects = own.reconnects != Some(false);
    let origins = own.origins.iter().map(|text| Origin::parse(text)).collect::<Result<_, _>>();
    config.origins = problems.take(origins.context("`dispatcher.origins`"), Origins::default());
    problems.take(settings.limits.check(), ());
    settings.limits.dispatcher(&mut config.limits);
    config.descriptors = descriptors::limit();
    config.traces = settings.traces.of("dispatcher", &host(inner));
    settings.limits.dispatcher_timings(&mut config.timings);
    config.timings.drain = own.drain(&config.listeners);
    if let Some(seconds) = own.keepalive_seconds {
        config.timings.keep_alive = Duration::from_secs(seconds);
    }
    problems.end()?;
    Ok(config)
}

/// Returns the name of this dispatcher in traces: its host name, which on Kubernetes is that of the pod.
fn host(inner: SocketAddr) -> String {
    std::env::var("HOSTNAME").ok().filter(|name| !name.is_empty()).unwrap_or_else(|| inner.to_string())
}

/// Parses networks such as 192.0.2.0/24, and single addresses. A network with host bits is refused, because it may mean one
/// address or the whole network, and the wrong one would trust too many hosts.
fn networks(key: &str, texts: &[String]) -> anyhow::Result<Vec<IpNet>> {
    let network = |text: &String| {
        let text = text.trim();
        if let Ok(address) = text.parse::<IpAddr>() {
            // Source addresses are compared in canonical form.
            return Ok(IpNet::from(address.to_canonical()));
        }
        let network: IpNet = text.parse().ok().with_context(|| {
            format!("`{key}`: {text:?} is neither an address nor a network such as 192.0.2.0/24")
        })?;
        if network.addr() != network.network() {
            let (address, whole) = (network.addr(), network.trunc());
            bail!(
                "`{key}`: {text:?} has host bits: write {address} for this address alone, or {whole} for the \
                 whole network"
            );
        }
        Ok(network)
    };
    texts.iter().map(network).collect()
}

fn listeners(own: &config::Dispatcher) -> anyhow::Result<Vec<Listener>> {
    if own.advertise.len() > own.listen.len() {
        bail!(
            "`dispatcher.advertise` has {} addresses, and `dispatcher.listen` only {}: write at most one for each, in the same order",
            own.advertise.len(),
            own.listen.len()
        );
    }
    let advertise =
        own.advertise.iter().map(|advertised| Some(advertised.address())).chain(std::iter::repeat(None));
    let plain = own.listen.iter().zip(advertise).map(|(bind, advertise)| Listener {
        endpoint: Endpoint { bind: *bind, advertise },
        protocol: ListenerProtocol::UdpAndTcp,
    });
    Ok(plain.chain(own.listeners.iter().map(|listener| listener.listener())).collect())
}

/// Parses a SIP URI, or a host with or without a port.
fn upstream(uri: &str, settings: &Settings) -> anyhow::Result<Upstream> {
    let own = &settings.dispatcher;
    let destination = Destination::parse(uri).with_context(|| format!("`dispatcher.upstream`: {uri:?}"))?;
    Ok(Upstream {
        tls: own.upstream_tls(&destination)?,
        registers: own.upstream_registers.unwrap_or(true),
        events: ["presence", "dialog", "presence.winfo", "dialog.winfo"]
            .map(str::to_owned)
            .into_iter()
            .chain(own.local_events.clone())
            .collect(),
        path: own.upstream_path,
        feature_code: settings.manager.feature_code.clone(),
        name_servers: own.dns.clone(),
        ..Upstream::at(destination)
    })
}

pub fn manager_config(settings: &Settings) -> anyhow::Result<subscription_manager::Config> {
    let own = &settings.manager;
    let mut problems = Problems::default();
    if own.name.is_empty() {
        problems.add(
            "`manager.name` is missing: set it to the name of this manager in the cluster, such as manager-1",
        );
    }
    let member = |member: &config::Member| cluster::DeclaredMember {
        name: member.name.clone(),
        grpc: member.grpc.clone(),
    };
    let members: Vec<_> = own.members.iter().map(member).collect();
    let sip = own
        .sip
        .context("`manager.sip` is missing: set it to the address for dispatchers, such as 127.0.0.1:7101");
    let sip = problems.take(sip, STAND_IN);
    let grpc = own.grpc.context(
        "`manager.grpc` is missing: set it to the address for other managers, such as 127.0.0.1:7201",
    );
    let grpc = problems.take(grpc, STAND_IN);
    let advertise = settings.advertise.as_ref();
    let advertise_grpc = advertise.map(|advertise| advertise.at("manager.grpc", grpc));
    let advertise_grpc = problems.take(advertise_grpc.transpose(), None);
    let known_grpc = own_address(own, advertise_grpc.as_deref(), grpc);
    let data =
        own.data.clone().context("`manager.data` is missing: set it to a folder for the log of this node");
    let mut config = subscription_manager::Config {
        name: own.name.clone(),
        sip,
        advertise_sip: problems
            .take(advertised(own.advertise_sip.as_deref(), advertise, sip), sip.to_string()),
        grpc,
        known_grpc: problems.take(known_grpc, grpc.to_string()),
        advertise_grpc,
        internal_tls: settings.internal_tls.clone(),
        data: problems.take(data, PathBuf::new()),
        members,
        groups: own.groups.max(1),
        domains: settings.domains.clone(),
        tenants: problems.take(settings.tenants(), Tenants::default()),
        secret: problems.take(settings.shared_secret(), Secret::new("")),
        auth: problems.take(authorisation(settings), Auth::Open),
        algorithms: problems.take(algorithms(&own.algorithms), Vec::new()),
        md5_only: own.md5_only.clone(),
        feature_code: own.feature_code.clone(),
        trust_asserted_identity: own.trust_asserted_identity,
        end_on_timeout: own.end_on_timeout,
        expose_remote: own.expose_remote,
        check_nc: own.check_nc,
        subscribe: settings.expires.subscribe,
        publish: settings.expires.publish,
        register: settings.expires.register,
        agent_limits: presence_agent::config::AgentLimits::default(),
        cluster_limits: cluster::Limits::default(),
        levels: levels(own.finish_upgrade_seconds),
        timings: cluster::Timings::default(),
        limits: subscription_manager::config::LinkLimits::default(),
        room: subscription_manager::config::RoomLimits::default(),
        record: history::Limits::default(),
        traces: settings.traces.of("manager", &own.name),
        connectors: problems.take(connectors(own), Connectors::default()),
    };
    problems.take(settings.limits.check_for_nothing(), ());
    settings.limits.agent(&mut config.agent_limits);
    config.agent_limits.message_seconds = settings.messages.seconds();
    config.agent_limits.history_seconds = settings.history.in_memory();
    config.record.keep_days = settings.history.keep_days;
    settings.limits.record(&mut config.record);
    settings.limits.cluster(&mut config.cluster_limits);
    settings.limits.links(&mut config.limits);
    problems.take(settings.limits.room(&mut config.room), ());
    if !config.name.is_empty() {
        problems.take(Manager::check(&config), ());
    }
    problems.end()?;
    Ok(config)
}

/// Replaces a missing address during a check. It needs no `advertise`, which would be reported as a second problem.
const STAND_IN: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 1);

fn connectors(own: &config::Manager) -> anyhow::Result<Connectors> {
    let permitted = networks("manager.connector_networks", &own.connector_networks)?;
    let calendars = networks("manager.calendar_networks", &own.calendar_networks)?;
    Connectors::new(own.connectors.clone(), permitted, calendars, own.connector_ca.clone())
        .context("`manager.connectors`")
}

/// Returns where managers authorise requests.
fn authorisation(settings: &Settings) -> anyhow::Result<Auth> {
    let urls = &settings.manager.auth;
    if urls.is_empty() {
        bail!(
            "`manager.auth` is missing: set it to the URL of an auth-adapter, such as http://127.0.0.1:7300, or to \"open\""
        );
    }
    if *urls == ["open"] {
        return Ok(Auth::Open);
    }
    for url in urls {
        if !url.starts_with("http://") && !url.starts_with("https://") {
            bail!(
                "`manager.auth`: {url:?} is neither \"open\" nor the URL of an auth-adapter: write it as http://host:port"
            );
        }
        check_scheme(url, settings)?;
    }
    Ok(Auth::Adapters(urls.clone()))
}

/// Returns the gRPC address for other managers: that in `members`, the advertised one, or the one it listens on.
fn own_address(own: &config::Manager, advertised: Option<&str>, grpc: SocketAddr) -> anyhow::Result<String> {
    let declared = own.members.iter().find(|member| member.name == own.name);
    match declared.map(|member| member.grpc.as_str()).or(advertised) {
        Some(address) => Ok(address.to_owned()),
        None if grpc.ip().is_unspecified() => bail!(
            "`manager.grpc` is {grpc}, to which no manager can connect, and `manager.members` has no entry for {}: set \
             `advertise` to the address or host of this machine",
            own.name
        ),
        None => Ok(grpc.to_string()),
    }
}

fn levels(finish_upgrade_seconds: u64) -> cluster::Levels {
    let after = Duration::from_secs(finish_upgrade_seconds);
    cluster::Levels { raise_after: (!after.is_zero()).then_some(after), ..cluster::Levels::default() }
}

/// Rejects a URL whose scheme contradicts `[tls]`.
fn check_scheme(auth: &str, settings: &Settings) -> anyhow::Result<()> {
    match (auth.starts_with("https://"), settings.internal_tls.is_plain()) {
        // `tls.mode = "prefer"` allows both.
        _ if !settings.internal_tls.is_plain() && settings.internal_tls.accepts_plain() => Ok(()),
        (true, true) => bail!(
            "`manager.auth` is {auth}, but `tls` is not set: set `tls.cert`, `tls.key` and `tls.ca`, or write http://"
        ),
        (false, false) => bail!(
            "`manager.auth` is {auth}, but `tls` is set, and then the auth-adapter requires TLS: write https://"
        ),
        _ => Ok(()),
    }
}

/// Returns the SIP address for dispatchers.
fn advertised(
    address: Option<&str>,
    advertise: Option<&config::Advertise>,
    sip: SocketAddr,
) -> anyhow::Result<String> {
    if let (None, Some(advertise)) = (address, advertise) {
        return advertise.at("manager.sip", sip);
    }
    match address {
        Some(address) if host_port::is_valid(address) => Ok(address.to_owned()),
        Some(address) => bail!("`manager.advertise_sip`: {address:?} is no address: write it as host:port"),
        None if sip.ip().is_unspecified() => {
            bail!(
                "`manager.sip` is {sip}, to which no dispatcher can connect: set `advertise` to the address or host of this machine"
            )
        }
        None => Ok(sip.to_string()),
    }
}

fn algorithms(names: &[String]) -> anyhow::Result<Vec<Algorithm>> {
    if names.is_empty() {
        bail!(
            "`manager.algorithms` is empty, so phones could not authenticate: write one or more of MD5, SHA-256 and SHA-512-256"
        );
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

    #[test]
    fn a_network_with_host_bits_is_refused_with_both_possible_meanings() {
        let read = |text: &str| networks("dispatcher.trusted_peers", &[text.to_owned()]).map(|read| read[0]);
        let net = |text: &str| text.parse::<IpNet>().unwrap();

        assert_eq!(read("127.0.0.0/24").unwrap(), net("127.0.0.0/24"));
        assert_eq!(read(" 127.0.0.77 ").unwrap(), net("127.0.0.77/32"));
        assert_eq!(read("127.0.0.77/32").unwrap(), net("127.0.0.77/32"));
        assert_eq!(read("2001:db8::/32").unwrap(), net("2001:db8::/32"));
        assert_eq!(read("::ffff:192.0.2.1").unwrap(), net("192.0.2.1/32"));
        for (text, address, whole) in [
            ("127.0.0.77/24", "127.0.0.77 ", "127.0.0.0/24"),
            ("2001:db8::1/64", "2001:db8::1 ", "2001:db8::/64"),
        ] {
            let refusal = read(text).unwrap_err().to_string();
            for named in ["`dispatcher.trusted_peers`", text, address, whole] {
                assert!(refusal.contains(named), "{named} in {refusal}");
            }
        }
        assert!(read("lab.test").unwrap_err().to_string().contains("neither an address nor a network"));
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
