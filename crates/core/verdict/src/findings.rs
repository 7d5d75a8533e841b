//! The output of the verdict. The names of kinds, parts and severities are an interface: JSON, metrics and alerts have them.

use crate::register::{ProcessRole, ProcessSighting};

#[derive(Clone, Debug, PartialEq)]
pub struct ClusterVerdict {
    pub served: PhonesServed,
    pub tolerance: FailureTolerance,
    /// The most severe findings come first.
    pub findings: Vec<Finding>,
    /// The dispatchers and API servers, each as the manager with the latest contact has seen it.
    pub processes: Vec<ProcessSighting>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PhonesServed {
    No,
    Partly,
    Yes,
}

/// How many more parts of one kind can fail, whichever they are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FailureTolerance {
    pub managers: usize,
    pub zones: usize,
    /// 1 if the standbys could be promoted with current data.
    pub sites: usize,
    pub dispatchers: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub kind: FindingKind,
    pub part: ServicePart,
    /// What is wrong and what to do, in whole sentences.
    pub text: String,
    pub remedy: String,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ServicePart {
    Cluster,
    Group(u32),
    Manager(String),
    Zone(String),
    Site(String),
    /// By its inner address.
    Dispatcher(String),
    /// A public address of the dispatchers.
    Listener(String),
    ApiServer(String),
    /// `default`, or its number in `dispatcher.upstreams`.
    Upstream(String),
    /// By its title.
    Work(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FindingSeverity {
    /// Some or all phones are not served.
    Outage,
    /// A part has failed.
    Fault,
    /// A lasting property of the layout, or a planned change. The cluster is well.
    Warning,
}

macro_rules! kinds {
    ($($kind:ident $name:literal $severity:ident,)*) => {
        /// docs/operations.md describes each kind.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum FindingKind {
            $($kind,)*
        }

        impl FindingKind {
            pub const ALL: &[FindingKind] = &[$(FindingKind::$kind,)*];

            pub fn name(self) -> &'static str {
                match self {
                    $(FindingKind::$kind => $name,)*
                }
            }

            pub fn severity(self) -> FindingSeverity {
                match self {
                    $(FindingKind::$kind => FindingSeverity::$severity,)*
                }
            }
        }
    };
}

// In the order in which findings are shown.
kinds! {
    NoManager "no_manager" Outage,
    GroupDown "group_down" Outage,
    NoDispatcher "no_dispatcher" Outage,
    AddressUnassigned "address_unassigned" Outage,
    RequestsFailing "requests_failing" Outage,
    NotifiesOverdue "notifies_overdue" Outage,
    UpstreamDown "upstream_down" Outage,
    BillingDown "billing_down" Outage,
    SecondCluster "second_cluster" Fault,
    Held "held" Fault,
    Diverged "diverged" Fault,
    StandbySiteDown "standby_site_down" Fault,
    ManagerDown "manager_down" Fault,
    ReplicaBehind "replica_behind" Fault,
    ManagerCutOff "manager_cut_off" Fault,
    ManagersApart "managers_apart" Fault,
    ManagerNotServing "manager_not_serving" Fault,
    Shortage "shortage" Fault,
    StandbyDown "standby_down" Fault,
    StandbyBehind "standby_behind" Fault,
    DispatcherDown "dispatcher_down" Fault,
    AddressUnserved "address_unserved" Fault,
    ProxyTlsFailing "proxy_tls_failing" Fault,
    DispatcherCutOff "dispatcher_cut_off" Fault,
    ApiServerDown "api_server_down" Fault,
    ClockWrong "clock_wrong" Fault,
    BillingFailing "billing_failing" Fault,
    WorkFailing "work_failing" Fault,
    BillingSlow "billing_slow" Warning,
    DemoAccounts "demo_accounts" Warning,
    Drill "drill" Warning,
    Joining "joining" Warning,
    Withdrawn "withdrawn" Warning,
    FlowsClosed "flows_closed" Warning,
    UpstreamSilent "upstream_silent" Warning,
    SettingsRefused "settings_refused" Warning,
    SettingsDiffer "settings_differ" Warning,
    DiskLow "disk_low" Warning,
    DiskSlow "disk_slow" Warning,
    TimeJumped "time_jumped" Warning,
    MixedVersions "mixed_versions" Warning,
    UpgradeUnfinished "upgrade_unfinished" Warning,
    TenantPbxDown "tenant_pbx_down" Warning,
    TenantWorkFailing "tenant_work_failing" Warning,
    FewManagers "few_managers" Warning,
    CriticalZone "critical_zone" Warning,
    NoZones "no_zones" Warning,
}

impl ClusterVerdict {
    /// Returns whether there are only warnings.
    pub fn is_well(&self) -> bool {
        self.faults().next().is_none()
    }

