# Every value with its default. values.schema.json refuses any other key.

image:
  repository: vedette
  tag: ""               # empty: the chart's appVersion without its +COMMIT
  pullPolicy: IfNotPresent
  pullSecrets: []       # names of Secrets

# The SIP domains served.
domains: [vedette.test]
# Any setting of vedette.toml, for all roles: {expires: {publish: {max: 7200}}, limits: {connections: 200000}}
config: {}
# Secrets whose keys are environment variables for settings, such as VEDETTE_AUTH__HTTP__LOGIN__BODY.
envFromSecrets: []

secret:
  existing: ""          # a Secret with `secret` (the first line signs, all lines are accepted) and `token` (for the API); empty: the chart generates one

# Mutual TLS between the pods.
tls:
  source: generated     # generated | cert-manager | existing | none
  mode: require         # plain | prefer | require; change a running cluster one step at a time
  existing: ""          # source: existing: a Secret with tls.crt, tls.key and ca.crt; the certificate must be valid for `name`
  issuerRef: {}         # source: cert-manager: the issuer, such as {kind: ClusterIssuer, name: my-ca}
  name: vedette.internal
  renewed: ""           # source: generated: change this text to get a new certificate from the same CA

managers:
  replicas: 3           # 1, 3, 5 or 7
  persistence: {enabled: true, size: 5Gi, storageClass: ""}
  files: ""             # a Secret mounted at /etc/vedette-pbx, for settings such as `password_file` in config.manager.pbxs
  resources: {requests: {cpu: 250m, memory: 512Mi}, limits: {memory: 512Mi}}
  pod: {}               # here and below: fields of the pod spec, such as {tolerations: [...], priorityClassName: ...}

dispatchers:
  mode: service         # service: behind a Service; host: on the nodes' addresses, required for phones on UDP behind NAT
  replicas: 2           # only for mode: service
  autoscaling: {enabled: false, min: 2, max: 10, cpu: 70, connections: 30000}  # connections: 0 if the cluster has no adapter for pod metrics
  service:
    type: ClusterIP     # ClusterIP | LoadBalancer
    address: ""         # the address or name at which phones reach the load balancer
    annotations: {}
    sourceRanges: []    # networks that may connect to the load balancer; empty: all
  hostPorts: {inner: 7000, http: 8080}  # mode: host: the ports used on each node besides 5060
  phoneTls: ""          # a Secret with tls.crt and tls.key; enables SIP over TLS on port 5061 and over WebSocket on port 443 (8443 with mode: host)
  resources: {requests: {cpu: 250m, memory: 256Mi}, limits: {memory: 1Gi}}
  pod: {}               # mode: host: select the nodes with {nodeSelector: {...}}

# The source of the accounts is one of `accounts`, config.auth.billing and config.auth.http. Without one, demo accounts are served.
auth:
  replicas: 2
  accounts: ""          # a Secret with accounts.toml
  files: ""             # a Secret mounted at /etc/vedette-billing, for settings such as config.auth.billing_ca: /etc/vedette-billing/ca.crt
  resources: {requests: {cpu: 50m, memory: 64Mi}, limits: {memory: 128Mi}}
  pod: {}

api:
  replicas: 2
  resources: {requests: {cpu: 50m, memory: 64Mi}, limits: {memory: 256Mi}}
  pod: {}

networkPolicy:
  enabled: false
  nodes: []             # dispatchers.mode: host: the networks of the nodes

monitoring:
  podMonitor: false     # this and `rules` need the CRDs of the Prometheus operator
  rules: false
  dashboard: false      # a ConfigMap for Grafana's sidecar
  labels: {}            # additional labels of these objects, for the operator's selectors
  runbookBaseUrl: docs/operations.md  # the page that the alerts' runbook_url links to

# Run `vedette ctl upgrade check` before each upgrade, and stop the upgrade if it fails.
upgradeCheck: true

backup:
  enabled: false
  schedule: "17 3 * * *"
  keep: 14
  size: 5Gi
  storageClass: ""
  existingClaim: ""
  restore: ""           # the backup file to restore; see docs/operations.md
