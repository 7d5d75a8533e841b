# Encrypted backups in S3-compatible storage. Replace the key with your own.
backup:
  enabled: true
  recipients: [age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p]
  s3: {bucket: backups/vedette, endpoint: "https://s3.example.com", secret: backup-s3, ca: company-ca}
