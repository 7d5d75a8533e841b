//! Judges billing, which stands behind every request of a phone. A slow billing system needs more capacity, and one that is down needs a
//! repair, so each has a finding of its own.

use proto::v1::{BillingLoad, Health};

use crate::findings::{ClusterVerdict, FindingKind, PhonesServed, ServicePart};
use crate::observations::{Observations, WorkArea};
use crate::words;

/// Adds the finding about the load of billing. Changes the remedy of `requests_failing`, so the outcomes must be judged first.
pub(crate) fn judge(observations: &Observations, verdict: &mut ClusterVerdict) {
    let Some(load) = observations.billing.filter(|load| load.is_down || load.is_slow) else { return };
    let part = ServicePart::Work("billing".to_owned());
    let is_failing = observations.failing_work.iter().any(|work| work.area == WorkArea::Billing);
    let figures = billing_figures(&load, is_failing);
    let finding = if load.is_down {
        verdict.served = verdict.served.min(PhonesServed::Partly);
        FindingKind::BillingDown.at(
            part,
            "Billing is down. Stored subscriptions and cached answers go on for `auth.stale_seconds`; other requests get 503, unless \
             `auth.when_down` is open.",
            "Repair billing, and do not restart the auth-adapters meanwhile; see \"VedetteBillingDown\" in docs/monitoring.md.",
        )
    } else if is_failing || load.calls_per_second == 0 {
        // The adapter needs 10 s of silence to call billing down. Without this branch the finding would advise until then
        // to wait for the end of a burst, although billing may hang.
        FindingKind::BillingSlow.at(
            part,
            format!("Billing leaves calls unanswered, so new requests of phones wait or get 503: {figures}."),
            "Check whether billing hangs or is overloaded; see \"VedetteBillingSlow\" in docs/monitoring.md.",
        )
    } else {
        FindingKind::BillingSlow.at(
            part,
            format!("Billing is slow, so new requests of phones wait: {figures}."),
            "A burst ends by itself. If the queue stays, see \"VedetteBillingSlow\" in docs/monitoring.md.",
        )
    };
    // A request that waits for billing looks to a dispatcher like a failure of the managers, whose logs would show nothing.
    for failing in verdict.findings.iter_mut().filter(|other| other.kind == FindingKind::RequestsFailing) {
        failing.remedy = format!(
            "Billing or an auth-adapter is the likely cause; see the finding about billing ({}).",
            finding.kind.name()
        );
    }
    verdict.findings.push(finding);
}

/// Returns the health of billing from the addresses and the reports of the auth-adapters that answer; `None` without a report.
pub fn billing_health(reports: &[(String, Health)]) -> Option<Health> {
    let mut sum = reports.first()?.1.clone();
    let mut failing = Vec::new();
    for (adapter, health) in reports {
        sum.add(health);
        if health.is_failing() {
            failing.push(adapter.as_str());
        }
    }
    if !failing.is_empty() && failing.len() < reports.len() {
        let adapters = words::some(failing.into_iter());
        sum.last_error = format!("only at auth-adapter {adapters}: {}", sum.last_error);
    }
    // A manager asks a second adapter if the first has no answer, so an adapter that alone has lost billing is no outage.
    // An adapter of 0.5.0 reports no load, so its last call decides.
    let is_down = |health: &Health| health.billing.map_or(health.is_failing(), |load| load.is_down);
    let is_down_at_all = reports.iter().all(|(_, health)| is_down(health));
    let loads = reports.iter().filter_map(|(_, health)| health.billing);
    sum.billing = loads.filter(|load| is_down_at_all || !load.is_down).reduce(BillingLoad::plus);
    Some(sum)
}

