# SPDX-License-Identifier: PostgreSQL
---
# The first host creates the cluster, and keeps its data. roles/pg_ha/defaults/main.yml explains all variables.
pg_ha:
  hosts:
    db1:
    db2:
    db3:
  vars:
    pg_ha_release: /srv/pg_ha
    pg_ha_settings:
      max_connections: 200
    pg_ha_hba:
      - host app app 10.0.0.0/24 scram-sha-256
    # pg_ha_backup_repository: /mnt/backups
