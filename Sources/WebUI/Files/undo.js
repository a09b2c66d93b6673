// Finds what `kvctl undo --revision` reverts: the records of one command, newest first.

import { isEqual, keyText, toBase64 } from './bytes.js';
import { byCommand, readChanges, truncationText } from './changelog.js';
import { plural } from './dom.js';
import { pastEvents } from './events.js';
import { changeOf } from './memory.js';
import { prefixSpan, toRange } from './spans.js';

/** The most records that the page reads for one dialog. */
const maxRecords = 2000;

/**
 * @param {{value: Uint8Array} | null} left
 * @param {{value: Uint8Array} | null} right
 * @returns {boolean}
 */
export const isSame = (left, right) => (left && right ? isEqual(left.value, right.value) : !left && !right);

/** @param {{kv: object | null, before: object | null}} change */
export const knowsOldValue = ({ kv, before }) => Boolean(before) || kv?.version === '1';

/** @param {{key: Uint8Array}} change */
export const isRevertible = ({ key }) => !keyText(key).startsWith('martlet/rollouts/');

/**
 * The records from one revision back to another.
 * @param {object[]} spans
 * @param {{newest?: number, oldest: number, keysOnly?: boolean}} options
 * @param {AbortSignal | null} signal
 * @returns {Promise<object[]>}
 */
async function readRecords(spans, { newest = 0, oldest, keysOnly }, signal) {
  const { changes, next } = await readChanges(spans, { revision: String(newest) }, { limit: maxRecords, keysOnly, oldest }, signal);
  if (next) throw new Error(`That involves over ${plural(maxRecords, 'key')}. Use kvctl undo --revision.`);
  return changes.filter(({ revision }) => revision >= oldest);
}

/**
 * All readable records of a change's command within some spans, or without any in the whole store.
 * @param {{revision: number, note: object}} change
 * @param {object[]} spans
 * @param {AbortSignal | null} signal
 * @returns {Promise<object[]>}
 */
export async function readCommand({ revision, note }, spans, signal) {
  const after = Number(note.identity?.after);
  const commandIn = (records) => byCommand(records).find((group) => group.some((each) => each.revision === revision)) ?? [];
  const listed = after < revision ? commandIn(await readRecords(spans, { oldest: after + 1, keysOnly: true }, signal)) : [];
  const bounds = { newest: listed[0]?.revision ?? revision, oldest: listed.at(-1)?.revision ?? revision };
  const command = commandIn(await readRecords(spans, bounds, signal));
  if (command.some(({ isTruncated }) => isTruncated)) throw new Error(`${truncationText(revision)} Use kvctl undo --revision.`);
  return command.filter(isRevertible);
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
 * The commands that a failed instance has applied, as in kvctl's SuspectChanges.swift.
 * @param {Uint8Array} prefix
 * @param {{after: number, through: number, ignored: string[]}} evidence
 * @param {AbortSignal} signal
 * @returns {Promise<object[][]>}
 */
export async function readSuspects(prefix, { after, through, ignored }, signal) {
  const span = prefixSpan(prefix);
  const events = await pastEvents({ ...toRange(span), start_revision: String(after + 1), prev_kv: true }, maxRecords, signal);
  if (!events) throw new Error(`There are over ${plural(maxRecords, 'change')}. Use kvctl rollout status.`);
  const merged = new Map();
  for (const change of [...events.map(changeOf), ...await readRecords([span], { oldest: after + 1 }, signal)]) {
    const place = `${change.revision} ${toBase64(change.key)}`;
    merged.set(place, { ...change, before: change.before ?? merged.get(place)?.before ?? null });
  }
  const isRead = ({ key }) => !ignored.includes(toBase64(key));
  const changes = [...merged.values()].filter(isRead).sort((left, right) => left.revision - right.revision);
  const byKey = Map.groupBy(changes.filter(({ revision }) => revision <= through), ({ key }) => toBase64(key));
  const suspects = new Set([...byKey.values()].flatMap(inEffect));
  const commands = byCommand(changes.reverse()).filter((command) => command.some((change) => suspects.has(change)));
  // The first batches of a command may precede the last good revision.
  return Promise.all(commands.map(async (command) =>
    (Number(command[0].note.identity?.after) < after ? (await readCommand(command[0], [span], signal)).filter(isRead) : command)));
}
