//! The health of a tenant: why its lamps may be dark. The customer's page, the list of customers, `ctl --tenant status` and `explain`
//! all show this result.
//!
//! The tenant's administrator may read every text, so no text names another tenant or a process.

use std::collections::{BTreeMap, BTreeSet};

use proto::v1::{self, TenantStanding};

use crate::failed_requests::{FailedRequests, RequestServer};
use crate::findings::{ClusterVerdict, FindingKind};
use crate::observations::Observations;
use crate::outcomes;

/// What is known about all domains, from which the health of each tenant follows.
#[derive(Debug, Default)]
pub struct TenantHealths {
    /// A part of the cluster is out of service, and the users of any tenant may be at that part.
    has_outage: bool,
    by_domain: BTreeMap<String, Vec<TenantFinding>>,
    /// The domains whose PBX answers the dispatchers.
    answering_pbxs: BTreeSet<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TenantFinding {
    pub kind: TenantFindingKind,
    /// Empty if the finding is about the whole tenant.
    pub domain: String,
    /// What is wrong and what to do, in whole sentences.
    pub text: String,
    pub remedy: String,
}

/// In the order in which findings are shown. docs/customers.md lists the kinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TenantFindingKind {
    Suspended,
    PbxFailing,
    DeliveryFailing,
    Unvouched,
    ConnectorFailing,
    PeopleLimit,
    OpenQuestions,
    Unpaired,
}

const SEE_STATUS: &str = "The operator sees the cause in `vedette ctl status`.";
const CHECK_PBX: &str = "Check that the PBX runs, and that its firewall admits the service.";

impl TenantHealths {
    /// `pbxs` has only the PBXs that the reader may see, so their errors may be quoted.
    pub fn new(observations: &Observations, pbxs: &v1::PbxList) -> TenantHealths {
        let verdict = crate::judge(observations);
        let mut healths =
            TenantHealths { has_outage: has_outage_of_part(&verdict), ..TenantHealths::default() };
        if are_outcomes_complete(&verdict) {
            let upstreams = pbxs.pbxs.iter().filter(|pbx| pbx.is_upstream);
            healths.answering_pbxs = upstreams.map(|pbx| pbx.domain.clone()).collect();
        }
        for (_, failed) in outcomes::failures(&verdict.processes) {
            healths.add_requests(failed);
        }
        for pbx in &pbxs.pbxs {
            healths.add_links(pbx);
        }
        for user in &pbxs.unvouched {
            healths.add_unvouched(user);
        }
        healths
    }

    /// Adds a connector whose requests fail.
    pub fn add_failing_connector(&mut self, name: &str, domain: &str) {
        let text = format!("The connector {name} fails to deliver or to read statuses.");
        self.add(TenantFindingKind::ConnectorFailing.at(domain, text, "See its last error."));
    }

    /// Returns what is wrong for a tenant, the most severe finding first.
    pub fn of(&self, shown: &v1::ShownTenant) -> Vec<TenantFinding> {
        let Some(tenant) = &shown.tenant else { return Vec::new() };
        // The links of a suspended tenant are closed on purpose, so their failures would only mislead.
        if tenant.standing() != TenantStanding::Active {
            return vec![suspended(tenant)];
        }
        let of_domains = tenant.domains.iter().filter_map(|domain| self.by_domain.get(domain));
        let mut findings: Vec<_> = of_domains.flatten().cloned().collect();
        if self.has_outage {
            let text = "A part of the service is out of order, so some lamps may show old states.";
            findings.push(TenantFindingKind::DeliveryFailing.at("", text, SEE_STATUS));
        }
        if tenant.max_people > 0 && shown.people >= u64::from(tenant.max_people) {
            findings.push(at_limit(tenant));
        }
        if shown.questions > 0 {
            findings.push(open_questions(shown.questions));
        }
        if shown.unpaired_people > 0 && shown.unpaired_entries > 0 {
            findings.push(unpaired(shown));
        }
        findings.sort();
        // Each dispatcher reports the same failure, and a connector may have several domains.
        findings.dedup_by(|one, other| one.text == other.text);
        findings
    }

