# The token from "chasqui host invite --found". The first three pods bootstrap the cluster with it; after that it grants no access.
# An installation that begins with one pod never has a token.
token: ""

# Without a tag, the image has the version of this chart, also after an upgrade.
image: chasqui

# Let "helm upgrade" accept an image whose tag differs from the version of this chart.
otherVersion: false

# Number of pods, each with all roles: 1, or 3 or more. Each pod that is added after the installation needs an invitation.
replicas: 3

# Tokens for individual pods that are added, or whose disk was lost. "chasqui host invite" creates them.
# invitations: {chasqui-3: TOKEN}
invitations: {}

# Each pod requests 256 MiB, which is enough for any backlog. This is the limit for data that cannot be spilled to disk, such as
# deduplication IDs: a size such as 2GiB, or a number of MiB. The pod's limit is 1.5 times as much, plus 768 MiB.
maxMemory: 2048

storage:
  size: 20Gi
  # If empty, the cluster's default StorageClass is used.
  class: ""

# Scheduled backups. Give them a passphrase with "chasqui keyring set-passphrase".
backup:
  # s3://BUCKET/PREFIX, or /backups with a claim. No backups are made if empty.
  to: ""
  # every: 1d
  # keep: 7
  # PersistentVolumeClaim that the pods mount at /backups. With several pods it must be ReadWriteMany.
  claim: ""

# Queues and topics that the pods create or update when they start, as in a file for "chasqui queue apply". A change restarts the pods.
# queues: {orders: {visibilityTimeout: 60s, dlq: {name: orders-dead}}, orders-dead: {}}
queues: {}
topics: {}

# More settings of "chasqui serve", as in its configuration file, such as {no-delete-queue: true}.
settings: {}

# Secret with a certificate for clients (tls.crt and tls.key). Clients use plain HTTP if empty. It must cover the name RELEASE.NAMESPACE, or
# the name in settings, such as {public-url: "https://sqs.example.org"}.
certificate: ""

# Secret with the keyring (file keyring) of an earlier cluster, to restore a backup that has no passphrase. Only a new installation reads it.
keyring: ""

# Secret with files that the settings refer to. The pods mount it at /etc/chasqui/files, such as {login-secret: /etc/chasqui/files/login-secret}.
files: ""

# Secret with environment variables for the pods, such as AWS_REGION, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY for backups in S3.
environment: ""

# Service account of the pods, if it gives them access to S3.
serviceAccount: ""

# Let pods use chasqui without access keys: their service accounts get roles (docs/roles.md). The pods of chasqui then get a token for the API
# server, to fetch its public keys. Issuers in settings are accepted in addition.
podRoles: false

service:
  type: ClusterIP
  port: 9324
