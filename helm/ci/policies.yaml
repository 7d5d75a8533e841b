# One load balancer of a class for UDP and TCP, and the labels, variables, budgets and network rules of a company.
commonLabels: {cost-centre: 4711}
env: {TZ: Europe/Vienna}
api: {disruptionBudget: none, env: {TZ: {configMapKeyRef: {name: company, key: zone}}}}
dispatchers:
  disruptionBudget: 25%
  ports: {sip: 5080}
  service: {type: LoadBalancer, address: 192.0.2.10, combined: true, spec: {loadBalancerClass: example.com/sip}}
monitoring: {podMonitor: true, token: true}
networkPolicy:
  enabled: true
  egress:
    - {to: [{ipBlock: {cidr: 10.0.0.1/32}}], ports: [{port: 6443}]}     # the API server of Kubernetes
    - {to: [{ipBlock: {cidr: 192.0.2.0/24}}]}                           # billing and PBXs
