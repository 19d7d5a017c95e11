// SPDX-License-Identifier: PostgreSQL
//
// Polls this server, and moves to another member if this one is down. A slow browser or link must not count as a
// server that is down, so a late answer is always compared with the answer of another member.

import { fetchState, findOtherMember, noteMembers } from './api.js';
import { noteFailovers, startCharts } from './charts.js';
import { byId } from './dom.js';
import { showEvents } from './events.js';
import { showNoAnswer, showOverview } from './overview.js';
import { showTables } from './tables.js';
import { showTopology } from './topology.js';

/** @typedef {import('./api.js').State} State */

const pollIntervalMs = 500;
const retryMs = 100;
const lateAfterMs = 2500;

let answers = 0;
let lastAnswerMs = 0; // how long it took
let failuresInARow = 0;
let shownAt = Date.now(); // performance.now() can stand still while the computer sleeps
let outdated = false;

/** @type {(ms: number) => Promise<void>} */
function sleep(ms) {
  return new Promise(resolve => {
    setTimeout(resolve, ms);
  });
}

/** @type {(value: boolean) => void} */
function setOutdated(value) {
  outdated = value;
  byId('main').classList.toggle('stale', outdated);
  if (outdated) {
    showNoAnswer(Date.now() - shownAt);
  }
}

/** @type {(origin: ?string) => void} */
function moveTo(origin) {
  if (origin) {
    location.replace(`${origin}/ui${location.hash}`);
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
  setOutdated(true);
  const start = performance.now();
  const other = await findOtherMember();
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
  shownAt = Date.now();
  setOutdated(false);
  noteMembers(state);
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
    setOutdated(true);
  }
  if (down || state?.known === false) {
    // A member that hangs must not keep the page from seeing that this server is back.
    await Promise.race([findOtherMember().then(moveTo), sleep(lateAfterMs)]);
  }
  setTimeout(poll, start + (failuresInARow === 1 ? retryMs : pollIntervalMs) - performance.now());
}

poll();
setInterval(() => setOutdated(outdated), 1000); // the age grows also while a request hangs
startCharts();
