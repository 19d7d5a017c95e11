# SPDX-License-Identifier: PostgreSQL
---
- name: Set up a pg_ha cluster
  hosts: pg_ha
  become: true
  roles: [pg_ha]
