// The verdict on a rollout's canaries, as in RolloutProgress.swift.

import { keyText } from './bytes.js';
import { nameList } from './dom.js';
import { codes } from './gateway.js';
import { expiredAmong } from './renewals.js';
import { hasApplied, identityOf, mayReadReports, reads, readStatuses, uses } from './subscribers.js';
import { parseTarget, selects } from './targets.js';

const namesShown = 5;

/** @typedef {'failed' | 'pending' | 'untested' | 'proven'} Verdict */
/** @typedef {import('./rolloutcontrol.js').Rollout & {revision: string, started: string, values: object[]}} WholeRollout */

/** @param {Verdict} verdict */
export const isProven = (verdict) => verdict === 'proven';

/**
 * An untested rollout needs more subscribers.
 * @param {Verdict} verdict
 */
export const allowsWidening = (verdict) => verdict === 'untested' || isProven(verdict);

/** @param {{name: string}[]} reports */
const distinctNames = (reports) => [...new Set(reports.map(({ name }) => name))];

/** @param {{name: string}[]} reports */
const namesOf = (reports) => nameList(distinctNames(reports), namesShown);

/**
 * A reader that was lost before a rollout says nothing about its values.
 * @param {WholeRollout} rollout
 * @param {import('./subscribers.js').Report[]} traces Of lost readers.
 * @param {AbortSignal | null} signal
 * @returns {Promise<import('./subscribers.js').Report[]>} Those of the readers that have run since its start.
 */
async function lostDuring({ started }, traces, signal) {
  const isNewer = ({ writtenAt }) => writtenAt > Number(started);
  if (traces.every(isNewer)) return traces;
  try {
    const alive = new Set((await readStatuses(signal, started)).reports.map(identityOf));
    return traces.filter((trace) => isNewer(trace) || alive.has(identityOf(trace)));
  } catch (error) {
    // After a compaction, any of them may have.
    if (error.code === codes.outOfRange) return traces;
    throw error;
  }
}

/**
 * Whether the subscribers have tested a rollout, and what they may have missed.
 * @param {WholeRollout} rollout
 * @param {AbortSignal | null} signal
 * @returns {Promise<{verdict: Verdict, doubts: string[]}>}
 */
export async function readProgress(rollout, signal = null) {
  const { reports, lost: traces } = await readStatuses(signal);
  const keys = rollout.values.map(({ key }) => key);
  const target = parseTarget(rollout.record.to);
  const isSelected = (report) => selects(target, report, rollout.record.salt) && keys.some((key) => reads(report, key));
  const applied = reports.filter((report) => hasApplied(report, rollout));
  const pending = reports.filter((report) => (hasApplied(report, rollout) ? report.unready : isSelected(report)));
  const lost = await lostDuring(rollout, traces.filter(isSelected), signal);
  // A replaced pod comes back under another name.
  const newcomers = applied.filter((report) => isSelected(report) && report.createdAt > Number(rollout.started));
  const isAnyMissing = distinctNames(lost).length > distinctNames(newcomers).length;
  const untested = keys.filter((key) => !applied.some((report) => uses(report, key, rollout)));
  const failed = rollout.refusals.map(({ instance }) => ({ name: instance }));
  // Without the statuses, any canary may be pending.
  const verdict = failed.length > 0 ? 'failed' : pending.length > 0 || isAnyMissing || !mayReadReports() ? 'pending'
    : untested.length < keys.length ? 'proven' : 'untested';
  const doubts = [
    failed.length > 0 && `The staged values have failed on ${namesOf(failed)}.`,
    applied.length + failed.length === 0 &&
      'No reader that you can see has applied the staged values, so they may be untested.',
    pending.length > 0 && `Not ready with the staged values: ${namesOf(pending)}.`,
    isAnyMissing && `Lost during the rollout, perhaps because of the staged values: ${namesOf(lost)}.`,
    applied.length > 0 && untested.length > 0 &&
      `No effect on any canary so far: ${nameList(untested.map((key) => keyText(key)), namesShown)}.`,
  ];
  return { verdict, doubts: doubts.filter(Boolean) };
}

/**
 * Throws unless the canaries are alive, and their verdict is still enough.
 * @param {WholeRollout} rollout
 * @param {(verdict: Verdict) => boolean} isEnough
 * @param {AbortSignal} signal
 */
export async function requireLiveCanaries(rollout, isEnough, signal) {
  const canaries = (await readStatuses(signal)).reports.filter((report) => hasApplied(report, rollout));
  const expired = await expiredAmong(canaries.map(({ lease }) => lease), signal);
  const lost = canaries.filter(({ lease }) => expired.has(lease));
  if (lost.length > 0) {
    throw new Error(`${namesOf(lost)} crashed or lost the connection. ` +
      'If the staged values are the cause, abort the rollout. Otherwise try again.');
  }
  const { verdict, doubts } = await readProgress(rollout, signal);
  if (!isEnough(verdict)) throw new Error(`The rollout or its canaries have changed. ${doubts.join(' ')}`);
}
