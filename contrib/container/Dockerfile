# SPDX-License-Identifier: PostgreSQL
#
# Debian's PostgreSQL with pg_ha.  In the root of the tree:  docker build -t pg_ha:1.5 -f contrib/container/Dockerfile .
# What to do with it: compose.yaml and kubernetes.yaml beside this file, and docs/deployment.md, "Containers".

# 15 or 17, the versions that Debian has.
ARG PG_MAJOR=17
FROM debian:bookworm-slim AS debian-for-postgresql-15
FROM debian:trixie-slim AS debian-for-postgresql-17

FROM debian-for-postgresql-${PG_MAJOR} AS build
WORKDIR /build/pg_ha
COPY debian/control debian/
RUN apt-get update && apt-get build-dep -y --no-install-recommends . && apt-get install -y --no-install-recommends ccache
COPY . .
ARG DEB_BUILD_OPTIONS=
RUN --mount=type=cache,target=/root/.cache/ccache dpkg-buildpackage -us -uc -b

FROM debian-for-postgresql-${PG_MAJOR}
ARG PG_MAJOR
# The same numbers in every image, since volumes keep them.  No server is made here, but by the first start on an empty volume.
RUN groupadd -r -g 999 postgres && useradd -r -u 999 -g postgres -d /var/lib/postgresql -s /bin/bash postgres \
 && mkdir -p /etc/postgresql-common && echo 'create_main_cluster = false' >/etc/postgresql-common/createcluster.conf \
 && apt-get update && apt-get install -y --no-install-recommends ca-certificates pgbackrest postgresql-${PG_MAJOR} \
 && rm -rf /var/lib/apt/lists/* && install -d -o postgres -g postgres /var/lib/postgresql/data /etc/pg_ha
COPY --from=build /build/postgresql-${PG_MAJOR}-pg-ha_*.deb /build/pg-ha-router_*.deb /tmp/
RUN apt-get update && apt-get install -y --no-install-recommends /tmp/*.deb && rm -rf /var/lib/apt/lists/* /tmp/*.deb
COPY contrib/container/health /usr/local/bin/pg_ha_health
# pg_ha keeps the server's vote beside the data directory, so that is a directory in the volume.  Who mounts the parent has all in
# that: a volume declared here for "data" would hide it there.
VOLUME /var/lib/postgresql
ENV PGDATA=/var/lib/postgresql/data/main PATH=/usr/lib/postgresql/${PG_MAJOR}/bin:$PATH LANG=C.UTF-8
USER postgres
STOPSIGNAL SIGINT
EXPOSE 5432 6432 6433 7432 8008
# The first start may clone a large database.
HEALTHCHECK --interval=5s --timeout=10s --start-period=1h CMD ["pg_ha_health"]
# A router's container has the entry point pg_ha_router instead, and its own health check.
ENTRYPOINT ["pg_hactl", "run"]
