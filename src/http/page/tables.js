// SPDX-License-Identifier: PostgreSQL
//
// The tables of members, hosts and pools, and the links to the page of each member.

import { hostOf, originOf } from './api.js';
import { byId, html, update } from './dom.js';
import { byteRate, bytes, duration, percent, unknown } from './format.js';
import { toneOf } from './overview.js';

/** @typedef {import('./api.js').State} State */
/** @typedef {import('./api.js').Member} Member */
/** @typedef {import('./api.js').Resources} Resources */
/** @typedef {import('./dom.js').Content} Content */

/** @type {(member: Member) => HTMLElement} */
export function memberLink(member) {
  const origin = originOf(member);
  const href = `${origin}/ui${location.hash}`;
  return origin && !member.self ? html('a', { href }, member.name) : html('b', {}, member.name);
}

/** @type {(text: string) => HTMLElement} */
function small(text) {
  return html('small', {}, text);
}

/** @type {(tone: string, text: string) => HTMLElement} */
function toned(tone, text) {
  return html('span', { class: tone }, text);
}

// ---- members ----

/** @type {(member: Member) => boolean} */
function isLiveStandby(member) {
  return !member.witness && !member.primary && member.liveness === 'alive';
}

/** @type {(member: Member, state: State) => Content[]} */
function roleCell(member, state) {
  if (member.liveness !== 'alive') {
    return [toned('bad', member.liveness)];
  }
  const delay = member.resources?.apply_delay_seconds;
  const traits = [member.voter ? 'voter' : 'non-voting', member.in_sync_set && 'sync set', member.fenced && 'fenced'];
  return [
    toned(toneOf(state, member), member.witness ? 'witness' : member.role),
    small(traits.filter(Boolean).join(', ')),
    delay ? small(`delayed by ${duration(delay * 1000)}`) : '',
  ];
}

/** @type {(member: Member, state: State) => Content[]} */
function verdictCell({ verdict, primary, witness, liveness, problem }, state) {
  if (!verdict || liveness !== 'alive') {
    return witness ? [] : [unknown];
  }
  const tone = problem === '' ? 'good' : '';
  const serves = verdict.can_serve ? toned(tone, 'serves clients') : toned('bad', 'cannot serve');
  if (primary) {
    return [state.writable === false ? toned('bad', 'takes no writes') : serves];
  }
  return [serves, verdict.can_be_promoted
    ? small(`can be promoted in ${duration(verdict.promotion_ms)}`)
    : html('small', {}, toned('warn', 'cannot be promoted'))];
}

/** @type {(member: Member) => Content[]} */
function heartbeatCell({ self, missed = 0, round_trip_us: roundTrip = -1, last_heard_ms: lastHeard }) {
  if (self) {
    return [toned('soft', 'this server')];
  }
  if (roundTrip >= 0 && missed <= 1 && lastHeard < 2000) {
    return [duration(roundTrip / 1000), small('round trip')];
  }
  return [lastHeard < 0 ? 'never' : `${duration(lastHeard)} ago`];
}

/** @type {(member: Member, state: State) => Content[]} */
function statusCell(member, state) {
  const { verdict, liveness, reason, problem = '' } = member;
  const notes = liveness === 'alive' ? [verdict?.reasons.join(', '), reason] : [reason && `last status: ${reason}`];
  return [toned(toneOf(state, member), problem), small(notes.filter(Boolean).join('; '))];
}

/** @type {[string, (member: Member, state: State) => Content[]][]} */
const memberColumns = [
  ['Member', member => [memberLink(member), small(member.witness ? '' : `${hostOf(member)}:${member.port}`)]],
  ['Role', roleCell],
  ['Verdict', verdictCell],
  ['LSN', member => member.witness || !member.timeline || member.liveness !== 'alive'
    ? [] : [member.lsn, small(`timeline ${member.timeline}`)]],
  ['Receive lag', member => isLiveStandby(member) ? [bytes(member.lag_bytes)] : []],
  ['Replay lag', member => isLiveStandby(member)
    ? [bytes(member.replay_lag_bytes), small(duration(member.lag_ms))] : []],
  ['Heartbeat', heartbeatCell],
  ['Status', statusCell],
];

// ---- hosts ----

/** @type {(used: ?number, note: string) => Content[]} */
function gauge(used, note) {
  if (used === null) {
    return [unknown];
  }
  return [percent(used), html('meter', { value: used.toFixed(2), low: 0.8, high: 0.95, optimum: 0 }), small(note)];
}

/** @type {(size: ?number, free: ?number) => Content[]} */
function spaceGauge(size, free) {
  return gauge(size && free !== null ? 1 - free / size : null, `${bytes(free)} of ${bytes(size)} free`);
}

/** @type {(host: Resources) => Content[]} */
function archiveCell({ archive_mode: enabled, archive_failure_seconds: failing }) {
  if (!enabled || failing === null) {
    return [toned('soft', enabled ? 'idle' : 'off')];
  }
  return failing > 0 ? [toned('bad', 'failing'), small(`for ${duration(failing * 1000)}`)] : [toned('good', 'ok')];
}

