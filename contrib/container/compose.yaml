# SPDX-License-Identifier: PostgreSQL
#
# Three servers and a router on one machine, to try it.  In the root of the tree:
#     echo "a password" >contrib/container/password && docker compose -f contrib/container/compose.yaml up --wait
# Writes:  psql postgresql://postgres@localhost:6432/postgres
# Reads:   psql postgresql://postgres@localhost:6433/postgres
# For backups, set BACKUP_OPTIONS and BACKUP_DIRECTORY in the file .env beside this one; see docs/containers.md.
x-image: &image
  image: pg_ha:2.0-pg${PG_MAJOR:-17}
  build: {context: ../.., dockerfile: contrib/container/Dockerfile, args: {PG_MAJOR: "${PG_MAJOR:-17}"}}

x-server: &server
  <<: *image
  command: >-
    -c pg_ha.http_port=8008 -c pg_ha.router_key_file=/etc/pg_ha/router.key
    -c ssl=on -c ssl_cert_file=/etc/pg_ha/tls.crt -c ssl_key_file=/etc/pg_ha/tls.key
    -- ${BACKUP_OPTIONS:-}
  depends_on: {keys: {condition: service_completed_successfully}}
  environment:
    PG_HA_HOSTS: db1,db2,db3
    PG_HA_RESTORE_TO: ${PG_HA_RESTORE_TO:-}
    POSTGRES_PASSWORD_FILE: /etc/pg_ha_password/password
  init: true  # or PostgreSQL inherits whatever a health check leaves behind
  restart: unless-stopped
  stop_grace_period: 2m
  shm_size: 1gb  # for parallel queries; 64 MB is the default

x-backups: &backups ${BACKUP_DIRECTORY:-backups}:/mnt/backups

services:
  db1:
    <<: *server
    hostname: db1
    ports: ["127.0.0.1:5001:5432"]
    volumes: ["db1:/var/lib/postgresql/data", "keys:/etc/pg_ha:ro", "password:/etc/pg_ha_password:ro", *backups]
  db2:
    <<: *server
    hostname: db2
    ports: ["127.0.0.1:5002:5432"]
    volumes: ["db2:/var/lib/postgresql/data", "keys:/etc/pg_ha:ro", "password:/etc/pg_ha_password:ro", *backups]
  db3:
    <<: *server
    hostname: db3
    ports: ["127.0.0.1:5003:5432"]
    volumes: ["db3:/var/lib/postgresql/data", "keys:/etc/pg_ha:ro", "password:/etc/pg_ha_password:ro", *backups]

  router:
    <<: *image
    entrypoint: [pg_ha_router]
    command: [--hosts, "db1,db2,db3", --listen, "*", --port, "6432", --read-port, "6433", --key-file, /etc/pg_ha/router.key,
              --ssl-cert-file, /etc/pg_ha/tls.crt, --ssl-key-file, /etc/pg_ha/tls.key]
    depends_on: {keys: {condition: service_completed_successfully}}
    ports: ["127.0.0.1:6432:6432", "127.0.0.1:6433:6433"]
    volumes: ["keys:/etc/pg_ha:ro"]
    restart: unless-stopped
    stop_signal: SIGTERM
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1, -p, "6432"], interval: 5s, start_period: 1h}  # it reaches a primary

  # Creates a self-signed certificate and the router key, once.  Copies the password, whose file keeps the host's owner and mode.
  keys:
    <<: *image
    user: root
    healthcheck: {disable: true}
    secrets: [password]
    entrypoint: [sh, -ec]
    command:
      - |
        install -o postgres -m 0400 /run/secrets/password /etc/pg_ha_password/
        cd /etc/pg_ha
        [ ! -s router.key ] || exit 0
        umask 077
        openssl req -x509 -newkey rsa:2048 -nodes -days 3650 -subj /CN=localhost -keyout tls.key -out tls.crt
        openssl rand -hex 32 >router.new
        chown postgres: tls.key tls.crt router.new
        mv router.new router.key
    volumes: ["keys:/etc/pg_ha", "password:/etc/pg_ha_password"]

volumes: {db1: , db2: , db3: , keys: , password: , backups: }
secrets:
  password: {file: ./password}
