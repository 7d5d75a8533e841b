# 1,000,000 extensions, of which 100,000 may start at once. Derived, and never run as a whole; docs/sizing.md has the assumptions.
# Add your own values with a second -f.
config:
  manager:
    customers_from_accounts: true
    # Three copies of 30 groups spread evenly over 30 managers. Only a new cluster reads this.
    groups: 30
  limits:
    # Hidden people count too, and billing's list is refused as a whole above this number.
    people: 1500000
managers:
  replicas: 30
  copies: 3
  persistence: {size: 50Gi}
  resources: {requests: {cpu: "2", memory: 6Gi}, limits: {memory: 6Gi}}
dispatchers:
  replicas: 10
  resources: {requests: {cpu: "1", memory: 1Gi}, limits: {memory: 1Gi}}
auth:
  # Each adapter caches its share of the accounts, and `auth.account_entries` suffices for 100,000.
  replicas: 10
  resources: {requests: {cpu: 300m, memory: 256Mi}, limits: {memory: 256Mi}}