    /// Returns the findings that are more than a warning.
    pub fn faults(&self) -> impl Iterator<Item = &Finding> {
        self.findings.iter().filter(|finding| finding.kind.severity() != FindingSeverity::Warning)
    }

    /// Returns whether a fault or an outage names this part.
    pub fn names(&self, part: &ServicePart) -> bool {
        self.faults().any(|finding| finding.part == *part)
    }

    /// Returns whether subscriptions lead to this public address, and no dispatcher serves it.
    pub fn is_unserved(&self, address: &str) -> bool {
        let part = ServicePart::Listener(address.to_owned());
        self.faults().any(|finding| finding.kind == FindingKind::AddressUnserved && finding.part == part)
    }

    /// Returns whether a manager must not be counted towards a majority: it is down, cut off or behind, or it refuses requests.
    ///
    /// While the last two managers are apart, every manager is missing, because that finding names neither. If both counted as healthy,
    /// `member remove` would remove the third manager, and the broken pair would be the whole cluster.
    pub fn is_missing(&self, manager: &str) -> bool {
        let part = ServicePart::Manager(manager.to_owned());
        self.faults().any(|finding| match finding.kind {
            FindingKind::ManagersApart => true,
            FindingKind::ManagerDown
            | FindingKind::ReplicaBehind
            | FindingKind::ManagerCutOff
            | FindingKind::ManagerNotServing => finding.part == part,
            _ => false,
        })
    }
}

impl PhonesServed {
    pub fn name(self) -> &'static str {
        match self {
            PhonesServed::No => "no",
            PhonesServed::Partly => "partly",
            PhonesServed::Yes => "yes",
        }
    }
}

impl FindingKind {
    pub fn named(name: &str) -> Option<FindingKind> {
        FindingKind::ALL.iter().copied().find(|kind| kind.name() == name)
    }

    /// Returns whether restarting one manager after the other could interrupt the service, or could not be finished.
    pub fn prevents_upgrade(self) -> bool {
        use FindingKind::*;
        matches!(
            self,
            NoManager
                | GroupDown
                | Diverged
                | ManagerDown
                | ReplicaBehind
                | ManagerCutOff
                | ManagersApart
                | ManagerNotServing
                | StandbyDown
                | Joining
        )
    }

    pub(crate) fn is_outage(self) -> bool {
        self.severity() == FindingSeverity::Outage
    }

    pub(crate) fn at(self, part: ServicePart, text: impl Into<String>, remedy: impl Into<String>) -> Finding {
        Finding { kind: self, part, text: text.into(), remedy: remedy.into() }
    }
}

impl ServicePart {
    pub fn kind(&self) -> &'static str {
        match self {
            ServicePart::Cluster => "cluster",
            ServicePart::Group(_) => "group",
            ServicePart::Manager(_) => "manager",
            ServicePart::Zone(_) => "zone",
            ServicePart::Site(_) => "site",
            ServicePart::Dispatcher(_) => ProcessRole::Dispatcher.name(),
            ServicePart::Listener(_) => "listener",
            ServicePart::ApiServer(_) => ProcessRole::ApiServer.name(),
            ServicePart::Upstream(_) => "upstream",
            ServicePart::Work(_) => "work",
        }
    }

    pub fn name(&self) -> String {
        match self {
            ServicePart::Cluster => String::new(),
            ServicePart::Group(group) => group.to_string(),
            ServicePart::Manager(name)
            | ServicePart::Zone(name)
            | ServicePart::Site(name)
            | ServicePart::Dispatcher(name)
            | ServicePart::Listener(name)
            | ServicePart::ApiServer(name)
            | ServicePart::Upstream(name)
            | ServicePart::Work(name) => name.clone(),
        }
    }
}

impl FindingSeverity {
    pub fn name(self) -> &'static str {
        match self {
            FindingSeverity::Outage => "outage",
            FindingSeverity::Fault => "fault",
            FindingSeverity::Warning => "warning",
        }
    }
}
