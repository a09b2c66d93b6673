// Writes the keys of an action in one transaction, or not at all.

import { toBase64 } from './bytes.js';
import { call, newChangeID } from './gateway.js';

/** @typedef {{key: Uint8Array, now: object | null, then: {value: Uint8Array} | null, lease?: string}} Step */

/** @param {Step} step */
const isUnchanged = ({ key, now }) =>
  ({ key: toBase64(key), target: 'MOD', result: 'EQUAL', mod_revision: now?.mod_revision ?? '0' });

/**
 * A key keeps its lease, unless the step names another one, or '0' for none.
 * @param {Step} step
 * @returns {object}
 */
function operationOf({ key, now, then, lease = now?.lease }) {
  if (!then) return { request_delete_range: { key: toBase64(key) } };
  // Naming a lease needs write permission for all of its keys.
  const attachment = lease && lease === now?.lease ? { ignore_lease: true } : { lease };
  return { request_put: { key: toBase64(key), value: toBase64(then.value), ...attachment } };
}

/**
 * Fails if a key has changed since it was read. The API does not reveal a member's limits, so the member decides
 * whether the transaction is too large.
 * @param {Step[]} steps
 * @param {object} options
 * @param {string} options.reason
 * @param {string} options.command The kvctl command that does the same in batches.
 * @param {number} [options.reverts] For an undo, a revision of the change that it reverts.
 * @param {object[]} [options.compare] More conditions.
 * @param {object[]} [options.success] More operations.
 */
export async function commitSteps(steps, { reason, command, reverts = 0, compare = [], success = [] }) {
  const txn = { compare: [...compare, ...steps.map(isUnchanged)], success: [...steps.map(operationOf), ...success] };
  const identity = { id: newChangeID(), reverts, finished: Number(reverts > 0) };
  const { succeeded } = await call('kv/txn', txn, null, { reason, identity }).catch((error) => {
    if (error.isOverLimit) {
      throw new Error(`Nothing was changed, because this is too large for one transaction (${error.message}). Run: ${command}`);
    }
    if (error.leavesDoubt) error.message += ` The outcome is unknown: all keys were written, or none. Try again, or run: ${command}`;
    throw error;
  });
  if (!succeeded) throw new Error('A key was modified concurrently. Nothing was changed.');
}
