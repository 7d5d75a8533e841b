//! Starts and stops each role as a process of its own.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::{Context, bail};
use cluster::Members;
use dispatcher::{Dispatcher, topology};
use subscription_manager::office::ApiLink;
use tokio::task::{JoinError, JoinHandle};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};
use web::health::Ready;

use crate::config::{RoleArgs, Settings};
use crate::kubernetes::Kubernetes;
use crate::own_upstreams::warn_of_own_upstreams;
use crate::process::Process;
use crate::{build_info, promotion, shutdown};

/// openraft logs an error for each message to a node that does not answer; the crate `cluster` logs what is relevant.
const LOG: &str = "info,openraft=off,sled=warn,h2=error";

pub async fn dispatcher(args: RoleArgs) -> anyhow::Result<()> {
    let (mut settings, mut process, signal) = start(&args)?;
    let config = settings.connect_dispatcher().await?;
    cluster::check_releases(&settings.dispatcher.directory, &settings.internal_tls).await?;
    warn_if_exposed("dispatcher.inner", config.inner.bind, &settings);
    warn_of_own_upstreams(&settings, &config.listeners);
    let cluster = config.cluster.clone();
    let refused =
        topology::secrets::refused(cluster.clone(), config.secret.ids(), config.internal_tls.clone());
    let drained = shutdown::after_drain(&signal, config.timings.drain.max(settings.http.drain_time()));
    let dispatcher = process.bind_dispatcher(config).await?;
    let ready = dispatcher_ready(&dispatcher);
    let http = serve_http(&settings, Api::Beside, ready, &mut process, &drained).await?;
    let members = cluster.clone();
    process.attach_to(move || members.grpc_addresses(), &settings);
    process.follow_settings(&settings, move || load_again(&args, Settings::dispatcher_config));
    let (http, stop) = stop_after(http, drained);
    info!(listen = ?dispatcher.listeners(), "The dispatcher is serving");
    tokio::select! {
        () = dispatcher.serve_until(signal, stop) => {}
        replaced = cluster.replaced() => return Err(replaced.into()),
        objection = refused => bail!("{objection}"),
    }
    http.await.flatten().context("HTTP")
}

