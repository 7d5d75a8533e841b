# Dispatchers on labelled nodes, with an address that keepalived.conf moves between these nodes.
domains: [example.com]
auth: {accounts: vedette-accounts}
dispatchers: {mode: host, virtualAddress: 192.0.2.10, phoneTls: sip-example-com, pod: {nodeSelector: {vedette/sip: "true"}}}