/// Returns the rate, the latency and the queue in words, such as `480 answers a second in 21 ms, none queued`. `is_failing`: the
/// last call has failed.
pub fn billing_figures(load: &BillingLoad, is_failing: bool) -> String {
    let BillingLoad { calls_per_second, latency_ms, queued, wait_ms, refused, in_flight, .. } = load;
    let has_calls =
        [calls_per_second, latency_ms, queued, refused, in_flight].iter().any(|figure| **figure > 0);
    if !(has_calls || is_failing || load.is_slow || load.is_down) {
        return "idle for the last 10 s".to_owned();
    }
    let answers = match calls_per_second {
        0 => "no answers in the last 10 s".to_owned(),
        1 => format!("1 answer a second in {latency_ms} ms"),
        _ => format!("{calls_per_second} answers a second in {latency_ms} ms"),
    };
    let queue = match queued {
        0 => "none queued".to_owned(),
        _ => format!("{queued} queued for up to {wait_ms} ms"),
    };
    match refused {
        0 => format!("{answers}, {queue}"),
        _ => format!("{answers}, {queue}, {refused} refused"),
    }
}

#[cfg(test)]
mod tests {
    use proto::v1::{NodeStatus, Work};

    use super::*;
    use crate::failed_requests::{FailedRequests, RequestServer};
    use crate::tests::{cluster, with_failure};

    #[test]
    fn slow_billing_is_a_warning_with_its_rate_latency_and_queue() {
        let verdict = crate::judge(&Observations { billing: Some(slow()), ..cluster("abc", 0) });

        assert_eq!((verdict.served, verdict.is_well()), (PhonesServed::Yes, true));
        assert_eq!(verdict.findings[0].kind, FindingKind::BillingSlow);
        assert!(
            verdict.findings[0]
                .text
                .ends_with("480 answers a second in 21 ms, 3000 queued for up to 6200 ms.")
        );
    }

    #[test]
    fn while_billing_is_down_only_some_phones_are_served_and_an_upgrade_is_possible() {
        let down = BillingLoad { is_down: true, ..BillingLoad::default() };

        let verdict = crate::judge(&Observations { billing: Some(down), ..cluster("abc", 0) });

        assert_eq!(
            (verdict.served, verdict.findings[0].kind),
            (PhonesServed::Partly, FindingKind::BillingDown)
        );
        assert!(!FindingKind::BillingDown.prevents_upgrade());
    }

    #[test]
    fn billing_is_down_only_if_it_is_down_at_every_adapter() {
        let working_without_load = Health { billing: None, ..working() };
        let failing_without_load = Health { billing: None, ..cut_off() };
        let failed_once = Health { billing: working().billing, ..cut_off() };

        let served = [working(), working_without_load, failed_once, cut_off(), failing_without_load]
            .map(|other| crate::judge(&with_adapters(cut_off(), other)).served);

        assert_eq!(served[..3], [PhonesServed::Yes; 3]);
        assert_eq!(served[3..], [PhonesServed::Partly; 2]);
    }

    #[test]
    fn an_adapter_that_fails_alone_is_named_in_the_reason() {
        let reason = |first, second| with_adapters(first, second).failing_work.remove(0).reason;

        assert_eq!(reason(working(), cut_off()), "only at auth-adapter [::2]:9100: alice: no answer");
        assert_eq!(reason(cut_off(), cut_off()), "alice: no answer");
    }

    #[test]
    fn an_adapter_without_billing_does_not_hide_the_queue_of_another() {
        let queueing = Health { billing: Some(slow()), ..working() };

        assert_eq!(with_adapters(cut_off(), queueing).billing, Some(slow()));
    }

    #[test]
    fn billing_that_hangs_is_no_burst_and_idle_billing_is_not_silent() {
        let hanging = BillingLoad { calls_per_second: 0, ..slow() };

        let verdict = crate::judge(&Observations { billing: Some(hanging), ..cluster("abc", 0) });

        assert!(verdict.findings[0].text.starts_with("Billing leaves calls unanswered"));
        assert!(!verdict.findings[0].remedy.contains("burst"));
        assert_eq!(
            [false, true].map(|is_failing| billing_figures(&BillingLoad::default(), is_failing)),
            ["idle for the last 10 s", "no answers in the last 10 s, none queued"]
        );
    }

