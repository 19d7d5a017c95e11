// SPDX-License-Identifier: PostgreSQL
//
// The top of the page: whether clients are served, whether a failover would work, and what needs attention.
// The server decides all of that. This file only words it.

import { byId, html, update } from './dom.js';
import { duration, localTime, sentence, timeZone, unknown } from './format.js';

/** @typedef {import('./api.js').State} State */
/** @typedef {import('./api.js').Member} Member */
/** @typedef {import('./api.js').Backups} Backups */
/** @typedef {{tone: string, title: string, headline: string, text: string}} Summary */

/** @type {(state: State) => string} */
function whyNoPrimary(state) {
  const winner = state.members.find(member => member.role === 'promoting' && member.liveness === 'alive');
  if (winner) {
    return `${winner.name} has won the election and is being promoted.`;
  }
  const old = state.members.find(member => member.primary && member.liveness !== 'alive');
  const silence = old ? `The last heartbeat of ${old.name} came ${duration(old.last_heard_ms)} ago. ` : '';
  return silence + sentence(state.failover_reason);
}

/** @type {(state: State, primary: Member) => string} */
function outlook(state, primary) {
  const condition = `If ${primary.name} failed now`;
  if (!state.failover_possible || !state.successor) {
    const paused = 'Automatic failover is paused. Finish any major upgrade first. Otherwise ha_resume() enables it.';
    return `${condition}, no standby would take over. ${state.paused ? paused : ''}`;
  }
  const risk = state.synchronous ? 'sessions commit with synchronous_commit below on' : 'replication is asynchronous';
  const loss = state.synchronous && !state.weak_commits
    ? 'No acknowledged commit would be lost.'
    : `The newest commits could be lost, because ${risk}.`;
  return `${condition}, ${state.successor} would take over. ${loss}`;
}

/** @type {(state: State) => Summary} */
function summarize(state) {
  if (!state.known) {
    const headline = 'This server does not know the state of the cluster';
    return { tone: 'warn', title: 'Primary unknown', headline, text: sentence(`${state.name}: ${state.reason}`) };
  }
  if (!state.health) {
    const text = `${state.name} runs an older release of pg_ha. Reload this page, or open it on an updated member.`;
    return { tone: 'warn', title: 'Health unknown', headline: 'This server does not report the health', text };
  }
  if (!state.quorum && !state.writable) {
    const text = `${state.name} cannot reach a majority of the voters. The other members may have a primary.`;
    return { tone: 'bad', title: 'No majority', headline: 'Clients cannot write here', text };
  }
  const primary = state.members.find(member => member.primary);
  if (state.health === 'no primary' || !primary) {
    return { tone: 'bad', title: 'No primary', headline: 'Clients cannot write now', text: whyNoPrimary(state) };
  }
  const tone = state.health === 'healthy' ? 'good' : 'warn';
  return {
    tone: state.writable ? tone : 'bad',
    title: `${primary.name} is the primary`,
    headline: `Clients ${state.writable ? 'can' : 'cannot'} write. The cluster is ${state.health}.`,
    text: outlook(state, primary),
  };
}

/**
 * Nothing while this server has no routed session.
 * @type {(state: State) => [string, string][]}
 */
function routerFacts({ name, routed_sessions: routed }) {
  if (!routed || routed.write_port + routed.read_port === 0) {
    return [];
  }
  const unmovable = Object.entries(routed.unmovable).map(([code, count]) => `${count} (${code.replaceAll('_', ' ')})`);
  return [
    [`Routed sessions on ${name}`, `${routed.write_port} write, ${routed.read_port} read`],
    ['Sessions that cannot move', unmovable.join(', ') || 'none'],
  ];
}

/** @type {(seconds: number) => string} */
function minuteOf(seconds) {
  return localTime(seconds * 1000).slice(0, 16);
}

/** @type {(seconds: ?number) => string} */
function ago(seconds) {
  return seconds === null ? 'none yet' : `${duration(Math.round(seconds) * 1000 || 1000)} ago`;
}

/** @type {(backups: Backups) => string} */
function restorableSpan({ restorable_from: from, restorable_to: to }) {
  return from && to ? `${minuteOf(from)} to ${minuteOf(to)} ${timeZone(to * 1000)}` : 'nothing yet';
}

/**
 * Without pg_hactl backup setup, only the base backups of other tools are known.
 * @type {(state: State) => [string, string][]}
 */
