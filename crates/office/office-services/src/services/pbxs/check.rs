//! Tries each part of a PBX, within the time of one request of the API and the limit of failed log-ins.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use control_link::AmiEndpoint;
use futures_util::future::join_all;
use metrics::counter;
use parking_lot::Mutex;
use pbx::check::{CheckAllowance, CheckFinding, CheckVerdict, PbxAnswers, PbxResponse, lines_to_paste};
use pbx::{CheckedPbx, ControlFailure};
use placement::{PresentityKey, timeouts};
use presence_agent::api::{ApiReply, ApiRequest};
use presence_agent::shard::route_flow;
use proto::v1;
use rpc::refused;
use sip::PbxKind;
use sip::remote::RemoteServer;
use subscription_manager::metrics::FULL;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout, timeout_at};
use tonic::{Code, Status};

use super::unvouched;
use crate::links::pbx_client::known_sender;
use crate::links::requests::JobRequest;
use crate::state::{OfficeApi, OfficeLink};

pub struct PbxChecker {
    running: Semaphore,
    started: Instant,
    failed_logins: Mutex<CheckAllowance>,
    /// A PBX may also count requests without a password, and a tenant may name the PBX of another customer.
    checks_of_tenants: Mutex<CheckAllowance>,
}

/// One check of one PBX. Its parts run at the same time, and end at the deadline.
struct RunningCheck<'a> {
    checker: &'a PbxChecker,
    link: &'a OfficeLink,
    api: &'a OfficeApi,
    pbx: &'a Arc<CheckedPbx>,
    deadline: Instant,
}

const MAX_RUNNING: usize = 32;
/// At one server in ten minutes. fail2ban bans at five by default, and the running links need some.
const MAX_FAILED_LOGINS: usize = 2;
const MAX_CHECKS_OF_TENANTS: usize = 10;
const MAX_UNVOUCHED: usize = 3;
/// The users whose phones are looked up at once.
const MAX_LOOKUPS: usize = 64;
/// Below the time for which an API server waits.
const CHECK_TIME: Duration = timeouts::below(Duration::from_millis(3200), timeouts::CLUSTER_CALL);
/// Well below the deadline of a write.
const PROPOSAL_TIME: Duration = timeouts::below(Duration::from_millis(700), timeouts::WRITE_DEADLINE);

impl PbxChecker {
    pub async fn check(&self, link: &OfficeLink, pbx: Arc<CheckedPbx>) -> Result<v1::PbxCheck, Status> {
        let api = link.api()?;
        api.integrations.egress.check()?;
        let Ok(_running) = self.running.try_acquire() else {
            counter!(FULL, "bound" => "pbx_checks").increment(1);
            let error = format!("{MAX_RUNNING} checks of PBXs are running");
            return Err(refused(Code::ResourceExhausted, error, "retry in a few seconds"));
        };
        let deadline = Instant::now() + CHECK_TIME;
        let check = RunningCheck { checker: self, link, api, pbx: &pbx, deadline };
        let (of_sip, of_control, unvouched, of_link) = tokio::join!(
            check.try_sip(),
            check.read_by_control(),
            check.unvouched_phones(),
            check.warning_of_link()
        );
        let PbxAnswers { servers, options, register, subscribe, .. } = of_sip;
        let answers = PbxAnswers { servers, options, register, subscribe, ..of_control };

        let kind = answers.kind(&pbx);
        let findings = answers.findings(&pbx, &api.domains()?.among(&pbx.settings.domains));
        let lines = kind.map(|kind| lines_to_paste(&pbx, kind, &findings)).unwrap_or_default();
        let lines = answers.lines_for_endpoints().into_iter().chain(lines);
        let findings = findings
            .into_iter()
            // After a failure or a warning of the new log-in, the older warning of the link would repeat it.
            .chain(of_link.filter(|_| matches!(answers.control, Some(Ok(None)))))
            .chain(overridden_upstream(api, &pbx))
            .chain(unvouched)
            .chain(full_tenant(api, &pbx));
        let findings = findings.map(|CheckFinding { part, verdict, text }| v1::PbxFinding {
            part: part.to_owned(),
            verdict: verdict.name().to_owned(),
            text: text.to_string(),
            text_clauses: proto::clauses_of(&text),
        });
        Ok(v1::PbxCheck {
            domain: pbx.settings.domain.clone(),
            kind: kind.map_or("", PbxKind::name).to_owned(),
            findings: findings.collect(),
            parking_slots: answers.features.iter().flat_map(|found| &found.parking_slots).cloned().collect(),
            lines: lines
                .map(|lines| v1::PbxLines { place: lines.place.to_owned(), text: lines.text })
                .collect(),
        })
    }

