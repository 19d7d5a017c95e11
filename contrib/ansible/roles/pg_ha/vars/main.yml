# SPDX-License-Identifier: PostgreSQL
---
pg_ha_ctl: [pg_hactl, --cluster, "{{ pg_ha_postgres_version }}/main"]
# For create and join. Debian's wrapper would refuse a cluster that does not exist yet.
pg_ha_program: /usr/lib/postgresql/{{ pg_ha_postgres_version }}/bin/pg_hactl
pg_ha_router_unit: pg_ha_router@{{ pg_ha_postgres_version }}-main
pg_ha_sources: "{{ lookup('ansible.builtin.file', pg_ha_release ~ '/pg_ha.sources') }}"
pg_ha_setup_options: >-
  {{ ['--advertise-address', pg_ha_address] + pg_ha_member_options + (['--restart'] if pg_ha_restart | bool else []) }}

# pg_hactl takes each protocol setting in a command of its own.
pg_ha_assignments: "{{ pg_ha_settings.items() | map('join', '=') | list }}"
pg_ha_protocol_pattern: >-
  (pg_ha[.])?(lease_duration|heartbeat_interval|synchronous|min_sync_standbys|retention_size|retention_time)=
