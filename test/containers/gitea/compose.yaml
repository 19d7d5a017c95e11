# SPDX-License-Identifier: PostgreSQL
#
# An application whose service "db" had the official image. That service is now the router, and its environment and
# scripts have moved to three servers. The application shares the router's network, so the router needs no key.
x-server: &server
  image: pg_ha:2.0-pg${PG_MAJOR:-17}
  command: postgres -c max_connections=50
  environment:
    PG_HA_HOSTS: db1,db2,db3
    POSTGRES_USER: gitea
    POSTGRES_PASSWORD: ${PASSWORD:?}
    POSTGRES_DB: forge
    POSTGRES_INITDB_ARGS: --locale=en_US.utf8
  init: true
  restart: unless-stopped

services:
  db1: {<<: *server, hostname: db1, volumes: ["db1:/var/lib/postgresql/data", "./initdb:/docker-entrypoint-initdb.d"]}
  db2: {<<: *server, hostname: db2, volumes: ["db2:/var/lib/postgresql/data"]}
  db3: {<<: *server, hostname: db3, volumes: ["db3:/var/lib/postgresql/data"]}

  db:
    image: pg_ha:2.0-pg${PG_MAJOR:-17}
    entrypoint: [pg_ha_router, --hosts, "db1,db2,db3", --port, "5432"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 5s, start_period: 1h}
    ports: ["127.0.0.1:3000:3000"]
    restart: unless-stopped

  gitea:
    image: gitea
    network_mode: service:db
    depends_on: {db: {condition: service_healthy}}
    environment: {DB_host: 127.0.0.1, DB_port: 5432, DB_database: forge, DB_user: gitea, DB_password: "${PASSWORD:?}"}
    volumes: ["gitea:/home/git"]
    restart: unless-stopped

volumes: {db1: , db2: , db3: , gitea: }