    /// Returns the kind of a PBX that answers at once.
    pub async fn propose_kind(&self, api: &OfficeApi, pbx: &CheckedPbx) -> Option<PbxKind> {
        let (.., response) = timeout(PROPOSAL_TIME, self.find_server(api, pbx)).await.ok()?.ok()?;
        PbxAnswers { options: Some(Ok(response)), ..PbxAnswers::default() }.kind(pbx)
    }

    /// Returns the first server that answers, the other servers, and the answer.
    async fn find_server(
        &self,
        api: &OfficeApi,
        pbx: &CheckedPbx,
    ) -> Result<(RemoteServer, Vec<RemoteServer>, PbxResponse), String> {
        if let Some(hold) = api.integrations.egress.hold() {
            return Err(hold.to_string());
        }
        let destination = pbx.server.as_ref().ok_or("`server` is missing")?;
        let resolved =
            api.integrations.pbx_settings().resolver.resolve(destination, pbx.guard.as_ref()).await;
        if resolved.servers.is_empty() {
            return Err(resolved.problem.unwrap_or_default());
        }
        if pbx.guard.is_some() {
            let hosts: BTreeSet<_> = resolved.servers.iter().map(|server| server.address.ip()).collect();
            for host in hosts {
                self.take(&self.checks_of_tenants, &host.to_string(), "this PBX was checked too often")?;
            }
        }
        let from = known_sender(pbx, &api.known_catalogue().catalogue);
        let (server, response) = api.pbx_client.options(pbx, &from, &resolved.servers).await?;
        let others = resolved.servers.into_iter().filter(|other| *other != server).collect();
        Ok((server, others, response))
    }

    fn take_login(&self, server: &str) -> Result<(), String> {
        self.take(&self.failed_logins, server, "the last log-ins have failed")
    }

    fn take(&self, allowance: &Mutex<CheckAllowance>, server: &str, cause: &str) -> Result<(), String> {
        allowance.lock().take(server, self.started.elapsed()).map_err(|wait| {
            counter!(FULL, "bound" => "pbx_checks").increment(1);
            format!(
                "not tried: {cause}, and the PBX might ban Vedette; check again in {} s",
                wait.as_secs() + 1
            )
        })
    }
}

impl Default for PbxChecker {
    fn default() -> PbxChecker {
        PbxChecker {
            running: Semaphore::new(MAX_RUNNING),
            started: Instant::now(),
            failed_logins: Mutex::new(CheckAllowance::new(MAX_FAILED_LOGINS)),
            checks_of_tenants: Mutex::new(CheckAllowance::new(MAX_CHECKS_OF_TENANTS)),
        }
    }
}

