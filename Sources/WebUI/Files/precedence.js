// The keys that take precedence over a key, for a program that reads several prefixes.

import { concat, isEqual, listedKeys, startsWith } from './bytes.js';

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
 * A subscriber reports each prefix by itself, so their order is unknown.
 * @param {Uint8Array} key
 * @param {import('./subscribers.js').Report} report The one that reads the key.
 * @param {import('./subscribers.js').Report[]} reports All of that subscriber.
 * @returns {Rival[]}
 */
export function siblingKeys(key, report, reports) {
  // An agent's readers keep their prefixes apart.
  const isLayer = ({ isKey, reader }) => !isKey && !reader;
  if (!isLayer(report)) return [];
  return reports.filter((other) => isLayer(other) && !isEqual(other.range, report.range))
    .map(({ range, revision }) => ({ key: counterpart(key, report.range, range), revision, isLater: false }));
}