    /// Returns the health of the PBX of a domain: that of its links, and what the dispatchers know.
    pub fn of_pbx(&self, pbx: &v1::Pbx) -> v1::Health {
        let mut health = link_health(pbx);
        let mut findings = self.by_domain.get(&pbx.domain).into_iter().flatten();
        match findings.find(|finding| finding.kind == TenantFindingKind::PbxFailing) {
            Some(finding) if !health.is_failing() => health.failed(0, &finding.text),
            None if self.answering_pbxs.contains(&pbx.domain) => health.succeeded(0, []),
            _ => {}
        }
        health
    }

    fn add_requests(&mut self, failed: &FailedRequests) {
        let Some(domain) = &failed.domain else { return };
        let (kind, text, remedy) = match failed.server {
            RequestServer::Managers => (
                TenantFindingKind::DeliveryFailing,
                format!("Phones of {domain} get 503, or no answer within 5 s."),
                SEE_STATUS,
            ),
            RequestServer::Upstream(_) | RequestServer::Pbx => {
                (TenantFindingKind::PbxFailing, relay_error(domain, failed), CHECK_PBX)
            }
            RequestServer::Proxy(_) => return,
        };
        self.add(kind.at(domain, text, remedy));
    }

    fn add_links(&mut self, pbx: &v1::Pbx) {
        let health = link_health(pbx);
        if health.is_failing() {
            let text = format!("The link to the PBX of {} fails: {}.", pbx.domain, health.last_error);
            self.add(TenantFindingKind::PbxFailing.at(&pbx.domain, text, CHECK_PBX));
        }
    }

    fn add_unvouched(&mut self, v1::UnvouchedUser { user, advice }: &v1::UnvouchedUser) {
        let Some((_, domain)) = user.rsplit_once('@') else { return };
        let text =
            format!("The phone of {user} is registered without a vouch of the PBX, so it may get no lamps.");
        self.add(TenantFindingKind::Unvouched.at(domain, text, format!("The cause: {advice}.")));
    }

    fn add(&mut self, finding: TenantFinding) {
        self.by_domain.entry(finding.domain.clone()).or_default().push(finding);
    }
}

impl TenantFindingKind {
    pub const ALL: [TenantFindingKind; 8] = [
        TenantFindingKind::Suspended,
        TenantFindingKind::PbxFailing,
        TenantFindingKind::DeliveryFailing,
        TenantFindingKind::Unvouched,
        TenantFindingKind::ConnectorFailing,
        TenantFindingKind::PeopleLimit,
        TenantFindingKind::OpenQuestions,
        TenantFindingKind::Unpaired,
    ];

    pub fn name(self) -> &'static str {
        match self {
            TenantFindingKind::Suspended => "suspended",
            TenantFindingKind::PbxFailing => "pbx_failing",
            TenantFindingKind::DeliveryFailing => "delivery_failing",
            TenantFindingKind::Unvouched => "unvouched",
            TenantFindingKind::ConnectorFailing => "connector_failing",
            TenantFindingKind::PeopleLimit => "people_limit",
            TenantFindingKind::OpenQuestions => "open_questions",
            TenantFindingKind::Unpaired => "unpaired",
        }
    }

    fn at(self, domain: &str, text: impl Into<String>, remedy: impl Into<String>) -> TenantFinding {
        TenantFinding { kind: self, domain: domain.to_owned(), text: text.into(), remedy: remedy.into() }
    }
}

/// Returns, by domain, why the dispatchers cannot relay to the PBX of its entry.
pub fn relay_errors(observations: &Observations) -> BTreeMap<String, String> {
    let verdict = crate::judge(observations);
    let mut errors = BTreeMap::new();
    for (_, failed) in outcomes::failures(&verdict.processes) {
        if let (RequestServer::Pbx, Some(domain)) = (&failed.server, &failed.domain) {
            errors.insert(domain.clone(), relay_error(domain, failed));
        }
    }
    errors
}

fn relay_error(domain: &str, failed: &FailedRequests) -> String {
    let state = if failed.is_silent { "does not answer" } else { "accepts no requests" };
    format!("The PBX of {domain} {state}, so its phones cannot register or call.")
}