/** @type {(host: Resources) => Content[]} */
function versionCell({ server_version: server, pg_ha_version: library, pending_restart: pending }) {
  const postgres = server === null ? unknown : `${Math.floor(server / 10000)}.${server % 10000}`;
  const parts = library === null ? [unknown] : [library / 10000, library / 100 % 100, library % 100].map(Math.floor);
  return [
    `PostgreSQL ${postgres}`,
    small(`pg_ha ${parts.join('.').replace(/\.0$/, '')}`),
    pending ? html('small', {}, toned('warn', 'restart pending')) : '',
  ];
}

/** @type {[string, (host: Resources) => Content[]][]} */
const hostColumns = [
  ['CPU', host => gauge(host.cpu_used_ratio, `of ${host.cpu_cores}, pressure ${percent(host.cpu_pressure_ratio)}`)],
  ['Memory', host => spaceGauge(host.memory_bytes, host.memory_available_bytes)],
  ['Data disk', host => spaceGauge(host.data_disk_bytes, host.data_disk_free_bytes)],
  ['WAL disk', host => spaceGauge(host.wal_disk_bytes, host.wal_disk_free_bytes)],
  ['Disk I/O', host => [
    `write ${byteRate(host.disk_write_bytes_per_second)}`,
    small(`read ${byteRate(host.disk_read_bytes_per_second)}, pressure ${percent(host.io_pressure_ratio)}`),
  ]],
  ['Sessions', host => [`${host.sessions ?? unknown} of ${host.max_connections ?? unknown}`]],
  ['Archive', archiveCell],
  ['Versions', versionCell],
];

/** @type {(member: Member) => {stale: boolean, cells: Content[][]}} */
function hostRow(member) {
  const host = member.resources;
  const stale = !host?.current || member.liveness !== 'alive';
  const note = host ? `${duration(host.age_seconds * 1000)} ago` : 'no report';
  const name = [html('b', {}, member.name), small(stale ? note : '')];
  return { stale, cells: [name, ...hostColumns.map(([, cell]) => host ? cell(host) : [])] };
}

// ---- pools ----

/** @type {[string, (pool: import('./api.js').Pool) => Content[]][]} */
const poolColumns = [
  ['Router', pool => [pool.router_address, small(`database OID ${pool.database_oid}, role OID ${pool.role_oid}`)]],
  ['Clients', pool => [String(pool.clients)]],
  ['Queue', pool => pool.waiting_clients === 0 ? [toned('soft', 'empty')]
    : [toned('warn', `${pool.waiting_clients} waiting`), small(`for up to ${duration(pool.longest_wait_ms)}`)]],
  ['Mean wait', pool => [pool.waits ? duration(pool.total_wait_ms / pool.waits) : unknown,
    small(`waits: ${pool.waits}`)]],
  ['Backends', pool => [`${pool.active_backends} of ${pool.pool_size} active`,
    small(`${pool.idle_backends} idle, ${pool.kept_backends} kept`)]],
];

/** @type {[string, (backend: import('./api.js').KeptBackend) => Content[]][]} */
const keptColumns = [
  ['Process ID', backend => [String(backend.pid)]],
  ['Client ID', backend => [String(backend.client_id), small(`of the router at ${backend.router_address}`)]],
  ['Reason', backend => [backend.reason]],
];

// ---- all tables ----

/** @type {(id: string, labels: string[], rows: {stale: boolean, cells: Content[][]}[]) => void} */
function showTable(id, labels, rows) {
  update(byId(id), [
    html('thead', {}, html('tr', {}, ...labels.map(label => html('th', {}, label)))),
    html('tbody', {}, ...rows.map(({ stale, cells }) => html('tr', { class: stale ? 'stale' : '' },
      ...cells.map((cell, index) => html('td', { 'data-label': labels[index] }, ...cell))))),
  ]);
}

/** @type {<Row>(id: string, columns: [string, (row: Row) => Content[]][], rows: Row[]) => void} */
function showUnlessEmpty(id, columns, rows) {
  byId(`${id}-part`).hidden = rows.length === 0;
  showTable(id, columns.map(([label]) => label),
    rows.map(row => ({ stale: false, cells: columns.map(([, cell]) => cell(row)) })));
}

/** @type {(state: State) => void} */
export function showTables(state) {
  update(byId('links'), state.members.filter(member => member.http_port).map(memberLink));
  byId('cluster').hidden = !state.known;
  showTable('members', memberColumns.map(([label]) => label), state.members
    .map(member => ({ stale: false, cells: memberColumns.map(([, cell]) => cell(member, state)) })));
  showTable('hosts', ['Member', ...hostColumns.map(([label]) => label)],
    state.members.filter(member => !member.witness).map(hostRow));
  showUnlessEmpty('pools', poolColumns, state.pools ?? []);
  showUnlessEmpty('kept', keptColumns, state.kept_backends ?? []);
}
