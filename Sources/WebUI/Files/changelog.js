// Reads the change history newest first, a page at a time. The server omits unreadable keys.

import { concat, prefixEnd } from './bytes.js';
import { call } from './gateway.js';
import { changeOf } from './memory.js';
import { classify, instancesPrefix, reserved, rolloutsPrefix } from './reserved.js';
import { prefixSpan, toRange, union, within } from './spans.js';

/** A response may be short or empty. One page follows at most this many of them. */
const maxRequests = 200;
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

export const truncationText = (revision) =>
  `Revision ${revision} changed too many keys for the change history, which lists only some of them.`;

/** One page for the keys, rules and rollouts under a prefix. Only rollout records have values. */
export async function readPage(prefix, cursor, limit, signal) {
  const spans = union([
    ...within(listed, prefixSpan(prefix)),
    ...[reserved.rule, reserved.retention, reserved.rollout].map((start) => prefixSpan(concat(start, prefix))),
  ]);
  const page = await readChanges(spans, cursor, { limit, keysOnly: true }, signal);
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
