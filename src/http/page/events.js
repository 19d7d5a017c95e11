// SPDX-License-Identifier: PostgreSQL
//
// The last failover or switchover step by step, and the newest events of this server.

import { byId, html, update } from './dom.js';
import { duration, localTime, timeZone } from './format.js';
import { memberLink } from './tables.js';

/** @typedef {import('./api.js').State} State */
/** @typedef {import('./api.js').ServerEvent} ServerEvent */

// The last heartbeat may itself announce the failover, and its event is written a moment earlier.
const leadMs = 10;

/** @type {(event: ServerEvent) => string} */
function describe({ new_primary: primary, length_ms: length, reason }) {
  const downtime = length === undefined ? '' : `, after ${duration(length)} without one`;
  return primary ? `${primary} is the primary${downtime}: ${reason}` : reason;
}

/** @type {(offsetMs: number, text: string) => HTMLElement} */
function step(offsetMs, text) {
  return html('li', {}, html('b', {}, `${(Math.max(offsetMs, 0) / 1000).toFixed(3)} s`), html('span', {}, text));
}

/** @type {(state: State) => void} */
function showFailover(state) {
  const last = state.events.filter(event => event.old_primary && event.length_ms !== undefined).pop();
  byId('failover').hidden = !last;
  if (last?.length_ms === undefined) {
    return;
  }
  const start = Date.parse(last.at) - last.length_ms;
  const steps = state.events
    .filter(event => Date.parse(event.at) >= start - leadMs && event.number < last.number)
    .map(event => step(Date.parse(event.at) - start, `${state.name}: ${event.reason}`));
  const host = state.events.find(event => event.number > last.number && event.code.startsWith('host_'));
  const winner = state.members.find(member => member.name === last.new_primary && !member.self);
  const kind = last.cause_code === 'switchover' ? 'switchover' : 'failover';
  update(byId('failover'), [
    html('h2', {}, `Last ${kind}: ${last.old_primary} to ${last.new_primary} in ${duration(last.length_ms)}`),
    html('p', { class: 'soft' }, `Times count from ${localTime(start)} ${timeZone(start)}.`,
      ...(winner ? [' The steps of the election and the promotion are on the page of ', memberLink(winner), '.'] : [])),
    html('ol', {},
      step(0, `last heartbeat of ${last.old_primary} as the primary`),
      ...steps,
      step(last.length_ms, `${last.new_primary} accepts writes (${last.reason})`)),
    html('p', { class: host?.code === 'host_starved' ? 'warn' : 'soft' }, host?.reason ?? ''),
  ]);
}

/** @type {(event: ServerEvent) => HTMLElement} */
function eventRow(event) {
  const at = Date.parse(event.at);
  const role = event.from_role === event.to_role ? event.to_role : `${event.from_role} → ${event.to_role}`;
  return html('tr', {},
    html('td', {}, `${localTime(at)} ${timeZone(at)}`),
    html('td', { class: 'soft' }, `term ${event.term}, ${role}`),
    html('td', {}, describe(event)));
}

/** @type {(state: State) => void} */
export function showEvents(state) {
  showFailover(state);
  update(byId('events'), [html('tbody', {}, ...state.events.map(eventRow).reverse())]);
}
