//! What every running process has, whatever its roles are: log and metrics, signals, the reload, and its report for a support archive.

use std::path::Path;
use std::sync::Arc;

use auth_adapter::{AdapterConfig, AuthAdapter};
use dispatcher::{Dispatcher, DispatcherConfig};
use office_services::{ManagerOffice, OfficeConfig};
use proto::SupportReporter;
use proto::v1::ReportedRoleKind;
use subscription_manager::{Manager, ManagerConfig};
use tokio_util::sync::CancellationToken;
use web::health::RenderMetrics;
use web::{ApiConfig, MetricsAccess, Web};

use crate::config::Settings;
use crate::reload::{ReloadedRoles, Reloader, SecretFiles, Triggers};
use crate::support::{self, ReportSources};
use crate::telemetry::Telemetry;
use crate::{shutdown, telemetry};

/// Call [`Process::start`], bind each role through this type, and then call [`Process::follow_settings`].
pub struct Process {
    /// Cancelled by the first signal that stops the process.
    pub shutdown: CancellationToken,
    pub metrics_access: MetricsAccess,
    telemetry: Telemetry,
    triggers: Triggers,
    roles: ReloadedRoles,
    report: Arc<ReportSources>,
}

impl Process {
    /// Reads the settings and starts the log. `log` is the level without `log.level`.
    pub fn start(
        file: Option<&Path>,
        log: &'static str,
        load: impl FnOnce() -> anyhow::Result<Settings>,
    ) -> anyhow::Result<(Process, Settings)> {
        // This comes first, so that neither a change nor a SIGHUP during the start is lost.
        let triggers = Triggers::new(file)?;
        let mut settings = load()?;
        let telemetry = telemetry::start(log, &mut settings)?;
        let metrics_access = settings.http.metrics_access()?;
        let report = ReportSources::new(&telemetry);
        let shutdown = shutdown::on_signal()?;
        let roles = ReloadedRoles::default();
        Ok((Process { shutdown, metrics_access, telemetry, triggers, roles, report }, settings))
    }

    pub fn metrics(&self) -> RenderMetrics {
        self.telemetry.metrics.clone()
    }

    pub fn reporter(&self) -> SupportReporter {
        self.report.reporter()
    }

    pub async fn bind_dispatcher(&mut self, config: DispatcherConfig) -> anyhow::Result<Dispatcher> {
        let dispatcher = Dispatcher::bind(config).await?;
        self.roles.dispatcher = Some(dispatcher.reloader());
        self.report.add_role(ReportedRoleKind::Dispatcher, dispatcher.name());
        Ok(dispatcher)
    }

    /// Joins the core and the office.
    pub async fn bind_manager(
        &mut self,
        config: ManagerConfig,
        office: OfficeConfig,
    ) -> anyhow::Result<(Manager, Arc<ManagerOffice>)> {
        self.report.add_role(ReportedRoleKind::Manager, config.node.name.clone());
        let mut manager = Manager::bind(config).await?;
        manager.set_reporter(self.report.reporter());
        let office = ManagerOffice::new(&manager, office);
        self.roles.managers.push((manager.reloader(), Arc::downgrade(&office)));
        Ok((manager, office))
    }

    pub async fn bind_auth(&mut self, config: AdapterConfig) -> anyhow::Result<AuthAdapter> {
        let mut adapter = AuthAdapter::bind(config).await?;
        adapter.set_reporter(self.report.reporter());
        self.roles.auth = Some(adapter.reloader());
        self.report.add_role(ReportedRoleKind::AuthAdapter, adapter.address().to_string());
        Ok(adapter)
    }

    pub async fn bind_api(&mut self, config: ApiConfig) -> anyhow::Result<Web> {
        let config = ApiConfig {
            metrics: self.metrics(),
            draining: self.shutdown.clone(),
            reporter: Some(self.report.reporter()),
            ..config
        };
        // Its sockets and its channels to the managers belong to the pool, where it serves.
        let mut web = runtime::in_pool(Web::bind(config)).await?;
        web.set_metrics_access(self.metrics_access.clone());
        self.roles.api = Some(web.reloader());
        self.report.add_role(ReportedRoleKind::ApiServer, web.name());
        Ok(web)
    }

    /// Offers the report of a process that has no inner gRPC port to one of these managers.
    pub fn attach_to(&self, managers: impl Fn() -> Vec<String> + Send + 'static, settings: &Settings) {
        runtime::spawn(support::stay_attached(
            managers,
            settings.internal_tls.clone(),
            self.report.reporter(),
        ));
    }

    /// Reloads the settings until the process ends. `load` reads them again, and rejects a wrong file.
    pub fn follow_settings(
        self,
        running: &Settings,
        load: impl Fn() -> anyhow::Result<Settings> + Send + 'static,
    ) {
        self.report.set_listing(&running.listing);
        let reloader = Reloader {
            running: running.clone(),
            load: Box::new(load),
            secret_files: SecretFiles::of(running),
            token_domains: running.domains_of_tokens(),
            roles: self.roles,
            level: self.telemetry.level,
            pbx_sums: self.telemetry.pbx_sums,
            report: self.report,
        };
        reloader.start(self.triggers);
    }
}
