# In front of a PBX that vouches for the phones: no accounts and no auth-adapters.
pbx: 192.0.2.20
tls: {source: none}