    #[test]
    fn the_adapters_are_blamed_only_if_no_adapter_may_have_answered() {
        let is_blamed = [Some(true), Some(false), None].map(|reaches_adapter| {
            let health = Health { last_failure: 1, reaches_adapter, ..Health::default() };
            let work = vec![Work { kind: "billing".into(), health: Some(health), ..Work::default() }];
            let answer = (String::new(), Ok(NodeStatus { work, ..NodeStatus::default() }));
            let failing_work = Observations::of(&[answer]).failing_work;

            crate::judge(&Observations { failing_work, ..cluster("abc", 0) }).findings[0]
                .text
                .contains("adapter")
        });

        assert_eq!(is_blamed, [false, true, true]);
    }

    #[test]
    fn the_remedy_for_absent_adapters_is_to_start_them() {
        let health = Health { last_failure: 1, reaches_adapter: Some(false), ..Health::default() };
        let work = vec![Work { kind: "billing".into(), health: Some(health), ..Work::default() }];
        let answer = (String::new(), Ok(NodeStatus { work, ..NodeStatus::default() }));
        let failing_work = Observations::of(&[answer]).failing_work;

        let verdict = crate::judge(&Observations { failing_work, ..cluster("abc", 0) });

        assert!(verdict.findings[0].remedy.starts_with("Start the auth-adapters"));
    }

    #[test]
    fn busy_billing_that_keeps_up_is_no_finding() {
        let busy = BillingLoad { is_slow: false, ..slow() };

        assert_eq!(crate::judge(&Observations { billing: Some(busy), ..cluster("abc", 0) }).findings, []);
    }

    #[test]
    fn failing_requests_name_slow_billing_as_their_cause() {
        let failed = FailedRequests {
            server: RequestServer::Managers,
            domain: None,
            requests: 9,
            seconds: 5,
            is_silent: false,
        };

        let verdict = crate::judge(&Observations { billing: Some(slow()), ..with_failure(failed) });

        assert_eq!(verdict.findings[0].kind, FindingKind::RequestsFailing);
        assert!(verdict.findings[0].remedy.contains("billing_slow"));
    }

    #[test]
    fn the_load_that_each_manager_reports_counts_once() {
        let health = Health { billing: Some(slow()), ..Health::default() };
        let work = vec![Work { kind: "billing".into(), health: Some(health), ..Work::default() }];
        let answer = (String::new(), Ok(NodeStatus { work, ..NodeStatus::default() }));

        assert_eq!(Observations::of(&[answer.clone(), answer]).billing, Some(slow()));
    }

    fn with_adapters(first: Health, second: Health) -> Observations {
        let sum = billing_health(&[("[::1]:9100".into(), first), ("[::2]:9100".into(), second)]).unwrap();
        let health = Health { reaches_adapter: Some(true), ..sum };
        let work = vec![Work { kind: "billing".into(), health: Some(health), ..Work::default() }];
        let answer = (String::new(), Ok(NodeStatus { work, ..NodeStatus::default() }));
        let Observations { failing_work, billing, .. } = Observations::of(&[answer]);
        Observations { failing_work, billing, ..cluster("abc", 0) }
    }

    fn working() -> Health {
        Health { last_success: 1, billing: Some(BillingLoad::default()), ..Health::default() }
    }

    fn cut_off() -> Health {
        let billing = Some(BillingLoad { is_down: true, ..BillingLoad::default() });
        Health { last_failure: 2, last_error: "alice: no answer".into(), billing, ..Health::default() }
    }

    fn slow() -> BillingLoad {
        BillingLoad {
            calls_per_second: 480,
            latency_ms: 21,
            queued: 3000,
            wait_ms: 6200,
            is_slow: true,
            ..BillingLoad::default()
        }
    }
}
