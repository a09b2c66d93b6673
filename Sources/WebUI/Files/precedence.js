// The keys that take precedence over a key, for a program that reads several prefixes.

import { concat, isEqual, listedKeys, startsWith, utf8 } from './bytes.js';

/**
 * A key of the same name under another prefix. `isLater` if that prefix is known to take precedence.
 * @typedef {{key: Uint8Array, revision: number, isLater: boolean}} Rival
 */

/**
 * @param {Uint8Array} key
 * @param {Uint8Array} own The prefix that contains it.
 * @param {Uint8Array} other
 */
const counterpart = (key, own, other) => concat(other, key.subarray(own.length));

/**
 * An instance of `kvctl run --app` records the order of its prefixes.
 * @param {Uint8Array} key
 * @param {{prefixes: string[], options?: {prefixes: string[]}}} instance
 * @param {number} revision
 * @returns {Rival[]} The strongest first.
 */
export function laterKeys(key, { prefixes: unordered, options }, revision) {
  const prefixes = listedKeys(options?.prefixes ?? unordered);
  const own = prefixes.findLastIndex((prefix) => startsWith(key, prefix));
  if (own < 0) return [];
  const others = prefixes.filter((_, index) => (options ? index > own : index !== own));
  return others.reverse().map((prefix) => ({ key: counterpart(key, prefixes[own], prefix), revision, isLater: Boolean(options) }));
}

/**
 * A named reader reports each prefix by itself, with those that take precedence.
 * @param {Uint8Array} key
 * @param {import('./subscribers.js').Report} report The one that reads the key.
 * @param {import('./subscribers.js').Report[]} reports All of that reader.
 * @returns {Rival[]} The strongest first.
 */
export function siblingKeys(key, report, reports) {
  const later = Array.isArray(report.later) ? report.later : [];
  return later.map(utf8).reverse().map((prefix) => {
    const { revision } = reports.find(({ range, lease }) => lease === report.lease && isEqual(range, prefix)) ?? report;
    return { key: counterpart(key, report.range, prefix), revision, isLater: true };
  });
}
