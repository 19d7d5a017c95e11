# SPDX-License-Identifier: PostgreSQL
#
# Alerts on pg_ha_router. Scrape /metrics on the --metrics-port of every router.
# `promtool test rules pg_ha_router.rules_test.yml` shows when each fires.
groups:
  - name: pg_ha_router
    rules:
      - alert: PgHaRouterNoPrimary
        expr: pg_ha_router_primary_known == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "The router {{ $labels.instance }} knows no primary"
          description: "Its clients cannot write. If the cluster has a primary, check the router's log and network."

      - alert: PgHaRouterMemberDown
        expr: pg_ha_router_member_up == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The router {{ $labels.instance }} does not reach {{ $labels.member }}"
          description: "It could not follow a failover to that member. The router's log has the reason."

      - alert: PgHaRouterCertificateExpires
        expr: pg_ha_router_certificate_seconds_left < 14 * 86400  # lower it for certificates that last only weeks
        labels: {severity: warning}
        annotations:
          summary: "The certificate of the router {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "Renew its files. The router loads them, or logs why not."

      - alert: PgHaRouterRefusesClients
        # A single refusal leaves the window before the alert fires.
        expr: increase(pg_ha_router_refused_total[3m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The router {{ $labels.instance }} keeps refusing clients: {{ $labels.reason }}"

      - alert: PgHaRouterEndedSessions
        # A series may begin above 0, which increase() does not count.
        expr: >
          increase(pg_ha_router_sessions_ended_total[10m]) > 0
          or (pg_ha_router_sessions_ended_total > 0 unless pg_ha_router_sessions_ended_total offset 10m)
        labels: {severity: info}
        annotations:
          summary: "The router {{ $labels.instance }} ended sessions that could not move: {{ $labels.reason }}"
          description: "pg_hactl switchover --dry-run lists such sessions in advance."
