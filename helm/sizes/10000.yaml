# 10,000 extensions; docs/sizing.md has the assumptions. Add your own values with a second -f.
config:
  manager:
    customers_from_accounts: true
managers:
  replicas: 3
  resources: {requests: {cpu: "1", memory: 512Mi}, limits: {memory: 512Mi}}
dispatchers:
  replicas: 2
  resources: {requests: {cpu: 500m, memory: 256Mi}, limits: {memory: 1Gi}}
