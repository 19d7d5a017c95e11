// SPDX-License-Identifier: PostgreSQL
//
// Numbers and times as text. Null and negative numbers mean "unknown".

export const unknown = '–';

/** @type {(value: number) => number} */
function rounded(value) {
  return Number(value.toFixed(value < 10 ? 1 : 0));
}

/** @type {(value: ?number) => string} */
export function bytes(value) {
  if (value === null || value < 0) {
    return unknown;
  }
  const units = ['B', 'kB', 'MB', 'GB', 'TB'];
  const power = Math.min(Math.floor(Math.log2(Math.max(value, 1)) / 10), units.length - 1);
  return `${rounded(value / 1024 ** power)} ${units[power]}`;
}

/** @type {(value: ?number) => string} */
export function byteRate(value) {
  return value === null ? unknown : `${bytes(value)}/s`;
}

/** @type {(ms: number) => string} */
export function duration(ms) {
  if (ms < 0) {
    return unknown;
  }
  const seconds = ms / 1000;
  if (seconds < 1) {
    return `${ms < 1 ? Number(ms.toFixed(2)) : rounded(ms)} ms`;
  }
  if (seconds < 120) {
    return `${Number(seconds.toFixed(1))} s`;
  }
  if (seconds < 7200) {
    return `${Math.round(seconds / 60)} min`;
  }
  return seconds < 172800 ? `${Math.round(seconds / 3600)} h` : `${Math.round(seconds / 86400)} days`;
}

/** @type {(ratio: ?number) => string} */
export function percent(ratio) {
  return ratio === null ? unknown : `${Math.round(ratio * 100)}%`;
}

/**
 * In the browser's time zone, such as "2026-03-01 14:05:09.120".
 * @type {(ms: number) => string}
 */
export function localTime(ms) {
  return new Date(ms - new Date(ms).getTimezoneOffset() * 60000).toISOString().slice(0, 23).replace('T', ' ');
}

/**
 * The browser's time zone at that moment, such as "UTC+02:00".
 * @type {(ms: number) => string}
 */
export function timeZone(ms) {
  const minutes = -new Date(ms).getTimezoneOffset();
  const offset = new Date(Math.abs(minutes) * 60000).toISOString().slice(11, 16);
  return minutes === 0 ? 'UTC' : `UTC${minutes < 0 ? '−' : '+'}${offset}`;
}

/** @type {(text: string) => string} */
export function sentence(text) {
  return text === '' || text.endsWith('.') ? text : `${text}.`;
}
