# SPDX-License-Identifier: PostgreSQL
---
# Either file shows a membership, also while the server is down.
- name: Look for a membership
  ansible.builtin.shell: |
    data=$(pg_conftool -s {{ pg_ha_postgres_version | quote }} main show data_directory) || exit 1
    test -e "$data.pg_ha/secret" || test -e "$data/pg_ha.echo"
  register: pg_ha_membership
  changed_when: false
  failed_when: false

# A server that does not start may be in the middle of its join, which reports or repairs that below.
- name: Start a stopped member
  ansible.builtin.systemd:
    name: postgresql@{{ pg_ha_postgres_version }}-main
    state: started
  when: pg_ha_membership.rc == 0
  register: pg_ha_start
  failed_when: false

- name: Query the member
  ansible.builtin.command:
    argv: "{{ pg_ha_ctl + ['status'] }}"
  register: pg_ha_status
  until: pg_ha_start is not changed or pg_ha_status.rc in [0, 1]
  retries: 60
  delay: 2
  changed_when: false
  failed_when: false

- name: Find the members that have a primary
  ansible.builtin.set_fact:
    pg_ha_is_new: "{{ pg_ha_members | length == 0 }}"
    pg_ha_working: >-
      {{ pg_ha_members | selectattr('pg_ha_status.rc', 'in', [0, 1]) | map(attribute='inventory_hostname') | list }}
  vars:
    pg_ha_members: >-
      {{ ansible_play_hosts | map('extract', hostvars) | selectattr('pg_ha_membership.rc', 'eq', 0) | list }}

- name: Refuse to create a second cluster
  ansible.builtin.fail:
    msg: >-
      No host of this run is a member, but {{ pg_ha_missing | join(', ') }} may be.
      Run the role on all hosts, without --limit.
  vars:
    pg_ha_missing: "{{ groups[pg_ha_group] | difference(ansible_play_hosts) }}"
  when: pg_ha_is_new and pg_ha_missing | length > 0

- name: Refuse to change a cluster without a primary
  ansible.builtin.fail:
    msg: No member has a primary. Run "pg_hactl doctor" on one of them.
  when: not pg_ha_is_new and pg_ha_working | length == 0

- name: Choose the member that acts for the cluster
  ansible.builtin.set_fact:
    pg_ha_source: "{{ (pg_ha_working + groups[pg_ha_group]) | first }}"

- name: Prepare that member
  when: inventory_hostname == pg_ha_source
  any_errors_fatal: true
  block:
    - name: Create the cluster
      ansible.builtin.command:
        argv: "{{ [pg_ha_program, 'create'] + pg_ha_setup_options }}"
      when: pg_ha_is_new
      changed_when: true

    - name: Read its address
      ansible.builtin.command:
        argv: "{{ pg_ha_ctl + ['status', '--json'] }}"
      register: pg_ha_view
      changed_when: false
      failed_when: pg_ha_view.rc > 1

    - name: Get an invitation
      ansible.builtin.command:
        argv: "{{ pg_ha_ctl + ['invite'] }}"
      register: pg_ha_invitation
      when: ansible_play_hosts | difference(pg_ha_working) | length > 0
      changed_when: false
      no_log: true

- name: Note where to join
  ansible.builtin.set_fact:
    pg_ha_seed: "{{ pg_ha_row.postgres_host | regex_replace('^(.*:.*)$', '[\\1]') }}:{{ pg_ha_row.postgres_port }}"
  vars:
    pg_ha_row: "{{ (hostvars[pg_ha_source].pg_ha_view.stdout | from_json).members | selectattr('is_self') | first }}"

# This also finishes an interrupted join.
- name: Join the cluster
  ansible.builtin.command:
    argv: "{{ [pg_ha_program, 'join', pg_ha_seed, '--invitation', '-'] + pg_ha_setup_options }}"
    stdin: "{{ hostvars[pg_ha_source].pg_ha_invitation.stdout }}"
  when: inventory_hostname not in pg_ha_working + [pg_ha_source]
  throttle: 1
  register: pg_ha_join
  changed_when: true
  failed_when: false
  no_log: true

- name: Report a failed join, without the invitation
  ansible.builtin.fail:
    msg: "{{ pg_ha_join.stderr | default(pg_ha_join.msg) }}"
  when: pg_ha_join is not skipped and pg_ha_join.rc | default(1) != 0
