# Phones on UDP that send no keep-alives: dispatchers use the addresses of labelled nodes.
domains: [example.com]
auth: {accounts: vedette-accounts}
dispatchers: {mode: host, pod: {nodeSelector: {vedette/sip: "true"}}}
networkPolicy: {enabled: true, nodes: [10.0.0.0/16]}
