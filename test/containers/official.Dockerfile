# SPDX-License-Identifier: PostgreSQL
#
# A stand-in for an image that extends the official one up to PostgreSQL 17. It has that image's user, volume,
# variables and command, and one further extension.
ARG SUITE
FROM debian:${SUITE}-slim
ARG MAJOR
RUN groupadd -r -g 999 postgres && useradd -r -u 999 -g postgres -d /var/lib/postgresql postgres \
 && mkdir /etc/postgresql-common && echo 'create_main_cluster = false' >/etc/postgresql-common/createcluster.conf \
 && apt-get update && apt-get install -y --no-install-recommends locales postgresql-${MAJOR}-ip4r \
 && localedef -i en_US -f UTF-8 en_US.UTF-8 && install -d -o postgres -g postgres -m 1777 /var/lib/postgresql/data
ENV LANG=en_US.utf8 PG_MAJOR=${MAJOR} PGDATA=/var/lib/postgresql/data PATH=$PATH:/usr/lib/postgresql/${MAJOR}/bin
VOLUME /var/lib/postgresql/data
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["postgres"]
