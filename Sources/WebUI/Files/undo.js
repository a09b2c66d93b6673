// Finds what `kvctl undo --revision` reverts: the records of one command, newest first.

import { isEqual, keyText, toBase64 } from './bytes.js';
import { byCommand, readChanges, truncationText } from './changelog.js';
import { plural } from './dom.js';
import { pastEvents } from './events.js';
import { changeOf, keptPage } from './memory.js';
import { readableParts } from './permissions.js';
import { prefixSpan, toRange } from './spans.js';

/** The most records that the page reads for one dialog. */
const maxRecords = 2000;
/** The change history retains at least so many versions of a key. */
const retainedVersions = 50;

/** @param {number} revision */
export const undoCommand = (revision) => `kvctl undo --revision ${revision}`;

/** @param {string} command */
const tooManyRecords = (command) => new Error(`That involves over ${plural(maxRecords, 'key')}. Run: ${command}`);

/**
 * @param {{value: Uint8Array} | null} left
 * @param {{value: Uint8Array} | null} right
 * @returns {boolean}
 */
export const isSame = (left, right) => (left && right ? isEqual(left.value, right.value) : !left && !right);

/** @param {{kv: object | null, before: object | null}} change */
export const knowsOldValue = ({ kv, before }) => Boolean(before) || kv?.version === '1';

/** @param {{time?: string, automatic?: boolean}} note */
export const isManual = ({ time, automatic }) => Boolean(time) && !automatic;

/** @param {{key: Uint8Array}} change */
export const isRevertible = ({ key }) => !keyText(key).startsWith('martlet/rollouts/');

/**
 * The records from one revision back to another.
 * @param {object[]} spans
 * @param {{newest?: number, oldest: number, keysOnly?: boolean, command: string}} options `command` is for too many.
 * @param {AbortSignal | null} signal
 * @returns {Promise<object[]>}
 */
async function readRecords(spans, { newest = 0, oldest, keysOnly, command }, signal) {
  const { changes, next } = await readChanges(spans, { revision: String(newest) }, { limit: maxRecords, keysOnly, oldest }, signal);
  if (next) throw tooManyRecords(command);
  return changes.filter(({ revision }) => revision >= oldest);
}

/**
 * The same, merged with the revision history, which also has the writes of applications. Oldest first.
 * @param {object[]} spans
 * @param {{newest?: number, oldest: number, command: string}} options
 * @param {AbortSignal} signal
 * @returns {Promise<object[]>}
 */
async function readBothHistories(spans, options, signal) {
  const merged = new Map();
  for (const span of spans) {
    const request = { ...toRange(span), start_revision: String(options.oldest), prev_kv: true };
    const events = await pastEvents(request, maxRecords, signal, options.newest);
    if (!events) throw tooManyRecords(options.command);
    for (const change of [...events.map(changeOf), ...await readRecords([span], options, signal)]) {
      const place = `${change.revision} ${toBase64(change.key)}`;
      merged.set(place, { ...change, before: change.before ?? merged.get(place)?.before ?? null });
    }
  }
  return [...merged.values()].sort((left, right) => left.revision - right.revision);
}

/**
 * All readable records of a change's command, in the whole store.
 * @param {{key: Uint8Array, revision: number, note: object}} change
 * @param {AbortSignal} signal
 * @returns {Promise<object[]>}
 */
export async function readCommand({ key, revision, note }, signal) {
  const command = undoCommand(revision);
  const after = Number(note.identity?.after);
  const ownOf = (records) => byCommand(records).find((group) => group.some((each) => each.revision === revision)) ?? [];
  const listed = after < revision ? ownOf(await readRecords([], { oldest: after + 1, keysOnly: true, command }, signal)) : [];
  const options = { newest: listed[0]?.revision ?? revision, oldest: listed.at(-1)?.revision ?? revision, command };
  const records = ownOf(await (isManual(note) ? readRecords([], options, signal)
    : readBothHistories(readableParts(prefixSpan(new Uint8Array())), options, signal)));
  if (records.some(({ isTruncated }) => isTruncated)) throw new Error(`${truncationText(revision)} Run: ${command}`);
  // An undo's bound is the change that it reverts, which expires first.
  if (after < revision && !note.identity.reverts) {
    const { beginning } = await keptPage({ key: toBase64(key), limit: '1' }, signal);
    if (beginning > after + 1) throw new Error('The change history may have discarded the first batches of that change.');
  }
  return records.filter(isRevertible);
}

/**
 * Whether a key may have so many later versions that the change history has discarded its part of a change.
 * @param {{revision: number, note: object}} change
 * @param {AbortSignal} signal
 * @returns {Promise<boolean>}
 */
export async function mayLackBusyKeys({ revision, note }, signal) {
  if (!isManual(note)) return false;
  const { changes, next } = await readChanges([], {}, { limit: maxRecords, keysOnly: true, oldest: revision + 1 }, signal);
  const later = Map.groupBy(changes.filter((each) => each.revision > revision), ({ key }) => toBase64(key));
  return Boolean(next) || [...later.values()].some(({ length }) => length >= retainedVersions);
}

/**
 * Omits those of one key's changes that a later one has taken back, and that later one.
 * @param {object[]} changes Oldest first.
 * @returns {object[]}
 */
function inEffect(changes) {
  const stack = [];
  for (const change of changes) {
    stack.push(change);
    const start = stack.findIndex((earlier) => knowsOldValue(earlier) && isSame(earlier.before, change.kv));
    if (start >= 0) stack.length = start;
  }
  return stack;
}

/**
 * The command that failed first comes first. Only those that have overwritten its keys precede it, because it
 * cannot be undone before them.
 * @param {object[][]} oldestFirst
 * @returns {object[][]}
 */
function inUndoOrder(oldestFirst) {
  const ordered = [];
  const waiting = new Map(oldestFirst.map((command) => [command, command.map(({ key }) => toBase64(key))]));
  while (waiting.size > 0) {
    const chain = [];
    const written = new Set();
    for (const [command, keys] of waiting) {
      if (chain.length > 0 && !keys.some((key) => written.has(key))) continue;
      chain.unshift(command);
      waiting.delete(command);
      for (const key of keys) written.add(key);
    }
    ordered.push(...chain);
  }
  return ordered;
}

/**
 * The changes that a failed instance has applied, by command, in the order in which to undo them.
 * @param {import('./applications.js').Evidence[]} evidence
 * @param {string} command Lists them if there are too many.
 * @param {AbortSignal} signal
 * @returns {Promise<object[][]>}
 */
export async function readSuspects(evidence, command, signal) {
  const byKey = new Map();
  for (const { prefix, after, through, ignored } of evidence) {
    const changes = await readBothHistories([prefixSpan(prefix)], { oldest: after + 1, command }, signal);
    const applied = changes.filter(({ key, revision }) => revision <= through && !ignored.includes(toBase64(key)));
    for (const [name, own] of Map.groupBy(applied, ({ key }) => toBase64(key))) byKey.set(name, own);
  }
  const suspects = [...byKey.values()].flatMap(inEffect).sort((left, right) => right.revision - left.revision);
  return inUndoOrder(byCommand(suspects).sort((left, right) => left.at(-1).revision - right.at(-1).revision));
}
