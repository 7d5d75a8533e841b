# Phones on TCP and TLS at fixed ports of the nodes, in a cluster without load balancers.
domains: [example.com]
auth: {accounts: vedette-accounts}
dispatchers:
  service: {type: NodePort, address: sip.example.com}
  ports: {sip: 30060, tls: 30061, wss: 30443}
  phoneTls: sip-example-com
