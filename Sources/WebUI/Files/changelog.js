// Reads the change history newest first, a page at a time. The server omits unreadable keys.

import { concat, prefixEnd, toBase64 } from './bytes.js';
import { call } from './gateway.js';
import { changeOf } from './memory.js';
import { classify, instancesPrefix, reserved, rolloutsPrefix } from './reserved.js';
import { prefixSpan, toRange, union, within } from './spans.js';

/** A response may be short or empty. One page follows at most this many of them. */
const maxRequests = 200;
/** The server's limit for one response. */
const maxChangesAtOnce = 1000;
/** All keys but the bookkeeping of rollouts, for which their records stand. */
const listed = [
  { start: Uint8Array.of(0), end: instancesPrefix }, { start: prefixEnd(instancesPrefix), end: rolloutsPrefix },
  prefixSpan(reserved.rollout), { start: prefixEnd(rolloutsPrefix), end: null },
];

/** One response of `readChanges`. */
async function readResponse(spans, cursor, { limit, keysOnly }, signal) {
  const answer = await call('memory/changes', { ...cursor, ranges: spans.map(toRange), limit: String(limit), keys_only: keysOnly }, signal);
  const truncated = (answer.truncated_revisions ?? []).map(Number);
  return {
    changes: (answer.changes ?? []).map(changeOf).map((change) => ({ ...change, isTruncated: truncated.includes(change.revision) })),
    next: answer.next_revision ? { revision: answer.next_revision, from_key: answer.next_key } : null,
  };
}

/**
 * Reads up to `limit` changes of some spans, from `cursor` on: `{changes, next}`. A cursor is
 * `{revision, from_key}`, and `next` is null after the oldest change. No further request is made
 * for revisions before `oldest`. A change `isTruncated` if others of its revision may have no record.
 */
export async function readChanges(spans, cursor, { limit, keysOnly = false, oldest = 0 }, signal) {
  const changes = [];
  let next = cursor;
  for (let count = 0; next && changes.length < limit && count < maxRequests; count += 1) {
    const page = await readResponse(spans, next, { limit: limit - changes.length, keysOnly }, signal);
    changes.push(...page.changes);
    next = Number(page.next?.revision) >= oldest ? page.next : null;
  }
  return { changes, next };
}

/**
 * Equal for the records of one command. An ID groups only one user's revisions.
 * @param {{revision: number, note: object}} change
 * @returns {string}
 */
export const commandOf = ({ revision, note: { identity, user } }) =>
  (Number(identity?.after) < revision ? JSON.stringify([user, identity.id, identity.after]) : String(revision));

/**
 * Groups changes, newest first, by their command. A change can be undone twice with one identity, so the last
 * revision of an undo begins a new group.
 * @param {object[]} changes
 * @returns {object[][]}
 */
export function byCommand(changes) {
  const groups = [];
  const open = new Map();
  for (const change of changes) {
    const group = open.get(commandOf(change));
    if (group && (!change.note.identity?.finished || group.at(-1).revision === change.revision)) {
      group.push(change);
    } else {
      groups.push([change]);
      open.set(commandOf(change), groups.at(-1));
    }
  }
  return groups;
}

/**
 * Such as `revision 7`.
 * @param {{revision: number}[]} command Newest first.
 * @returns {string}
 */
export function revisionsText(command) {
  const [first, last] = [command.at(-1).revision, command[0].revision];
  return first === last ? `revision ${last}` : `revisions ${first} to ${last}`;
}

/**
 * Reads the changes of so many rows. The ordinary keys of a command share one row. A change `isAbridged` if the
 * rest of its revision was skipped.
 * @param {object[]} spans
 * @param {object} cursor
 * @param {number} rowCount
 * @param {AbortSignal | null} signal
 * @returns {Promise<{changes: object[], next: object | null}>}
 */
async function readRows(spans, cursor, rowCount, signal) {
  const changes = [];
  const rows = new Set();
  let next = cursor;
  for (let count = 0; next && count < maxRequests; count += 1) {
    const limit = Math.min(rowCount + 1 + changes.length, maxChangesAtOnce);
    const page = await readResponse(spans, next, { limit, keysOnly: true }, signal);
    for (const change of page.changes) {
      const { key, revision, note } = change;
      const { kind } = classify(key);
      rows.add(note.identity && kind === 'key' ? commandOf(change) : change);
      // The keys of a promotion tell its record from that of an abort.
      const endsPromotion = kind === 'rollout' && revision === changes.at(-1)?.revision;
      if (rows.size > rowCount && !endsPromotion) return { changes, next: { revision: String(revision), from_key: toBase64(key) } };
      changes.push(change);
    }
    next = page.next;
    const [first] = page.changes;
    const isHugeRevision = limit === maxChangesAtOnce && first?.note.identity && first.revision === Number(next?.revision);
    if (isHugeRevision) {
      first.isAbridged = true;
      next = { revision: String(first.revision - 1) };
    }
  }
  return { changes, next };
}

export const truncationText = (revision) =>
  `Revision ${revision} changed too many keys for the change history, which lists only some of them.`;

/** One page for the keys, rules and rollouts under a prefix. Only rollout records have values. */
export async function readPage(prefix, cursor, rowCount, signal) {
  const spans = union([
    ...within(listed, prefixSpan(prefix)),
    ...[reserved.rule, reserved.retention, reserved.rollout].map((start) => prefixSpan(concat(start, prefix))),
  ]);
  const page = await readRows(spans, cursor, rowCount, signal);
  const isRollout = ({ key }) => classify(key).kind === 'rollout';
  const records = page.changes.filter(isRollout);
  if (records.length === 0) return page;
  const { changes } = await readChanges(within(spans, prefixSpan(reserved.rollout)),
    { revision: String(records[0].revision) }, { limit: records.length }, signal);
  for (const record of records) {
    Object.assign(record, changes.find(({ revision, key }) =>
      revision === record.revision && String(key) === String(record.key)));
  }
  return page;
}
