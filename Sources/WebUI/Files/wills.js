// Pending confirmations and last wills, and who may end them.

import { fromBase64, toBase64 } from './bytes.js';
import { call, codes } from './gateway.js';
import { mayAdminister, mayWriteKey } from './permissions.js';

/**
 * A `PendingWill` of the gateway. Its keys are in Base64.
 * @typedef {{lease: string, note?: object, keys?: string[], key_count?: string, effects?: object[]}} Will
 */

/** @param {Will} will */
const isAbridged = ({ keys = [], key_count: count = 0 }) => Number(count) > keys.length;

/**
 * Adds `reverted`, the keys that a revert would write now. The list of all wills names only the
 * first keys of each.
 * @param {Will} will
 * @param {AbortSignal | null} signal
 * @returns {Promise<Will & {reverted: string[]}>}
 */
async function withReverted(will, signal) {
  const { pending = [] } = await call('memory/wills', { lease: will.lease }, signal);
  const reverted = (pending[0]?.effects ?? []).filter(({ conditional }) => !conditional).map(({ key }) => key);
  return { ...will, reverted };
}

/**
 * The confirmed commits whose revert would write one of some keys.
 * @param {Uint8Array[]} keys
 * @param {AbortSignal | null} signal
 * @returns {Promise<(Will & {reverted: string[]})[]>}
 */
export async function willsOf(keys, signal = null) {
  const names = new Set(keys.map(toBase64));
  const { pending = [] } = await call('memory/wills', {}, signal);
  const candidates = pending.filter((will) => isAbridged(will) || will.keys?.some((key) => names.has(key)));
  const wills = await Promise.all(candidates.map((will) => withReverted(will, signal)));
  return wills.filter(({ reverted }) => reverted.some((key) => names.has(key)));
}

/** @param {string[]} keys */
const mayWriteAll = (keys = []) => keys.every((key) => mayWriteKey(fromBase64(key)));

/**
 * The server lists a last will only to users who may run it, so its transaction needs no check.
 * @param {Will} will
 * @param {AbortSignal} signal
 * @returns {Promise<boolean>}
 */
export async function mayConfirm(will, signal) {
  if (!mayWriteAll(will.keys)) return false;
  return mayAdminister() || !isAbridged(will) || mayWriteAll((await withReverted(will, signal)).reverted);
}

/**
 * A lease's `LeaseTimeToLiveResponse`, with `isHidden` if the user may not read all of its keys,
 * its `will`, and `mayRevoke`.
 * @param {string} ID
 * @param {Will | undefined} will
 * @param {AbortSignal} signal
 * @returns {Promise<object>}
 */
export async function readLease(ID, will, signal) {
  const lease = await call('lease/timetolive', { ID, keys: true }, signal).catch(async (error) => {
    if (error.code !== codes.permissionDenied) throw error;
    return { ...await call('lease/timetolive', { ID }, signal), isHidden: true };
  });
  const mayRevoke = !lease.isHidden && mayWriteAll(lease.keys) && (!will || await mayConfirm(will, signal));
  return { ...lease, will, mayRevoke };
}
