//! Collects the health of all work in the background at this manager, for `Admin.Status` and the metrics.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cluster::DeclaredMember;
use futures_util::future::join_all;
use metrics::gauge;
use placement::NodeId;
use presence_agent::auth::demo;
use proto::v1::{Health, StatusRequest, Work};
use runtime::unix_millis;
use tokio::sync::watch;
use tracing::debug;

use crate::groups::api_link::{ApiLink, MemberApi};
use crate::groups::documents;
use crate::groups::office::Office;
use crate::health::backups::BackupHealth;
use crate::health::clocks::ClockHealth;
use crate::health::erasures::ErasureHealth;
use crate::health::sites::absent_site;
use crate::health::{WorkKind, failing};
use crate::metrics::{WORK_FAILING, WORK_LAST_SUCCESS};
use crate::routing::input::DriverInput;

/// This manager's part of the gauges, by kind and name: the number of failing things, and the last success.
#[derive(Default)]
struct Gauges(BTreeMap<(String, String), (u64, u64)>);

/// The health of billing, as the auth-adapters report it.
#[derive(Default)]
struct BillingHealth {
    health: Health,
    /// No adapter has answered the last call.
    was_unanswered: bool,
}

const INTERVAL: Duration = Duration::from_secs(2);
/// The name in metrics of all that was ordered through the API, so that tenants add no time series.
const OF_TENANTS: &str = "(tenants)";

/// Never returns while the manager is a member.
pub async fn collect(
    link: ApiLink,
    declared: Vec<DeclaredMember>,
    internal_tls: tls::InternalTls,
    backups: BackupHealth,
    office: Arc<dyn Office>,
    collected: watch::Sender<Vec<Work>>,
) {
    let mut gauges = Gauges::default();
    let mut billing = BillingHealth::default();
    let mut clock = ClockHealth::default();
    let mut erasures = ErasureHealth::default();
    while let Ok(api) = link.api() {
        let time = api.clocks.wall_time();
        let mut all = vec![WorkKind::Clock.work("", clock.update(&api.clocks.report(), time))];
        if let Some(auth) = &api.auth {
            all.push(WorkKind::Billing.work("", billing.update(auth.billing_health().await, unix_millis())));
        }
        all.extend(certificate(api, &internal_tls));
        all.extend(catalogue(api));
        // A manager without a majority cannot see whether the work goes on.
        let tenancy = api.catalogue().map(|state| state.tenancy).unwrap_or_default();
        let stuck = erasures.update(&tenancy.catalogue, Instant::now());
        // An old version of the catalogue must not stay in memory until the next round.
        drop(tenancy);
        all.extend(stuck.map(|reason| WorkKind::Erasure.work("", failing(reason))));
        all.extend(site(api, &declared));
        all.extend(demo_accounts(api, time));
        all.extend(api.members.rivals().iter().map(|name| rival(name)));
        all.extend(office.work().await);
        all.extend(backups.work());
        if api.egress.hold().is_none() {
            all.extend(calendars(&link, api).await);
        }
        let all = Work::merged(all);
        gauges.show(&all, time);
        collected.send_replace(all);
        runtime::tick(INTERVAL).await;
    }
}

/// Returns the entries that a status has. A brief status gives the same verdict: a PBX fails if any manager reports its failure, and
/// the PBXs of tenants have one finding together.
pub fn for_status(all: &[Work], request: &StatusRequest) -> Vec<Work> {
    if !request.is_brief {
        return all.to_vec();
    }
    let mut brief = Vec::new();
    let mut has_pbx_of_tenant = false;
    for work in all {
        if WorkKind::Pbx.is_kind_of(work) {
            if !work.is_failing() || work.is_of_tenant && has_pbx_of_tenant {
                continue;
            }
            has_pbx_of_tenant |= work.is_of_tenant;
        }
        brief.push(work.clone());
    }
    brief
}

/// Returns an entry if other processes would refuse the certificate of this manager. Open connections go on, so nothing else shows that.
fn certificate(api: &MemberApi, internal_tls: &tls::InternalTls) -> Option<Work> {
    let reason = if internal_tls.has_expired() {
        "`tls.cert` has expired".to_owned()
    } else {
        let address = api.topology.borrow().members.get(&api.system.node())?.grpc.clone();
        let (host, _port) = address.rsplit_once(':')?;
        if !internal_tls.lacks_host(host) {
            return None;
        }
        format!("`tls.cert` is not valid for {host}")
    };
    Some(WorkKind::Certificate.work(&api.name, failing(reason)))
}

/// Returns nothing while the catalogue is complete and has a majority, and during the start of this manager.
fn catalogue(api: &MemberApi) -> Option<Work> {
    let version = api.catalogue.borrow().as_ref()?.tenancy.catalogue.version();
    if api.members.is_standby() {
        return None;
    }
    let reason = if api.demux.serves(api.home()) {
        let lost = documents::unmoved_groups(api).into_iter().find(|group| api.demux.is_lost(*group))?;
        format!(
            "group {lost} has no majority, so its rules of domains, connectors and PBXs cannot move to the catalogue"
        )
    } else {
        let groups = api.members.replication();
        let voters = groups.iter().find(|group| group.group == api.home()).map(|group| &group.voters[..]);
        let cause = unserved_catalogue(voters.unwrap_or_default(), &api.members.progress().cannot_reach);
        format!(
            "{cause}: version {version} applies there, and that manager cannot change people, rules of domains, connectors and PBXs"
        )
    };
    Some(WorkKind::Catalogue.work("", failing(format!("as manager {} sees it, {reason}", api.name))))
}

