# SPDX-License-Identifier: PostgreSQL
---
- name: Check the inventory
  ansible.builtin.assert:
    that:
      - inventory_hostname in groups[pg_ha_group] | default([])
      - ansible_play_hosts_all | difference(groups[pg_ha_group]) | length == 0
      - groups[pg_ha_group] | length > 1
      - ansible_play_batch | length == ansible_play_hosts | length
    fail_msg: Run the role without "serial", on the group {{ pg_ha_group }} alone. The group needs at least two hosts.
    quiet: true

- name: Check the variables
  ansible.builtin.assert:
    that:
      - pg_ha_settings is mapping and none not in pg_ha_settings.values()
      - "[pg_ha_hba, pg_ha_member_options, pg_ha_backup_options] | select('string') | list | length == 0"
    fail_msg: pg_ha_settings needs a value for each name. pg_ha_hba and the options must be lists.
    quiet: true

- name: Install the packages
  ansible.builtin.import_tasks: packages.yml

- name: Form the cluster
  ansible.builtin.import_tasks: members.yml
  when: not ansible_check_mode

- name: Set up the routers
  ansible.builtin.import_tasks: routers.yml
  when: not ansible_check_mode

- name: Configure the cluster
  ansible.builtin.import_tasks: cluster.yml
  when: not ansible_check_mode and inventory_hostname == pg_ha_source
