# SPDX-License-Identifier: PostgreSQL
#
# Adds pg_ha to an image that is based on Debian, and PostgreSQL too if the image lacks it. In the root of the tree:
#     docker build -t pg_ha:2.0-pg17 -f contrib/container/Dockerfile .
# See docs/containers.md, "The image".

# Without BASE, it must be 15 or 17, the versions that Debian has.
ARG PG_MAJOR=17
ARG BASE=
FROM debian:bookworm-slim AS debian-for-postgresql-15
FROM debian:trixie-slim AS debian-for-postgresql-17

FROM ${BASE:-debian-for-postgresql-${PG_MAJOR}} AS server
ARG PG_MAJOR
USER root
RUN [ ! -d /usr/lib/postgresql ] || [ -d /usr/lib/postgresql/${PG_MAJOR} ] \
 || { echo "the base image has no PostgreSQL ${PG_MAJOR}; set the build argument PG_MAJOR to its version" >&2; exit 1; }
# The same numbers as in the official image, since volumes keep them.
RUN id postgres || { groupadd -r -g 999 postgres && useradd -r -u 999 -g postgres -d /var/lib/postgresql -s /bin/bash postgres; }
# No server is made here, but by the first start on an empty volume.
# Databases of the official image have the locale en_US.utf8, and may name time zones that Debian 13 has split off.
RUN mkdir -p /etc/postgresql-common && echo 'create_main_cluster = false' >>/etc/postgresql-common/createcluster.conf \
 && apt-get update \
 && apt-get install -y --no-install-recommends --no-upgrade ca-certificates curl libnss-wrapper locales pgbackrest \
    postgresql-${PG_MAJOR} xz-utils zstd $(apt-cache pkgnames tzdata-legacy) \
 && localedef -i en_US -f UTF-8 en_US.UTF-8 && mkdir -p /docker-entrypoint-initdb.d \
 && rm -rf /var/lib/apt/lists/* && install -d -o postgres -g postgres /etc/pg_ha \
 && install -d -o postgres -g postgres -m 1777 /var/lib/postgresql/data /var/run/postgresql

FROM mambaorg/micromamba:2 AS micromamba

FROM server AS build
ARG PG_MAJOR
WORKDIR /build/pg_ha
COPY debian/control debian/
RUN apt-get update && apt-get build-dep -y --no-install-recommends . \
 && apt-get install -y --no-install-recommends ccache postgresql-server-dev-${PG_MAJOR}
COPY --from=micromamba /bin/micromamba /usr/local/bin/
COPY scripts/toolchain scripts/
RUN scripts/toolchain
COPY . .
ARG DEB_BUILD_OPTIONS=
RUN --mount=type=cache,target=/root/.cache/ccache echo ${PG_MAJOR} >debian/pgversions && dpkg-buildpackage -us -uc -b

FROM server
ARG PG_MAJOR
# Each word is the end of a package's name, as in postgresql-17-postgis-3.
ARG EXTENSIONS=
RUN [ -z "$EXTENSIONS" ] || { apt-get update \
 && apt-get install -y --no-install-recommends $(printf "postgresql-${PG_MAJOR}-%s " $EXTENSIONS) && rm -rf /var/lib/apt/lists/*; }
COPY --from=build /build/postgresql-${PG_MAJOR}-pg-ha_*.deb /build/pg-ha-router_*.deb /build/pg-ha-witness_*.deb /tmp/
RUN apt-get update && apt-get install -y --no-install-recommends /tmp/*.deb && rm -rf /var/lib/apt/lists/* /tmp/*.deb
# pgBackRest must be able to use its directories under any user ID.
RUN install -d -m 1777 /var/spool/pgbackrest /var/log/pgbackrest
COPY contrib/container/apply /usr/local/bin/pg_ha_apply
COPY contrib/container/health /usr/local/bin/pg_ha_health
COPY contrib/container/witness /usr/local/bin/pg_ha_run_witness
COPY contrib/container/pg_hactl /usr/local/bin/
# pg_ha keeps the server's vote beside the data directory, so that is a directory in the volume.  Who mounts the parent has all in
# that: a volume declared here for "data" would hide it there.
VOLUME /var/lib/postgresql
ENV PGDATA=/var/lib/postgresql/data/main PGUSER=postgres LANG=${LANG:-C.UTF-8} \
    PATH=/usr/local/bin:/usr/lib/postgresql/${PG_MAJOR}/bin:$PATH
USER postgres
STOPSIGNAL SIGINT
EXPOSE 5432 6432 6433 7432 8008
# The first start may clone a large database.
HEALTHCHECK --interval=5s --timeout=10s --start-period=1h CMD ["pg_ha_health"]
# A router's or witness's container has the entry point pg_ha_router or pg_ha_run_witness instead, and its own health check.
ENTRYPOINT ["pg_hactl", "run"]
CMD []
