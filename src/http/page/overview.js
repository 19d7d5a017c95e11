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

/** @type {(state: State) => Member | undefined} */
export function writablePrimary(state) {
  const primary = state.members.find(member => member.primary);
  const open = primary?.liveness === 'alive' && primary.role === 'primary' && (state.leads || !primary.self);
  return open && state.quorum ? primary : undefined;
}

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

/** @type {(state: State) => string} */
function successors(state) {
  const names = state.members
    .filter(member => !member.primary && member.voter && member.priority > 0 && !member.fenced)
    .filter(member => member.liveness === 'alive' && member.streaming && (member.verdict?.can_be_promoted ?? true))
    .map(member => member.name);
  return names.length > 3 ? `one of ${names.length} standbys` : names.join(' or ') || 'a standby';
}

/** @type {(state: State) => Summary} */
function summarize(state) {
  if (!state.known) {
    const headline = 'This server does not know the state of the cluster';
    return { tone: 'warn', title: 'Primary unknown', headline, text: sentence(`${state.name}: ${state.reason}`) };
  }
  if (!state.quorum) {
    const text = `${state.name} cannot reach a majority of the voters. The other members may have a primary.`;
    return { tone: 'bad', title: 'No majority', headline: 'Clients cannot write here', text };
  }
  const primary = writablePrimary(state);
  if (!primary) {
    return { tone: 'bad', title: 'No primary', headline: 'Clients cannot write now', text: whyNoPrimary(state) };
  }
  const title = `${primary.name} is the primary`;
  const paused = 'Automatic failover is paused. Finish any major upgrade first. Otherwise ha_resume() enables it.';
  const whyNot = state.paused ? paused : state.failover_reason;
  if (primary.verdict?.can_serve === false) {
    const outlook = state.failover_possible ? `Ready to take over: ${successors(state)}` : whyNot;
    const text = `${primary.name} ${sentence(primary.verdict.detail)} ${sentence(outlook)}`;
    return { tone: 'bad', title: `${primary.name} cannot serve clients`, headline: 'The primary has failed', text };
  }
  const condition = `If ${primary.name} failed now`;
  if (!state.failover_possible) {
    return { tone: 'warn', title, headline: `${condition}, no standby would take over`, text: sentence(whyNot) };
  }
  const headline = `${condition}, ${successors(state)} would take over`;
  if (state.synchronous && state.weak_commits) {
    const text = 'The newest commits could be lost, because sessions commit with synchronous_commit below on.';
    return { tone: 'warn', title, headline, text };
  }
  const text = state.synchronous
    ? 'No acknowledged commit would be lost.'
    : 'The newest commits could be lost, because replication is asynchronous.';
  return { tone: 'good', title, headline, text };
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
function problemsOf({ name, liveness, verdict, resources }) {
  if (liveness !== 'alive') {
    return [problemItem('bad', `${name} is ${liveness}`)];
  }
  const items = [];
  if (verdict?.detail) {
    items.push(problemItem(verdict.can_serve ? 'warn' : 'bad', `${name} ${verdict.detail}`));
  }
  if (resources?.current && resources.starved) {
    items.push(problemItem('warn', `The host of ${name} is starved (${resources.starved.replaceAll(',', ', ')})`));
  }
  if (resources?.pending_restart) {
    items.push(problemItem('warn', `${name} needs a restart`, 'pg_settings.pending_restart shows the settings.'));
  }
  return items;
}

/** @type {(state: State) => void} */
export function showOverview(state) {
  const { tone, title, headline, text } = summarize(state);
  document.title = `${title} - pg_ha`;
  update(byId('title'), [title]);
  update(byId('subtitle'), [`Cluster ${state.scope}, term ${state.term}, as ${state.name} sees it`]);
  byId('verdict').className = `banner ${tone}`;
  update(byId('verdict'), [html('b', {}, headline), html('p', {}, text)]);
  update(byId('facts'), (state.known ? facts(state) : [])
    .map(([name, value]) => html('div', {}, html('dt', {}, name), html('dd', {}, value))));
  update(byId('problems'), [
    ...(state.known ? state.members.flatMap(problemsOf) : []),
    ...state.problems.map(({ problem, hint }) => problemItem('warn', `${state.name}: ${problem}`, hint)),
  ]);
}

/**
 * The colour of a member: "good" for a primary that takes writes, "" for any other member without a problem.
 * @type {(state: State, member: Member) => string}
 */
export function toneOf(state, member) {
  if (member.liveness !== 'alive' || member.verdict?.can_serve === false) {
    return 'bad';
  }
  if (member.verdict?.reasons.length) {
    return 'warn';
  }
  return member === writablePrimary(state) ? 'good' : '';
}
