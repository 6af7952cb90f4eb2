# A cluster of three hosts on one machine. Make the token first:
#
#     export CHASQUI_JOIN=$(docker run --rm chasqui host invite --found)
#     docker compose up --wait
#     docker compose exec a chasqui key create --root
#
# No backup can be restored without the keyring, so keep a copy on another machine:
#
#     docker compose exec -T a chasqui keyring export /data/keyring - --passphrase - < passphrase.txt > keyring-copy
name: chasqui
x-host: &host
  image: chasqui
  command: serve --hosts a,b,c
  environment:
    CHASQUI_JOIN: ${CHASQUI_JOIN:?make a token first, as compose.yaml says}
    # Backups: set these variables in the file .env. The place is s3://BUCKET/PREFIX or /backups.
    CHASQUI_BACKUP_TO:
    CHASQUI_BACKUP_EVERY:
    CHASQUI_BACKUP_KEEP:
    AWS_REGION:
    AWS_ACCESS_KEY_ID: ${BACKUP_ACCESS_KEY_ID:-}
    AWS_SECRET_ACCESS_KEY: ${BACKUP_SECRET_ACCESS_KEY:-}
    AWS_ENDPOINT_URL_S3:
  restart: unless-stopped
  healthcheck:
    test: [CMD, chasqui, status]
    interval: 10s
    start_period: 60s
    start_interval: 1s
services:
  a:
    <<: *host
    # BACKUP_FOLDER names a folder on another disk, which user 65532 may write.
    volumes: ["a:/data", &backups "${BACKUP_FOLDER:-backups}:/backups"]
    ports: ["127.0.0.1:9324:9324"]
  b:
    <<: *host
    volumes: ["b:/data", *backups]
  c:
    <<: *host
    volumes: ["c:/data", *backups]
volumes:
  a:
  b:
  c:
  backups:
