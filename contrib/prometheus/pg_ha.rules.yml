# SPDX-License-Identifier: PostgreSQL
#
# Alerts on clusters of pg_ha.  `promtool test rules pg_ha.rules_test.yml` shows when each fires.
# "scope" is the cluster, "name" the server that was asked, "member" the one it speaks of.
groups:
  - name: pg_ha
    rules:
      - alert: PgHaNoPrimary
        # Unless it is only Prometheus that does not reach the primary: a standby streams from it, and hears a majority.
        expr: >
          max by (scope) (patroni_primary) == 0
          unless on (scope) (min by (scope) (patroni_replica) == 1 and max by (scope) (patroni_postgres_streaming * pg_ha_quorum) == 1)
          unless on (scope) pg_ha_source_streaming
        # Longer than the interval between two scrapes (Prometheus's default is 1m): after a switchover the old primary
        # may say no before the new one is asked again.
        for: 75s
        labels: {severity: critical}
        annotations:
          summary: "No server of {{ $labels.scope }} accepts writes"
          description: "No server holds the lease. pg_hactl status shows the reason."

      - alert: PgHaSourceLost
        # Only a following site has this metric. It has neither a primary nor failovers.
        expr: max by (scope) (pg_ha_source_streaming) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.scope }} receives no WAL from its source"
          description: "Its data is getting old. pg_hactl status shows the reason."

      - alert: PgHaSilent
        # A server that answers under another scope now is not silent.
        expr: >
          count by (scope) (last_over_time(patroni_primary[1d]) unless on (job, instance) patroni_primary)
          unless count by (scope) (patroni_primary)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No server of {{ $labels.scope }} answers Prometheus"
          description: "All are down, or cannot be reached from here."

      - alert: PgHaTwoPrimaries
        expr: sum by (scope) (patroni_primary) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} servers of {{ $labels.scope }} report that they are the primary"
          description: "A failover between two scrapes can cause this briefly, but not for a minute. Check whether two clusters share a scope."

      - alert: PgHaDegraded
        # Any problem of ha_status(), also one that has no rule of its own.
        expr: max by (scope) (pg_ha_healthy) == 0 unless on (scope) max by (scope) (patroni_is_paused) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.scope }} is not healthy"
          description: "ha_status() and pg_hactl status name the problem."

      - alert: PgHaNoFailover
        expr: >
          max by (scope) (pg_ha_failover_possible) == 0 unless on (scope) max by (scope) (patroni_is_paused) == 1
          unless on (scope) pg_ha_source_streaming
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "No standby would take over if the primary of {{ $labels.scope }} failed now"
          description: "ha_cluster.failover_reason shows the reason."

      - alert: PgHaMemberLost
        expr: max by (scope, member) (pg_ha_member_alive) == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} of {{ $labels.scope }} is unreachable from all other members"

      - alert: PgHaNotStreaming
        expr: >
          max by (scope, member) (pg_ha_member_streaming) == 0
          unless on (scope, member) pg_ha_member_awaits_apply_delay == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} of {{ $labels.scope }} is running, but does not stream from the primary"
          description: "ha_members.reason shows the reason."

      - alert: PgHaPrimaryCannotServe
        # A primary with a fit standby steps down sooner than this.
        expr: >
          max by (scope, member) (pg_ha_member_can_serve) == 0
          and on (scope, member) label_replace(patroni_primary == 1, "member", "$1", "name", "(.*)")
        for: 75s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.member }}, the primary of {{ $labels.scope }}, cannot serve clients"
          description: "pg_hactl doctor has the reason and a hint."

      - alert: PgHaMemberDefect
        expr: max by (scope, member, reason) (pg_ha_member_defect) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} of {{ $labels.scope }} has the defect {{ $labels.reason }}"
          description: "ha_fitness has the details, and pg_hactl doctor has a hint."

      - alert: PgHaSlowFailover
        expr: max by (scope) (pg_ha_expected_failover_seconds > pg_ha_lease_seconds + 10)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A failover in {{ $labels.scope }} would take {{ $value | humanizeDuration }}"
          description: "ha_fitness shows the replay lag and promotion time of each standby."

      - alert: PgHaLag
        # A delayed standby may be behind by its delay.
        expr: >
          pg_ha_member_lag_seconds > 60 and on (scope, name) (patroni_primary == 1 or patroni_standby_leader == 1)
          unless pg_ha_member_lag_seconds <= pg_ha_member_apply_delay_seconds + 60
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} of {{ $labels.scope }} is {{ $value | humanizeDuration }} behind"

      - alert: PgHaManyFailovers
        expr: max by (scope) (changes(pg_ha_term[1h])) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} elections in {{ $labels.scope }} within an hour"
          description: "ha_events has the reason of each."

      - alert: PgHaWorkerSilent
        expr: pg_ha_report_age_seconds > 10
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "The node worker of {{ $labels.name }} has not reported for {{ $value | humanizeDuration }}"

      - alert: PgHaKeptWalNearLimit
        expr: pg_ha_kept_wal_bytes > 0.8 * pg_ha_kept_wal_limit_bytes and pg_ha_kept_wal_limit_bytes > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.name }} will soon drop WAL that {{ $labels.member }} ({{ $labels.slot }}) needs"

      - alert: PgHaArchiveBehind
        expr: pg_ha_unarchived_wal_bytes > 1e9 and on (scope, name) patroni_primary == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize1024 }}B of {{ $labels.name }} are not in the WAL archive"

      - alert: PgHaPaused
        expr: max by (scope) (patroni_is_paused) == 1
        for: 1h
        labels: {severity: info}
        annotations:
          summary: "There is no automatic failover in {{ $labels.scope }}"
          description: "ha_resume() ends the pause."

      # The rows of ha_health, with its limits.
      - alert: PgHaCommitsWait
        expr: pg_ha_commit_wait_seconds >= 5
        labels: {severity: critical}
        annotations:
          summary: "Commits on {{ $labels.name }} have waited for standbys for {{ $value | humanizeDuration }}"
          description: >-
            Too few standbys confirm commits. ha_members shows which one does not stream or lags.
            To accept a single copy, run "pg_hactl set min_sync_standbys=0".

      - alert: PgHaWalDiskStalls
        expr: pg_ha_wal_stall_seconds >= 3
        labels: {severity: critical}
        annotations:
          summary: "The disk of pg_wal on {{ $labels.name }} has not answered for {{ $value | humanizeDuration }}"
          description: >-
            Check the disk and the kernel log. If {{ $labels.name }} is the primary and the stall continues, run
            pg_hactl switchover. A standby needs no switchover.

      - alert: PgHaWalDiskNearlyFull
        expr: pg_ha_wal_disk_free_ratio < 0.1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the disk of pg_wal on {{ $labels.name }} are left"
          description: "ha_slots shows what retains WAL."

      - alert: PgHaArchiveFails
        expr: pg_ha_archive_failure_seconds >= 60
        labels: {severity: warning}
        annotations:
          summary: "The WAL archive of {{ $labels.name }} has failed for {{ $value | humanizeDuration }}"
          description: "The server log has the error of archive_command."

      - alert: PgHaVacuumHeldBack
        expr: pg_ha_vacuum_held_transactions >= 1e7
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Something on {{ $labels.name }} has held back vacuum for {{ $value | humanize }} transactions"
          description: "ha_health names the session, prepared transaction or slot."

      - alert: PgHaSlotAtRisk
        expr: pg_ha_slot_at_risk == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A failover of {{ $labels.name }} may lose the replication slot {{ $labels.slot }}"
          description: "ha_slots names the standbys that lack it."

      - alert: PgHaSlotLost
        expr: pg_ha_slot_lost == 1
        labels: {severity: critical}
        annotations:
          summary: "The replication slot {{ $labels.slot }} was lost with a former primary"
          description: "Its consumer receives no changes. ha_health on {{ $labels.name }} says what to do."

      - alert: PgHaConnectionsRunOut
        expr: pg_ha_connections_used_ratio >= 0.9
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the connections of {{ $labels.name }} are in use"

      - alert: PgHaPoolStarves
        expr: pg_ha_pool_starvation_seconds >= 2
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Pooled clients of {{ $labels.name }} wait, because other clients keep their backends"
          description: "ha_health names the cause, and ha_pooled_backends lists those clients."

      - alert: PgHaClocksApart
        expr: abs(pg_ha_clock_offset_seconds) >= 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.name }} is {{ $value | humanizeDuration }} off the primary's"

      - alert: PgHaCertificateExpires
        expr: pg_ha_certificate_seconds_left < 14 * 86400  # less where certificates live for weeks only
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.name }} or of a witness expires in {{ $value | humanizeDuration }}"
          description: "After that, clients or other members refuse it. Renew ssl_cert_file or pg_ha.ssl_cert_file."

      # These need "pg_hactl backup setup". The limits follow the schedule's settings, so the primary applies them.
      - alert: PgHaBackupMissing
        expr: max by (scope) (pg_ha_backup_problem{check="backup_age_seconds"} * on (scope, name) group_left patroni_primary) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The last backup of {{ $labels.scope }} has failed, is overdue, or needs attention"
          description: "ha_backups has the reason."

      - alert: PgHaRestoreNotProven
        expr: max by (scope) (pg_ha_backup_problem{check="restore_test_age_seconds"} * on (scope, name) group_left patroni_primary) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The last restore test of {{ $labels.scope }} has failed, or is overdue"
          description: "The backups may not be restorable. ha_backups has the reason."

      - alert: PgHaRestorableSpanStale
        expr: max by (scope) (pg_ha_backup_problem{check="restorable_lag_seconds"} * on (scope, name) group_left patroni_primary) == 1
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "The newest commits of {{ $labels.scope }} are not reaching the backup repository"
          description: "Archiving fails, hangs or is off. ha_backups shows up to when the cluster can be restored."

      - alert: PgHaSecondRepositoryProblem
        expr: max by (scope, check) (pg_ha_backup_problem{check=~"second_.*"} * on (scope, name) group_left patroni_primary) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The second backup repository of {{ $labels.scope }} has a problem with {{ $labels.check }}"
          description: "ha_second_backups has the reason. Fix an outage before the first repository expires the WAL."

      # Replace the four hours by your recovery time objective.
      - alert: PgHaRestoreSlow
        expr: max by (scope) (pg_ha_backup_restore_seconds * on (scope, name) group_left patroni_primary) > 4 * 3600
        labels: {severity: warning}
        annotations:
          summary: "Restoring {{ $labels.scope }} took {{ $value | humanizeDuration }} in the last test"
          description: "More frequent backups shorten the replay, and pgBackRest's process-max shortens the copy."