pub async fn manager(args: RoleArgs) -> anyhow::Result<()> {
    let (settings, mut process, shutdown) = start(&args)?;
    let (config, office) = settings.manager_config()?;
    warn_if_exposed("manager.sip", config.sip, &settings);
    warn_if_exposed("manager.grpc", config.grpc, &settings);
    let own = &settings.manager;
    let kubernetes = own.kubernetes.as_deref().map(|set| Kubernetes::of_this_pod(set, &own.name));
    let (kubernetes, data, stop) =
        (kubernetes.transpose()?, config.node.data.clone(), CancellationToken::new());
    promotion::resume(&data).await?;
    let (manager, office) = process.bind_manager(config, office).await?;
    let ready = shutdown::ready_until(&shutdown, without_warning(manager.ready()));
    let (closed, program) = (CancellationToken::new(), std::env::current_exe());
    let http = serve_http(&settings, Api::Needed, ready, &mut process, &closed).await?;
    process.follow_settings(&settings, move || load_again(&args, Settings::manager_config));
    // Dispatchers need no notice, because they repeat a request at another manager.
    let drained = drain_manager(&shutdown, settings.http.drain_time(), manager.link());
    info!(name = own.name, "The manager is starting");
    let (members, promoted) = (manager.members(), manager.promoted());
    let leaving = runtime::spawn(leave_or_stop(kubernetes, members.clone(), drained, stop.clone()));
    runtime::spawn(promotion::order_stops(promoted.clone(), stop.clone(), closed));
    let served = manager.serve(office, stop).await;
    if promoted.is_cancelled() {
        promotion::found_cluster(data.clone()).await?;
    }
    if promoted.is_cancelled() || members.get().is_some_and(Members::is_replaced_by_promotion) {
        return if shutdown.is_cancelled() { Ok(()) } else { Err(promotion::restart(program).await) };
    }
    served?;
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

/// Returns a token that is cancelled after `signal`, when the HTTP port has drained and the subscriptions have moved, or by Ctrl-C.
fn drain_manager(signal: &CancellationToken, http_time: Duration, link: ApiLink) -> CancellationToken {
    let http_drained = shutdown::after_drain(signal, http_time);
    shutdown::after_work(signal, async move {
        link.drain_before_stop().await;
        http_drained.cancelled().await;
    })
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
    let (settings, mut process, shutdown) = start(&args)?;
    let config = settings.auth_config()?;
    let listen = config.listen;
    warn_if_exposed("auth.listen", listen, &settings);
    let adapter = process.bind_auth(config).await?;
    let drain_time = shutdown::drain_time(settings.auth.drain_seconds, listen);
    let drained = shutdown::after_drain(&shutdown, drain_time.max(settings.http.drain_time()));
    let ready = shutdown::ready_until(&shutdown, without_warning(adapter.ready()));
    let http = serve_http(&settings, Api::Needed, ready, &mut process, &drained).await?;
    process.follow_settings(&settings, move || load_again(&args, Settings::auth_config));
    info!(listen = %adapter.address(), "The auth-adapter is serving");
    let (http, stop) = stop_after(http, drained);
    adapter.serve(stop).await?;
    http.await.flatten().context("HTTP")
}

/// Runs only the API, which is ready while a manager answers.
pub async fn http(args: RoleArgs) -> anyhow::Result<()> {
    let (settings, mut process, shutdown) = start(&args)?;
    let listen = api_address(&settings)?;
    cluster::check_releases(&settings.http.managers, &settings.internal_tls).await?;
    let ready = shutdown::ready_until(&shutdown, without_warning(|| Ok(())));
    let web = process.bind_api(web::ApiConfig { ready, ..settings.web_config(listen)? }).await?;
    process.attach_to(web.manager_addresses(), &settings);
    process.follow_settings(&settings, move || load_again(&args, api_address));
    info!(listen = %web.address(), "The HTTP and gRPC API is serving");
    runtime::in_pool(web.serve(shutdown::after_drain(&shutdown, settings.http.drain_time()))).await;
    Ok(())
}

fn api_address(settings: &Settings) -> anyhow::Result<SocketAddr> {
    settings
        .http
        .listen
        .context("`http.listen` is missing: set it to the address of the API, such as 127.0.0.1:8080")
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

fn start(args: &RoleArgs) -> anyhow::Result<(Settings, Process, CancellationToken)> {
    let (process, mut settings) = Process::start(args.file(), LOG, || args.load())?;
    info!(version = build_info::VERSION, commit = build_info::COMMIT, "Starting");
    if !build_info::is_optimised() {
        warn!(message = format_args!("This build is {}", build_info::NOT_OPTIMISED));
    }
    settings.internal_tls = settings.tls.internal_tls()?;
    runtime::spawn(settings.internal_tls.clone().keep_fresh());
    let shutdown = process.shutdown.clone();
    Ok((settings, process, shutdown))
}

/// Reads the settings for a reload. Rejects settings with which the role would not start, such as half of a file.
fn load_again<T>(args: &RoleArgs, role: fn(&Settings) -> anyhow::Result<T>) -> anyhow::Result<Settings> {
    let mut settings = args.load()?;
    settings.dispatcher.assume_found();
    settings.internal_tls = settings.tls.internal_tls()?;
    role(&settings)?;
    Ok(settings)
}

/// Whether a role is ready when no manager answers its API.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Api {
    /// Not ready.
    Needed,
    /// Ready.
    Beside,
}

/// Serves /healthz, /readyz and /metrics of a role, and the API if `http.managers` is set. The port closes at `stop`.
async fn serve_http(
    settings: &Settings,
    api: Api,
    ready: Ready,
    process: &mut Process,
    stop: &CancellationToken,
) -> anyhow::Result<JoinHandle<()>> {
    let Some(listen) = settings.http.listen else { return Ok(runtime::spawn(async {})) };
    let stop = stop.clone();
    if settings.http.managers.is_empty() {
        let server = web::server::HttpServer::bind(listen).await?;
        let router = web::health::router(ready, process.metrics(), &[], stop.clone());
        let router = process.metrics_access.clone().guard(router);
        return Ok(runtime::spawn_in_pool(async move { server.serve(router, stop).await }));
    }
    let needs_manager = api == Api::Needed;
    let config = web::ApiConfig { ready, needs_manager, ..settings.web_config(listen)? };
    let web = process.bind_api(config).await?;
    Ok(runtime::spawn_in_pool(web.serve(stop)))
}

/// Returns the result of the HTTP server, and a token that is cancelled when the drain and the server have ended. A download may keep the
/// process for a minute after the drain, and the role serves meanwhile.
fn stop_after(
    http: JoinHandle<()>,
    drained: CancellationToken,
) -> (JoinHandle<Result<(), JoinError>>, CancellationToken) {
    let stop = CancellationToken::new();
    let token = stop.clone();
    let http = runtime::spawn(async move {
        drained.cancelled().await;
        let result = http.await;
        token.cancel();
        result
    });
    (http, stop)
}

pub fn without_warning(ready: impl Fn() -> Result<(), String> + Send + Sync + 'static) -> Ready {
    Arc::new(move || ready().map(|()| None))
}

/// The readiness of a dispatcher. An unreachable upstream only adds a warning.
/// Returns the value by which the dispatcher also answers OPTIONS. A further condition here would make the two disagree.
pub fn dispatcher_ready(dispatcher: &Dispatcher) -> Ready {
    let status = dispatcher.status();
    Arc::new(move || status.ready().map(|()| status.warning()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_role_stops_only_when_both_the_drain_and_the_last_download_have_ended() {
        for first in 0..2 {
            let ends = [CancellationToken::new(), CancellationToken::new()];
            let [download, drained] = ends.clone();
            let (http, stop) = stop_after(tokio::spawn(download.cancelled_owned()), drained);

            ends[first].cancel();
            tokio::task::yield_now().await;
            assert!(!stop.is_cancelled());

            ends[1 - first].cancel();
            http.await.unwrap().unwrap();
            assert!(stop.is_cancelled());
        }
    }
}
