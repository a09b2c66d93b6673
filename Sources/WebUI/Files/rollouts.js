// Rollouts: new values that some instances get first (docs/guides/canaries.md). They are ordinary keys, so
// each step is a transaction that writes nothing if somebody else was faster.

import {
  concat, fromBase64, isEqual, keyText, prefixRange, startsWith, textOf, toBase64, utf8,
} from './bytes.js';
import { shellWord } from './commands.js';
import { call, codes } from './gateway.js';
import { foldersOf, readKey } from './listing.js';
import { pairs, stateAt } from './memory.js';
import { mayEdit, mayRead, mayWrite, mayWriteKey } from './permissions.js';
import { reserved, rolloutsPrefix } from './reserved.js';
import { prefixSpan } from './spans.js';
import { covers, parseTarget, requireTarget } from './targets.js';
import { commitSteps, isUnchanged } from './transaction.js';
import { willsOf } from './wills.js';

const { rollout: records, staged: newValues } = reserved;
const refusals = concat(rolloutsPrefix, utf8('refusals/'));
const slash = utf8('/');

/** An object that somebody stored; an empty one if it is none. */
export function readRecord(bytes) {
  try {
    return JSON.parse(textOf(bytes)) ?? {};
  } catch {
    return {};
  }
}

/** Keys that begin so, and when they were read. Not everybody who looks at changes may see these. */
export async function readBelow(prefix, signal) {
  if (!mayRead(prefixSpan(prefix))) return { found: [] };
  try {
    return await pairs(prefix, 0, signal);
  } catch (error) {
    if (error.code === codes.permissionDenied) return { found: [] };
    throw error;
  }
}

const below = (found, prefix) => found.filter(({ key }) => startsWith(key, prefix))
  .map((pair) => ({ ...pair, key: pair.key.subarray(prefix.length) }));

/**
 * What goes on: `{prefix, record, revision, started, values, refusals, isStopped, reportedAt}`. Who refused it before
 * it was changed may try it again. `reportedAt` is the revision of the newest refusal that was read, or the record's.
 * `started` is the record's create revision.
 */
export async function readRollouts(signal = null) {
  return rolloutsIn((await readBelow(rolloutsPrefix, signal)).found);
}

/**
 * The rollout whose prefix contains a key. Its `values` hold only that key's staged value.
 * @param {Uint8Array} key
 * @param {AbortSignal} signal
 * @returns {Promise<object | null>}
 */
export async function readRolloutOf(key, signal) {
  if (!mayRead(prefixSpan(rolloutsPrefix))) return null;
  const { found, revision } = await pairs(records, 0, signal);
  const record = found.findLast((pair) => startsWith(concat(records, key), pair.key));
  if (!record) return null;
  const prefix = record.key.subarray(records.length);
  const [staged, refused, { count = 0 }] = await Promise.all([
    readKey(concat(newValues, key), String(revision), signal),
    pairs(concat(refusals, prefix, slash), revision, signal),
    call('kv/range', { ...prefixRange(concat(newValues, prefix)), count_only: true, revision: String(revision) }, signal),
  ]);
  const [rollout] = rolloutsIn([record, ...refused.found, ...(staged ? [staged] : [])]);
  return { ...rollout, stagedCount: Number(count) };
}

/**
 * @param {{prefix: Uint8Array}} rollout
 * @returns {Promise<object>} The rollout with all of its staged values.
 */
export async function withAllValues(rollout) {
  return { ...rollout, values: below((await pairs(concat(newValues, rollout.prefix), 0)).found, newValues) };
}

/** @param {object[]} found Pairs under the prefix of all rollouts, of one revision. */
function rolloutsIn(found) {
  const values = below(found, newValues);
  const refused = below(found, refusals).map(({ key, value }) => ({
    instance: keyText(key.subarray(key.lastIndexOf(slash[0]) + 1)), ...readRecord(value),
  }));
  return below(found, records).map(({ key: prefix, value, mod_revision: revision, create_revision: started }) => {
    const stored = readRecord(value);
    // No subscriber gets the values of an unreadable record, and it must be aborted.
    const record = parseTarget(stored.to) ? stored : { to: '0%', isDraft: true };
    const current = refused.filter(({ rollout }) => String(rollout) === revision);
    const own = values.filter(({ key }) => startsWith(key, prefix));
    const reportedAt = below(found, concat(refusals, prefix, slash))
      .reduce((newest, pair) => Math.max(newest, Number(pair.mod_revision)), Number(revision));
    return {
      prefix, record, revision, started, reportedAt, refusals: current, values: own, stagedCount: own.length,
      isStopped: current.length > 0 && !record.goesOn,
    };
  });
}

