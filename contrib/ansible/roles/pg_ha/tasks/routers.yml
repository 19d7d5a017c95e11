# SPDX-License-Identifier: PostgreSQL
---
# It runs after all hosts have joined, so that each router knows all members. Only another port restarts a router.
- name: Read the state of the router
  ansible.builtin.systemd:
    name: "{{ pg_ha_router_unit }}"
  register: pg_ha_router_before

- name: Run or remove the router
  ansible.builtin.command:
    argv: "{{ pg_ha_ctl + ['join', pg_ha_seed, '--router-port', pg_ha_router_port | string] }}"
  changed_when: false

- name: Report whether the router has changed
  ansible.builtin.systemd:
    name: "{{ pg_ha_router_unit }}"
  register: pg_ha_router_after
  changed_when: >-
    pg_ha_router_after.status | dict2items | selectattr('key', 'in', ['Environment', 'MainPID', 'UnitFileState'])
    | reject('in', pg_ha_router_before.status | dict2items) | list | length > 0
