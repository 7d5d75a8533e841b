
+---
+# Source: vedette/templates/networkpolicy.yaml
+apiVersion: networking.k8s.io/v1
+kind: NetworkPolicy
+metadata: {name: vedette-api, labels: {"app.kubernetes.io/component":"api","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  podSelector: {matchLabels: {"app.kubernetes.io/component":"api","app.kubernetes.io/instance":"vedette","app.kubernetes.io/name":"vedette"}}
+  policyTypes: [Ingress]
+  ingress:
+    - ports: [{port: 8080, protocol: TCP}]
+---
+# Source: vedette/templates/networkpolicy.yaml
+apiVersion: networking.k8s.io/v1
+kind: NetworkPolicy
+metadata: {name: vedette-auth, labels: {"app.kubernetes.io/component":"auth","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  podSelector: {matchLabels: {"app.kubernetes.io/component":"auth","app.kubernetes.io/instance":"vedette","app.kubernetes.io/name":"vedette"}}
+  policyTypes: [Ingress]
+  ingress:
+    - ports: [{port: 7300, protocol: TCP}]
+      from:
+        - podSelector: {matchLabels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/name":"vedette"}}
+    - ports: [{port: 8080, protocol: TCP}]
+---
+# Source: vedette/templates/networkpolicy.yaml
+apiVersion: networking.k8s.io/v1
+kind: NetworkPolicy
+metadata: {name: vedette-dispatcher, labels: {"app.kubernetes.io/component":"dispatcher","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  podSelector: {matchLabels: {"app.kubernetes.io/component":"dispatcher","app.kubernetes.io/instance":"vedette","app.kubernetes.io/name":"vedette"}}
+  policyTypes: [Ingress]
+  ingress:
+    - ports: [{port: 5060, protocol: UDP}]
+    - ports: [{port: 5060, protocol: TCP}]
+    - ports: [{port: 5061, protocol: TCP}]
+    - ports: [{port: 8443, protocol: TCP}]
+    - ports: [{port: 7000, protocol: TCP}]
+      from:
+        - podSelector: {matchLabels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/name":"vedette"}}
+        - podSelector: {matchLabels: {"app.kubernetes.io/component":"dispatcher","app.kubernetes.io/instance":"vedette","app.kubernetes.io/name":"vedette"}}
+    - ports: [{port: 8080, protocol: TCP}]
+---
+# Source: vedette/templates/networkpolicy.yaml
+apiVersion: networking.k8s.io/v1
+kind: NetworkPolicy
+metadata: {name: vedette-manager, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  podSelector: {matchLabels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/name":"vedette"}}
+  policyTypes: [Ingress]
+  ingress:
+    - ports: [{port: 7101, protocol: TCP}]
+      from:
+        - podSelector: {matchLabels: {"app.kubernetes.io/component":"dispatcher","app.kubernetes.io/instance":"vedette","app.kubernetes.io/name":"vedette"}}
+    - ports: [{port: 7201, protocol: TCP}]
+      from:
+        - podSelector: {matchLabels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/name":"vedette"}}
+        - podSelector: {matchLabels: {"app.kubernetes.io/component":"dispatcher","app.kubernetes.io/instance":"vedette","app.kubernetes.io/name":"vedette"}}
+        - podSelector: {matchLabels: {"app.kubernetes.io/component":"api","app.kubernetes.io/instance":"vedette","app.kubernetes.io/name":"vedette"}}
+    - ports: [{port: 8080, protocol: TCP}]

-# Source: vedette/templates/auth.yaml
-apiVersion: v1
-kind: Secret
-metadata: {name: vedette-demo-accounts, labels: {"app.kubernetes.io/component":"auth","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
-stringData:
-  accounts.toml: |
-    [[account]]
-    uri = "sip:alice@vedette.test"
-    password = "alicepw"
-    [[account]]
-    uri = "sip:bob@vedette.test"
-    password = "bobpw"
-    [[account]]
-    uri = "sip:carol@vedette.test"
-    password = "carolpw"
----
-# Source: vedette/templates/secret.yaml
-apiVersion: v1
-kind: Secret
-metadata: {name: vedette-secret, labels: {"app.kubernetes.io/component":"secret","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}, annotations: {"argocd.argoproj.io/compare-options":"IgnoreExtraneous","argocd.argoproj.io/sync-options":"Prune=false,Delete=false","helm.sh/resource-policy":"keep","kustomize.toolkit.fluxcd.io/prune":"disabled"}}
-data:
-  secret: (made)
-  token: (made)
-  metrics: (made)
----

-metadata: {name: vedette-tls, labels: {"app.kubernetes.io/component":"tls","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}, annotations: {"argocd.argoproj.io/compare-options":"IgnoreExtraneous","argocd.argoproj.io/sync-options":"Prune=false,Delete=false","helm.sh/resource-policy":"keep","kustomize.toolkit.fluxcd.io/prune":"disabled","vedette/renewed":""}}
+metadata: {name: vedette-tls, labels: {"app.kubernetes.io/component":"tls","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}, annotations: {"argocd.argoproj.io/compare-options":"IgnoreExtraneous","argocd.argoproj.io/sync-options":"Prune=false,Delete=false","helm.sh/resource-policy":"keep","kustomize.toolkit.fluxcd.io/prune":"disabled","vedette/renewed":"2026"}}

+    dispatcher:
+      cert: /etc/vedette/phones/tls.crt
+      key: /etc/vedette/phones/tls.key

-    - vedette.test
+    - example.com
+    expires:
+      publish:
+        max: 7200

+    limits:
+      connections: 2000000

+      otlp: http://collector:4317

-      mode: require
+      mode: prefer

-  members: "[{name=vedette-manager-0,grpc=vedette-manager-0.sip.svc:7201},{name=vedette-manager-1,grpc=vedette-manager-1.sip.svc:7201},{name=vedette-manager-2,grpc=vedette-manager-2.sip.svc:7201}]"
-  managers: "vedette-manager-0.sip.svc:7201,vedette-manager-1.sip.svc:7201,vedette-manager-2.sip.svc:7201"
+  members: "[{name=vedette-manager-0,grpc=vedette-manager-0.sip.svc:7201},{name=vedette-manager-1,grpc=vedette-manager-1.sip.svc:7201},{name=vedette-manager-2,grpc=vedette-manager-2.sip.svc:7201},{name=vedette-manager-3,grpc=vedette-manager-3.sip.svc:7201},{name=vedette-manager-4,grpc=vedette-manager-4.sip.svc:7201}]"
+  managers: "vedette-manager-0.sip.svc:7201,vedette-manager-1.sip.svc:7201,vedette-manager-2.sip.svc:7201,vedette-manager-3.sip.svc:7201,vedette-manager-4.sip.svc:7201"
+---
+# Source: vedette/templates/monitoring.yaml
+apiVersion: v1
+kind: ConfigMap
+metadata: {name: vedette-monitoring-dashboard, labels: {"app.kubernetes.io/component":"monitoring","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0","grafana_dashboard":"1","release":"prometheus"}}
+data:
+  vedette.json: "{\"panels\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"mappings\":[{\"options\":{\"0\":{\"color\":\"red\",\"text\":\"no\"},\"0.5\":{\"color\":\"orange\",\"text\":\"partly\"},\"1\":{\"color\":\"green\",\"text\":\"yes\"}},\"type\":\"value\"}]}},\"gridPos\":{\"h\":6,\"w\":3,\"x\":0,\"y\":0},\"id\":25,\"targets\":[{\"expr\":\"max(vedette_verdict_serving{namespace=\\\"$namespace\\\"})\",\"instant\":true,\"legendFormat\":\"served\",\"refId\":\"A\"}],\"title\":\"Phones are served\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"mappings\":[{\"options\":{\"0\":{\"color\":\"red\",\"text\":\"no\"},\"1\":{\"color\":\"green\",\"text\":\"yes\"}},\"type\":\"value\"}]}},\"gridPos\":{\"h\":6,\"w\":3,\"x\":3,\"y\":0},\"id\":26,\"targets\":[{\"expr\":\"max(vedette_verdict_well{namespace=\\\"$namespace\\\"})\",\"instant\":true,\"legendFormat\":\"well\",\"refId\":\"A\"}],\"title\":\"All is well\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"color\":{\"fixedColor\":\"text\",\"mode\":\"fixed\"}}},\"gridPos\":{\"h\":6,\"w\":6,\"x\":6,\"y\":0},\"id\":27,\"targets\":[{\"expr\":\"max by (of) (vedette_verdict_tolerated_failures{namespace=\\\"$namespace\\\"})\",\"instant\":true,\"legendFormat\":\"{{of}}s\",\"refId\":\"A\"}],\"title\":\"Can fail without harm\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"short\"}},\"gridPos\":{\"h\":6,\"w\":12,\"x\":12,\"y\":0},\"id\":28,\"targets\":[{\"expr\":\"min by (kind, severity) (vedette_verdict_findings{namespace=\\\"$namespace\\\"} and ignoring (kind, severity) (vedette_verdict_serving == scalar(max(vedette_verdict_serving{namespace=\\\"$namespace\\\"})))) \\u003e 0\",\"legendFormat\":\"{{severity}}: {{kind}}\",\"refId\":\"A\"}],\"title\":\"Findings\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"reqps\"}},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":6},\"id\":1,\"targets\":[{\"expr\":\"sum by (method) (rate(vedette_manager_requests_total{namespace=\\\"$namespace\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{method}}\",\"refId\":\"A\"}],\"title\":\"Requests per second\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"reqps\"}},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":6},\"id\":2,\"targets\":[{\"expr\":\"sum by (status) (rate(vedette_manager_responses_total{namespace=\\\"$namespace\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{status}}\",\"refId\":\"A\"}],\"title\":\"Responses per second\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"s\"}},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":14},\"id\":3,\"targets\":[{\"expr\":\"histogram_quantile(0.99, sum by (le) (rate(vedette_manager_publish_to_notify_seconds_bucket{namespace=\\\"$namespace\\\"}[$__rate_interval])))\",\"legendFormat\":\"99 %\",\"refId\":\"A\"},{\"expr\":\"histogram_quantile(0.5, sum by (le) (rate(vedette_manager_publish_to_notify_seconds_bucket{namespace=\\\"$namespace\\\"}[$__rate_interval])))\",\"legendFormat\":\"50 %\",\"refId\":\"B\"}],\"title\":\"Time from PUBLISH to NOTIFY\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"reqps\"}},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":14},\"id\":4,\"targets\":[{\"expr\":\"sum by (outcome) (rate(vedette_manager_notify_outcomes_total{namespace=\\\"$namespace\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{outcome}}\",\"refId\":\"A\"}],\"title\":\"NOTIFY outcomes per second\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"short\"}},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":22},\"id\":5,\"targets\":[{\"expr\":\"sum(max by (group) (vedette_manager_subscriptions{namespace=\\\"$namespace\\\"} and vedette_log_leader \\u003e 0) or max by (group) (vedette_manager_subscriptions{namespace=\\\"$namespace\\\"}))\",\"legendFormat\":\"subscriptions\",\"refId\":\"A\"},{\"expr\":\"sum(vedette_manager_subscriptions_dirty{namespace=\\\"$namespace\\\"})\",\"legendFormat\":\"not up to date\",\"refId\":\"B\"}],\"title\":\"Subscriptions\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"short\"}},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":22},\"id\":6,\"targets\":[{\"expr\":\"sum(max by (group) (vedette_manager_presentities{namespace=\\\"$namespace\\\"} and vedette_log_leader \\u003e 0) or max by (group) (vedette_manager_presentities{namespace=\\\"$namespace\\\"}))\",\"legendFormat\":\"presentities\",\"refId\":\"A\"},{\"expr\":\"sum(max by (group) (vedette_manager_bindings{namespace=\\\"$namespace\\\"} and vedette_log_leader \\u003e 0) or max by (group) (vedette_manager_bindings{namespace=\\\"$namespace\\\"}))\",\"legendFormat\":\"bindings\",\"refId\":\"B\"}],\"title\":\"Presentities and bindings\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"short\"}},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":30},\"id\":7,\"targets\":[{\"expr\":\"vedette_log_leader{namespace=\\\"$namespace\\\"}\",\"legendFormat\":\"{{pod}}, group {{group}}\",\"refId\":\"A\"}],\"title\":\"Leader of each group\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"s\"}},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":30},\"id\":8,\"targets\":[{\"expr\":\"histogram_quantile(0.99, sum by (le, pod) (rate(vedette_log_sync_seconds_bucket{namespace=\\\"$namespace\\\"}[$__rate_interval])))\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Journal write and sync, 99th percentile\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"short\"}},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":38},\"id\":9,\"targets\":[{\"expr\":\"sum by (pod, transport) (vedette_dispatcher_connections{namespace=\\\"$namespace\\\"})\",\"legendFormat\":\"{{pod}} {{transport}}\",\"refId\":\"A\"}],\"title\":\"Phone connections\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"reqps\"}},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":38},\"id\":10,\"targets\":[{\"expr\":\"sum by (outcome) (rate(vedette_auth_questions_total{namespace=\\\"$namespace\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{outcome}}\",\"refId\":\"A\"}],\"title\":\"Requests to the auth-adapters\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"percentunit\"}},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":46},\"id\":11,\"targets\":[{\"expr\":\"vedette_process_memory_bytes{namespace=\\\"$namespace\\\"} / vedette_process_memory_limit_bytes{namespace=\\\"$namespace\\\"}\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Memory used, share of the limit\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"percentunit\"}},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":46},\"id\":12,\"targets\":[{\"expr\":\"vedette_manager_disk_free_bytes{namespace=\\\"$namespace\\\"} / vedette_manager_disk_size_bytes{namespace=\\\"$namespace\\\"}\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Free disk\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"With many PBXs only the 40 highest series of each moment.\",\"fieldConfig\":{\"defaults\":{\"unit\":\"short\"}},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":54},\"id\":13,\"targets\":[{\"expr\":\"topk(40, max by (kind, name) (vedette_work_failing{namespace=\\\"$namespace\\\", kind!=\\\"calendars\\\"}))\",\"legendFormat\":\"{{kind}} {{name}}\",\"refId\":\"A\"},{\"expr\":\"sum(vedette_work_failing{namespace=\\\"$namespace\\\", kind=\\\"calendars\\\"})\",\"legendFormat\":\"calendars\",\"refId\":\"B\"},{\"expr\":\"max(vedette_dispatcher_pbxs_silent{namespace=\\\"$namespace\\\"})\",\"legendFormat\":\"silent PBXs\",\"refId\":\"C\"}],\"title\":\"Failing work in the background\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"s\"}},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":54},\"id\":14,\"targets\":[{\"expr\":\"time() - max by (kind, name) (vedette_work_last_success_timestamp_seconds{namespace=\\\"$namespace\\\"} \\u003e 0)\",\"legendFormat\":\"{{kind}} {{name}}\",\"refId\":\"A\"}],\"title\":\"Time since the last success\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"ops\"}},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":62},\"id\":15,\"targets\":[{\"expr\":\"sum by (connector, outcome) (rate(vedette_connector_states_total{namespace=\\\"$namespace\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{connector}}, {{outcome}}\",\"refId\":\"A\"}],\"title\":\"States for connectors per second\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"short\"}},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":62},\"id\":16,\"targets\":[{\"expr\":\"sum by (connector) (vedette_connector_presentities{namespace=\\\"$namespace\\\", phase=\\\"waiting\\\"})\",\"legendFormat\":\"{{connector}}\",\"refId\":\"A\"}],\"title\":\"Presentities that wait for a connector\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"With many PBXs only the 20 lowest series of each moment.\",\"fieldConfig\":{\"defaults\":{\"unit\":\"short\"}},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":70},\"id\":17,\"targets\":[{\"expr\":\"bottomk(20, min by (upstream) (vedette_dispatcher_upstreams_live{namespace=\\\"$namespace\\\"}))\",\"legendFormat\":\"upstream {{upstream}}\",\"refId\":\"A\"},{\"expr\":\"min by (peer) (vedette_manager_peer_up{namespace=\\\"$namespace\\\"})\",\"legendFormat\":\"peer {{peer}}\",\"refId\":\"B\"}],\"title\":\"Upstreams and peers that answer\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"With many PBXs only the 20 highest series of each moment.\",\"fieldConfig\":{\"defaults\":{\"unit\":\"reqps\"}},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":70},\"id\":18,\"targets\":[{\"expr\":\"topk(20, sum by (upstream) (rate(vedette_dispatcher_upstream_requests_total{namespace=\\\"$namespace\\\"}[$__rate_interval])))\",\"legendFormat\":\"{{upstream}}\",\"refId\":\"A\"}],\"title\":\"Requests to upstreams per second\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"With many PBXs only the 40 highest series of each moment.\",\"fieldConfig\":{\"defaults\":{\"unit\":\"short\"}},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":78},\"id\":19,\"targets\":[{\"expr\":\"topk(40, sum by (pbx, state) (vedette_pbx_subscriptions{namespace=\\\"$namespace\\\"}))\",\"legendFormat\":\"{{pbx}}, {{state}}\",\"refId\":\"A\"},{\"expr\":\"sum by (peer) (vedette_manager_peer_subscriptions{namespace=\\\"$namespace\\\"})\",\"legendFormat\":\"peer {{peer}}\",\"refId\":\"B\"}],\"title\":\"Subscriptions at PBXs and peers\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"description\":\"With many PBXs only the 40 highest series of each moment.\",\"fieldConfig\":{\"defaults\":{\"unit\":\"ops\"}},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":78},\"id\":20,\"targets\":[{\"expr\":\"topk(40, sum by (pbx, outcome) (rate(vedette_pbx_calls_total{namespace=\\\"$namespace\\\"}[$__rate_interval])))\",\"legendFormat\":\"{{pbx}}, {{outcome}}\",\"refId\":\"A\"}],\"title\":\"Calls through the API per second\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"reqps\"}},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":86},\"id\":21,\"targets\":[{\"expr\":\"sum by (code) (rate(vedette_http_responses_total{namespace=\\\"$namespace\\\"}[$__rate_interval]))\",\"legendFormat\":\"HTTP {{code}}\",\"refId\":\"A\"},{\"expr\":\"sum by (code) (rate(vedette_http_grpc_responses_total{namespace=\\\"$namespace\\\"}[$__rate_interval]))\",\"legendFormat\":\"gRPC {{code}}\",\"refId\":\"B\"}],\"title\":\"API responses per second\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"short\"}},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":86},\"id\":22,\"targets\":[{\"expr\":\"sum(max by (group) (vedette_manager_sources{namespace=\\\"$namespace\\\"} and vedette_log_leader \\u003e 0) or max by (group) (vedette_manager_sources{namespace=\\\"$namespace\\\"}))\",\"legendFormat\":\"sources of programs\",\"refId\":\"A\"},{\"expr\":\"sum(vedette_http_event_streams{namespace=\\\"$namespace\\\"})\",\"legendFormat\":\"followed presentities\",\"refId\":\"B\"},{\"expr\":\"sum(max by (group) (vedette_manager_mailboxes{namespace=\\\"$namespace\\\"} and vedette_log_leader \\u003e 0) or max by (group) (vedette_manager_mailboxes{namespace=\\\"$namespace\\\"}))\",\"legendFormat\":\"users with kept messages\",\"refId\":\"C\"}],\"title\":\"Sources, event streams and kept messages\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"bytes\"}},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":94},\"id\":23,\"targets\":[{\"expr\":\"vedette_record_bytes{namespace=\\\"$namespace\\\"}\",\"legendFormat\":\"{{pod}}\",\"refId\":\"A\"}],\"title\":\"Size of the record of changes\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"short\"}},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":94},\"id\":24,\"targets\":[{\"expr\":\"max(vedette_cluster_members{namespace=\\\"$namespace\\\"})\",\"legendFormat\":\"members\",\"refId\":\"A\"},{\"expr\":\"count(vedette_cluster_members{namespace=\\\"$namespace\\\"})\",\"legendFormat\":\"running\",\"refId\":\"B\"},{\"expr\":\"sum(vedette_record_gaps{namespace=\\\"$namespace\\\"})\",\"legendFormat\":\"gaps\",\"refId\":\"C\"}],\"title\":\"Managers, and gaps in their records\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"short\"}},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":102},\"id\":29,\"targets\":[{\"expr\":\"max(vedette_auth_billing_slow{namespace=\\\"$namespace\\\"})\",\"legendFormat\":\"slow\",\"refId\":\"A\"},{\"expr\":\"max(vedette_auth_billing_down{namespace=\\\"$namespace\\\"})\",\"legendFormat\":\"down\",\"refId\":\"B\"}],\"title\":\"Billing is slow or down\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"reqps\"}},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":102},\"id\":30,\"targets\":[{\"expr\":\"sum(rate(vedette_auth_calls_total{namespace=\\\"$namespace\\\"}[$__rate_interval]))\",\"legendFormat\":\"calls\",\"refId\":\"A\"}],\"title\":\"Calls to billing\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"s\"}},\"gridPos\":{\"h\":8,\"w\":12,\"x\":0,\"y\":110},\"id\":31,\"targets\":[{\"expr\":\"histogram_quantile(0.99, sum by (le) (rate(vedette_auth_call_seconds_bucket{namespace=\\\"$namespace\\\"}[$__rate_interval])))\",\"legendFormat\":\"call\",\"refId\":\"A\"},{\"expr\":\"histogram_quantile(0.99, sum by (le) (rate(vedette_auth_queue_seconds_bucket{namespace=\\\"$namespace\\\"}[$__rate_interval])))\",\"legendFormat\":\"wait in the queue\",\"refId\":\"B\"}],\"title\":\"Latency of billing, 99th percentile\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"short\"}},\"gridPos\":{\"h\":8,\"w\":12,\"x\":12,\"y\":110},\"id\":32,\"targets\":[{\"expr\":\"sum(vedette_auth_calls_queued{namespace=\\\"$namespace\\\"})\",\"legendFormat\":\"queued\",\"refId\":\"A\"},{\"expr\":\"sum(vedette_auth_calls_in_flight{namespace=\\\"$namespace\\\"})\",\"legendFormat\":\"in flight\",\"refId\":\"B\"},{\"expr\":\"sum(vedette_auth_calls_in_flight_limit{namespace=\\\"$namespace\\\"})\",\"legendFormat\":\"limit in flight\",\"refId\":\"C\"}],\"title\":\"Queue of calls to billing\",\"type\":\"timeseries\"}],\"refresh\":\"30s\",\"schemaVersion\":39,\"templating\":{\"list\":[{\"name\":\"datasource\",\"query\":\"prometheus\",\"type\":\"datasource\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"name\":\"namespace\",\"query\":\"label_values(vedette_manager_subscriptions, namespace)\",\"refresh\":1,\"type\":\"query\"}]},\"time\":{\"from\":\"now-3h\",\"to\":\"now\"},\"title\":\"Vedette\",\"uid\":\"vedette\"}"
+---
+# Source: vedette/templates/backup.yaml
+apiVersion: v1
+kind: PersistentVolumeClaim
+metadata: {name: vedette-backup, labels: {"app.kubernetes.io/component":"backup","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}, annotations: {"argocd.argoproj.io/compare-options":"IgnoreExtraneous","argocd.argoproj.io/sync-options":"Prune=false,Delete=false","helm.sh/resource-policy":"keep","kustomize.toolkit.fluxcd.io/prune":"disabled"}}
+spec: {"accessModes":["ReadWriteOnce"],"resources":{"requests":{"storage":"5Gi"}},"storageClassName":"slow"}

+# Source: vedette/templates/backup.yaml
+# API servers are not ready without a majority of the managers, and a recovery then begins with a backup.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-api-all, labels: {"app.kubernetes.io/component":"backup","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {"app.kubernetes.io/component":"api","app.kubernetes.io/instance":"vedette","app.kubernetes.io/name":"vedette"}
+  ports: [{name: http, port: 80, targetPort: http, protocol: TCP}]
+---

-metadata: {name: vedette-dispatcher, labels: {"app.kubernetes.io/component":"dispatcher","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}, annotations: {}}
-spec:
-  ports: [{"name":"sip-udp","port":5060,"protocol":"UDP","targetPort":"sip-udp"},{"name":"sip","port":5060,"protocol":"TCP","targetPort":"sip"}]
+metadata: {name: vedette-dispatcher-tcp, labels: {"app.kubernetes.io/component":"dispatcher","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}, annotations: {"pool":"sip"}}
+spec:
+  externalTrafficPolicy: "Local"
+  loadBalancerSourceRanges: ["192.0.2.0/24"]
+  ports: [{"name":"sip","port":5060,"protocol":"TCP","targetPort":"sip"},{"name":"sips","port":5061,"protocol":"TCP","targetPort":"sips"},{"name":"wss","port":443,"protocol":"TCP","targetPort":"wss"}]

+  type: "LoadBalancer"
+---
+# Source: vedette/templates/dispatchers.yaml
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-dispatcher-udp, labels: {"app.kubernetes.io/component":"dispatcher","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}, annotations: {"pool":"sip"}}
+spec:
+  externalTrafficPolicy: "Local"
+  loadBalancerSourceRanges: ["192.0.2.0/24"]
+  ports: [{"name":"sip-udp","port":5060,"protocol":"UDP","targetPort":"sip-udp"}]
+  selector: {"app.kubernetes.io/component":"dispatcher","app.kubernetes.io/instance":"vedette","app.kubernetes.io/name":"vedette"}
+  type: "LoadBalancer"

+  ports: [{name: grpc, port: 7201, protocol: TCP}]
+---
+# Source: vedette/templates/managers.yaml
+# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-manager-3, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {statefulset.kubernetes.io/pod-name: vedette-manager-3}
+  ports: [{name: grpc, port: 7201, protocol: TCP}]
+---
+# Source: vedette/templates/managers.yaml
+# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-manager-4, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {statefulset.kubernetes.io/pod-name: vedette-manager-4}

-        image: vedette:0.6.0
-        imagePullPolicy: IfNotPresent
+        envFrom:
+        - secretRef:
+            name: vedette-settings
+        image: registry.example.com/vedette:1@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
+        imagePullPolicy: Always

+      imagePullSecrets:
+      - name: registry

-              name: vedette-secret
+              name: vedette-secrets

-        image: vedette:0.6.0
-        imagePullPolicy: IfNotPresent
+        envFrom:
+        - secretRef:
+            name: vedette-settings
+        image: registry.example.com/vedette:1@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
+        imagePullPolicy: Always

+      imagePullSecrets:
+      - name: registry

-              name: vedette-demo-accounts
+              name: vedette-accounts

-metadata: {name: vedette-dispatcher, labels: {"app.kubernetes.io/component":"dispatcher","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}, annotations: {vedette/replicas: "2"}}
-spec:
-  replicas: 2
+metadata: {name: vedette-dispatcher, labels: {"app.kubernetes.io/component":"dispatcher","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}, annotations: {vedette/replicas: "auto"}}
+spec:

-          value: vedette-dispatcher.sip.svc:5060
+          value: sip.example.com:5060

-        image: vedette:0.6.0
-        imagePullPolicy: IfNotPresent
+        - name: VEDETTE_DISPATCHER__LISTENERS
+          value: '[{transport=tls,bind="$(POD_IP):5061",advertise="sip.example.com:5061"},{transport=wss,bind="$(POD_IP):8443",advertise="sip.example.com:443"}]'
+        - name: VEDETTE_DISPATCHER__PUBLIC_NAME
+          value: sip.example.com
+        envFrom:
+        - secretRef:
+            name: vedette-settings
+        image: registry.example.com/vedette:1@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
+        imagePullPolicy: Always

+          protocol: TCP
+        - containerPort: 5061
+          name: sips
+          protocol: TCP
+        - containerPort: 8443
+          name: wss

+      imagePullSecrets:
+      - name: registry

-              name: vedette-secret
+              name: vedette-secrets

+          - secret:
+              items:
+              - key: tls.crt
+                path: phones/tls.crt
+              - key: tls.key
+                path: phones/tls.key
+              name: sip-example-com
+---
+# Source: vedette/templates/dispatchers.yaml
+apiVersion: autoscaling/v2
+kind: HorizontalPodAutoscaler
+metadata: {name: vedette-dispatcher, labels: {"app.kubernetes.io/component":"dispatcher","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: vedette-dispatcher}
+  minReplicas: 2
+  maxReplicas: 10
+  behavior:
+    # All phones of a removed pod have to reconnect, so remove pods slowly.
+    scaleDown: {stabilizationWindowSeconds: 1800, policies: [{type: Pods, value: 1, periodSeconds: 600}]}
+  metrics:
+    - {type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 70}}}

-metadata: {name: vedette-manager, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}, annotations: {vedette/replicas: "3", vedette/pods: (made)}}
+metadata: {name: vedette-manager, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}, annotations: {vedette/replicas: "5", vedette/pods: (made)}}

-  replicas: 3
+  replicas: 5

-        - name: VEDETTE_MANAGER__DEMO_ACCOUNTS
-          value: "true"

-        image: vedette:0.6.0
-        imagePullPolicy: IfNotPresent
+        envFrom:
+        - secretRef:
+            name: vedette-settings
+        image: registry.example.com/vedette:1@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
+        imagePullPolicy: Always

+        - mountPath: /etc/vedette-pbx
+          name: pbx
+          readOnly: true

+      imagePullSecrets:
+      - name: registry
+      priorityClassName: high

+      tolerations:
+      - key: sip
+        operator: Exists

-              name: vedette-secret
+              name: vedette-secrets

+      - name: pbx
+        secret:
+          defaultMode: 288
+          secretName: vedette-pbx

-      spec: {"accessModes":["ReadWriteOnce"],"resources":{"requests":{"storage":"5Gi"}}}
+      spec: {"accessModes":["ReadWriteOnce"],"resources":{"requests":{"storage":"20Gi"}},"storageClassName":"fast"}
+---
+# Source: vedette/templates/backup.yaml
+apiVersion: batch/v1
+kind: CronJob
+metadata: {name: vedette-backup, labels: {"app.kubernetes.io/component":"backup","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  schedule: "17 3 * * *"
+  concurrencyPolicy: Forbid
+  jobTemplate:
+    spec:
+      backoffLimit: 3
+      template:
+        metadata:
+          labels: {"app.kubernetes.io/component":"backup","app.kubernetes.io/instance":"vedette","app.kubernetes.io/name":"vedette"}
+        spec:
+          affinity:
+            podAffinity:
+              preferredDuringSchedulingIgnoredDuringExecution:
+              - podAffinityTerm:
+                  labelSelector:
+                    matchLabels:
+                      statefulset.kubernetes.io/pod-name: vedette-manager-0
+                  topologyKey: kubernetes.io/hostname
+                weight: 100
+              - podAffinityTerm:
+                  labelSelector:
+                    matchLabels:
+                      statefulset.kubernetes.io/pod-name: vedette-manager-0
+                  topologyKey: topology.kubernetes.io/zone
+                weight: 100
+          automountServiceAccountToken: false
+          containers:
+          - args:
+            - ctl
+            - backup
+            - /backup/
+            - --check
+            - --keep
+            - "14"
+            env:
+            - name: VEDETTE_API
+              value: http://vedette-api-all.sip.svc
+            - name: VEDETTE_TOKEN
+              valueFrom:
+                secretKeyRef:
+                  key: token
+                  name: vedette-secrets
+            image: registry.example.com/vedette:1@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
+            imagePullPolicy: Always
+            name: ctl
+            resources:
+              limits:
+                memory: 512Mi
+              requests:
+                cpu: 10m
+                memory: 32Mi
+            securityContext:
+              allowPrivilegeEscalation: false
+              capabilities:
+                drop:
+                - ALL
+              readOnlyRootFilesystem: true
+            terminationMessagePolicy: FallbackToLogsOnError
+            volumeMounts:
+            - mountPath: /backup
+              name: backup
+          enableServiceLinks: false
+          imagePullSecrets:
+          - name: registry
+          restartPolicy: Never
+          securityContext:
+            fsGroup: 65532
+            fsGroupChangePolicy: OnRootMismatch
+            runAsGroup: 65532
+            runAsNonRoot: true
+            runAsUser: 65532
+            seccompProfile:
+              type: RuntimeDefault
+          volumes:
+          - name: backup
+            persistentVolumeClaim:
+              claimName: vedette-backup
+---
+# Source: vedette/templates/monitoring.yaml
+apiVersion: monitoring.coreos.com/v1
+kind: PodMonitor
+metadata: {name: vedette-monitoring, labels: {"app.kubernetes.io/component":"monitoring","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0","release":"prometheus"}}
+spec:
+  selector: {matchLabels: {app.kubernetes.io/name: vedette, app.kubernetes.io/instance: vedette}}
+  podTargetLabels: [app.kubernetes.io/component]
+  podMetricsEndpoints:
+    - port: http
+      path: /metrics
+      interval: 15s
+---
+# Source: vedette/templates/monitoring.yaml
+apiVersion: monitoring.coreos.com/v1
+kind: PrometheusRule
+metadata: {name: vedette-monitoring, labels: {"app.kubernetes.io/component":"monitoring","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0","release":"prometheus"}}
+spec:
+  groups:
+    - name: vedette
+      rules:
+        - record: namespace_kind:vedette_verdict_findings:min
+          # The verdict of the cluster. A manager that is cut off reports an outage, so only the managers that see the most service count.
+          expr: |
+            min by (namespace, kind, severity) (
+              vedette_verdict_findings
+              and ignoring (kind, severity) (vedette_verdict_serving == on (namespace) group_left max by (namespace) (vedette_verdict_serving))
+            )
+        - alert: VedettePhonesNotServed
+          # Here and below, a kind that is left out has an alert of its own.
+          expr: max by (namespace) (vedette_verdict_serving) < 1 unless on (namespace) namespace_kind:vedette_verdict_findings:min{kind="no_dispatcher"} > 0
+          for: 30s
+          labels: {severity: critical}
+          annotations:
+            summary: Some or all phones in {{ $labels.namespace }} are not served; `vedette ctl status` has the remedy
+            runbook_url: https://runbooks.example.com/vedette#vedettephonesnotserved
+        - alert: VedetteNotWell
+          expr: |
+            max by (namespace, kind) (
+              namespace_kind:vedette_verdict_findings:min{severity="fault", kind!~"manager_down|standby_site_down|clock_wrong|billing_failing"}
+            ) > 0
+          for: 5m
+          labels: {severity: warning}
+          annotations:
+            summary: A part of the service in {{ $labels.namespace }} has failed ({{ $labels.kind }}); `vedette ctl status` has the remedy
+            runbook_url: https://runbooks.example.com/vedette#vedettenotwell
+        - alert: VedetteStandbySiteDown
+          expr: max by (namespace) (namespace_kind:vedette_verdict_findings:min{kind="standby_site_down"}) > 0
+          for: 1m
+          labels: {severity: critical}
+          annotations:
+            summary: The serving site in {{ $labels.namespace }} has no standby site that could take over with current data
+            runbook_url: https://runbooks.example.com/vedette#vedettestandbysitedown
+        - alert: VedetteCriticalZone
+          expr: max by (namespace) (namespace_kind:vedette_verdict_findings:min{kind="critical_zone"}) > 0
+          for: 30m
+          labels: {severity: warning}
+          annotations:
+            summary: The loss of one zone would stop the service in {{ $labels.namespace }}; `vedette ctl status` names the zone
+            runbook_url: https://runbooks.example.com/vedette#vedettecriticalzone
+        - alert: VedetteNoLeader
+          expr: |
+            max by (namespace, group) (vedette_log_leader) == 0
+            or max by (namespace, group) (vedette_manager_holder_reached) == 0
+            or group by (namespace) (vedette_dispatcher_requests_in_flight) unless on (namespace) (vedette_log_leader or vedette_log_standby_lag_seconds)
+          for: 30s
+          labels: {severity: critical}
+          annotations:
+            summary: "{{ with $labels.group }}Group {{ . }} has no leader{{ else }}No manager runs{{ end }} in {{ $labels.namespace }}; phones get 503"
+            runbook_url: https://runbooks.example.com/vedette#vedettenoleader
+        - alert: VedetteNoMajority
+          expr: 2 * count by (namespace, group) (vedette_log_leader unless vedette_log_voters == 0) <= max by (namespace, group) (vedette_log_voters)
+          for: 30s
+          labels: {severity: critical}
+          annotations:
+            summary: Half or more of the managers of group {{ $labels.group }} are down in {{ $labels.namespace }}
+            runbook_url: https://runbooks.example.com/vedette#vedettenomajority
+        - alert: VedetteManagerDown
+          expr: |
+            max by (namespace) (namespace_kind:vedette_verdict_findings:min{kind="manager_down"}) > 0
+            or max by (namespace) (vedette_cluster_members)
+            - on (namespace) max by (namespace) (count by (namespace, group) (vedette_log_leader or vedette_log_standby_lag_seconds)) > 0
+          for: 5m
+          labels: {severity: warning}
+          annotations:
+            summary: "Managers down in {{ $labels.namespace }}: {{ $value }}; the cluster survives fewer failures"
+            runbook_url: https://runbooks.example.com/vedette#vedettemanagerdown
+        - alert: VedetteStandbyBehind
+          expr: max by (namespace) (min by (namespace, group) (vedette_log_standby_lag_seconds)) > 5
+          for: 1m
+          labels: {severity: critical}
+          annotations:
+            summary: The standbys in {{ $labels.namespace }} are {{ $value | humanizeDuration }} behind; the serving site or the way to it may be lost
+            runbook_url: https://runbooks.example.com/vedette#vedettestandbybehind
+        - alert: VedetteNoDispatcher
+          expr: |
+            max by (namespace) (namespace_kind:vedette_verdict_findings:min{kind="no_dispatcher"}) > 0
+            or group by (namespace) (vedette_log_leader) unless on (namespace) vedette_dispatcher_requests_in_flight
+          for: 1m
+          labels: {severity: critical}
+          annotations:
+            summary: No dispatcher runs in {{ $labels.namespace }}; phones get no answers
+            runbook_url: https://runbooks.example.com/vedette#vedettenodispatcher
+        - alert: VedetteReplicasDiverged
+          # A counter that appears with its first event has no increase. A failed scrape leaves a gap, so that the past needs a range.
+          expr: |
+            increase(vedette_manager_replicas_diverged_total[1h]) > 0
+            or vedette_manager_replicas_diverged_total unless max_over_time(vedette_manager_replicas_diverged_total[1h] offset 1h)
+          labels: {severity: critical}
+          annotations:
+            summary: Manager {{ $labels.pod }} reports that two managers have different states
+            runbook_url: https://runbooks.example.com/vedette#vedettereplicasdiverged
+        - alert: VedetteStaleWatchers
+          expr: sum by (namespace) (vedette_manager_subscriptions_dirty) > 10 + 0.05 * sum by (namespace) (vedette_manager_subscriptions_owned)
+          for: 5m
+          labels: {severity: warning}
+          annotations:
+            summary: "{{ $value }} watchers in {{ $labels.namespace }} have not accepted the latest state for 5 minutes"
+            runbook_url: https://runbooks.example.com/vedette#vedettestalewatchers
+        - alert: VedetteDiskFull
+          expr: vedette_manager_disk_free_bytes < 1.25 * vedette_manager_disk_needed_bytes
+          for: 5m
+          labels: {severity: warning}
+          annotations:
+            summary: "{{ $labels.pod }} has little free disk; below limits.free_disk_percent it refuses new state"
+            runbook_url: https://runbooks.example.com/vedette#vedettediskfull
+        - alert: VedetteMemoryFull
+          expr: vedette_process_memory_bytes > 0.94 * vedette_manager_memory_usable_bytes
+          for: 5m
+          labels: {severity: warning}
+          annotations:
+            summary: "{{ $labels.pod }} has little memory left; it refuses new state above limits.memory_percent, or with less than 96 MiB free"
+            runbook_url: https://runbooks.example.com/vedette#vedettememoryfull
+        - alert: VedetteAddManagers
+          expr: max by (namespace) (vedette_process_memory_bytes / vedette_manager_memory_usable_bytes) > 0.6
+          for: 1h
+          labels: {severity: info}
+          annotations:
+            summary: A manager in {{ $labels.namespace }} uses {{ $value | humanizePercentage }} of its memory; add managers before it must take the groups of another
+            runbook_url: https://runbooks.example.com/vedette#vedetteaddmanagers
+        - alert: VedetteMoveStuck
+          expr: |
+            max by (namespace) (vedette_cluster_groups_moving) > 0
+            unless max by (namespace) (changes(vedette_cluster_directory_version[15m])) > 0
+          for: 5m
+          labels: {severity: warning}
+          annotations:
+            summary: A group in {{ $labels.namespace }} has been moving between managers for 20 minutes
+            runbook_url: https://runbooks.example.com/vedette#vedettemovestuck
+        - alert: VedetteCertificateExpires
+          expr: vedette_tls_certificate_expires_seconds - time() < 14 * 86400
+          labels: {severity: warning}
+          annotations:
+            summary: The certificate ({{ $labels.for }}) of {{ $labels.pod }} expires in {{ $value | humanizeDuration }}
+            runbook_url: https://runbooks.example.com/vedette#vedettecertificateexpires
+        - alert: VedetteBillingDown
+          # An open breaker alone is no outage: it also pauses the calls to a billing system that is busy.
+          expr: max by (namespace, pod) (vedette_auth_billing_down) == 1
+          for: 1m
+          labels: {severity: critical}
+          annotations:
+            summary: "{{ $labels.pod }} gets no response from the billing system; unless another adapter does, phones without a cached authorisation are refused"
+            runbook_url: https://runbooks.example.com/vedette#vedettebillingdown
+        - alert: VedetteBillingSlow
+          # A power return at one customer ends sooner.
+          expr: |
+            sum by (namespace) (vedette_auth_calls_queued) and on (namespace) max by (namespace) (vedette_auth_billing_slow) == 1
+          for: 3m
+          labels: {severity: warning}
+          annotations:
+            summary: "The billing system in {{ $labels.namespace }} is slow, with {{ $value }} calls in the queue; `vedette ctl status` has its rate and latency"
+            runbook_url: https://runbooks.example.com/vedette#vedettebillingslow
+        - alert: VedetteBillingFailing
+          # VedetteBillingDown needs requests of phones that miss the cache.
+          expr: |
+            max by (namespace) (namespace_kind:vedette_verdict_findings:min{kind="billing_failing"} or vedette_work_failing{kind="billing"}) > 0
+            unless on (namespace) (vedette_auth_billing_down == 1 or vedette_auth_billing_slow == 1)
+          for: 3m
+          labels: {severity: warning}
+          annotations:
+            summary: The billing system or the accounts file in {{ $labels.namespace }} cannot be used; changes of accounts do not arrive
+            runbook_url: https://runbooks.example.com/vedette#vedettebillingfailing
+        - alert: VedetteNoAuthAdapter
+          expr: |
+            increase(vedette_manager_questions_failed_total[2m]) > 0
+            or vedette_manager_questions_failed_total unless max_over_time(vedette_manager_questions_failed_total[10m] offset 2m)
+          for: 1m
+          labels: {severity: critical}
+          annotations:
+            summary: "{{ $labels.pod }} gets no answers from the auth-adapters; phones without a cached authorisation are refused"
+            runbook_url: https://runbooks.example.com/vedette#vedettenoauthadapter
+        - alert: VedetteLimitReached
+          # A customer at its number of people is no fault.
+          expr: |
+            label_replace(
+              increase(vedette_manager_full_total{bound!="people_of_tenant"}[5m]) > 0
+                or vedette_manager_full_total{bound!="people_of_tenant"} unless max_over_time(vedette_manager_full_total[10m] offset 5m),
+              "limit", "$1", "bound", "(.+)"
+            )
+            or label_replace(
+              increase(vedette_dispatcher_queue_full_total[5m]) > 0
+                or vedette_dispatcher_queue_full_total unless max_over_time(vedette_dispatcher_queue_full_total[10m] offset 5m),
+              "limit", "$1", "queue", "(.+)"
+            )
+            or increase(vedette_manager_proposals_full_total[5m]) > 0
+            or vedette_manager_proposals_full_total unless max_over_time(vedette_manager_proposals_full_total[10m] offset 5m)
+            or increase(vedette_auth_calls_full_total[5m]) > 0
+            or vedette_auth_calls_full_total unless max_over_time(vedette_auth_calls_full_total[10m] offset 5m)
+          labels: {severity: warning}
+          annotations:
+            summary: "{{ $labels.pod }} has reached a limit ({{ $labels.limit }}) and refused requests"
+            runbook_url: https://runbooks.example.com/vedette#vedettelimitreached
+        - record: vedette:pbxs_down:many
+          # The PBXs that are down, if they are more than 20 and more than a tenth of all. They then have one alert in place of one each.
+          expr: |
+            max by (namespace) (sum by (namespace, pod, kind) (vedette_work_failing{kind="pbx"}) or vedette_dispatcher_pbxs_silent)
+            > clamp_min(max by (namespace) (vedette_pbx_configured) / 10, 20)
+        - alert: VedetteManyPbxsDown
+          expr: vedette:pbxs_down:many
+          for: 1m
+          labels: {severity: warning}
+          annotations:
+            summary: "PBXs in {{ $labels.namespace }} that are not reached: at least {{ $value }}; look for a cause that they have in common"
+            runbook_url: https://runbooks.example.com/vedette#vedettemanypbxsdown
+        - alert: VedettePbxDown
+          # A PBX whose settings cannot be used has no links.
+          expr: |
+            (
+              sum by (namespace, pbx, link) (vedette_pbx_down) > 0
+              or on (namespace, pbx) sum by (namespace, pbx, link) (
+                label_replace(label_replace(vedette_work_failing{kind="pbx"}, "pbx", "$1", "name", "(.+)"), "link", "settings", "", "")
+              ) > 0
+            ) unless on (namespace) vedette:pbxs_down:many
+          for: 1m
+          labels: {severity: warning}
+          annotations:
+            summary: The PBX of {{ $labels.pbx }} is not reached ({{ $labels.link }}); its lamps are dark
+            runbook_url: https://runbooks.example.com/vedette#vedettepbxdown
+        - alert: VedetteUpstreamDown
+          expr: count by (namespace, upstream) (vedette_dispatcher_upstreams_live{upstream=~"default|[0-9]+"} == 0)
+          for: 1m
+          labels: {severity: critical}
+          annotations:
+            summary: "Dispatchers in {{ $labels.namespace }} that get no answer from the upstream ({{ $labels.upstream }}): {{ $value }}; its calls get 504"
+            runbook_url: https://runbooks.example.com/vedette#vedetteupstreamdown
+        - alert: VedetteUpstreamDown
+          expr: |
+            count by (namespace, upstream) (vedette_dispatcher_upstreams_live{upstream!~"default|[0-9]+"} == 0)
+            unless on (namespace) vedette:pbxs_down:many
+          for: 1m
+          labels: {severity: warning}
+          annotations:
+            summary: "Dispatchers in {{ $labels.namespace }} that get no answer from the upstream ({{ $labels.upstream }}): {{ $value }}; its calls get 504"
+            runbook_url: https://runbooks.example.com/vedette#vedetteupstreamdown
+        - alert: VedettePeerDown
+          expr: min by (namespace, peer) (vedette_manager_peer_up) == 0
+          for: 5m
+          labels: {severity: warning}
+          annotations:
+            summary: The presence service {{ $labels.peer }} does not answer; its users appear offline
+            runbook_url: https://runbooks.example.com/vedette#vedettepeerdown
+        - alert: VedetteConnectorFailing
+          expr: max by (namespace, name) (vedette_work_failing{kind="connector"}) > 0
+          for: 10m
+          labels: {severity: warning}
+          annotations:
+            summary: The connector {{ $labels.name }} in {{ $labels.namespace }} has delivered nothing for 10 minutes
+            runbook_url: https://runbooks.example.com/vedette#vedetteconnectorfailing
+        - alert: VedetteCalendarsFailing
+          # A calendar is read every 15 minutes, so that this is the third failure.
+          expr: sum by (namespace) (vedette_work_failing{kind="calendars"}) > 0
+          for: 40m
+          labels: {severity: warning}
+          annotations:
+            summary: "Calendars in {{ $labels.namespace }} that cannot be read: {{ $value }}; new meetings set no status"
+            runbook_url: https://runbooks.example.com/vedette#vedettecalendarsfailing
+        - alert: VedetteSingleSignOnFailing
+          expr: max by (namespace) (vedette_work_failing{kind="issuer"}) > 0
+          for: 10m
+          labels: {severity: warning}
+          annotations:
+            summary: "The OpenID provider of a tenant in {{ $labels.namespace }} fails; its people cannot log in"
+            runbook_url: https://runbooks.example.com/vedette#vedettesinglesignonfailing
+        - alert: VedetteClockWrong
+          # The managers cannot notice that all their clocks are wrong, so their time is also compared with that of Prometheus.
+          expr: |
+            max by (namespace) (namespace_kind:vedette_verdict_findings:min{kind="clock_wrong"} or vedette_work_failing{kind="clock"}) > 0
+            or min by (namespace) (abs(time() - (vedette_work_last_success_timestamp_seconds{kind="clock"} > 0))) > 600
+          for: 2m
+          labels: {severity: warning}
+          annotations:
+            summary: A clock of the cluster in {{ $labels.namespace }} is wrong; `vedette ctl clock` names it
+            runbook_url: https://runbooks.example.com/vedette#vedetteclockwrong
+        - alert: VedettePeopleFailing
+          expr: max by (namespace) (vedette_work_failing{kind="people"}) > 0
+          for: 30m
+          labels: {severity: warning}
+          annotations:
+            summary: The directory in {{ $labels.namespace }} does not follow the accounts; new people have no names, and leavers stay visible
+            runbook_url: https://runbooks.example.com/vedette#vedettepeoplefailing
+        - alert: VedetteTwoVersions
+          expr: count by (namespace) (count by (namespace, version, commit) (vedette_build_info)) > 1
+          for: 1h
+          labels: {severity: warning}
+          annotations:
+            summary: Pods of more than one version or commit have been running in {{ $labels.namespace }} for an hour; an upgrade is incomplete
+            runbook_url: https://runbooks.example.com/vedette#vedettetwoversions
+        - alert: VedetteSettingsRefused
+          expr: count by (namespace) (vedette_settings_refused > 0)
+          for: 5m
+          labels: {severity: warning}
+          annotations:
+            summary: "Processes in {{ $labels.namespace }} that refuse their changed settings file: {{ $value }}; their next start may fail"
+            runbook_url: https://runbooks.example.com/vedette#vedettesettingsrefused
+        - alert: VedetteRestartNeeded
+          expr: count by (namespace) (vedette_settings_awaiting_restart > 0)
+          for: 1h
+          labels: {severity: info}
+          annotations:
+            summary: "Processes in {{ $labels.namespace }} with changed settings that need a restart: {{ $value }}"
+            runbook_url: https://runbooks.example.com/vedette#vedetterestartneeded
+        - alert: VedetteBackupJobFailing
+          # The managers do not see a failed check or upload. These metrics are those of kube-state-metrics.
+          expr: |
+            max by (namespace) (kube_cronjob_status_last_schedule_time{cronjob="vedette-backup"})
+            unless on (namespace) kube_cronjob_status_last_successful_time{cronjob="vedette-backup"} >= kube_cronjob_status_last_schedule_time
+          for: 1h
+          labels: {severity: warning}
+          annotations:
+            summary: The last backup job in {{ $labels.namespace }} has not stored a checked backup
+            runbook_url: https://runbooks.example.com/vedette#vedettebackupjobfailing
+    - name: vedette-backup
+      rules:
+        - alert: VedetteBackupOld
+          # Also fires if no backup was ever made. The range remembers the backups of pods that were replaced.
+          expr: |
+            group by (namespace) (vedette_log_leader) and on (namespace) vedette_log_leader offset 93600s
+            unless on (namespace) time() - max_over_time(vedette_work_last_success_timestamp_seconds{kind="backup"}[93600s]) < 93600
+          labels: {severity: warning}
+          annotations:
+            summary: The cluster in {{ $labels.namespace }} has no backup of the last {{ "93600" | humanizeDuration }}
+            runbook_url: https://runbooks.example.com/vedette#vedettebackupold

-  accounts.toml: (made)

-  metrics: (made)
-  secret: (made)

-  token: (made)

-          name: vedette-secret
-    image: vedette:0.6.0
-    imagePullPolicy: IfNotPresent
+          name: vedette-secrets
+    image: registry.example.com/vedette:1@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
+    imagePullPolicy: Always

+  imagePullSecrets:
+  - name: registry

-    - sip:vedette-dispatcher.sip.svc;transport=tcp
-    - --as
-    - alice@vedette.test
-    - --password
-    - alicepw
+    - sip:sip.example.com;transport=tcp

-          name: vedette-secret
-    image: vedette:0.6.0
-    imagePullPolicy: IfNotPresent
+          name: vedette-secrets
+    image: registry.example.com/vedette:1@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
+    imagePullPolicy: Always

+  imagePullSecrets:
+  - name: registry

-    - sip:vedette-dispatcher.sip.svc
-    - --as
-    - alice@vedette.test
-    - --password
-    - alicepw
+    - sip:sip.example.com

-          name: vedette-secret
-    image: vedette:0.6.0
-    imagePullPolicy: IfNotPresent
+          name: vedette-secrets
+    image: registry.example.com/vedette:1@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
+    imagePullPolicy: Always

+  imagePullSecrets:
+  - name: registry

-        - name: VEDETTE_MANAGER__DEMO_ACCOUNTS
-          value: "true"

-          value: '[{name=vedette-manager-0,grpc=vedette-manager-0.sip.svc:7201},{name=vedette-manager-1,grpc=vedette-manager-1.sip.svc:7201},{name=vedette-manager-2,grpc=vedette-manager-2.sip.svc:7201}]'
+          value: '[{name=vedette-manager-0,grpc=vedette-manager-0.sip.svc:7201},{name=vedette-manager-1,grpc=vedette-manager-1.sip.svc:7201},{name=vedette-manager-2,grpc=vedette-manager-2.sip.svc:7201},{name=vedette-manager-3,grpc=vedette-manager-3.sip.svc:7201},{name=vedette-manager-4,grpc=vedette-manager-4.sip.svc:7201}]'

-        image: vedette:0.6.0
-        imagePullPolicy: IfNotPresent
+        envFrom:
+        - secretRef:
+            name: vedette-settings
+        image: registry.example.com/vedette:1@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
+        imagePullPolicy: Always

+        - mountPath: /etc/vedette-pbx
+          name: manager-1
+          readOnly: true

-          value: vedette-dispatcher.sip.svc:5060
+          value: sip.example.com:5060

-          value: vedette-manager-0.sip.svc:7201,vedette-manager-1.sip.svc:7201,vedette-manager-2.sip.svc:7201
+          value: vedette-manager-0.sip.svc:7201,vedette-manager-1.sip.svc:7201,vedette-manager-2.sip.svc:7201,vedette-manager-3.sip.svc:7201,vedette-manager-4.sip.svc:7201

-        image: vedette:0.6.0
-        imagePullPolicy: IfNotPresent
+        - name: VEDETTE_DISPATCHER__LISTENERS
+          value: '[{transport=tls,bind="$(POD_IP):5061",advertise="sip.example.com:5061"},{transport=wss,bind="$(POD_IP):8443",advertise="sip.example.com:443"}]'
+        - name: VEDETTE_DISPATCHER__PUBLIC_NAME
+          value: sip.example.com
+        envFrom:
+        - secretRef:
+            name: vedette-settings
+        image: registry.example.com/vedette:1@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
+        imagePullPolicy: Always

-        image: vedette:0.6.0
-        imagePullPolicy: IfNotPresent
+        envFrom:
+        - secretRef:
+            name: vedette-settings
+        image: registry.example.com/vedette:1@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
+        imagePullPolicy: Always

-          value: vedette-manager-0.sip.svc:7201,vedette-manager-1.sip.svc:7201,vedette-manager-2.sip.svc:7201
+          value: vedette-manager-0.sip.svc:7201,vedette-manager-1.sip.svc:7201,vedette-manager-2.sip.svc:7201,vedette-manager-3.sip.svc:7201,vedette-manager-4.sip.svc:7201

-        image: vedette:0.6.0
-        imagePullPolicy: IfNotPresent
+        envFrom:
+        - secretRef:
+            name: vedette-settings
+        image: registry.example.com/vedette:1@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
+        imagePullPolicy: Always

+      imagePullSecrets:
+      - name: registry

-              name: vedette-settings-check
+              name: vedette-secrets

+      - name: manager-1
+        secret:
+          defaultMode: 288
+          secretName: vedette-pbx

-              name: vedette-settings-check
+              name: vedette-secrets

+          - secret:
+              items:
+              - key: tls.crt
+                path: phones/tls.crt
+              - key: tls.key
+                path: phones/tls.key
+              name: sip-example-com

-              items:
-              - key: accounts.toml
-                path: accounts.toml
-              name: vedette-settings-check
+              name: vedette-accounts

-              name: vedette-settings-check
+              name: vedette-secrets
+---
+# Source: vedette/templates/upgrade-check.yaml
+# Stops an upgrade that restarts or removes managers, unless every manager votes. upgradeCheck=false skips this check.
+apiVersion: batch/v1
+kind: Job
+metadata:
+  name: vedette-upgrade-check
+  labels: {"app.kubernetes.io/component":"upgrade-check","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}
+  annotations:
+    helm.sh/hook: pre-upgrade
+    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
+    helm.sh/hook-output-log-policy: hook-failed
+    kubernetes.io/description: Fails unless every manager votes. If the upgrade repairs a manager, repeat it with --set upgradeCheck=false.
+spec:
+  backoffLimit: 3
+  activeDeadlineSeconds: 120
+  template:
+    metadata:
+      labels: {"app.kubernetes.io/component":"upgrade-check","app.kubernetes.io/instance":"vedette","app.kubernetes.io/name":"vedette"}
+    spec:
+      automountServiceAccountToken: false
+      containers:
+      - args:
+        - ctl
+        - upgrade
+        - check
+        env:
+        - name: VEDETTE_API
+          value: http://vedette-api.sip.svc
+        - name: VEDETTE_TOKEN
+          valueFrom:
+            secretKeyRef:
+              key: token
+              name: vedette-secrets
+        image: registry.example.com/vedette:1@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
+        imagePullPolicy: Always
+        name: ctl
+        resources:
+          limits:
+            memory: 512Mi
+          requests:
+            cpu: 10m
+            memory: 32Mi
+        securityContext:
+          allowPrivilegeEscalation: false
+          capabilities:
+            drop:
+            - ALL
+          readOnlyRootFilesystem: true
+        terminationMessagePolicy: FallbackToLogsOnError
+      enableServiceLinks: false
+      imagePullSecrets:
+      - name: registry
+      restartPolicy: Never
+      securityContext:
+        fsGroup: 65532
+        fsGroupChangePolicy: OnRootMismatch
+        runAsGroup: 65532
+        runAsNonRoot: true
+        runAsUser: 65532
+        seccompProfile:
+          type: RuntimeDefault
