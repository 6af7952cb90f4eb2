# One host with access keys and encryption, and one copy of its data. Save this file as compose.yaml. The first
# command gives a new installation a name of its own:
#
#     grep -qs COMPOSE_PROJECT_NAME= .env || echo "COMPOSE_PROJECT_NAME=chasqui-$(date +%s)" >> .env
#     docker compose up --wait
#     docker compose exec chasqui chasqui key create --root
#
# No backup can be restored without the keyring. With a passphrase, which you keep elsewhere, each backup carries it:
#
#     docker compose exec -T chasqui chasqui keyring set-passphrase /data/keyring --passphrase - < passphrase.txt
# The names of the volumes begin with this name, so two directories with the same name would share their data.
name: >-
  ${COMPOSE_PROJECT_NAME:?set it in the file .env. To keep the volumes of an earlier version of this Compose file,
  write COMPOSE_PROJECT_NAME=chasqui. For a new installation, see the top of this Compose file}
services:
  chasqui:
    image: chasqui
    # A host needs 256 MiB, regardless of its backlog. If you set mem_limit, the host adapts its own limits.
    mem_reservation: 256m
    hostname: chasqui
    command: serve --alone --admin :9325
    environment:
      # For a volume of "chasqui dev" or of the -compat image, set these variables in the file .env.
      CHASQUI_ACCOUNT:
      CHASQUI_REGION:
      CHASQUI_ADOPT_DEV:
      # Backups: set these variables in the file .env. The destination is s3://BUCKET/PREFIX or /backups.
      CHASQUI_BACKUP_TO:
      CHASQUI_BACKUP_EVERY:
      CHASQUI_BACKUP_KEEP:
      AWS_REGION:
      AWS_ACCESS_KEY_ID: ${BACKUP_ACCESS_KEY_ID:-}
      AWS_SECRET_ACCESS_KEY: ${BACKUP_SECRET_ACCESS_KEY:-}
      AWS_ENDPOINT_URL_S3:
    # BACKUP_FOLDER names a directory on another disk, which must be writable by user 65532.
    volumes: ["data:/data", "${BACKUP_FOLDER:-backups}:/backups"]
    ports: ["127.0.0.1:9324:9324", "127.0.0.1:9325:9325"]
    restart: unless-stopped
    healthcheck:
      test: [CMD, chasqui, status]
      interval: 10s
      start_period: 60s
      start_interval: 1s
volumes:
  data:
  backups:
