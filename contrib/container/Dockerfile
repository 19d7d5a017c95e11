# SPDX-License-Identifier: PostgreSQL
#
# PostgreSQL 17 of Debian 13 with pg_ha.  In the root of the tree:  docker build -t pg_ha:1.3 -f contrib/container/Dockerfile .
# What to do with it: compose.yaml and kubernetes.yaml beside this file, and docs/deployment.md, "Containers".
FROM debian:trixie-slim AS build
WORKDIR /build/pg_ha
COPY . .
RUN apt-get update && apt-get build-dep -y . && dpkg-buildpackage -us -uc -b

FROM debian:trixie-slim
COPY --from=build /build/postgresql-17-pg-ha_*.deb /build/pg-ha-router_*.deb /tmp/
# The same numbers in every image, since volumes keep them.  No server is made here, but by the first start on an empty volume.
RUN groupadd -r -g 999 postgres && useradd -r -u 999 -g postgres -d /var/lib/postgresql -s /bin/bash postgres \
 && mkdir -p /etc/postgresql-common && echo 'create_main_cluster = false' >/etc/postgresql-common/createcluster.conf \
 && apt-get update && apt-get install -y --no-install-recommends ca-certificates pgbackrest /tmp/*.deb \
 && rm -rf /var/lib/apt/lists/* /tmp/*.deb && install -d -o postgres -g postgres /var/lib/postgresql/data /etc/pg_ha
# pg_ha keeps the server's vote beside the data directory, so that is a directory in the volume.  Who mounts the parent has all in
# that: a volume declared here for "data" would hide it there.
VOLUME /var/lib/postgresql
ENV PGDATA=/var/lib/postgresql/data/main PATH=/usr/lib/postgresql/17/bin:$PATH LANG=C.UTF-8
USER postgres
STOPSIGNAL SIGINT
EXPOSE 5432 6432 6433 7432 8008
# A router's container has the entry point pg_ha_router instead.
ENTRYPOINT ["pg_hactl", "run"]
