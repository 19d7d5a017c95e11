# SPDX-License-Identifier: PostgreSQL
#
# Router "bad" has each problem. Router "ok" sees a failover, a member's restart and one refusal.
rule_files: [pg_ha_router.rules.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'pg_ha_router_primary_known{instance="bad"}', values: '1x17 0x30'}
      - {series: 'pg_ha_router_primary_known{instance="ok"}', values: '1x19 0 1x30'}
      - {series: 'pg_ha_router_member_up{instance="bad",member="a"}', values: '1x10 0x30'}
      - {series: 'pg_ha_router_member_up{instance="ok",member="a"}', values: '1x17 0x3 1x30'}
      - {series: 'pg_ha_router_refused_total{instance="bad",reason="r"}', values: '0+1x40'}
      - {series: 'pg_ha_router_refused_total{instance="ok",reason="r"}', values: '0x17 1x30'}
      - {series: 'pg_ha_router_sessions_ended_total{instance="bad",reason="listen"}', values: '0x17 2x30'}
      - {series: 'pg_ha_router_sessions_ended_total{instance="bad",reason="settings"}', values: '_x17 1x30'}
      - {series: 'pg_ha_router_sessions_ended_total{instance="ok",reason="listen"}', values: '0x40'}
      - {series: 'pg_ha_router_certificate_seconds_left{instance="bad"}', values: '1e6x40'}
      - {series: 'pg_ha_router_certificate_seconds_left{instance="ok"}', values: '2e6x40'}
    promql_expr_test:
      - expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="PgHaRouterCertificateExpires",instance="bad"}', value: 1}
          - {labels: '{alertname="PgHaRouterNoPrimary",instance="bad"}', value: 1}
          - {labels: '{alertname="PgHaRouterMemberDown",instance="bad"}', value: 1}
          - {labels: '{alertname="PgHaRouterRefusesClients",instance="bad"}', value: 1}
          - {labels: '{alertname="PgHaRouterEndedSessions",instance="bad"}', value: 2}
      - expr: 'ALERTS{alertname="PgHaRouterEndedSessions"}'
        eval_time: 35m
        exp_samples: []
      - expr: 'count_over_time(ALERTS{alertstate="firing",instance="ok"}[35m])'
        eval_time: 35m
        exp_samples: []