impl RunningCheck<'_> {
    async fn try_sip(&self) -> PbxAnswers {
        let RunningCheck { checker, api, pbx, deadline, .. } = *self;
        if pbx.server.is_none() {
            return PbxAnswers::default();
        }
        let (server, others, response) = match in_time(deadline, checker.find_server(api, pbx)).await {
            Ok(found) => found,
            Err(reason) => return PbxAnswers { options: Some(Err(reason)), ..PbxAnswers::default() },
        };
        let servers = [server.clone()].into_iter().chain(others).collect();
        let mut answers = PbxAnswers { servers, options: Some(Ok(response)), ..PbxAnswers::default() };
        if pbx.settings.upstream {
            let from = known_sender(pbx, &api.known_catalogue().catalogue);
            answers.register =
                Some(in_time(deadline, api.pbx_client.query_bindings(pbx, &from, &server)).await);
        }
        if pbx.is_subscribed() {
            answers.subscribe = Some(in_time(deadline, self.try_account(&server)).await);
        }
        answers
    }

    /// A log-in without an answer stays counted: the PBX may have refused it.
    async fn try_account(&self, server: &RemoteServer) -> Result<PbxResponse, String> {
        let RunningCheck { checker, api, pbx, .. } = *self;
        let name = format!("sip {}", server.address.ip());
        if let Some(hub) = api.pbx_links.held()
            && hub.is_budget_used_up(server.address.ip()).await
        {
            return Err("not tried: the last log-ins have failed, and the PBX might ban Vedette; check again in ten minutes".to_owned());
        }
        checker.take_login(&name)?;
        let response = api.pbx_client.subscribe(pbx, server).await?;
        if pbx.account.is_none() || !response.refuses_login() {
            checker.failed_logins.lock().refund(&name);
        } else if let Some(hub) = api.pbx_links.held() {
            hub.count_failure(server.address.ip()).await;
        }
        Ok(response)
    }

    /// Returns the answers that do not come by SIP.
    async fn read_by_control(&self) -> PbxAnswers {
        let RunningCheck { api, pbx, deadline, .. } = *self;
        let all = &api.integrations.pbx_settings();
        let mut answers = self.try_control().await;
        if let Some(destination) = pbx.control_destination()
            && let Ok(resolved) =
                timeout_at(deadline, all.resolver.resolve(destination, pbx.guard.as_ref())).await
        {
            answers.control_addresses = resolved.servers.iter().map(|server| server.address.ip()).collect();
        }
        // A switch whose phones are all in other domains causes a warning, so no other switch needs this second log-in.
        if !pbx.has_ami() && matches!(answers.control, Some(Ok(Some(_)))) {
            let hosts = api.integrations.entries().own_hosts(pbx);
            let listed = timeout_at(deadline, pbx::list_extensions(pbx.clone(), hosts, all)).await;
            answers.has_no_users = matches!(listed, Ok(Ok(listed)) if listed.names.is_empty());
        }
        // After a refused log-in another one would bring a ban closer.
        if !matches!(answers.control, Some(Ok(_))) || !pbx.has_ami() || !pbx.settings.upstream {
            return answers;
        }
        let names = api.vouched_names().remove(&pbx.settings.domain).unwrap_or_default();
        let listed = timeout_at(deadline, pbx::list_endpoints(pbx.clone(), all, &names)).await;
        let endpoints = listed.unwrap_or_else(|_| Err("the PBX does not answer in time".to_owned()));
        if let Ok(endpoints) = &endpoints {
            answers.phones = self.phones_of(endpoints).await;
        }
        answers.endpoints = Some(endpoints);
        answers
    }

    /// Returns the result of the log-in, and what an Asterisk has for the features of the entry.
    async fn try_control(&self) -> PbxAnswers {
        let RunningCheck { checker, api, pbx, deadline, .. } = *self;
        let mut answers = PbxAnswers::default();
        let Some(server) = pbx.settings.control_server() else { return answers };
        let name = format!("control {}", server.trim().to_ascii_lowercase());
        if let Err(reason) = checker.take_login(&name) {
            answers.control = Some(Err(reason));
            return answers;
        }
        let hosts = api.integrations.entries().own_hosts(pbx);
        let tried =
            timeout_at(deadline, pbx::try_control(pbx.clone(), hosts, &api.integrations.pbx_settings()))
                .await;
        if !matches!(&tried, Ok(Err(failure)) if failure.is_login_refused()) {
            checker.failed_logins.lock().refund(&name);
        }
        if pbx.has_ami() && matches!(&tried, Ok(Ok(_) | Err(ControlFailure::MissingRights(_)))) {
            let all = api.integrations.pbx_settings();
            let listed = timeout_at(deadline, pbx::list_features(pbx.clone(), &all)).await;
            answers.features = listed.ok().and_then(Result::ok);
        }
        answers.control = Some(match tried {
            Ok(result) => result.map_err(|failure| failure.to_string()),
            Err(_) => {
                Err("the PBX does not answer in time; check that its firewall admits the managers".to_owned())
            }
        });
        answers
    }

    /// Returns the warning of the running link. That link has seen calls and changes, which a single log-in does not see.
    async fn warning_of_link(&self) -> Option<CheckFinding> {
        let RunningCheck { link, api, pbx, deadline, .. } = *self;
        let domain = &pbx.settings.domain;
        api.integrations
            .entries()
            .pbx(domain)
            .filter(|running| running.has_control() && Arc::ptr_eq(running, pbx))?;
        let health =
            timeout_at(deadline, link.ask_jobs(api.home(), JobRequest::PbxHealth)).await.ok()?.ok()?;
        let [_, control] = health.get(domain)?;
        (control.up > 0 && !control.error.is_empty()).then(|| CheckFinding {
            part: if pbx.has_ami() { "ami" } else { "event_socket" },
            verdict: CheckVerdict::Warning,
            text: format!("the last report of the running link: {}", control.error).into(),
        })
    }

    /// Returns the addresses of the phones with a vouch, from the groups that answer in time.
    async fn phones_of(&self, endpoints: &BTreeMap<String, AmiEndpoint>) -> BTreeMap<String, Vec<IpAddr>> {
        let RunningCheck { link, api, pbx, deadline, .. } = *self;
        let names: Vec<_> = endpoints.keys().cloned().collect();
        let mut phones = BTreeMap::new();
        for names in names.chunks(MAX_LOOKUPS) {
            let mut calls = Vec::new();
            for name in names {
                let user = PresentityKey::of(&format!("sip:{name}@{}", pbx.settings.domain));
                calls.push(async move {
                    let user = user?;
                    link.call(api.demux.group_of(&user), ApiRequest::Vouches(user)).await.ok()
                });
            }
            let Ok(replies) = timeout_at(deadline, join_all(calls)).await else { break };
            for (name, reply) in names.iter().zip(replies) {
                if let Some(ApiReply::Vouches(vouches)) = reply {
                    let flows = vouches.routes.iter().filter_map(|route| route_flow(route));
                    phones.insert(name.clone(), flows.map(|flow| flow.remote.ip()).collect());
                }
            }
        }
        phones
    }

    /// Returns a warning for each reason for which registered phones are not vouched for, with some of their users.
    async fn unvouched_phones(&self) -> Vec<CheckFinding> {
        let RunningCheck { link, api, pbx, deadline, .. } = *self;
        let entries = api.integrations.entries();
        let Some(entry) = entries.pbxs.get(&pbx.settings.domain).filter(|_| pbx.settings.vouches) else {
            return Vec::new();
        };
        let mut phones = unvouched::search(link, api, entry.domains().cloned().collect(), deadline).await;
        phones.sort_by_key(|(_, flaw)| *flaw);
        let warnings = phones.chunk_by(|one, next| one.1 == next.1).map(|alike| {
            let users: Vec<_> = alike.iter().take(MAX_UNVOUCHED).map(|(user, _)| user.as_str()).collect();
            let text = format!("{}: {}", users.join(", "), alike[0].1.advice());
            CheckFinding { part: "vouches", verdict: CheckVerdict::Warning, text: text.into() }
        });
        warnings.collect()
    }
}