/// Leaves failed requests out if the dispatchers name all their domains, because only the tenants of those domains are affected.
fn has_outage_of_part(verdict: &ClusterVerdict) -> bool {
    let is_complete = are_outcomes_complete(verdict);
    let has_domains =
        |kind| is_complete && matches!(kind, FindingKind::RequestsFailing | FindingKind::UpstreamDown);
    verdict.findings.iter().any(|finding| finding.kind.is_outage() && !has_domains(finding.kind))
}

/// Returns whether a dispatcher runs, and all dispatchers would report a silent PBX.
fn are_outcomes_complete(verdict: &ClusterVerdict) -> bool {
    let mut dispatchers =
        verdict.processes.iter().filter(|process| process.is_running_dispatcher()).peekable();
    dispatchers.peek().is_some()
        && dispatchers.all(|process| process.contact.outcomes.as_ref().is_some_and(|all| !all.is_incomplete))
}

fn link_health(pbx: &v1::Pbx) -> v1::Health {
    let mut health = v1::Health::default();
    pbx.sip.iter().chain(&pbx.ami).flat_map(|link| &link.health).for_each(|part| health.add(part));
    if !pbx.problem.is_empty() {
        health.failed(0, &pbx.problem);
    }
    health
}

fn suspended(tenant: &v1::Tenant) -> TenantFinding {
    let (state, remedy) = match tenant.standing() {
        TenantStanding::Removing => ("is being removed", "Wait until it has left the list."),
        _ => ("is suspended", "The operator can resume the service."),
    };
    TenantFindingKind::Suspended.at(
        "",
        format!("{} {state}, so its phones get no lamps.", tenant.name),
        remedy,
    )
}

fn open_questions(count: u64) -> TenantFinding {
    let text = match count {
        1 => "1 question about a person is open, so a name or a number may be outdated.".to_owned(),
        _ => format!("{count} questions about people are open, so names or numbers may be outdated."),
    };
    TenantFindingKind::OpenQuestions.at(
        "",
        text,
        "Answer on the page People, or see `vedette ctl people questions`.",
    )
}

fn unpaired(v1::ShownTenant { unpaired_people, unpaired_entries, .. }: &v1::ShownTenant) -> TenantFinding {
    TenantFindingKind::Unpaired.at(
        "",
        format!("Some people may be listed twice. People without a number: {unpaired_people}. Numbers without a person: {unpaired_entries}."),
        "Pair them on the page People, or see `vedette ctl people pairs`.",
    )
}

