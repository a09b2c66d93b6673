// The statuses that subscribers report, as in SubscriberStatus.swift.

import { isEqual, keyText, startsWith, textOf, toBase64, utf8 } from './bytes.js';
import { followedPairs, freshPairs } from './fleet.js';
import { mayRead } from './permissions.js';
import { instancesPrefix } from './reserved.js';
import { readRecord } from './rollouts.js';
import { prefixSpan } from './spans.js';

/**
 * Each process of a subscriber has one for each key or prefix that it reads.
 * @typedef {object} Report
 * @property {string} name
 * @property {string} title The name with the range.
 * @property {Uint8Array} range
 * @property {string} reader Which part of an agent reads it; otherwise empty.
 * @property {number} revision The one that it has applied, or 0.
 * @property {string} [lease] The ID of the status's lease.
 * @property {boolean} [isKey]
 * @property {boolean} [inRollout]
 * @property {number[]} [rollouts] The revisions of the records of those that it has applied.
 * @property {number[]} [unaffectedBy] Those of the rollouts that alter nothing for it.
 * @property {number[]} [unread] Those of the rollouts whose values its program has yet to read.
 * @property {string[]} [unused] The other staged keys without an effect, in Base64.
 * @property {boolean} [unready]
 * @property {boolean} [inApp] Whether its failure also shows as a stopped rolling change.
 * @property {string} [refusal]
 * @property {object} [labels]
 */

export const mayReadReports = () => mayRead(prefixSpan(instancesPrefix));

/**
 * @param {import('./follow.js').Pair[]} pairs
 * @returns {Report[]}
 */
function reportsIn(pairs) {
  return pairs.flatMap(({ key, value, lease }) => {
    const path = key.subarray(instancesPrefix.length);
    const [name, label] = (textOf(path) ?? '').split(/\/(.*)/s);
    const record = readRecord(value);
    if (label === undefined || !Number.isInteger(record.revision)) return [];
    const range = record.reader ? label.slice(0, -` (${record.reader})`.length) : label;
    const reader = String(record.reader ?? '').split('#')[0];
    const title = keyText(utf8(`${name}/${range}${reader && ` (${reader})`}`));
    return { ...record, name, reader, title, range: utf8(range), lease };
  });
}

/**
 * For a decision.
 * @param {AbortSignal | null} signal
 * @returns {Promise<Report[]>}
 */
export const readReports = async (signal = null) => reportsIn(await freshPairs(instancesPrefix, signal));

/**
 * For display.
 * @param {AbortSignal | null} signal
 * @returns {Promise<Report[]>}
 */
export const followedReports = async (signal = null) => reportsIn(await followedPairs(instancesPrefix, signal));

/**
 * @param {Report} report
 * @param {Uint8Array} key
 * @returns {boolean}
 */
export const reads = ({ range, isKey }, key) => (isKey ? isEqual(key, range) : startsWith(key, range));

/**
 * Whether a subscriber runs one of a rollout's staged values.
 * @param {Report} report
 * @param {{revision: string, values: object[]}} rollout
 * @returns {boolean}
 */
export function hasApplied(report, { revision, values }) {
  return values.some(({ key }) => reads(report, key)) && Boolean(report.inRollout) && !report.refusal &&
    Array.isArray(report.rollouts) && report.rollouts.includes(Number(revision));
}

/**
 * Whether a rollout's value for a key makes a difference to a subscriber, as far as it knows.
 * @param {Report} report
 * @param {Uint8Array} key
 * @param {{revision: string}} rollout
 * @returns {boolean}
 */
export const uses = (report, key, { revision }) => reads(report, key) &&
  !report.unaffectedBy?.includes?.(Number(revision)) && !report.unread?.includes?.(Number(revision)) &&
  !report.unused?.includes?.(toBase64(key));

/**
 * One report for each subscriber that rejects its values, except the instances of applications.
 * @param {Report[]} reports
 * @returns {Report[]}
 */
export const rejectionsIn = (reports) =>
  [...new Map(reports.filter(({ refusal, inApp }) => refusal && !inApp).map((report) => [report.name, report])).values()];