/// Returns why this manager does not serve the catalogue. A manager with a slow disk has no lease, although the majority is healthy.
fn unserved_catalogue(voters: &[NodeId], unreached: &[NodeId]) -> &'static str {
    let answering = voters.iter().filter(|voter| !unreached.contains(voter)).count();
    if 2 * answering > voters.len() {
        "most managers of the catalogue answer, but its own replica does not serve"
    } else {
        "no majority of the catalogue is in contact"
    }
}

fn site(api: &MemberApi, declared: &[DeclaredMember]) -> Option<Work> {
    let topology = api.topology.borrow().clone();
    let name = absent_site(declared, &topology)?;
    Some(WorkKind::Site.work(name, failing("no manager of this site has joined".to_owned())))
}

/// Returns an entry while demo accounts work. The entry does not fail, because a demo on loopback must raise no alert.
fn demo_accounts(api: &MemberApi, time: u64) -> Option<Work> {
    if api.pbxs.borrow().has_any {
        return None;
    }
    let has_demo = api.has_demo_adapter
        || api.has_accounts && !demo::open_in_catalogue(&api.known_catalogue()).is_empty();
    has_demo.then(|| {
        let mut health = Health::default();
        health.succeeded(time, ["accounts with public passwords are served".to_owned()]);
        WorkKind::Demo.work("", health)
    })
}

fn rival(manager: &str) -> Work {
    WorkKind::Rival.work(manager, failing("this manager serves a second cluster".to_owned()))
}

async fn calendars(link: &ApiLink, api: &MemberApi) -> Vec<Work> {
    let groups =
        join_all(api.demux.ids().into_iter().map(|group| link.ask(group, DriverInput::CalendarsHealth)))
            .await;
    let with_urls = groups.into_iter().flatten().filter(|group| group.by_url > 0);
    let of_group = with_urls.map(|group| Work {
        is_of_tenant: true,
        count: group.by_url,
        failing: group.failing,
        ..WorkKind::Calendars.work("", group.health)
    });
    of_group.collect()
}

impl BillingHealth {
    /// Takes the result of a call to the adapters, and returns the health. Only the second call in a row without an answer is a failure.
    /// The first may have met this manager's own start or pause, and would accuse healthy adapters.
    fn update(&mut self, answer: Result<Health, String>, now: u64) -> Health {
        let was_unanswered = std::mem::replace(&mut self.was_unanswered, answer.is_err());
        match answer {
            Ok(health) => self.health = Health { reaches_adapter: Some(true), ..health },
            Err(reason) if was_unanswered => {
                self.health.failed(now, reason);
                self.health.billing = None;
                self.health.reaches_adapter = Some(false);
            }
            Err(reason) => debug!(reason, "Asking the auth-adapters again before billing counts as failing"),
        }
        self.health.clone()
    }
}

impl Gauges {
    /// The managers of one process share the gauges, so only changes are written.
    fn show(&mut self, all: &[Work], now: u64) {
        let mut values: BTreeMap<_, _> = self.0.keys().map(|labels| (labels.clone(), (0, 0))).collect();
        for work in all {
            let name = if work.is_of_tenant && !work.name.is_empty() { OF_TENANTS } else { &work.name };
            let (failing, last_success) = values.entry((work.kind.clone(), name.to_owned())).or_default();
            *failing += work.failing.max(work.is_failing().into());
            *last_success = work.health.as_ref().map_or(0, |health| health.last_success).max(*last_success);
        }
        for ((kind, name), (failing, last_success)) in values {
            let labels = [("kind", kind.clone()), ("name", name.clone())];
            let shown = self.0.entry((kind, name)).or_default();
            gauge!(WORK_FAILING, &labels).increment(failing as f64 - shown.0 as f64);
            let seconds = gauge!(WORK_LAST_SUCCESS, &labels);
            // The clocks may have been set back.
            if last_success > shown.1 || shown.1 > now {
                seconds.set((last_success / 1_000) as f64);
                shown.1 = last_success;
            }
            shown.0 = failing;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn billing_fails_from_the_second_call_in_a_row_that_no_adapter_answers() {
        let mut billing = BillingHealth::default();

        let failing = [false, true, false, false, true].map(|is_answered| {
            let answer = is_answered.then(Health::default).ok_or(String::new());
            billing.update(answer, 1_000).is_failing()
        });

        assert_eq!(failing, [false, false, false, true, false]);
    }

    #[test]
    fn the_catalogue_lacks_a_majority_only_if_most_of_its_voters_do_not_answer() {
        let voters = [1, 2, 3].map(NodeId);
        let lacks_majority = |unreached| unserved_catalogue(&voters, unreached).starts_with("no majority");

        assert_eq!([&voters[3..], &voters[2..], &voters[1..]].map(lacks_majority), [false, false, true]);
    }

    #[test]
    fn a_brief_status_gives_the_same_verdict_without_a_row_for_each_pbx() {
        let pbx = |number: usize| {
            let health = if number < 500 { Health::default() } else { failing("refused".into()) };
            Work { is_of_tenant: number < 998, ..WorkKind::Pbx.work(&format!("c{number}.test"), health) }
        };
        let mut all = vec![WorkKind::Connector.work("crm", Health::default())];
        all.extend((0..1_000).map(pbx));
        let verdict = |work: &[Work]| {
            let status = proto::v1::NodeStatus { work: work.to_vec(), ..Default::default() };
            verdict::judge(&verdict::Observations::of(&[(String::new(), Ok(status))]))
        };

        let brief = for_status(&all, &StatusRequest { is_brief: true });

        let names: Vec<_> = brief.iter().map(|work| work.name.as_str()).collect();
        assert_eq!(names, ["crm", "c500.test", "c998.test", "c999.test"]);
        assert_eq!(verdict(&brief), verdict(&all));
        assert_eq!(for_status(&all, &StatusRequest::default()), all);
    }
}
