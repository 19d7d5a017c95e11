// SPDX-License-Identifier: PostgreSQL
//
// The charts of the last hour, drawn by dygraphs from the samples that the server keeps.
// The library writes its labels as markup, so it gets numbers only. Member names appear in our own legend.

import { fetchSamples } from './api.js';
import { byId, html, update } from './dom.js';
import { byteRate, bytes, duration, localTime, percent, timeZone, unknown } from './format.js';

/** @typedef {import('./api.js').Sample} Sample */
/** @typedef {import('./api.js').State} State */

/**
 * @typedef {object} Graph The part of dygraphs' interface that the page uses.
 * @property {(options: object) => void} updateOptions
 * @property {(time: number) => number} toDomXCoord
 * @property {() => number} getSelection
 * @property {(row: number) => void} setSelection
 */

/**
 * @typedef {object} Unit
 * @property {(value: number) => string} format
 * @property {number} least The y axis reaches at least this value, so that noise does not look like a peak.
 * @property {boolean} [binary] Ticks are multiples of 1024.
 */

/** @typedef {{series: string, unit: Unit, graph: Graph, time: HTMLElement, readout: HTMLElement}} Chart */

/** @typedef {new (element: HTMLElement, data: number[][], options: object) => Graph} GraphConstructor */

/** @type {(GraphConstructor & {PLUGINS: object[], Plugins: {Legend: object}}) | undefined} */
const Dygraph = Reflect.get(window, 'Dygraph');

/** @type {Record<string, Unit>} */
const units = {
  bytes: { format: bytes, least: 64 * 1024, binary: true },
  rate: { format: byteRate, least: 64 * 1024, binary: true },
  seconds: { format: value => duration(value * 1000), least: 0.002 },
  ratio: { format: percent, least: 1 },
  count: { format: String, least: 10 },
};

/** @type {[string, string, Unit][]} */
const layout = [
  ['Replay lag', 'replay_lag_bytes', units.bytes],
  ['Replay delay', 'replay_lag_seconds', units.seconds],
  ['WAL written', 'wal_bytes_per_second', units.rate],
  ['Commit latency', 'commit_seconds', units.seconds],
  ['CPU used', 'cpu_used_ratio', units.ratio],
  ['Memory used', 'memory_used_ratio', units.ratio],
  ['Disk space used', 'disk_used_ratio', units.ratio],
  ['Disk I/O', 'disk_bytes_per_second', units.rate],
  ['Receive lag', 'receive_lag_bytes', units.bytes],
  ['Heartbeat round trip', 'round_trip_seconds', units.seconds],
  ['Sessions', 'sessions', units.count],
  ['I/O pressure', 'io_pressure_ratio', units.ratio],
];

// Each has enough contrast for a line on both backgrounds, but not for text. Larger clusters repeat them.
const palette = ['#2f7ed8', '#c96a00', '#1a9e77', '#c94fb0', '#8a6fdf', '#a08a00', '#0b8fa1', '#d9534f', '#7d8a96'];
const neutral = '#8894a0';
const keptSeconds = 3600;
const narrowestMs = 120000;
const range = /** @type {HTMLSelectElement} */ (byId('range'));

/** @type {Chart[]} */
let charts = [];
/** @type {import('./api.js').Samples} */
let history = { interval_seconds: 4, newest: 0, series: [], samples: [] };
/** @type {string[]} The members that have samples. */
let names = [];
/** @type {number[]} When a new primary opened, in ms since 1970. */
let failovers = [];
/** @type {?number} The time under the pointer, in ms since 1970. */
let pointed = null;

/** @type {(index: number) => string} */
function colorOf(index) {
  return palette[index % palette.length];
}

/** @type {(index: number, text: string) => HTMLElement} */
function legendKey(index, text) {
  const element = html('span', { class: 'key' }, text);
  element.style.borderColor = colorOf(index);
  return element;
}

/** @type {(chart: Chart, sample: Sample) => (?number)[]} */
function valuesOf(chart, sample) {
  const column = history.series.indexOf(chart.series);
  return names.map(name => sample.members[name]?.[column] ?? null);
}

/**
 * Shows the values at this time above every chart, or with null the newest values.
 * A member without a value keeps its place, so that the charts do not move under the pointer.
 * @type {(ms: ?number) => void}
 */
function showReadouts(ms) {
  pointed = ms;
  const sample = ms === null ? history.samples.at(-1) : history.samples.find(({ time }) => time * 1000 === ms);
  for (const chart of charts) {
    const values = sample ? valuesOf(chart, sample) : names.map(() => null);
    update(chart.time, [ms === null ? '' : localTime(ms).slice(11, 19)]);
    update(chart.readout, values.map((value, index) =>
      legendKey(index, `${names[index]} ${value === null ? unknown : chart.unit.format(value)}`)));
  }
}

/** @type {(canvas: CanvasRenderingContext2D, area: {y: number, h: number}, graph: Graph) => void} */
function markFailovers(canvas, area, graph) {
  canvas.fillStyle = neutral;
  for (const time of failovers) {
    for (let y = area.y; y < area.y + area.h; y += 6) {
      canvas.fillRect(Math.round(graph.toDomXCoord(time)), y, 1, 3);
    }
  }
}