fn at_limit(v1::Tenant { name, max_people, .. }: &v1::Tenant) -> TenantFinding {
    TenantFindingKind::PeopleLimit.at(
        "",
        format!("{name} has reached its limit of people ({max_people}), so the phones of further extensions get no lamps."),
        "Remove some people, or ask the operator to raise the limit.",
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{cluster, failed, report, with_failure};

    #[test]
    fn a_failure_of_one_domain_is_a_finding_of_its_tenant_only() {
        for (server, expected) in [
            (RequestServer::Pbx, "pbx_failing"),
            (RequestServer::Upstream("1".into()), "pbx_failing"),
            (RequestServer::Managers, "delivery_failing"),
        ] {
            let healths = TenantHealths::new(&with_failure(failed(server, Some("acme.test"))), &pbxs());

            assert_eq!(kinds(&healths, &tenant("acme")), [expected]);
            assert_eq!(kinds(&healths, &tenant("globex")), [""; 0]);
        }
    }

    #[test]
    fn a_pbx_works_only_if_all_dispatchers_would_report_its_silence() {
        let status =
            |observed: &Observations| TenantHealths::new(observed, &pbxs()).of_pbx(&pbxs().pbxs[0]).status();
        let silence_of = |domain| {
            let mut observed = with_failure(failed(RequestServer::Pbx, Some(domain)));
            for node in 1..=3 {
                report(&mut observed, node).processes.as_mut().unwrap().truncate(1);
            }
            observed
        };

        assert_eq!(status(&silence_of("globex.test")), "ok");
        assert_eq!(status(&silence_of("acme.test")), "failing");
        assert_eq!(status(&cluster("abc", 0)), "unknown");
    }

    #[test]
    fn a_report_that_is_cut_short_blames_no_other_tenant_and_the_verdict_says_so() {
        let cut_after = |domain| {
            let mut observed = with_failure(failed(RequestServer::Pbx, Some(domain)));
            for node in 1..=3 {
                let dispatcher = &mut report(&mut observed, node).processes.as_mut().unwrap()[0];
                dispatcher.contact.outcomes.as_mut().unwrap().is_incomplete = true;
            }
            observed
        };
        let of_acme = |domain| kinds(&TenantHealths::new(&cut_after(domain), &pbxs()), &tenant("acme"));

        assert_eq!(of_acme("globex.test"), [""; 0]);
        assert_eq!(of_acme("acme.test"), ["pbx_failing"]);
        assert!(crate::judge(&cut_after("acme.test")).findings[0].text.contains("Further PBXs may fail"));
    }

    #[test]
    fn several_failing_pbxs_are_named_in_the_plural_and_each_has_a_relay_error() {
        let mut observed = with_failure(failed(RequestServer::Pbx, Some("acme.test")));
        let text = |observed: &Observations| crate::judge(observed).findings.remove(0).text;
        assert!(text(&observed).starts_with("The PBX of acme.test does not serve its phones. "));

        for node in 1..=3 {
            let dispatcher = &mut report(&mut observed, node).processes.as_mut().unwrap()[0];
            let failures = &mut dispatcher.contact.outcomes.as_mut().unwrap().failures;
            failures.push(failed(RequestServer::Pbx, Some("globex.test")));
        }

        assert!(
            text(&observed).starts_with("The PBXs of acme.test, globex.test do not serve their phones. ")
        );
        assert_eq!(Vec::from_iter(relay_errors(&observed).into_keys()), ["acme.test", "globex.test"]);
    }

    #[test]
    fn all_causes_of_dark_lamps_are_in_one_list_and_a_suspension_replaces_them() {
        let mut observed = cluster("abc", 0);
        report(&mut observed, 2).groups[1].due_notify = std::time::Duration::from_secs(60);
        let mut pbxs = pbxs();
        pbxs.pbxs[0].problem = "its password is wrong".into();
        pbxs.unvouched
            .push(v1::UnvouchedUser { user: "101@acme.test".into(), advice: "no challenge".into() });
        let mut healths = TenantHealths::new(&observed, &pbxs);
        healths.add_failing_connector("teams", "acme.test");
        let mut acme = v1::ShownTenant { people: 10, questions: 2, ..tenant("acme") };

        let all = [
            "pbx_failing",
            "delivery_failing",
            "unvouched",
            "connector_failing",
            "people_limit",
            "open_questions",
        ];
        assert_eq!(kinds(&healths, &acme), all);
        assert!(!format!("{:?}", healths.of(&acme)).contains("m2"));

        acme.tenant.as_mut().unwrap().set_standing(TenantStanding::Suspended);
        assert_eq!(kinds(&healths, &acme), ["suspended"]);
    }

    #[test]
    fn people_without_a_number_are_a_finding_only_beside_numbers_without_a_person() {
        let healths = TenantHealths::new(&cluster("abc", 0), &pbxs());
        let found = |unpaired_people, unpaired_entries| {
            kinds(&healths, &v1::ShownTenant { unpaired_people, unpaired_entries, ..tenant("acme") })
        };

        assert_eq!(found(4, 3), ["unpaired"]);
        assert!(found(4, 0).is_empty() && found(0, 3).is_empty());
    }

    fn pbxs() -> v1::PbxList {
        let pbx = v1::Pbx { domain: "acme.test".into(), is_upstream: true, ..v1::Pbx::default() };
        v1::PbxList { pbxs: vec![pbx], ..v1::PbxList::default() }
    }

    fn tenant(name: &str) -> v1::ShownTenant {
        let domains = vec![format!("{name}.test")];
        let tenant = v1::Tenant { name: name.into(), domains, max_people: 10, ..v1::Tenant::default() };
        v1::ShownTenant { tenant: Some(tenant), people: 9, ..v1::ShownTenant::default() }
    }

    fn kinds(healths: &TenantHealths, tenant: &v1::ShownTenant) -> Vec<&'static str> {
        healths.of(tenant).iter().map(|finding| finding.kind.name()).collect()
    }
}
