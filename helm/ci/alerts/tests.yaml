# Unit tests of the alerts, for `promtool test rules`. scripts/kubernetes/chart.sh runs them.
rule_files: [../../files/alerts.yaml]
evaluation_interval: 1m

tests:
  - name: two commits of one version fire after an hour
    interval: 1m
    input_series:
      - {series: 'vedette_build_info{namespace="sip", pod="a", version="0.3.0", commit="abcdef1", level="2"}', values: 1+0x70}
      - {series: 'vedette_build_info{namespace="sip", pod="b", version="0.3.0", commit="1234567", level="2"}', values: 1+0x70}
    alert_rule_test:
      - {alertname: VedetteTwoVersions, eval_time: 59m, exp_alerts: []}
      - &fires
        alertname: VedetteTwoVersions
        eval_time: 65m
        exp_alerts:
          - exp_labels: {namespace: sip, severity: warning}
            exp_annotations:
              summary: Pods of more than one version or commit have been running in sip for an hour; an upgrade is incomplete
              runbook_url: docs/monitoring.md#vedettetwoversions

  - name: a pod of 0.1.0, which has no commit label, fires beside a newer one
    interval: 1m
    input_series:
      - {series: 'vedette_build_info{namespace="sip", pod="a", version="0.1.0", level="2"}', values: 1+0x70}
      - {series: 'vedette_build_info{namespace="sip", pod="b", version="0.3.0", commit="abcdef1", level="2"}', values: 1+0x70}
    alert_rule_test: [*fires]

  - name: two versions that were built without git fire
    interval: 1m
    input_series:
      - {series: 'vedette_build_info{namespace="sip", pod="a", version="0.3.0", commit="unknown", level="2"}', values: 1+0x70}
      - {series: 'vedette_build_info{namespace="sip", pod="b", version="0.3.1", commit="unknown", level="2"}', values: 1+0x70}
    alert_rule_test: [*fires]

  - name: one build in each namespace does not fire
    interval: 1m
    input_series:
      - {series: 'vedette_build_info{namespace="sip", pod="a", version="0.3.0", commit="abcdef1", level="2"}', values: 1+0x70}
      - {series: 'vedette_build_info{namespace="sip", pod="b", version="0.3.0", commit="abcdef1", level="2"}', values: 1+0x70}
      - {series: 'vedette_build_info{namespace="trial", pod="a", version="0.3.0", commit="1234567", level="2"}', values: 1+0x70}
    alert_rule_test:
      - {alertname: VedetteTwoVersions, eval_time: 65m, exp_alerts: []}

  - name: an upgrade that ends within the hour does not fire
    interval: 1m
    input_series:
      - {series: 'vedette_build_info{namespace="sip", pod="a", version="0.1.0", level="2"}', values: 1+0x30 stale}
      - {series: 'vedette_build_info{namespace="sip", pod="b", version="0.3.0", commit="abcdef1", level="2"}', values: 1+0x70}
    alert_rule_test:
      - {alertname: VedetteTwoVersions, eval_time: 65m, exp_alerts: []}

  - name: a lost PBX fires once, also when another manager takes the group over
    interval: 1m
    input_series:
      - {series: 'vedette_pbx_down{namespace="sip", pod="a", pbx="acme.example", link="ami"}', values: 0 1 0 0}
      - {series: 'vedette_pbx_down{namespace="sip", pod="b", pbx="acme.example", link="ami"}', values: 0 0 1 0}
    alert_rule_test:
      - alertname: VedettePbxDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: {namespace: sip, pbx: acme.example, link: ami, severity: warning}
            exp_annotations:
              summary: The PBX of acme.example is not reached (ami); its lamps are dark
              runbook_url: docs/monitoring.md#vedettepbxdown
      - {alertname: VedettePbxDown, eval_time: 3m, exp_alerts: []}

  - name: one manager of three fires after five minutes, but a restart and a scale-down do not
    interval: 1m
    input_series:
      - {series: 'vedette_cluster_members{namespace="sip", pod="a"}', values: 3x24 1x10}
      - {series: 'vedette_log_leader{namespace="sip", pod="a", group="1"}', values: 1x35}
      - {series: 'vedette_log_leader{namespace="sip", pod="b", group="1"}', values: 0x24 stale}
      - {series: 'vedette_log_leader{namespace="sip", pod="c", group="1"}', values: 0 stale _x2 0x5 stale}
    alert_rule_test:
      - {alertname: VedetteManagerDown, eval_time: 7m, exp_alerts: []}
      - {alertname: VedetteManagerDown, eval_time: 14m, exp_alerts: []}
      - alertname: VedetteManagerDown
        eval_time: 16m
        exp_alerts:
          - exp_labels: {namespace: sip, severity: warning}
            exp_annotations:
              summary: "Managers down in sip: 1; the cluster survives fewer failures"
              runbook_url: docs/monitoring.md#vedettemanagerdown
      - {alertname: VedetteNoMajority, eval_time: 16m, exp_alerts: []}
      - {alertname: VedetteManagerDown, eval_time: 35m, exp_alerts: []}

  - name: billing that fails without requests fires once, until the alert about refused phones takes its place
    interval: 1m
    input_series:
      - {series: 'vedette_work_failing{namespace="sip", pod="a", kind="billing"}', values: 1x10}
      - {series: 'vedette_work_failing{namespace="sip", pod="b", kind="billing"}', values: 1x10}
      - {series: 'vedette_auth_billing_down{namespace="sip", pod="auth"}', values: 0x5 1x5}
    alert_rule_test:
      - {alertname: VedetteBillingFailing, eval_time: 2m, exp_alerts: []}
      - alertname: VedetteBillingFailing
        eval_time: 4m
        exp_alerts:
          - exp_labels: {namespace: sip, severity: warning}
            exp_annotations:
              summary: The billing system or the accounts file in sip cannot be used; changes of accounts do not arrive
              runbook_url: docs/monitoring.md#vedettebillingfailing
      - {alertname: VedetteBillingFailing, eval_time: 8m, exp_alerts: []}

  - name: a PBX fires for its settings only while no link is down
    interval: 1m
    input_series:
      - {series: 'vedette_work_failing{namespace="sip", pod="a", kind="pbx", name="acme.example"}', values: 1x6}
      - {series: 'vedette_pbx_down{namespace="sip", pod="a", pbx="acme.example", link="sip"}', values: 0x2 1x3}
    alert_rule_test:
      - alertname: VedettePbxDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: {namespace: sip, pbx: acme.example, link: settings, severity: warning}
            exp_annotations:
              summary: The PBX of acme.example is not reached (settings); its lamps are dark
              runbook_url: docs/monitoring.md#vedettepbxdown
      - alertname: VedettePbxDown
        eval_time: 5m
        exp_alerts:
          - exp_labels: {namespace: sip, pbx: acme.example, link: sip, severity: warning}
            exp_annotations:
              summary: The PBX of acme.example is not reached (sip); its lamps are dark
              runbook_url: docs/monitoring.md#vedettepbxdown

  - name: a few of many PBXs fire each, also as a sum, and more than a tenth fire once
    interval: 1m
    input_series:
      - {series: 'vedette_pbx_configured{namespace="sip", pod="m"}', values: 1000x9}
      - {series: 'vedette_work_failing{namespace="sip", pod="m", kind="pbx", name="(operator)"}', values: 100x3 101x2 0x2}
      - {series: 'vedette_pbx_down{namespace="sip", pod="m", pbx="(operator)", link="ami"}', values: 100x3 101x2 0x2}
      - {series: 'vedette_dispatcher_pbxs_silent{namespace="sip", pod="d"}', values: 1x6 500x2}
      - {series: 'vedette_dispatcher_upstreams_live{namespace="sip", pod="d", upstream="acme.example"}', values: 0x9}
    alert_rule_test:
      - {alertname: VedetteManyPbxsDown, eval_time: 3m, exp_alerts: []}
      - alertname: VedettePbxDown
        eval_time: 3m
        exp_alerts:
          - exp_labels: {namespace: sip, pbx: (operator), link: ami, severity: warning}
            exp_annotations:
              summary: The PBX of (operator) is not reached (ami); its lamps are dark
              runbook_url: docs/monitoring.md#vedettepbxdown
      - {alertname: VedettePbxDown, eval_time: 6m, exp_alerts: []}
      - {alertname: VedetteUpstreamDown, eval_time: 6m, exp_alerts: []}
      - alertname: VedetteManyPbxsDown
        eval_time: 8m
        exp_alerts:
          - exp_labels: {namespace: sip, severity: warning}
            exp_annotations:
              summary: "PBXs in sip that are not reached: at least 500; look for a cause that they have in common"
              runbook_url: docs/monitoring.md#vedettemanypbxsdown

  - name: an upstream that one dispatcher does not reach fires
    interval: 1m
    input_series:
      - {series: 'vedette_dispatcher_upstreams_live{namespace="sip", pod="a", upstream="default"}', values: 1x5}
      - {series: 'vedette_dispatcher_upstreams_live{namespace="sip", pod="a", upstream="1"}', values: 1 0 0 1}
      - {series: 'vedette_dispatcher_upstreams_live{namespace="sip", pod="b", upstream="1"}', values: 1x5}
    alert_rule_test:
      - alertname: VedetteUpstreamDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: {namespace: sip, upstream: "1", severity: critical}
            exp_annotations:
              summary: "Dispatchers in sip that get no answer from the upstream (1): 1; its calls get 504"
              runbook_url: docs/monitoring.md#vedetteupstreamdown
      - {alertname: VedetteUpstreamDown, eval_time: 3m, exp_alerts: []}

  - name: the PBX of one customer is a warning
    interval: 1m
    input_series:
      - {series: 'vedette_dispatcher_upstreams_live{namespace="sip", pod="a", upstream="acme.test"}', values: 1 0 0 1}
    alert_rule_test:
      - alertname: VedetteUpstreamDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: {namespace: sip, upstream: acme.test, severity: warning}
            exp_annotations:
              summary: "Dispatchers in sip that get no answer from the upstream (acme.test): 1; its calls get 504"
              runbook_url: docs/monitoring.md#vedetteupstreamdown

  - name: a peer that does not answer fires
    interval: 1m
    input_series:
      - {series: 'vedette_manager_peer_up{namespace="sip", pod="a", peer="globex", group="1"}', values: 1 0x6 1}
    alert_rule_test:
      - {alertname: VedettePeerDown, eval_time: 5m, exp_alerts: []}
      - alertname: VedettePeerDown
        eval_time: 7m
        exp_alerts:
          - exp_labels: {namespace: sip, peer: globex, severity: warning}
            exp_annotations:
              summary: The presence service globex does not answer; its users appear offline
              runbook_url: docs/monitoring.md#vedettepeerdown
      - {alertname: VedettePeerDown, eval_time: 8m, exp_alerts: []}

  - name: a dead connector fires once, also when another manager takes the group over
    interval: 1m
    input_series:
      - {series: 'vedette_work_failing{namespace="sip", pod="a", kind="connector", name="teams"}', values: 1x5 0x10}
      - {series: 'vedette_work_failing{namespace="sip", pod="b", kind="connector", name="teams"}', values: 0x5 1x6 0x3}
      - {series: 'vedette_work_failing{namespace="sip", pod="a", kind="connector", name="doors"}', values: 0x15}
    alert_rule_test:
      - {alertname: VedetteConnectorFailing, eval_time: 9m, exp_alerts: []}
      - alertname: VedetteConnectorFailing
        eval_time: 11m
        exp_alerts:
          - exp_labels: {namespace: sip, name: teams, severity: warning}
            exp_annotations:
              summary: The connector teams in sip has delivered nothing for 10 minutes
              runbook_url: docs/monitoring.md#vedetteconnectorfailing
      - {alertname: VedetteConnectorFailing, eval_time: 14m, exp_alerts: []}

  - name: calendars fire with their number over all managers, but not after one failure
    interval: 1m
    input_series:
      - {series: 'vedette_work_failing{namespace="sip", pod="a", kind="calendars"}', values: 1x15 0x5 2x50}
      - {series: 'vedette_work_failing{namespace="sip", pod="b", kind="calendars"}', values: 0x30 1x40}
    alert_rule_test:
      - {alertname: VedetteCalendarsFailing, eval_time: 45m, exp_alerts: []}
      - alertname: VedetteCalendarsFailing
        eval_time: 65m
        exp_alerts:
          - exp_labels: {namespace: sip, severity: warning}
            exp_annotations:
              summary: "Calendars in sip that cannot be read: 3; new meetings set no status"
              runbook_url: docs/monitoring.md#vedettecalendarsfailing

  - name: an OpenID provider fires unless a log-in follows its failure
    interval: 1m
    input_series:
      - {series: 'vedette_work_failing{namespace="sip", pod="a", kind="issuer", name="(tenants)"}', values: 1x5 0x5 1x15}
    alert_rule_test:
      - {alertname: VedetteSingleSignOnFailing, eval_time: 15m, exp_alerts: []}
      - alertname: VedetteSingleSignOnFailing
        eval_time: 25m
        exp_alerts:
          - exp_labels: {namespace: sip, severity: warning}
            exp_annotations:
              summary: "The OpenID provider of a tenant in sip fails; its people cannot log in"
              runbook_url: docs/monitoring.md#vedettesinglesignonfailing

  - name: a clock fires if the managers report it, or if their time is not that of Prometheus
    interval: 1m
    input_series:
      - {series: 'vedette_work_failing{namespace="sip", pod="a", kind="clock"}', values: 1x4 0x25}
      - {series: 'vedette_work_last_success_timestamp_seconds{namespace="sip", pod="a", kind="clock"}', values: 1+60x19 8400+60x10}
    alert_rule_test:
      - alertname: VedetteClockWrong
        eval_time: 4m
        exp_alerts:
          - exp_labels: {namespace: sip, severity: warning}
            exp_annotations:
              summary: A clock of the cluster in sip is wrong; `vedette ctl clock` names it
              runbook_url: docs/monitoring.md#vedetteclockwrong
      - {alertname: VedetteClockWrong, eval_time: 18m, exp_alerts: []}
      - alertname: VedetteClockWrong
        eval_time: 25m
        exp_alerts:
          - exp_labels: {namespace: sip, severity: warning}
            exp_annotations:
              summary: A clock of the cluster in sip is wrong; `vedette ctl clock` names it
              runbook_url: docs/monitoring.md#vedetteclockwrong

  - name: the directory fires after half an hour without a list of accounts
    interval: 1m
    input_series:
      - {series: 'vedette_work_failing{namespace="sip", pod="a", kind="people"}', values: 1x15 0x5 1x40}
    alert_rule_test:
      - {alertname: VedettePeopleFailing, eval_time: 45m, exp_alerts: []}
      - alertname: VedettePeopleFailing
        eval_time: 55m
        exp_alerts:
          - exp_labels: {namespace: sip, severity: warning}
            exp_annotations:
              summary: The directory in sip does not follow the accounts; new people have no names, and leavers stay visible
              runbook_url: docs/monitoring.md#vedettepeoplefailing

  - name: a backup counts for 26 hours, also after its manager has restarted
    interval: 5m
    input_series:
      - {series: 'vedette_log_leader{namespace="sip", pod="a", group="1"}', values: 1x500}
      - {series: 'vedette_work_last_success_timestamp_seconds{namespace="sip", pod="a", kind="backup"}', values: 0x23 7200x12 0x400}
    alert_rule_test:
      - {alertname: VedetteBackupOld, eval_time: 27h, exp_alerts: []}
      - alertname: VedetteBackupOld
        eval_time: 28h5m
        exp_alerts:
          - exp_labels: {namespace: sip, severity: warning}
            exp_annotations:
              summary: The cluster in sip has no backup of the last 1d 2h 0m 0s
              runbook_url: docs/monitoring.md#vedettebackupold

  - name: a cluster without any backup fires when it has run for 26 hours
    interval: 5m
    input_series:
      - {series: 'vedette_log_leader{namespace="sip", pod="a", group="1"}', values: 1x500}
    alert_rule_test:
      - {alertname: VedetteBackupOld, eval_time: 25h, exp_alerts: []}
      - alertname: VedetteBackupOld
        eval_time: 27h
        exp_alerts:
          - exp_labels: {namespace: sip, severity: warning}
            exp_annotations:
              summary: The cluster in sip has no backup of the last 1d 2h 0m 0s
              runbook_url: docs/monitoring.md#vedettebackupold

  - name: a second site fires nothing until all its standbys are behind
    interval: 1m
    input_series:
      - {series: 'vedette_log_standby_lag_seconds{namespace="sip", pod="a", group="1"}', values: 60+60x20}
      - {series: 'vedette_log_standby_lag_seconds{namespace="sip", pod="b", group="1"}', values: 0.3x10 60+60x9}
      - {series: 'vedette_cluster_members{namespace="sip", pod="a"}', values: 2x20}
      - {series: 'vedette_dispatcher_requests_in_flight{namespace="sip", pod="d"}', values: 0x20}
    alert_rule_test:
      - {alertname: VedetteNoLeader, eval_time: 10m, exp_alerts: []}
      - {alertname: VedetteManagerDown, eval_time: 10m, exp_alerts: []}
      - {alertname: VedetteStandbyBehind, eval_time: 10m, exp_alerts: []}
      - alertname: VedetteStandbyBehind
        eval_time: 13m
        exp_alerts:
          - exp_labels: {namespace: sip, severity: critical}
            exp_annotations:
              summary: The standbys in sip are 3m 0s behind; the serving site or the way to it may be lost
              runbook_url: docs/monitoring.md#vedettestandbybehind

  - name: managers that hold different groups fire nothing, until one needs room and a move waits
    interval: 1m
    input_series:
      - {series: 'vedette_cluster_members{namespace="sip", pod="a"}', values: 2x90}
      - {series: 'vedette_log_leader{namespace="sip", pod="a", group="0"}', values: 1x90}
      - {series: 'vedette_log_leader{namespace="sip", pod="b", group="0"}', values: 0x90}
      - {series: 'vedette_log_leader{namespace="sip", pod="b", group="2"}', values: 1x90}
      - {series: 'vedette_manager_holder_reached{namespace="sip", pod="a", group="2"}', values: 1x90}
      - {series: 'vedette_process_memory_bytes{namespace="sip", pod="b"}', values: 50x10 70x80}
      - {series: 'vedette_manager_memory_usable_bytes{namespace="sip", pod="b"}', values: 100x90}
      - {series: 'vedette_cluster_groups_moving{namespace="sip", pod="a"}', values: 1x90}
      - {series: 'vedette_cluster_directory_version{namespace="sip", pod="a"}', values: 1+1x40 41x50}
    alert_rule_test:
      - {alertname: VedetteManagerDown, eval_time: 50m, exp_alerts: []}
      - {alertname: VedetteNoLeader, eval_time: 50m, exp_alerts: []}
      - {alertname: VedetteAddManagers, eval_time: 50m, exp_alerts: []}
      - {alertname: VedetteMoveStuck, eval_time: 50m, exp_alerts: []}
      - alertname: VedetteAddManagers
        eval_time: 80m
        exp_alerts:
          - exp_labels: {namespace: sip, severity: info}
            exp_annotations:
              summary: A manager in sip uses 70% of its memory; add managers before it must take the groups of another
              runbook_url: docs/monitoring.md#vedetteaddmanagers
      - alertname: VedetteMoveStuck
        eval_time: 80m
        exp_alerts:
          - exp_labels: {namespace: sip, severity: warning}
            exp_annotations:
              summary: A group in sip has been moving between managers for 20 minutes
              runbook_url: docs/monitoring.md#vedettemovestuck

  - name: a manager that is cut off counts as down, and its own verdict fires nothing
    interval: 1m
    input_series:
      - {series: 'vedette_verdict_serving{namespace="sip", pod="a"}', values: 1x10}
      - {series: 'vedette_verdict_serving{namespace="sip", pod="c"}', values: 0x10}
      - {series: 'vedette_verdict_findings{namespace="sip", pod="a", kind="group_down", severity="outage"}', values: 0x10}
      - {series: 'vedette_verdict_findings{namespace="sip", pod="c", kind="group_down", severity="outage"}', values: 1x10}
      - {series: 'vedette_verdict_findings{namespace="sip", pod="a", kind="manager_down", severity="fault"}', values: 1x10}
      - {series: 'vedette_verdict_findings{namespace="sip", pod="c", kind="manager_down", severity="fault"}', values: 2x10}
    alert_rule_test:
      - {alertname: VedettePhonesNotServed, eval_time: 8m, exp_alerts: []}
      - {alertname: VedetteNotWell, eval_time: 8m, exp_alerts: []}
      - alertname: VedetteManagerDown
        eval_time: 8m
        exp_alerts:
          - exp_labels: {namespace: sip, severity: warning}
            exp_annotations:
              summary: "Managers down in sip: 1; the cluster survives fewer failures"
              runbook_url: docs/monitoring.md#vedettemanagerdown

  - name: an address that no dispatcher has fires although all processes run
    interval: 1m
    input_series:
      - {series: 'vedette_verdict_serving{namespace="sip", pod="a"}', values: 1 0.5x3 1}
      - {series: 'vedette_verdict_findings{namespace="sip", pod="a", kind="address_unassigned", severity="outage"}', values: 0 1x3 0}
    alert_rule_test:
      - alertname: VedettePhonesNotServed
        eval_time: 3m
        exp_alerts:
          - exp_labels: {namespace: sip, severity: critical}
            exp_annotations:
              summary: Some or all phones in sip are not served; `vedette ctl status` has the remedy
              runbook_url: docs/monitoring.md#vedettephonesnotserved
      - {alertname: VedettePhonesNotServed, eval_time: 5m, exp_alerts: []}

  - name: a replica that is behind fires, also if a manager that is cut off does not see it, and a warning does not
    interval: 1m
    input_series:
      - {series: 'vedette_verdict_serving{namespace="sip", pod="a"}', values: 1x10}
      - {series: 'vedette_verdict_serving{namespace="sip", pod="c"}', values: 0x10}
      - {series: 'vedette_verdict_findings{namespace="sip", pod="a", kind="replica_behind", severity="fault"}', values: 1x10}
      - {series: 'vedette_verdict_findings{namespace="sip", pod="c", kind="replica_behind", severity="fault"}', values: 0x10}
      - {series: 'vedette_verdict_findings{namespace="sip", pod="a", kind="no_zones", severity="warning"}', values: 1x10}
    alert_rule_test:
      - {alertname: VedetteNotWell, eval_time: 4m, exp_alerts: []}
      - alertname: VedetteNotWell
        eval_time: 6m
        exp_alerts:
          - exp_labels: {namespace: sip, kind: replica_behind, severity: warning}
            exp_annotations:
              summary: A part of the service in sip has failed (replica_behind); `vedette ctl status` has the remedy
              runbook_url: docs/monitoring.md#vedettenotwell

  - name: a dead standby site fires without any metric of a standby
    interval: 1m
    input_series:
      - {series: 'vedette_verdict_serving{namespace="sip", pod="a"}', values: 1x10}
      - {series: 'vedette_verdict_findings{namespace="sip", pod="a", kind="standby_site_down", severity="fault"}', values: 0 1x7 0}
    alert_rule_test:
      - alertname: VedetteStandbySiteDown
        eval_time: 3m
        exp_alerts:
          - exp_labels: {namespace: sip, severity: critical}
            exp_annotations:
              summary: The serving site in sip has no standby site that could take over with current data
              runbook_url: docs/monitoring.md#vedettestandbysitedown
      - {alertname: VedetteNotWell, eval_time: 8m, exp_alerts: []}
      - {alertname: VedetteStandbySiteDown, eval_time: 9m, exp_alerts: []}

  - name: a zone with a majority fires once the groups had time to move
    interval: 1m
    input_series:
      - {series: 'vedette_verdict_serving{namespace="sip", pod="a"}', values: 1x40}
      - {series: 'vedette_verdict_findings{namespace="sip", pod="a", kind="critical_zone", severity="warning"}', values: 2x40}
    alert_rule_test:
      - {alertname: VedetteCriticalZone, eval_time: 20m, exp_alerts: []}
      - alertname: VedetteCriticalZone
        eval_time: 31m
        exp_alerts:
          - exp_labels: {namespace: sip, severity: warning}
            exp_annotations:
              summary: The loss of one zone would stop the service in sip; `vedette ctl status` names the zone
              runbook_url: docs/monitoring.md#vedettecriticalzone

  - name: findings with an alert of their own fire only that alert
    interval: 1m
    input_series:
      - {series: 'vedette_verdict_serving{namespace="sip", pod="a"}', values: 0x10}
      - {series: 'vedette_verdict_findings{namespace="sip", pod="a", kind="no_dispatcher", severity="outage"}', values: 1x10}
      - {series: 'vedette_verdict_findings{namespace="sip", pod="a", kind="clock_wrong", severity="fault"}', values: 1x10}
      - {series: 'vedette_verdict_findings{namespace="sip", pod="a", kind="billing_failing", severity="fault"}', values: 1x10}
    alert_rule_test:
      - {alertname: VedettePhonesNotServed, eval_time: 8m, exp_alerts: []}
      - {alertname: VedetteNotWell, eval_time: 8m, exp_alerts: []}
      - alertname: VedetteNoDispatcher
        eval_time: 8m
        exp_alerts:
          - exp_labels: {namespace: sip, severity: critical}
            exp_annotations:
              summary: No dispatcher runs in sip; phones get no answers
              runbook_url: docs/monitoring.md#vedettenodispatcher
      - alertname: VedetteClockWrong
        eval_time: 8m
        exp_alerts:
          - exp_labels: {namespace: sip, severity: warning}
            exp_annotations:
              summary: A clock of the cluster in sip is wrong; `vedette ctl clock` names it
              runbook_url: docs/monitoring.md#vedetteclockwrong
      - alertname: VedetteBillingFailing
        eval_time: 8m
        exp_alerts:
          - exp_labels: {namespace: sip, severity: warning}
            exp_annotations:
              summary: The billing system or the accounts file in sip cannot be used; changes of accounts do not arrive
              runbook_url: docs/monitoring.md#vedettebillingfailing

  - name: a group that loses two managers of three fires, and then the loss of the third
    interval: 1m
    input_series:
      - {series: 'vedette_log_leader{namespace="sip", pod="a", group="2"}', values: 0x6 stale}
      - {series: 'vedette_log_leader{namespace="sip", pod="b", group="2"}', values: 1x2 stale}
      - {series: 'vedette_log_voters{namespace="sip", pod="a", group="2"}', values: 3x6 stale}
      - {series: 'vedette_dispatcher_requests_in_flight{namespace="sip", pod="d"}', values: 0x10}
    alert_rule_test:
      - {alertname: VedetteNoLeader, eval_time: 2m, exp_alerts: []}
      - {alertname: VedetteNoMajority, eval_time: 2m, exp_alerts: []}
      - alertname: VedetteNoLeader
        eval_time: 5m
        exp_alerts:
          - exp_labels: {namespace: sip, group: "2", severity: critical}
            exp_annotations:
              summary: Group 2 has no leader in sip; phones get 503
              runbook_url: docs/monitoring.md#vedettenoleader
      - alertname: VedetteNoMajority
        eval_time: 5m
        exp_alerts:
          - exp_labels: {namespace: sip, group: "2", severity: critical}
            exp_annotations:
              summary: Half or more of the managers of group 2 are down in sip
              runbook_url: docs/monitoring.md#vedettenomajority
      - alertname: VedetteNoLeader
        eval_time: 9m
        exp_alerts:
          - exp_labels: {namespace: sip, severity: critical}
            exp_annotations:
              summary: No manager runs in sip; phones get 503
              runbook_url: docs/monitoring.md#vedettenoleader

  - name: the loss of the last dispatcher fires without a verdict
    interval: 1m
    input_series:
      - {series: 'vedette_log_leader{namespace="sip", pod="a", group="1"}', values: 1x6}
      - {series: 'vedette_dispatcher_requests_in_flight{namespace="sip", pod="d"}', values: 0x2 stale}
    alert_rule_test:
      - {alertname: VedetteNoDispatcher, eval_time: 2m, exp_alerts: []}
      - alertname: VedetteNoDispatcher
        eval_time: 5m
        exp_alerts:
          - exp_labels: {namespace: sip, severity: critical}
            exp_annotations:
              summary: No dispatcher runs in sip; phones get no answers
              runbook_url: docs/monitoring.md#vedettenodispatcher

  - name: the first event of a counter fires for a while
    interval: 1m
    input_series:
      - {series: 'vedette_manager_replicas_diverged_total{namespace="sip", pod="a"}', values: _ 1x70}
      - {series: 'vedette_manager_questions_failed_total{namespace="sip", pod="a"}', values: _ 1x70}
      - {series: 'vedette_manager_full_total{namespace="sip", pod="a", bound="memory"}', values: _ 1x70}
      - {series: 'vedette_manager_full_total{namespace="sip", pod="a", bound="people_of_tenant"}', values: _ 1+1x70}
    alert_rule_test:
      - alertname: VedetteReplicasDiverged
        eval_time: 2m
        exp_alerts:
          - exp_labels: {namespace: sip, pod: a, severity: critical}
            exp_annotations:
              summary: Manager a reports that two managers have different states
              runbook_url: docs/monitoring.md#vedettereplicasdiverged
      - alertname: VedetteNoAuthAdapter
        eval_time: 2m
        exp_alerts:
          - exp_labels: {namespace: sip, pod: a, severity: critical}
            exp_annotations:
              summary: a gets no answers from the auth-adapters; phones without a cached authorisation are refused
              runbook_url: docs/monitoring.md#vedettenoauthadapter
      - alertname: VedetteLimitReached
        eval_time: 2m
        exp_alerts:
          - exp_labels: {namespace: sip, pod: a, bound: memory, limit: memory, severity: warning}
            exp_annotations:
              summary: a has reached a limit (memory) and refused requests
              runbook_url: docs/monitoring.md#vedettelimitreached
      - {alertname: VedetteReplicasDiverged, eval_time: 65m, exp_alerts: []}
      - {alertname: VedetteNoAuthAdapter, eval_time: 5m, exp_alerts: []}
      - {alertname: VedetteLimitReached, eval_time: 8m, exp_alerts: []}

  - name: stale watchers are summed over the groups
    interval: 1m
    input_series:
      - {series: 'vedette_manager_subscriptions_dirty{namespace="sip", pod="a", group="1"}', values: 40x20}
      - {series: 'vedette_manager_subscriptions_dirty{namespace="sip", pod="a", group="2"}', values: 0x9 40x10}
      - {series: 'vedette_manager_subscriptions_owned{namespace="sip", pod="a", group="1"}', values: 500x20}
      - {series: 'vedette_manager_subscriptions_owned{namespace="sip", pod="a", group="2"}', values: 500x20}
    alert_rule_test:
      - {alertname: VedetteStaleWatchers, eval_time: 9m, exp_alerts: []}
      - alertname: VedetteStaleWatchers
        eval_time: 16m
        exp_alerts:
          - exp_labels: {namespace: sip, severity: warning}
            exp_annotations:
              summary: 80 watchers in sip have not accepted the latest state for 5 minutes
              runbook_url: docs/monitoring.md#vedettestalewatchers

  - name: disk and memory fire before the manager refuses new state
    interval: 1m
    input_series:
      - {series: 'vedette_manager_disk_free_bytes{namespace="sip", pod="a"}', values: 130x9 120x10}
      - {series: 'vedette_manager_disk_needed_bytes{namespace="sip", pod="a"}', values: 100x20}
      - {series: 'vedette_process_memory_bytes{namespace="sip", pod="a"}', values: 90x9 95x10}
      - {series: 'vedette_manager_memory_usable_bytes{namespace="sip", pod="a"}', values: 100x20}
    alert_rule_test:
      - {alertname: VedetteDiskFull, eval_time: 9m, exp_alerts: []}
      - {alertname: VedetteMemoryFull, eval_time: 9m, exp_alerts: []}
      - alertname: VedetteDiskFull
        eval_time: 16m
        exp_alerts:
          - exp_labels: {namespace: sip, pod: a, severity: warning}
            exp_annotations:
              summary: a has little free disk; below limits.free_disk_percent it refuses new state
              runbook_url: docs/monitoring.md#vedettediskfull
      - alertname: VedetteMemoryFull
        eval_time: 16m
        exp_alerts:
          - exp_labels: {namespace: sip, pod: a, severity: warning}
            exp_annotations:
              summary: a has little memory left; it refuses new state above limits.memory_percent, or with less than 96 MiB free
              runbook_url: docs/monitoring.md#vedettememoryfull

  - name: a certificate fires in its last two weeks
    interval: 1m
    input_series:
      - {series: 'vedette_tls_certificate_expires_seconds{namespace="sip", pod="a", for="inner"}', values: 1209720x5}
    alert_rule_test:
      - {alertname: VedetteCertificateExpires, eval_time: 1m, exp_alerts: []}
      - alertname: VedetteCertificateExpires
        eval_time: 3m
        exp_alerts:
          - exp_labels: {namespace: sip, pod: a, for: inner, severity: warning}
            exp_annotations:
              summary: The certificate (inner) of a expires in 13d 23h 59m 0s
              runbook_url: docs/monitoring.md#vedettecertificateexpires

  - name: slow billing is not down although its breaker is open, and a short burst does not fire
    interval: 1m
    input_series:
      - {series: 'vedette_auth_breaker_state{namespace="sip", pod="a"}', values: 2x10}
      - {series: 'vedette_auth_billing_down{namespace="sip", pod="a"}', values: 0x10}
      - {series: 'vedette_auth_billing_slow{namespace="sip", pod="a"}', values: 1 1 0 1x7}
      - {series: 'vedette_auth_calls_queued{namespace="sip", pod="a"}', values: 900x10}
      - {series: 'vedette_work_failing{namespace="sip", pod="m", kind="billing"}', values: 1x10}
    alert_rule_test:
      - {alertname: VedetteBillingSlow, eval_time: 4m, exp_alerts: []}
      - {alertname: VedetteBillingDown, eval_time: 7m, exp_alerts: []}
      - {alertname: VedetteBillingFailing, eval_time: 7m, exp_alerts: []}
      - alertname: VedetteBillingSlow
        eval_time: 7m
        exp_alerts:
          - exp_labels: {namespace: sip, severity: warning}
            exp_annotations:
              summary: The billing system in sip is slow, with 900 calls in the queue; `vedette ctl status` has its rate and latency
              runbook_url: docs/monitoring.md#vedettebillingslow

  - name: billing that is down fires
    interval: 1m
    input_series:
      - {series: 'vedette_auth_billing_down{namespace="sip", pod="a"}', values: 0 1x2 0}
    alert_rule_test:
      - alertname: VedetteBillingDown
        eval_time: 3m
        exp_alerts:
          - exp_labels: {namespace: sip, pod: a, severity: critical}
            exp_annotations:
              summary: a gets no response from the billing system; unless another adapter does, phones without a cached authorisation are refused
              runbook_url: docs/monitoring.md#vedettebillingdown
      - {alertname: VedetteBillingDown, eval_time: 4m, exp_alerts: []}

  - name: settings that are not in force fire, but not during a rolling restart
    interval: 1m
    input_series:
      - {series: 'vedette_settings_refused{namespace="sip", pod="a"}', values: 1x7 0x60}
      - {series: 'vedette_settings_awaiting_restart{namespace="sip", pod="a"}', values: 2x70}
      - {series: 'vedette_settings_awaiting_restart{namespace="sip", pod="b"}', values: 2x10 0x60}
    alert_rule_test:
      - alertname: VedetteSettingsRefused
        eval_time: 6m
        exp_alerts:
          - exp_labels: {namespace: sip, severity: warning}
            exp_annotations:
              summary: "Processes in sip that refuse their changed settings file: 1; their next start may fail"
              runbook_url: docs/monitoring.md#vedettesettingsrefused
      - {alertname: VedetteSettingsRefused, eval_time: 9m, exp_alerts: []}
      - {alertname: VedetteRestartNeeded, eval_time: 30m, exp_alerts: []}
      - alertname: VedetteRestartNeeded
        eval_time: 61m
        exp_alerts:
          - exp_labels: {namespace: sip, severity: info}
            exp_annotations:
              summary: "Processes in sip with changed settings that need a restart: 1"
              runbook_url: docs/monitoring.md#vedetterestartneeded

  - name: a backup job fires if it has never succeeded, or not since its last start
    interval: 1m
    input_series:
      - {series: 'kube_cronjob_status_last_schedule_time{namespace="sip", cronjob="vedette-backup"}', values: 0x79 4800x70}
      - {series: 'kube_cronjob_status_last_successful_time{namespace="sip", cronjob="vedette-backup"}', values: _x70 4200x80}
    alert_rule_test:
      - alertname: VedetteBackupJobFailing
        eval_time: 61m
        exp_alerts:
          - exp_labels: {namespace: sip, severity: warning}
            exp_annotations:
              summary: The last backup job in sip has not stored a checked backup
              runbook_url: docs/monitoring.md#vedettebackupjobfailing
      - {alertname: VedetteBackupJobFailing, eval_time: 75m, exp_alerts: []}
      - alertname: VedetteBackupJobFailing
        eval_time: 145m
        exp_alerts:
          - exp_labels: {namespace: sip, severity: warning}
            exp_annotations:
              summary: The last backup job in sip has not stored a checked backup
              runbook_url: docs/monitoring.md#vedettebackupjobfailing