/** @param {{prefix: Uint8Array}} rollout */
export const mayWiden = ({ prefix }) => mayEdit(concat(records, prefix));

/**
 * Whether the user may promote and abort. Without read permission for the whole prefix, both would
 * delete staged values that the user has not seen.
 * @param {{prefix: Uint8Array}} rollout
 */
export const mayEnd = ({ prefix }) => mayWiden({ prefix }) && mayRead(prefixSpan(prefix)) &&
  mayWrite(prefixSpan(concat(newValues, prefix))) && mayWrite(prefixSpan(concat(refusals, prefix, slash)));

/**
 * The prefix of a rollout of some keys: the only key, or else their innermost common folder, or their common start.
 * @param {{key: Uint8Array}[]} steps
 * @returns {Uint8Array}
 */
export function rolloutPrefixOf([{ key: first }, ...others]) {
  if (others.length === 0) return first;
  const end = first.findIndex((byte, index) => others.some(({ key }) => key[index] !== byte));
  const common = end < 0 ? first : first.subarray(0, end);
  return foldersOf(common).at(-1) ?? common;
}

/** @param {{key: Uint8Array}[]} steps */
export const mayStartRollout = (steps) => mayRead(prefixSpan(rolloutsPrefix)) &&
  mayWiden({ prefix: rolloutPrefixOf(steps) }) && steps.every(({ key }) => mayWriteKey(concat(newValues, key)));

/**
 * @param {import('./transaction.js').Step[]} steps
 * @returns {string | null} Why they cannot be a rollout.
 */
export function obstacleToRollout(steps) {
  if (steps.some(({ then }) => !then)) return 'A canary rollout cannot delete keys. Remove the deletions, and save them afterwards.';
  const prefix = rolloutPrefixOf(steps);
  if (prefix.length === 0) return 'A canary rollout needs keys with a common prefix. Remove some, and roll them out separately.';
  return mayStartRollout(steps) ? null : `Your roles do not permit a rollout of ${keyText(prefix)}.`;
}

/**
 * Reads no staged values.
 * @returns {Promise<number>}
 */
export async function countStoppedRollouts() {
  const parts = await Promise.all([records, refusals].map((prefix) => readBelow(prefix, null)));
  return rolloutsIn(parts.flatMap(({ found }) => found)).filter(({ isStopped }) => isStopped).length;
}

const unchanged = ({ prefix, revision }) => ({
  key: toBase64(concat(records, prefix)), target: 'MOD', result: 'EQUAL', mod_revision: revision,
});

const putRecord = (prefix, record) => ({ request_put: {
  key: toBase64(concat(records, prefix)), value: toBase64(utf8(JSON.stringify(record))),
} });

async function change(txn, reason) {
  const answer = await call('kv/txn', txn, null, reason);
  if (answer.succeeded) return answer.header.revision;
  throw new Error('This rollout was modified concurrently. Nothing was changed.');
}

/**
 * Stages the values of some steps in one transaction. That fails if one of their keys has changed since it was
 * read, or if a rollout has started since the check for overlaps.
 */
export async function startRollout(steps, { to, salt }, reason) {
  const obstacle = obstacleToRollout(steps);
  if (obstacle) throw new Error(obstacle);
  const prefix = rolloutPrefixOf(steps);
  const target = requireTarget(to);
  const { found, revision } = await pairs(records, 0);
  const other = below(found, records).find(({ key }) => startsWith(key, prefix) || startsWith(prefix, key));
  if (other) {
    throw new Error(`A rollout of ${keyText(other.key) || 'all keys'} is already in progress. End it ` +
      'first, under Changes.');
  }
  const noNewRollout = { ...prefixRange(records), target: 'CREATE', result: 'LESS', create_revision: String(revision + 1) };
  return call('kv/txn', {
    compare: [...steps.map(isUnchanged), noNewRollout],
    success: [
      ...steps.map(({ key, then }) => ({ request_put: { key: toBase64(concat(newValues, key)), value: toBase64(then.value) } })),
      putRecord(prefix, { to: target.text, salt, ...(reason && { reason }) }),
    ],
  }, null, reason);
}

