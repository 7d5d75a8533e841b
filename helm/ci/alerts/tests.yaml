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
              runbook_url: docs/operations.md#vedettetwoversions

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
              runbook_url: docs/operations.md#vedettepbxdown
      - {alertname: VedettePbxDown, eval_time: 3m, exp_alerts: []}
