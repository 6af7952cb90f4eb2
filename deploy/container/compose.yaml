# A cluster of three hosts on one machine. A new installation needs a name of its own and a token in the file .env, in
# the same directory:
#
#     grep -qs COMPOSE_PROJECT_NAME= .env || echo "COMPOSE_PROJECT_NAME=chasqui-$(date +%s)" >> .env
#     echo "CHASQUI_JOIN=$(docker run --rm chasqui host invite --found)" >> .env
#     docker compose up --wait
#     docker compose exec a chasqui key create --root
#
# No backup can be restored without the keyring. With a passphrase, which you keep elsewhere, each backup carries it:
#
#     docker compose exec -T a chasqui keyring set-passphrase /data/keyring --passphrase - < passphrase.txt
# The names of the volumes begin with this name, so two directories with the same name would share their data.
name: >-
  ${COMPOSE_PROJECT_NAME:?set it in the file .env. To keep the volumes of an earlier version of this Compose file,
  write COMPOSE_PROJECT_NAME=chasqui. For a new installation, see the top of this Compose file}
x-host: &host
  image: chasqui
  # A host needs 256 MiB, regardless of its backlog. If you set mem_limit, the host adapts its own limits.
  mem_reservation: 256m
  command: serve --hosts a,b,c --admin :9325
  environment:
    CHASQUI_JOIN: ${CHASQUI_JOIN:?write a token into the file .env first, as the top of this Compose file shows}
    # Other containers reach all running hosts by this name, which "chasqui context env" prints.
    CHASQUI_SERVICE_ADDRESS: chasqui:9324
    # Backups: set these variables in the file .env. The destination is s3://BUCKET/PREFIX or /backups.
    CHASQUI_BACKUP_TO:
    CHASQUI_BACKUP_EVERY:
    CHASQUI_BACKUP_KEEP:
    AWS_REGION:
    AWS_ACCESS_KEY_ID: ${BACKUP_ACCESS_KEY_ID:-}
    AWS_SECRET_ACCESS_KEY: ${BACKUP_SECRET_ACCESS_KEY:-}
    AWS_ENDPOINT_URL_S3:
  networks:
    default: {aliases: [chasqui]}
  restart: unless-stopped
  healthcheck:
    test: [CMD, chasqui, status]
    interval: 10s
    start_period: 60s
    start_interval: 1s
services:
  a:
    <<: *host
    volumes:
      # Compose would read the short form "a:/data" as a path on a Windows drive.
      - {type: volume, source: a, target: /data}
      # BACKUP_FOLDER names a directory on another disk, which must be writable by user 65532.
      - &backups "${BACKUP_FOLDER:-backups}:/backups"
    ports: ["127.0.0.1:9324:9324", "127.0.0.1:9325:9325"]
  b:
    <<: *host
    volumes: [{type: volume, source: b, target: /data}, *backups]
  c:
    <<: *host
    volumes: [{type: volume, source: c, target: /data}, *backups]
volumes:
  a:
  b:
  c:
  backups:
