# SPDX-License-Identifier: PostgreSQL
#
# Servers a and b both report the members. Member "bad" is beyond each limit, and member "ok" is just within it.
rule_files: [pg_ha_hosts.rules.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'pg_ha_member_starved{scope="c",name="a",member="bad",resource="cpu"}', values: '1x30'}
      - {series: 'pg_ha_member_starved{scope="c",name="b",member="bad",resource="cpu"}', values: '1x30'}
      - {series: 'pg_ha_member_starved{scope="c",name="a",member="bad",resource="io"}', values: '1x6 0 1x22'}
      - {series: 'pg_ha_member_starved{scope="c",name="a",member="ok",resource="io"}', values: '0x6 1 1 1 0x20'}
      - {series: 'pg_ha_member_memory_bytes{scope="c",name="a",member="bad"}', values: '100x30'}
      - {series: 'pg_ha_member_memory_available_bytes{scope="c",name="a",member="bad"}', values: '9x30'}
      - {series: 'pg_ha_member_memory_bytes{scope="c",name="a",member="ok"}', values: '100x30'}
      - {series: 'pg_ha_member_memory_available_bytes{scope="c",name="a",member="ok"}', values: '11x30'}
      - {series: 'pg_ha_member_data_disk_bytes{scope="c",name="a",member="bad"}', values: '100x30'}
      - {series: 'pg_ha_member_data_disk_free_bytes{scope="c",name="a",member="bad"}', values: '9x30'}
      - {series: 'pg_ha_member_data_disk_bytes{scope="c",name="a",member="ok"}', values: '100x30'}
      - {series: 'pg_ha_member_data_disk_free_bytes{scope="c",name="a",member="ok"}', values: '11x30'}
      - {series: 'pg_ha_member_pending_restart{scope="c",name="a",member="bad"}', values: '1x1500'}
      - {series: 'pg_ha_member_pending_restart{scope="c",name="a",member="ok"}', values: '1x60 0x1440'}
    promql_expr_test:
      - expr: 'count by (alertname, member, resource) (ALERTS{alertstate="firing"})'
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="PgHaHostStarved",member="bad",resource="cpu"}', value: 1}
          - {labels: '{alertname="PgHaHostStarved",member="bad",resource="io"}', value: 1}
          - {labels: '{alertname="PgHaMemoryLow",member="bad"}', value: 1}
          - {labels: '{alertname="PgHaDataDiskNearlyFull",member="bad"}', value: 1}
      - expr: 'count by (alertname, member) (ALERTS{alertstate="firing"})'
        eval_time: 1450m
        exp_samples:
          - {labels: '{alertname="PgHaRestartPending",member="bad"}', value: 1}
