# 100,000 extensions, of which 20,000 may start at once; docs/sizing.md has the assumptions. Add your own values with a second -f.
# The provider's day of scripts/load runs with the settings in `config`.
config:
  manager:
    customers_from_accounts: true
managers:
  replicas: 3
  persistence: {size: 20Gi}
  resources: {requests: {cpu: "1", memory: 2Gi}, limits: {memory: 2Gi}}
dispatchers:
  replicas: 2
  resources: {requests: {cpu: "1", memory: 1Gi}, limits: {memory: 1Gi}}
auth:
  resources: {requests: {cpu: 250m, memory: 256Mi}, limits: {memory: 256Mi}}