/**
 * Returns the ticks of the time axis, at whole minutes of local time.
 * @type {(from: number, to: number) => {v: number, label: string}[]}
 */
function timeTicks(from, to) {
  const step = 60000 * ([1, 2, 5, 10].find(minutes => to - from <= 5 * 60000 * minutes) ?? 15);
  const ticks = [];
  for (let time = Math.ceil(from / step) * step; time <= to; time += step) {
    ticks.push({ v: time, label: localTime(time).slice(11, 16) });
  }
  return ticks;
}

/** @type {(unit: Unit) => object} */
function optionsFor(unit) {
  return {
    labels: ['time', 'none'],
    interactionModel: {},
    strokeWidth: 1.5,
    drawGapEdgePoints: true,
    pointSize: 1,
    rightGap: 14,
    axisLabelFontSize: 11,
    axisLineColor: neutral,
    gridLineColor: neutral,
    gridLineWidth: 0.2,
    labelsKMG2: Boolean(unit.binary),
    underlayCallback: markFailovers,
    highlightCallback: (/** @type {Event} */ _, /** @type {number} */ ms) => showReadouts(ms),
    unhighlightCallback: () => showReadouts(null),
    axes: {
      x: { ticker: timeTicks },
      y: { axisLabelWidth: 56, pixelsPerLabel: 24, axisLabelFormatter: unit.format },
    },
  };
}

/**
 * Returns a row for each sample from `from` on. An empty row interrupts the lines where samples are missing.
 * @type {(chart: Chart, from: number) => number[][]}
 */
function rowsOf(chart, from) {
  const rows = [[from, ...names.map(() => NaN)]];
  let previous = from;
  for (const sample of history.samples) {
    const time = sample.time * 1000;
    if (time <= previous) { // before the range, or the server's clock was set back
      continue;
    }
    if (time - previous > 2500 * history.interval_seconds) {
      rows.push([previous + 1, ...names.map(() => NaN)]);
    }
    rows.push([time, ...valuesOf(chart, sample).map(value => value ?? NaN)]);
    previous = time;
  }
  return rows;
}

/** @type {() => void} */
function draw() {
  names = [...new Set(history.samples.flatMap(sample => Object.keys(sample.members)))].sort();
  if (names.length === 0) {
    return;
  }
  const to = history.samples[history.samples.length - 1].time * 1000;
  const recordedMs = to - (history.samples[0].time - 1) * 1000;
  const from = to - Math.min(Number(range.value) * 1000, Math.max(recordedMs, narrowestMs));
  for (const chart of charts) {
    const rows = rowsOf(chart, from);
    const peak = Math.max(...rows.map(row => Math.max(0, ...row.slice(1).filter(Number.isFinite))));
    const hasPointer = chart.graph.getSelection() >= 0;
    chart.graph.updateOptions({
      file: rows,
      labels: ['time', ...names.map((_, index) => `member ${index}`)],
      colors: names.map((_, index) => colorOf(index)),
      dateWindow: [from, to],
      valueRange: [0, Math.max(peak, chart.unit.least) * 1.08],
    });
    if (hasPointer) {
      chart.graph.setSelection(rows.findIndex(([time]) => time === pointed));
    }
  }
  update(byId('legend'), [
    ...names.map((name, index) => legendKey(index, name)),
    html('span', { class: 'soft' }, `┆ new primary; times in ${timeZone(to)}`),
  ]);
  showReadouts(pointed);
}

/** @type {(news: import('./api.js').Samples) => void} */
function addSamples(news) {
  if (news.newest < history.newest) { // the server was restarted and counts from 1 again
    history.newest = 0;
  } else {
    const oldest = (news.samples.at(-1)?.time ?? 0) - keptSeconds;
    history = { ...news, samples: [...history.samples, ...news.samples].filter(({ time }) => time >= oldest) };
  }
}

/** @type {() => Promise<void>} */
async function refresh() {
  await fetchSamples(history.newest).then(addSamples, () => {}); // main.js reports a server that does not answer
  setTimeout(refresh, history.interval_seconds * 1000);
  draw();
}

/** @type {(state: State) => void} */
export function noteFailovers(state) {
  failovers = state.events.filter(event => event.old_primary).map(event => Date.parse(event.at));
}

/** @type {() => void} */
export function startCharts() {
  if (!Dygraph) {
    byId('no-charts').hidden = false;
    return;
  }
  // The library's legend sets a style attribute, which the page's Content-Security-Policy forbids.
  Dygraph.PLUGINS = Dygraph.PLUGINS.filter(plugin => plugin !== Dygraph.Plugins.Legend);
  charts = layout.map(([title, series, unit]) => {
    const [time, readout] = [html('time', { class: 'soft' }), html('small')];
    const plot = html('div', { class: 'plot' });
    byId('charts').append(html('figure', {}, html('figcaption', {}, title, time, readout), plot));
    return { series, unit, time, readout, graph: new Dygraph(plot, [[Date.now(), NaN]], optionsFor(unit)) };
  });
  // The range is kept in the address, because a browser shares no storage between the pages of two members.
  range.value = [...range.options].find(({ value }) => location.hash === `#${value}`)?.value ?? range.value;
  range.addEventListener('change', () => {
    location.replace(`#${range.value}`);
    draw();
  });
  refresh();
}
