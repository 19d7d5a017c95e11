# Patroni with the shortest times that its documentation allows, and synchronous mode.
# etcd speaks its v2 API: through v3, Patroni 3.0.2 lets a resumed primary take the leader key back (patroni/patroni#2689).

scope: compare
name: @NAME@
restapi:
  listen: 127.0.0.1:@HTTP@
  connect_address: 127.0.0.1:@HTTP@
etcd:
  host: 127.0.0.1:@ETCD@
bootstrap:
  dcs:
    ttl: 20             # the minimum
    loop_wait: 1        # the minimum
    retry_timeout: 3    # the minimum
    master_start_timeout: 0     # fail over at once when PostgreSQL has crashed
    primary_start_timeout: 0    # its name in later versions
    synchronous_mode: true
    postgresql:
      use_pg_rewind: true
      use_slots: true
  initdb:
    - encoding: UTF8
    - locale: C
    - data-checksums
  pg_hba:
    - host all all 127.0.0.1/32 trust
    - host replication all 127.0.0.1/32 trust
postgresql:
  listen: 127.0.0.1:@PORT@
  connect_address: 127.0.0.1:@PORT@
  data_dir: @DATA@
  bin_dir: @BIN@
  custom_conf: @POSTGRESQL_CONF@
  pgpass: @NODE@/pgpass
  authentication:
    superuser: {username: postgres, password: postgres}
    replication: {username: replicator, password: replicator}
    rewind: {username: rewind, password: rewind}
