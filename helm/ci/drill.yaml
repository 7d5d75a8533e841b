# The first step of a drill with a backup from S3.
managers: {replicas: 0}
config: {dispatcher: {upstream: "sip:pbx.example.com", hep: {collector: "homer.example.com:9060"}}}
backup:
  enabled: true
  recipients: [age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p]
  identity: backup-identity
  s3: {bucket: backups/vedette, endpoint: "https://s3.example.com", secret: backup-s3}
  drill: true
  restore: vedette-20260301T031700Z.backup.age
