# SPDX-License-Identifier: PostgreSQL
---
- name: Copy the release, unless a web server has it
  ansible.builtin.copy:
    src: "{{ pg_ha_release }}/"
    dest: "{{ pg_ha_sources | regex_search('(?<=URIs: file:).*') }}/"
    mode: "0644"
    directory_mode: "0755"
  when: "pg_ha_release | length > 0 and 'URIs: file:' in pg_ha_sources"

- name: Add its apt repository
  ansible.builtin.copy:
    src: "{{ pg_ha_release }}/pg_ha.sources"
    dest: /etc/apt/sources.list.d/
    mode: "0644"
  when: pg_ha_release | length > 0
  register: pg_ha_repository

# Installed packages are not updated; for that, see docs/upgrades.md.
- name: Install PostgreSQL, pg_ha, the router and pgBackRest
  ansible.builtin.apt:
    name: ["postgresql-{{ pg_ha_postgres_version }}-pg-ha", pg-ha-router, pgbackrest]
    update_cache: true
  when: not (ansible_check_mode and pg_ha_repository is changed)
