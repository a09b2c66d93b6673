// Writes the keys of an action in one transaction, or not at all.

import { prefixRange, toBase64 } from './bytes.js';
import { call, newChangeID } from './gateway.js';
import { pairOf } from './memory.js';
import { reserved } from './reserved.js';
import { keySpan, prefixSpan, within } from './spans.js';

const keysPerRead = 50;

/**
 * With `isUnconfirmed`, the present value awaits confirmation, so writing it again keeps it from being reverted.
 * @typedef {{key: Uint8Array, now: object | null, then: {value: Uint8Array} | null, lease?: string, isUnconfirmed?: boolean}} Step
 */

/** @param {Step} step */
export const isUnchanged = ({ key, now }) =>
  ({ key: toBase64(key), target: 'MOD', result: 'EQUAL', mod_revision: now?.mod_revision ?? '0' });

/**
 * Only the Rules page removes a secret mark, because the history would then show the values.
 * @param {object} span The keys to delete.
 */
function checkKeepsMarks(span) {
  if (within([span], prefixSpan(reserved.mark)).length === 0) return;
  throw new Error('Nothing was changed, because that would remove a secret mark. Delete one on the Rules page.');
}

/**
 * A key keeps its lease, unless the step names another one, or '0' for none.
 * @param {Step} step
 * @returns {object}
 */
function operationOf({ key, now, then, lease = now?.lease }) {
  if (!then) checkKeepsMarks(keySpan(key));
  if (!then) return { request_delete_range: { key: toBase64(key) } };
  // Naming a lease needs write permission for all of its keys.
  const attachment = lease && lease === now?.lease ? { ignore_lease: true } : { lease };
  return { request_put: { key: toBase64(key), value: toBase64(then.value), ...attachment } };
}

/** @param {Step[]} steps */
export const transactionOf = (steps) => ({ compare: steps.map(isUnchanged), success: steps.map(operationOf) });

/**
 * @param {{key: Uint8Array}[]} items
 * @param {AbortSignal | null} signal
 * @returns {Promise<(object | null)[]>} What each key holds now.
 */
export async function presentPairs(items, signal) {
  const pairs = [];
  for (let start = 0; start < items.length; start += keysPerRead) {
    const success = items.slice(start, start + keysPerRead).map(({ key }) => ({ request_range: { key: toBase64(key) } }));
    const { responses } = await call('kv/txn', { success }, signal);
    pairs.push(...responses.map(({ response_range: range }) => pairOf(range.kvs?.[0])));
  }
  return pairs;
}

/**
 * The steps whose key has changed since it was read, each with what the key holds now.
 * @param {Step[]} steps
 * @param {AbortSignal | null} signal
 * @returns {Promise<{step: Step, theirs: object | null}[]>}
 */
export async function conflictsOf(steps, signal = null) {
  const present = await presentPairs(steps, signal);
  return steps.map((step, index) => ({ step, theirs: present[index] }))
    .filter(({ step, theirs }) => theirs?.mod_revision !== step.now?.mod_revision);
}

/**
 * Fails if a key has changed since it was read. The API does not reveal a member's limits, so the member decides
 * whether the transaction is too large.
 * @param {Step[]} steps
 * @param {object} options
 * @param {string} options.reason
 * @param {string} options.command The kvctl command that does the same.
 * @param {number} [options.reverts] For an undo, a revision of the change that it reverts.
 * @param {object[]} [options.compare] More conditions.
 * @param {object[]} [options.success] More operations.
 */
export async function commitSteps(steps, { reason, command, reverts = 0, compare = [], success = [] }) {
  const own = transactionOf(steps);
  const txn = { compare: [...compare, ...own.compare], success: [...own.success, ...success] };
  const identity = { id: newChangeID(), reverts, finished: Number(reverts > 0) };
  const { succeeded } = await call('kv/txn', txn, null, { reason, identity }).catch((error) => {
    if (error.isOverLimit) {
      throw new Error(`Nothing was changed, because this is too large for one transaction (${error.message}). ` +
        `To write batches, between which readers see old and new values together, run: ${command} --no-atomic`);
    }
    if (error.leavesDoubt) error.message += ` The outcome is unknown: all keys were written, or none. Try again, or run: ${command}`;
    throw error;
  });
  if (!succeeded) throw new Error('A key was modified concurrently. Nothing was changed.');
}

/**
 * Deletes the keys with a prefix, unless one has changed since the user has seen them.
 * @param {Uint8Array} prefix
 * @param {string | number} revision
 * @returns {Promise<number>} The number of deleted keys.
 */
export async function deletePrefix(prefix, revision) {
  checkKeepsMarks(prefixSpan(prefix));
  const range = prefixRange(prefix);
  const { succeeded, responses } = await call('kv/txn', {
    compare: [{ ...range, target: 'MOD', result: 'LESS', mod_revision: String(Number(revision) + 1) }],
    success: [{ request_delete_range: range }],
  }, null, '');
  if (!succeeded) throw new Error('Nothing was deleted: some of these keys have changed.');
  return Number(responses[0].response_delete_range.deleted ?? 0);
}
