# 10,000 extensions whose phones may all start at once; docs/sizing.md has the assumptions. Add your own values with a second -f.
config:
  manager:
    customers_from_accounts: true
managers:
  replicas: 3
  resources: {requests: {cpu: 500m, memory: 512Mi}, limits: {memory: 512Mi}}
dispatchers:
  replicas: 2
  resources: {requests: {cpu: 500m, memory: 256Mi}, limits: {memory: 1Gi}}
auth:
  resources: {requests: {cpu: 125m, memory: 64Mi}, limits: {memory: 128Mi}}