/// Returns a warning if the settings of the dispatchers have an upstream for the domain of the entry.
fn overridden_upstream(api: &OfficeApi, pbx: &CheckedPbx) -> Option<CheckFinding> {
    let domain = &pbx.settings.domain;
    let is_in_settings = api.known_catalogue().configured().domains.contains(domain);
    let covers = |named: &String| named == domain || named == "*" && is_in_settings;
    if !pbx.settings.upstream || !api.integrations.dispatcher_upstreams().iter().any(covers) {
        return None;
    }
    let text = format!(
        "--upstream or `dispatcher.upstreams` wins for {domain}; remove that setting unless it names this PBX"
    );
    Some(CheckFinding { part: "upstream", verdict: CheckVerdict::Warning, text: text.into() })
}

/// Returns a warning if the PBX vouches, and the people of new extensions cannot be added.
fn full_tenant(api: &OfficeApi, pbx: &CheckedPbx) -> Option<CheckFinding> {
    let domain = &pbx.settings.domain;
    if !pbx.settings.vouches || !api.known_catalogue().is_full(domain) {
        return None;
    }
    let text = format!(
        "{domain} has reached its limit of people, so the phones of further extensions get no lamps; remove some people, or ask the \
         operator to raise the limit"
    );
    Some(CheckFinding { part: "vouches", verdict: CheckVerdict::Warning, text: text.into() })
}

async fn in_time<T>(deadline: Instant, step: impl Future<Output = Result<T, String>>) -> Result<T, String> {
    let late = |_| "the PBX or the DNS does not answer in time; check `server`".to_owned();
    timeout_at(deadline, step).await.map_err(late)?
}
