# SPDX-License-Identifier: PostgreSQL
rule_files: [pg_ha.rules.yml]
evaluation_interval: 15s
tests:
  - name: of two delayed standbys, only the broken one raises alarms
    interval: 15s
    input_series:
      - {series: 'patroni_primary{scope="c",name="a"}', values: '1x60'}
      - {series: 'pg_ha_member_apply_delay_seconds{scope="c",name="a",member="b"}', values: '3600x60'}
      - {series: 'pg_ha_member_awaits_apply_delay{scope="c",name="a",member="b"}', values: '1x60'}
      - {series: 'pg_ha_member_streaming{scope="c",name="a",member="b"}', values: '0x60'}
      - {series: 'pg_ha_member_lag_seconds{scope="c",name="a",member="b"}', values: '3601x60'}
      - {series: 'pg_ha_member_apply_delay_seconds{scope="c",name="a",member="d"}', values: '3600x60'}
      - {series: 'pg_ha_member_awaits_apply_delay{scope="c",name="a",member="d"}', values: '0x60'}
      - {series: 'pg_ha_member_streaming{scope="c",name="a",member="d"}', values: '0x60'}
      - {series: 'pg_ha_member_lag_seconds{scope="c",name="a",member="d"}', values: '3700x60'}
    promql_expr_test:
      - expr: 'count by (alertname, member) (ALERTS{alertstate="firing"})'
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="PgHaNotStreaming",member="d"}', value: 1}
          - {labels: '{alertname="PgHaLag",member="d"}', value: 1}

  - name: a healthy cluster that fails over once
    interval: 15s
    input_series:
      - {series: 'patroni_primary{scope="c",name="a"}', values: '1x20 0x100'}
      - {series: 'patroni_primary{scope="c",name="b"}', values: '0x20 1x100'}
      - {series: 'patroni_is_paused{scope="c",name="a"}', values: '0x120'}
      - {series: 'pg_ha_failover_possible{scope="c",name="a"}', values: '1x120'}
      - {series: 'pg_ha_term{scope="c",name="a"}', values: '1x20 2x100'}
      - {series: 'pg_ha_member_alive{scope="c",name="a",member="b"}', values: '1x120'}
      - {series: 'pg_ha_member_streaming{scope="c",name="a",member="b"}', values: '1x30 0x10 1x80'}
      - {series: 'pg_ha_member_lag_seconds{scope="c",name="a",member="b"}', values: '0.2x120'}
      - {series: 'pg_ha_report_age_seconds{scope="c",name="a"}', values: '0.1x120'}
      - {series: 'pg_ha_kept_wal_bytes{scope="c",name="a",member="b",slot="s"}', values: '100x120'}
      - {series: 'pg_ha_kept_wal_limit_bytes{scope="c",name="a",member="b",slot="s"}', values: '1000x120'}
      - {series: 'pg_ha_unarchived_wal_bytes{scope="c",name="a"}', values: '1e6x120'}
      - {series: 'pg_ha_commit_wait_seconds{scope="c",name="a"}', values: '0.1x120'}
      - {series: 'pg_ha_wal_stall_seconds{scope="c",name="a"}', values: '1x120'}
      - {series: 'pg_ha_wal_disk_free_ratio{scope="c",name="a"}', values: '0.4x120'}
      - {series: 'pg_ha_archive_failure_seconds{scope="c",name="a"}', values: '10x120'}
      - {series: 'pg_ha_vacuum_held_transactions{scope="c",name="a"}', values: '5000x120'}
      - {series: 'pg_ha_connections_used_ratio{scope="c",name="a"}', values: '0.5x120'}
      - {series: 'pg_ha_pool_starvation_seconds{scope="c",name="a"}', values: '1x120'}
      - {series: 'pg_ha_clock_offset_seconds{scope="c",name="a"}', values: '0.002x120'}
      - {series: 'pg_ha_certificate_seconds_left{scope="c",name="a"}', values: '2e7x120'}
    promql_expr_test:
      - {expr: 'count(ALERTS)', eval_time: 6m}
      - {expr: 'count(ALERTS)', eval_time: 25m}

  - name: a lasting problem, but not a restart, a pause, or one server's view
    interval: 15s
    input_series:
      - {series: 'pg_ha_healthy{scope="lasting",name="a"}', values: '1x4 0x40'}
      - {series: 'pg_ha_healthy{scope="restart",name="a"}', values: '1x30 0x14'}
      - {series: 'pg_ha_healthy{scope="paused",name="a"}', values: '0x44'}
      - {series: 'patroni_is_paused{scope="paused",name="a"}', values: '1x44'}
      - {series: 'pg_ha_healthy{scope="one view",name="a"}', values: '0x44'}
      - {series: 'pg_ha_healthy{scope="one view",name="b"}', values: '1x44'}
    promql_expr_test:
      - expr: 'count by (alertname, scope) (ALERTS{alertstate="firing"})'
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="PgHaDegraded",scope="lasting"}', value: 1}

  - name: nobody answers
    interval: 15s
    input_series:
      - {series: 'patroni_primary{scope="c",name="a",instance="1"}', values: '1x8 stale'}
      - {series: 'patroni_primary{scope="c",name="b",instance="2"}', values: '0x8 stale'}
      - {series: 'patroni_primary{scope="d",name="a",instance="3"}', values: '1x40'}
    alert_rule_test:
      - {eval_time: 2m, alertname: PgHaSilent}
      - eval_time: 4m
        alertname: PgHaSilent
        exp_alerts:
          - exp_labels: {severity: critical, scope: c}
            exp_annotations:
              summary: "No server of c answers Prometheus"
              description: "All are down, or cannot be reached from here."

  - name: a cluster gets another scope, one server after the other
    interval: 15s
    input_series:
      - {series: 'patroni_primary{scope="c",name="a",instance="1"}', values: '1x8 stale'}
      - {series: 'patroni_primary{scope="c",name="b",instance="2"}', values: '0x20 stale'}
      - {series: 'patroni_primary{scope="orders",name="a",instance="1"}', values: '_x8 1x100'}
      - {series: 'patroni_primary{scope="orders",name="b",instance="2"}', values: '_x20 0x100'}
      - {series: 'patroni_replica{scope="c",name="b",instance="2"}', values: '1x20 stale'}
      - {series: 'patroni_postgres_streaming{scope="c",name="b",instance="2"}', values: '1x20 stale'}
      - {series: 'pg_ha_quorum{scope="c",name="b",instance="2"}', values: '1x20 stale'}
    promql_expr_test:
      - {expr: 'count(ALERTS)', eval_time: 4m}
      - {expr: 'count(ALERTS)', eval_time: 10m}

  - name: Prometheus does not reach the primary, which then dies
    interval: 15s
    input_series:
      - {series: 'patroni_primary{scope="c",name="a"}', values: '1x8 stale'}
      - {series: 'patroni_primary{scope="c",name="b"}', values: '0x100'}
      - {series: 'patroni_replica{scope="c",name="a"}', values: '0x8 stale'}
      - {series: 'patroni_replica{scope="c",name="b"}', values: '1x100'}
      - {series: 'patroni_postgres_streaming{scope="c",name="b"}', values: '1x40 0x60'}
      - {series: 'pg_ha_quorum{scope="c",name="b"}', values: '1x100'}
    promql_expr_test:
      - {expr: 'count(ALERTS)', eval_time: 9m}
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 12m
        exp_samples: [{labels: 'ALERTS{alertname="PgHaNoPrimary",alertstate="firing",scope="c",severity="critical"}', value: 1}]

  - name: a primary without its lease still has a standby that streams
    interval: 15s
    input_series:
      - {series: 'patroni_primary{scope="c",name="a"}', values: '0x40'}
      - {series: 'patroni_primary{scope="c",name="b"}', values: '0x40'}
      - {series: 'patroni_replica{scope="c",name="a"}', values: '0x40'}
      - {series: 'patroni_replica{scope="c",name="b"}', values: '1x40'}
      - {series: 'patroni_postgres_streaming{scope="c",name="b"}', values: '1x40'}
      - {series: 'pg_ha_quorum{scope="c",name="b"}', values: '1x40'}
    promql_expr_test:
      - expr: 'count(ALERTS{alertname="PgHaNoPrimary",alertstate="firing"})'
        eval_time: 5m
        exp_samples: [{labels: '{}', value: 1}]

  - name: no primary, then two
    interval: 15s
    input_series:
      - {series: 'patroni_primary{scope="c",name="a"}', values: '0x8 1x20'}
      - {series: 'patroni_primary{scope="c",name="b"}', values: '0x8 1x20'}
    alert_rule_test:
      - {eval_time: 1m, alertname: PgHaNoPrimary}
      - eval_time: 90s
        alertname: PgHaNoPrimary
        exp_alerts:
          - exp_labels: {severity: critical, scope: c}
            exp_annotations: {summary: No server of c accepts writes, description: No server holds the lease. pg_hactl status shows the reason.}
      - {eval_time: 5m, alertname: PgHaNoPrimary}
      - eval_time: 5m
        alertname: PgHaTwoPrimaries
        exp_alerts:
          - exp_labels: {severity: critical, scope: c}
            exp_annotations:
              summary: 2 servers of c report that they are the primary
              description: A failover between two scrapes can cause this briefly, but not for a minute. Check whether two clusters share a scope.

  - name: nobody could take over, and then on purpose
    interval: 15s
    input_series:
      - {series: 'pg_ha_failover_possible{scope="c",name="a"}', values: '0x200'}
      - {series: 'patroni_is_paused{scope="c",name="a"}', values: '0x40 1x160'}
    alert_rule_test:
      - eval_time: 6m
        alertname: PgHaNoFailover
        exp_alerts:
          - exp_labels: {severity: warning, scope: c}
            exp_annotations:
              summary: No standby would take over if the primary of c failed now
              description: ha_cluster.failover_reason shows the reason.
      - {eval_time: 20m, alertname: PgHaNoFailover}

  - name: a standby cannot serve, and later the primary
    interval: 15s
    input_series:
      - {series: 'patroni_primary{scope="c",name="a"}', values: '1x60'}
      - {series: 'patroni_primary{scope="c",name="b"}', values: '0x60'}
      - {series: 'pg_ha_member_can_serve{scope="c",name="a",member="a"}', values: '1x20 0x40'}
      - {series: 'pg_ha_member_can_serve{scope="c",name="a",member="b"}', values: '0x60'}
      - {series: 'pg_ha_member_defect{scope="c",name="a",member="b",reason="replay_stalled"}', values: '1x60'}
      - {series: 'pg_ha_member_defect{scope="c",name="b",member="b",reason="replay_stalled"}', values: '1x60'}
      - {series: 'pg_ha_member_defect{scope="c",name="a",member="d",reason="not_ready"}', values: '_x12 1x4 stale'}
    alert_rule_test:
      - {eval_time: 5m, alertname: PgHaPrimaryCannotServe}
      - eval_time: 7m
        alertname: PgHaPrimaryCannotServe
        exp_alerts:
          - exp_labels: {severity: critical, scope: c, member: a}
            exp_annotations:
              summary: a, the primary of c, cannot serve clients
              description: pg_hactl doctor has the reason and a hint.
      - eval_time: 4m
        alertname: PgHaMemberDefect
        exp_alerts:
          - exp_labels: {severity: warning, scope: c, member: b, reason: replay_stalled}
            exp_annotations:
              summary: b of c has the defect replay_stalled
              description: ha_fitness has the details, and pg_hactl doctor has a hint.

  - name: a failover is slow because of replay, and not because of a long lease
    interval: 15s
    input_series:
      - {series: 'pg_ha_expected_failover_seconds{scope="c",name="a"}', values: '41x40'}
      - {series: 'pg_ha_lease_seconds{scope="c",name="a"}', values: '2x40'}
      - {series: 'pg_ha_expected_failover_seconds{scope="d",name="a"}', values: '41x40'}
      - {series: 'pg_ha_lease_seconds{scope="d",name="a"}', values: '40x40'}
    alert_rule_test:
      - {eval_time: 4m, alertname: PgHaSlowFailover}
      - eval_time: 6m
        alertname: PgHaSlowFailover
        exp_alerts:
          - exp_labels: {severity: warning, scope: c}
            exp_annotations:
              summary: A failover in c would take 41s
              description: ha_fitness shows the replay lag and promotion time of each standby.

  - name: everything else that can be wrong
    interval: 15s
    input_series:
      - {series: 'patroni_primary{scope="c",name="a"}', values: '1x400'}
      - {series: 'patroni_is_paused{scope="c",name="a"}', values: '1x400'}
      - {series: 'pg_ha_failover_possible{scope="c",name="a"}', values: '0x400'}
      - {series: 'pg_ha_term{scope="c",name="a"}', values: '1+1x400'}
      - {series: 'pg_ha_member_alive{scope="c",name="a",member="b"}', values: '0x400'}
      - {series: 'pg_ha_member_streaming{scope="c",name="a",member="d"}', values: '0x400'}
      - {series: 'pg_ha_member_lag_seconds{scope="c",name="a",member="b"}', values: '90x400'}
      - {series: 'pg_ha_report_age_seconds{scope="c",name="a"}', values: '20x400'}
      - {series: 'pg_ha_kept_wal_bytes{scope="c",name="a",member="b",slot="s"}', values: '900x400'}
      - {series: 'pg_ha_kept_wal_limit_bytes{scope="c",name="a",member="b",slot="s"}', values: '1000x400'}
      - {series: 'pg_ha_unarchived_wal_bytes{scope="c",name="a"}', values: '2e9x400'}
      - {series: 'pg_ha_commit_wait_seconds{scope="c",name="a"}', values: '7x400'}
      - {series: 'pg_ha_wal_stall_seconds{scope="c",name="a"}', values: '4x400'}
      - {series: 'pg_ha_wal_disk_free_ratio{scope="c",name="a"}', values: '0.05x400'}
      - {series: 'pg_ha_archive_failure_seconds{scope="c",name="a"}', values: '90x400'}
      - {series: 'pg_ha_vacuum_held_transactions{scope="c",name="a"}', values: '2e7x400'}
      - {series: 'pg_ha_connections_used_ratio{scope="c",name="a"}', values: '0.95x400'}
      - {series: 'pg_ha_pool_starvation_seconds{scope="c",name="a"}', values: '30x400'}
      - {series: 'pg_ha_clock_offset_seconds{scope="c",name="a"}', values: '-3x400'}
      - {series: 'pg_ha_certificate_seconds_left{scope="c",name="a"}', values: '1e6x400'}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 90m
        exp_samples:
          - {labels: '{alertname="PgHaMemberLost"}', value: 1}
          - {labels: '{alertname="PgHaNotStreaming"}', value: 1}
          - {labels: '{alertname="PgHaLag"}', value: 1}
          - {labels: '{alertname="PgHaManyFailovers"}', value: 1}
          - {labels: '{alertname="PgHaWorkerSilent"}', value: 1}
          - {labels: '{alertname="PgHaKeptWalNearLimit"}', value: 1}
          - {labels: '{alertname="PgHaArchiveBehind"}', value: 1}
          - {labels: '{alertname="PgHaPaused"}', value: 1}
          - {labels: '{alertname="PgHaCommitsWait"}', value: 1}
          - {labels: '{alertname="PgHaWalDiskStalls"}', value: 1}
          - {labels: '{alertname="PgHaWalDiskNearlyFull"}', value: 1}
          - {labels: '{alertname="PgHaArchiveFails"}', value: 1}
          - {labels: '{alertname="PgHaVacuumHeldBack"}', value: 1}
          - {labels: '{alertname="PgHaConnectionsRunOut"}', value: 1}
          - {labels: '{alertname="PgHaPoolStarves"}', value: 1}
          - {labels: '{alertname="PgHaClocksApart"}', value: 1}
          - {labels: '{alertname="PgHaCertificateExpires"}', value: 1}

  - name: a slot is at risk for a minute, then for longer, and is then lost
    interval: 1m
    input_series:
      - {series: 'pg_ha_slot_at_risk{scope="c",name="a",slot="s"}', values: '_ 1 stale _ 1x8 stale'}
      - {series: 'pg_ha_slot_lost{scope="c",name="b",slot="s"}', values: '_x13 1 1 stale'}
    alert_rule_test:
      - {eval_time: 90s, alertname: PgHaSlotAtRisk}
      - eval_time: 10m
        alertname: PgHaSlotAtRisk
        exp_alerts:
          - exp_labels: {severity: warning, scope: c, name: a, slot: s}
            exp_annotations:
              summary: A failover of a may lose the replication slot s
              description: ha_slots names the standbys that lack it.
      - eval_time: 13m
        alertname: PgHaSlotLost
        exp_alerts:
          - exp_labels: {severity: critical, scope: c, name: b, slot: s}
            exp_annotations:
              summary: The replication slot s was lost with a former primary
              description: Its consumer receives no changes. ha_health on b says what to do.
      - {eval_time: 16m, alertname: PgHaSlotLost}

  - name: the WAL disk of a standby stalls
    interval: 15s
    input_series:
      - {series: 'patroni_primary{scope="c",name="b"}', values: '0x10'}
      - {series: 'pg_ha_wal_stall_seconds{scope="c",name="b"}', values: '4x10'}
    alert_rule_test:
      - eval_time: 1m
        alertname: PgHaWalDiskStalls
        exp_alerts:
          - exp_labels: {severity: critical, scope: c, name: b}
            exp_annotations:
              summary: The disk of pg_wal on b has not answered for 4s
              description: >-
                Check the disk and the kernel log. If b is the primary and the stall continues, run pg_hactl switchover.
                A standby needs no switchover.

  - name: backups, as the primary sees them
    interval: 1m
    input_series:
      - {series: 'patroni_primary{scope="bad",name="a"}', values: '1x10 0x30'}
      - {series: 'patroni_primary{scope="bad",name="b"}', values: '0x10 1x30'}
      - {series: 'pg_ha_backup_problem{scope="bad",name="a",check="backup_age_seconds"}', values: '1x40'}
      - {series: 'pg_ha_backup_problem{scope="bad",name="b",check="backup_age_seconds"}', values: '1x40'}
      - {series: 'pg_ha_backup_problem{scope="bad",name="b",check="restore_test_age_seconds"}', values: '1x40'}
      - {series: 'pg_ha_backup_problem{scope="bad",name="a",check="restorable_lag_seconds"}', values: '1x40'}
      - {series: 'pg_ha_backup_problem{scope="bad",name="b",check="restorable_lag_seconds"}', values: '1x40'}
      - {series: 'pg_ha_backup_problem{scope="off",name="a",check="second_restorable_lag_seconds"}', values: '1x40'}
      - {series: 'patroni_primary{scope="off",name="a"}', values: '1x40'}
      - {series: 'pg_ha_backup_restore_seconds{scope="bad",name="b"}', values: '15000x40'}
      - {series: 'pg_ha_backup_restore_seconds{scope="ok",name="a"}', values: '14000x40'}
      # A retry succeeds in time, and a standby that does not stream has old results.
      - {series: 'patroni_primary{scope="ok",name="a"}', values: '1x40'}
      - {series: 'patroni_primary{scope="ok",name="b"}', values: '0x40'}
      - {series: 'pg_ha_backup_problem{scope="ok",name="a",check="backup_age_seconds"}', values: '0x12 1x10 0x20'}
      - {series: 'pg_ha_backup_problem{scope="ok",name="b",check="backup_age_seconds"}', values: '1x40'}
    promql_expr_test:
      - expr: 'count by (alertname, scope) (ALERTS{alertstate="firing",alertname=~"PgHa(Backup|Restor|Second).*"})'
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="PgHaBackupMissing",scope="bad"}', value: 1}
          - {labels: '{alertname="PgHaRestoreNotProven",scope="bad"}', value: 1}
          - {labels: '{alertname="PgHaRestoreSlow",scope="bad"}', value: 1}
          - {labels: '{alertname="PgHaRestorableSpanStale",scope="bad"}', value: 1}
          - {labels: '{alertname="PgHaSecondRepositoryProblem",scope="off"}', value: 1}

  - name: a following site has no primary, and alerts on its stream
    interval: 1m
    input_series:
      - {series: 'patroni_primary{scope="ok",name="a"}', values: '0x20'}
      - {series: 'pg_ha_failover_possible{scope="ok",name="a"}', values: '0x20'}
      - {series: 'pg_ha_source_streaming{scope="ok",name="a"}', values: '1x20'}
      - {series: 'patroni_primary{scope="cut",name="a"}', values: '0x20'}
      - {series: 'pg_ha_source_streaming{scope="cut",name="a"}', values: '1x10 0x10'}
      - {series: 'pg_ha_source_streaming{scope="slow",name="a"}', values: '1x20'}
      - {series: 'patroni_standby_leader{scope="slow",name="a"}', values: '1x20'}
      - {series: 'pg_ha_member_lag_seconds{scope="slow",name="a",member="b"}', values: '90x20'}
      - {series: 'patroni_primary{scope="headless",name="a"}', values: '0x20'}
    promql_expr_test:
      - expr: 'count by (alertname, scope) (ALERTS{alertstate="firing"})'
        eval_time: 19m
        exp_samples:
          - {labels: '{alertname="PgHaSourceLost",scope="cut"}', value: 1}
          - {labels: '{alertname="PgHaLag",scope="slow"}', value: 1}
          - {labels: '{alertname="PgHaNoPrimary",scope="headless"}', value: 1}