/**
 * Whether a target selects no subscriber beyond those of a rollout.
 * @param {{record: {to: string}}} rollout
 * @param {import('./targets.js').Target} target
 * @returns {boolean}
 */
export const isRetry = ({ record }, target) => covers(parseTarget(record.to), target);

/** Gives the new values to others, or to the same once more after a refusal. */
export async function widen(rollout, to, reason) {
  const { prefix, record } = rollout;
  const target = requireTarget(to);
  // Nobody has them while it is stopped.
  if (!rollout.isStopped && !covers(target, parseTarget(record.to))) {
    throw new Error(`The rollout already targets ${record.to}, and some readers would lose the staged values. ` +
      'To withdraw them from all, abort it.');
  }
  await change({
    compare: [unchanged(rollout), ...(isRetry(rollout, target) ? [] : unopposed(rollout))],
    success: [putRecord(prefix, { ...record, to: target.text })],
  }, reason);
}

const refusalsOf = (prefix) => prefixRange(concat(refusals, prefix, slash));

/** That nobody has refused it since it was read, if that stops it. */
const unopposed = ({ prefix, record, reportedAt }) => (record.goesOn ? [] : [{
  ...refusalsOf(prefix), target: 'MOD', result: 'LESS', mod_revision: String(reportedAt + 1),
}]);

const ending = ({ prefix }) => [
  { request_delete_range: { key: toBase64(concat(records, prefix)) } },
  { request_delete_range: prefixRange(concat(newValues, prefix)) },
  { request_delete_range: refusalsOf(prefix) },
];

/** Gives all the old values back. */
export async function abort(rollout, reason) {
  await change({ compare: [unchanged(rollout)], success: ending(rollout) }, reason);
}

/** What was there when the first new value was written, as far as that is known. */
async function formerKeys(prefix, values, stable) {
  const revision = Math.min(...values.map((pair) => Number(pair.mod_revision)));
  try {
    return (await stateAt(prefix, revision, stable)).past;
  } catch {
    return new Map();
  }
}

/** What the new values change for who doesn't have them yet: `{key, now, then}`. */
export async function stepsToAll({ prefix, values }) {
  const names = new Set(values.map(({ key }) => toBase64(key)));
  const pending = await willsOf(values.map(({ key }) => key));
  const waiting = pending.flatMap(({ reverted }) => reverted).find((key) => names.has(key));
  if (waiting) {
    throw new Error(`A change of ${keyText(fromBase64(waiting))} awaits confirmation. ` +
      'Confirm or revert it first.');
  }
  const { found } = await pairs(prefix, 0);
  const stable = new Map(found.map((pair) => [toBase64(pair.key), pair]));
  const steps = values.map((then) => ({ key: then.key, now: stable.get(toBase64(then.key)), then }))
    .filter(({ now, then }) => !now || !isEqual(now.value, then.value));
  const former = steps.some(({ now }) => !now) ? await formerKeys(prefix, values, stable) : new Map();
  const undone = steps.filter(({ key, now, then }) => (now
    ? Number(now.mod_revision) > Number(then.mod_revision) : former.has(toBase64(key))));
  if (undone.length > 0) {
    const names = undone.slice(0, 5).map(({ key }) => keyText(key)).join(', ');
    throw new Error(`${names} changed since the rollout began, and this would undo that. Abort it, and ` +
      'start it again with that change in it.');
  }
  return steps;
}

/** Makes the new values everybody's, and ends the rollout. */
export async function promote(rollout, steps, reason) {
  await commitSteps(steps, {
    reason, command: `kvctl rollout promote ${shellWord(rollout.prefix)}`,
    compare: [unchanged(rollout), ...unopposed(rollout)], success: ending(rollout),
  });
}