function backupFacts({ backups, second_backups: second, members }) {
  if (!backups) {
    const last = Math.max(0, ...members.map(member => member.resources?.last_backup_time ?? 0));
    return [['Last base backup', last ? `${minuteOf(last)} ${timeZone(last * 1000)}` : unknown]];
  }
  const restore = backups.restore_seconds;
  /** @type {[string, string][]} */
  const rows = [
    ['Last backup', ago(backups.backup_age_seconds)],
    ['Last good restore test', ago(backups.restore_test_age_seconds)],
    ['Measured restore time', restore === null ? unknown : duration(restore * 1000)],
    ['Restorable', restorableSpan(backups)],
  ];
  return second ? [...rows, ['Second repository', restorableSpan(second)]] : rows;
}

/** @type {(state: State) => [string, string][]} */
function facts(state) {
  const voters = state.members.filter(member => member.voter);
  return [
    ['Expected failover time', duration(state.expected_failover_ms)],
    ['Voters reachable', `${voters.filter(member => member.liveness === 'alive').length} of ${voters.length}`],
    ['Replication', state.synchronous ? `synchronous, quorum ${state.write_quorum}` : 'asynchronous'],
    ...backupFacts(state),
    ...routerFacts(state),
  ];
}

/** @type {(tone: string, problem: string, hint?: string) => HTMLElement} */
function problemItem(tone, problem, hint = '') {
  return html('li', { class: tone }, `${sentence(problem)} `, html('span', { class: 'soft' }, hint));
}

/** @type {(member: Member) => HTMLElement[]} */
function hostNotes({ name, resources }) {
  const items = [];
  if (resources?.current && resources.starved) {
    items.push(problemItem('warn', `The host of ${name} is starved (${resources.starved.replaceAll(',', ', ')})`));
  }
  if (resources?.current && resources.pending_restart) {
    items.push(problemItem('warn', `${name} needs a restart`, 'pg_settings.pending_restart shows the settings.'));
  }
  return items;
}

/**
 * Only this server's health checks have hints. A check that its member's problem already names adds only the hint.
 * @type {(state: State) => HTMLElement[]}
 */
function problemItems(state) {
  const members = state.members.filter(member => state.known && member.problem);
  const named = state.problems.filter(({ problem }) => members.find(({ self }) => self)?.problem?.includes(problem));
  const hints = named.map(({ hint }) => hint).join(' ');
  return [
    ...members.map(member =>
      problemItem(toneOf(state, member), `${member.name}: ${member.problem}`, member.self ? hints : '')),
    ...state.problems.filter(check => !named.includes(check))
      .map(({ problem, hint }) => problemItem('warn', `${state.name}: ${problem}`, hint)),
    ...(state.known ? state.members.flatMap(hostNotes) : []),
  ];
}

/** @type {(summary: Summary, subtitle: string) => void} */
function showSummary({ tone, title, headline, text }, subtitle) {
  document.title = `${title} - pg_ha`;
  update(byId('title'), [title]);
  update(byId('subtitle'), [subtitle]);
  byId('verdict').className = `banner ${tone}`;
  update(byId('verdict'), [html('b', {}, headline), html('p', {}, text)]);
}

/**
 * The age is not in the banner, which a screen reader would repeat at each change.
 * @type {(ageMs: number) => void}
 */
export function showNoAnswer(ageMs) {
  const text = 'It is unknown whether clients can write. The page is looking for another member.';
  showSummary({ tone: 'bad', title: 'No answer', headline: 'This server does not answer', text },
    `The data below is from ${ago(ageMs / 1000)}`);
}

/** @type {(state: State) => void} */
export function showOverview(state) {
  showSummary(summarize(state), `Cluster ${state.scope}, term ${state.term}, as ${state.name} sees it`);
  update(byId('facts'), (state.known ? facts(state) : [])
    .map(([name, value]) => html('div', {}, html('dt', {}, name), html('dd', {}, value))));
  update(byId('problems'), problemItems(state));
}

/**
 * The colour of a member: "good" for a primary that takes writes, "" for any other member without a problem.
 * @type {(state: State, member: Member) => string}
 */
export function toneOf(state, member) {
  if (member.liveness !== 'alive' || (member.primary && state.writable === false)) {
    return 'bad';
  }
  if (member.problem) {
    return 'warn';
  }
  return member.primary && state.writable ? 'good' : '';
}
