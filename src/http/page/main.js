// SPDX-License-Identifier: PostgreSQL
//
// Polls this server, and moves to another member if this one is down. A slow browser or link must not count as a
// server that is down, so a late answer is always compared with the answer of another member.

import { fetchState, findOtherMember } from './api.js';
import { noteFailovers, startCharts } from './charts.js';
import { byId } from './dom.js';
import { showEvents } from './events.js';
import { showOverview } from './overview.js';
import { showTables } from './tables.js';
import { showTopology } from './topology.js';

/** @typedef {import('./api.js').State} State */

const pollIntervalMs = 500;
const retryMs = 100;
const lateAfterMs = 2500;

/** @type {import('./api.js').Member[]} */
let members = [];
let answers = 0;
let lastAnswerMs = 0; // how long it took
let failuresInARow = 0;

/** @type {(ms: number) => Promise<void>} */
function sleep(ms) {
  return new Promise(resolve => {
    setTimeout(resolve, ms);
  });
}

/**
 * Shows why the page is out of date, or with '' that it is current.
 * @type {(text: string) => void}
 */
function showConnection(text) {
  byId('connection').textContent = text;
  byId('connection').hidden = text === '';
  byId('main').classList.toggle('stale', text !== '');
}

/** @type {(origin: ?string) => void} */
function moveTo(origin) {
  if (origin) {
    location.replace(`${origin}/ui`);
  }
}

/**
 * Moves if another member answers, and this server still has not after several times as long.
 * @type {() => Promise<void>}
 */
async function handleLateAnswer() {
  const answersBefore = answers;
  await sleep(pollIntervalMs); // a busy browser may have the answer in its queue
  if (answers !== answersBefore) {
    return;
  }
  showConnection('Waiting for this server. The page shows its last answer.');
  const start = performance.now();
  const other = await findOtherMember(members);
  await sleep(Math.max(lateAfterMs, 4 * (performance.now() - start)));
  if (answers === answersBefore) {
    moveTo(other);
  }
}

/**
 * Returns null if the request has failed.
 * @type {() => Promise<?State>}
 */
async function requestState() {
  const start = performance.now();
  const late = setTimeout(handleLateAnswer, Math.max(lateAfterMs, 3 * lastAnswerMs));
  const state = await fetchState().catch(() => null);
  clearTimeout(late);
  if (state) {
    answers += 1;
    lastAnswerMs = performance.now() - start;
  }
  failuresInARow = state ? 0 : failuresInARow + 1;
  return state;
}

/** @type {(state: State) => void} */
function show(state) {
  members = state.members;
  showConnection('');
  showOverview(state);
  showTopology(state);
  showTables(state);
  showEvents(state);
  noteFailovers(state);
}

/** @type {() => Promise<void>} */
async function poll() {
  const start = performance.now();
  const state = await requestState();
  const down = failuresInARow >= 2;
  if (state) {
    show(state);
  } else if (down) {
    showConnection('This server does not answer. Looking for another member.');
  }
  if (down || state?.known === false) {
    // A member that hangs must not keep the page from seeing that this server is back.
    await Promise.race([findOtherMember(members).then(moveTo), sleep(lateAfterMs)]);
  }
  setTimeout(poll, start + (failuresInARow === 1 ? retryMs : pollIntervalMs) - performance.now());
}

poll();
startCharts();
