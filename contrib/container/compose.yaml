# SPDX-License-Identifier: PostgreSQL
#
# Three servers on one machine, to try it.  In the root of the tree:
#     echo "a password" >contrib/container/password && docker compose -f contrib/container/compose.yaml up
# Then:  psql "postgresql://postgres@localhost:5001,localhost:5002,localhost:5003/postgres?target_session_attrs=read-write"
x-server: &server
  image: pg_ha:1.2
  build: {context: ../.., dockerfile: contrib/container/Dockerfile}
  command: [-c, pg_ha.http_port=8008]
  environment:
    PG_HA_HOSTS: db1,db2,db3
    POSTGRES_PASSWORD_FILE: /run/secrets/password
  secrets: [password]
  init: true  # or PostgreSQL inherits whatever a health check leaves behind
  restart: unless-stopped
  stop_grace_period: 2m
  shm_size: 1gb  # for parallel queries; 64 MB is the default

services:
  db1: {<<: *server, hostname: db1, ports: ["127.0.0.1:5001:5432"], volumes: ["db1:/var/lib/postgresql/data"]}
  db2: {<<: *server, hostname: db2, ports: ["127.0.0.1:5002:5432"], volumes: ["db2:/var/lib/postgresql/data"]}
  db3: {<<: *server, hostname: db3, ports: ["127.0.0.1:5003:5432"], volumes: ["db3:/var/lib/postgresql/data"]}

volumes: {db1: , db2: , db3: }
secrets:
  password: {file: ./password}
