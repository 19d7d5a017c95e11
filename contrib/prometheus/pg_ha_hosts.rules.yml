# SPDX-License-Identifier: PostgreSQL
#
# Alerts on the hosts of a pg_ha cluster. Leave this file out if other rules watch these hosts already.
# Every server reports every member, so each rule takes the maximum and fires once for a member.
# `promtool test rules pg_ha_hosts.rules_test.yml` shows when each fires.
groups:
  - name: pg_ha_hosts
    rules:
      - alert: PgHaHostStarved
        # The metric covers 2 s, so it is averaged: the host was starved for most of the last five minutes.
        expr: >
          max by (scope, member, resource) (avg_over_time(pg_ha_member_starved{resource!="disk_space"}[5m])) > 0.75
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The host of {{ $labels.member }} is starved of {{ $labels.resource }}"
          description: "A starved primary may miss heartbeats and be replaced. ha_resources has the figures."

      - alert: PgHaMemoryLow
        expr: max by (scope, member) (1 - pg_ha_member_memory_available_bytes / pg_ha_member_memory_bytes) > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} uses {{ $value | humanizePercentage }} of its memory"
          description: "If the kernel kills a PostgreSQL process, the server restarts."

      - alert: PgHaDataDiskNearlyFull
        # pg_ha.rules.yml has the alert for pg_wal.
        expr: max by (scope, member) (1 - pg_ha_member_data_disk_free_bytes / pg_ha_member_data_disk_bytes) > 0.9
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The data disk of {{ $labels.member }} is {{ $value | humanizePercentage }} full"

      - alert: PgHaRestartPending
        expr: max by (scope, member) (pg_ha_member_pending_restart) == 1
        for: 1d
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.member }} has a changed setting that needs a restart"
          description: "pg_settings.pending_restart shows the setting."
