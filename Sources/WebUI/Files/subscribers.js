// The statuses that subscribers report, as in SubscriberStatus.swift.

import { isEqual, keyText, listedKeys, startsWith, textOf, toBase64, utf8 } from './bytes.js';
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
 * @property {number} [tried] The revision that the refusal is about.
 * @property {string[]} [blockedKeys] If present, the values as of `tried` are in effect, except for these keys.
 * @property {string[]} [blockedPrefixes] And for these prefixes. Both are in Base64.
 * @property {string[]} [later] The prefixes that take precedence over its range, the strongest last.
 * @property {object} [labels]
 * @property {string} host Empty for an agent. Each host has its own trace.
 * @property {boolean} isTrace A trace is a reduced status, which outlasts a reader that vanishes without leaving.
 * @property {number} createdAt The create revision of its key.
 * @property {number} writtenAt The mod revision of its key.
 */

/** @typedef {{reports: Report[], lost: Report[]}} Statuses The live statuses, and the traces of lost readers. */

export const mayReadReports = () => mayRead(prefixSpan(instancesPrefix));

/**
 * Equal for the statuses of all processes of a reader, and for its trace.
 * @param {Report} report
 * @returns {string}
 */
export const identityOf = ({ name, range, reader }) => JSON.stringify([name, textOf(range), reader]);

/**
 * @param {import('./follow.js').Pair} pair
 * @returns {Report | null}
 */
function parseReport({ key, value, lease, create_revision: createdAt, mod_revision: writtenAt }) {
  const [name, label] = (textOf(key.subarray(instancesPrefix.length)) ?? '').split(/\/(.*)/s);
  const stored = readRecord(value);
  const isTrace = Array.isArray(stored);
  const record = isTrace ? stored[0] : stored;
  if (label === undefined || !Number.isInteger(record?.revision)) return null;
  const range = record.reader ? label.slice(0, -` (${record.reader})`.length) : label;
  const [reader, process = ''] = String(record.reader ?? '').split('#');
  const host = process.slice(0, process.lastIndexOf(':') + 1);
  const title = keyText(utf8(`${name}/${range}${reader && ` (${reader})`}`));
  return {
    ...record, name, reader, host, title, range: utf8(range), lease, isTrace,
    createdAt: Number(createdAt), writtenAt: Number(writtenAt),
  };
}

/**
 * @param {import('./follow.js').Pair[]} pairs
 * @returns {Statuses}
 */
function statusesIn(pairs) {
  const all = pairs.map(parseReport).filter(Boolean);
  const reports = all.filter(({ isTrace }) => !isTrace);
  const placeOf = (report) => identityOf(report) + report.host;
  const live = new Set(reports.map(placeOf));
  // The traces of one process share a lease, and one live status shows that it is not lost.
  const processes = Map.groupBy(all.filter(({ isTrace }) => isTrace), (trace) => trace.lease ?? identityOf(trace));
  return { reports, lost: [...processes.values()].filter((traces) => !traces.some((trace) => live.has(placeOf(trace)))).flat() };
}

/**
 * For a decision.
 * @param {AbortSignal | null} signal
 * @param {string} revision
 * @returns {Promise<Statuses>}
 */
export const readStatuses = async (signal = null, revision = '0') => statusesIn(await freshPairs(instancesPrefix, signal, revision));

/**
 * For display. Lost instances of applications are left out, because their applications list them.
 * @param {AbortSignal | null} signal
 * @returns {Promise<Statuses>}
 */
export async function followedStatuses(signal = null) {
  const { reports, lost } = statusesIn(await followedPairs(instancesPrefix, signal));
  return { reports, lost: lost.filter(({ inApp }) => !inApp) };
}

/**
 * Whether a key's value as of `tried` is in effect, although another of an agent's templates has failed.
 * @param {Report} report
 * @param {Uint8Array} key
 * @returns {boolean}
 */
export const isWorking = ({ blockedKeys, blockedPrefixes }, key) => Array.isArray(blockedKeys) &&
  !blockedKeys.includes(toBase64(key)) && !listedKeys(blockedPrefixes).some((prefix) => startsWith(key, prefix));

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
