// Reads the change history newest first, a page at a time. The server omits unreadable keys.

import { concat, prefixEnd, toBase64 } from './bytes.js';
import { call } from './gateway.js';
import { changeOf } from './memory.js';
import { classify, instancesPrefix, reserved, rolloutsPrefix } from './reserved.js';
import { prefixSpan, toRange, union, within } from './spans.js';

/** A response may be short or empty. One page follows at most this many of them. */
const maxRequests = 200;
/** A larger command continues on the next page. */
const maxCommandKeys = 2000;
/** All keys but the bookkeeping of rollouts, for which their records stand. */
const listed = [
  { start: Uint8Array.of(0), end: instancesPrefix }, { start: prefixEnd(instancesPrefix), end: rolloutsPrefix },
  prefixSpan(reserved.rollout), { start: prefixEnd(rolloutsPrefix), end: null },
];

/**
 * Reads up to `limit` changes of some spans, from `cursor` on: `{changes, next}`. A cursor is
 * `{revision, from_key}`, and `next` is null after the oldest change. No further request is made
 * for revisions before `oldest`. A change `isTruncated` if others of its revision may have no record.
 */
export async function readChanges(spans, cursor, { limit, keysOnly = false, oldest = 0 }, signal) {
  const changes = [];
  let next = cursor;
  for (let count = 0; next && changes.length < limit && count < maxRequests; count += 1) {
    const answer = await call('memory/changes', {
      ...next, ranges: spans.map(toRange), limit: String(limit - changes.length), keys_only: keysOnly,
    }, signal);
    const truncated = (answer.truncated_revisions ?? []).map(Number);
    changes.push(...(answer.changes ?? []).map(changeOf)
      .map((change) => ({ ...change, isTruncated: truncated.includes(change.revision) })));
    const hasMore = Number(answer.next_revision) >= oldest;
    next = hasMore ? { revision: answer.next_revision, from_key: answer.next_key } : null;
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
 * Extends a page that ends within a command.
 * @param {{changes: object[], next: object | null}} page
 * @param {object[]} spans
 * @param {AbortSignal | null} signal
 */
async function completeLastCommand(page, spans, signal) {
  const last = page.changes.at(-1);
  if (!page.next || !last?.note.identity) return page;
  const oldest = Math.min(Number(last.note.identity.after ?? Infinity) + 1, last.revision);
  if (Number(page.next.revision) < oldest) return page;
  const rest = await readChanges(spans, page.next, { limit: maxCommandKeys, keysOnly: true, oldest }, signal);
  const count = rest.changes.findLastIndex((change) => commandOf(change) === commandOf(last)) + 1;
  if (count === 0) return page;
  const { revision, key } = rest.changes[count - 1];
  const next = { revision: String(revision), from_key: toBase64(concat(key, Uint8Array.of(0))) };
  return { changes: [...page.changes, ...rest.changes.slice(0, count)], next };
}

export const truncationText = (revision) =>
  `Revision ${revision} changed too many keys for the change history, which lists only some of them.`;

/** One page for the keys, rules and rollouts under a prefix. Only rollout records have values. */
export async function readPage(prefix, cursor, limit, signal) {
  const spans = union([
    ...within(listed, prefixSpan(prefix)),
    ...[reserved.rule, reserved.retention, reserved.rollout].map((start) => prefixSpan(concat(start, prefix))),
  ]);
  const start = await readChanges(spans, cursor, { limit, keysOnly: true }, signal);
  const page = await completeLastCommand(start, spans, signal);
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
