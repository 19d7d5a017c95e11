// SPDX-License-Identifier: PostgreSQL
//
// The picture of the cluster: the primary on top, the other members below it, and a line for each WAL stream.

import { byId, svg, update } from './dom.js';
import { toneOf } from './overview.js';

/** @typedef {import('./api.js').State} State */
/** @typedef {import('./api.js').Member} Member */

const width = 480;
const boxHeight = 46;
const rowHeight = 104;
const firstRowY = 92;

// An even number, so that the lines to the lower rows pass between the boxes in the middle.
const columnsMax = 4;

/** @type {(x: number, y: number, text: string, room: number, kind?: string) => SVGElement} */
function label(x, y, text, room, kind = '') {
  const fitting = Math.floor(room / (kind ? 6 : 8.5));
  return svg('text', { x, y, class: kind }, text.length > fitting ? `${text.slice(0, fitting - 1)}…` : text);
}

/** @type {(member: Member) => string} */
function roleOf(member) {
  if (member.liveness !== 'alive') {
    return member.liveness;
  }
  const role = member.witness ? 'witness' : member.role;
  return member.resources?.apply_delay_seconds ? `delayed ${role}` : role;
}

/** @type {(state: State, member: Member, x: number, y: number, room: number) => SVGElement[]} */
function box(state, member, x, y, room) {
  const kind = member.liveness === 'alive' ? toneOf(state, member) : 'lost';
  const rx = member.witness ? boxHeight / 2 : 7;
  return [
    svg('rect', { class: kind, x: x - room / 2, y, width: room, height: boxHeight, rx }),
    label(x, y + 20, member.name, room),
    label(x, y + 37, roleOf(member), room, 'note'),
  ];
}

/** @type {(primary: Member, standby: Member, x: number, y: number, room: number) => SVGElement[]} */
function stream(primary, standby, x, y, room) {
  const flows = standby.streaming && standby.liveness === 'alive' && primary.liveness === 'alive';
  const middle = width / 2;
  const d = `M${middle} ${boxHeight + 4}V${y - 38}C${middle} ${y - 8} ${x} ${y - 30} ${x} ${y}`;
  const text = standby.in_sync_set ? 'streaming, sync' : 'streaming, async';
  return [
    svg('path', { class: flows ? '' : 'lost', d }),
    label(x, y + boxHeight + 15, flows ? text : 'not streaming', room, 'note'),
  ];
}

/** @type {(state: State) => void} */
export function showTopology(state) {
  const members = state.known ? state.members : [];
  const primary = members.find(member => member.primary);
  const others = members.filter(member => member !== primary);
  const columns = Math.min(others.length, columnsMax);
  const columnWidth = Math.min(170, width / columns);
  const room = columnWidth - 12;

  const parts = others.flatMap((member, index) => {
    const row = Math.floor(index / columns);
    const inRow = Math.min(columns, others.length - row * columns);
    const x = width / 2 + (index % columns - (inRow - 1) / 2) * columnWidth;
    const y = firstRowY + row * rowHeight;
    const line = primary && !member.witness ? stream(primary, member, x, y, room) : [];
    return [...line, ...box(state, member, x, y, room)];
  });
  if (primary) {
    parts.push(...box(state, primary, width / 2, 4, 158));
  } else if (state.known) {
    parts.push(label(width / 2, 34, 'no primary', width));
  }

  const rows = Math.ceil(others.length / columnsMax);
  const picture = byId('topology');
  picture.setAttribute('viewBox', `0 0 ${width} ${state.known ? firstRowY + rows * rowHeight - 36 : 1}`);
  picture.setAttribute('aria-label', members.map(member => `${member.name}: ${roleOf(member)}`).join(', '));
  update(picture, parts);
}
