// What the cluster remembers of changes that people made, whatever was compacted: who made them, when
// and why, and what was there before.

import { fromBase64, isEqual, keyText, prefixRange, toBase64 } from './bytes.js';
import { call, codes } from './gateway.js';

const pairsAtOnce = '1000';
/** More keys at once are for `kvctl rollback`. */
const mostKeys = 20_000;

const revisionOf = (number) => Number(number ?? 0);

/** A pair as the gateway tells it, with bytes for key and value; null for a deletion. */
export const pairOf = (kv) => (kv && kv.version
  ? { ...kv, key: fromBase64(kv.key), value: fromBase64(kv.value) } : null);

/** A `KeptChange` of the gateway, in the form that `keptChanges` describes. */
export const changeOf = ({ kv, prev_kv, previous_revision, note }) => ({
  key: fromBase64(kv.key), revision: revisionOf(kv.mod_revision), kv: pairOf(kv),
  before: pairOf(prev_kv), previous: revisionOf(previous_revision), note: note ?? {},
});

/**
 * The kept changes of a range: `{key, revision, kv, before, previous, note}`, by key, each key's newest
 * first. `previous` is the revision of what was replaced, 0 if nothing was known before, -1 if changes in
 * between are missing.
 */
export async function keptChanges(range, signal = null) {
  const changes = [];
  let request = range;
  for (;;) {
    const page = await keptPage(request, signal);
    changes.push(...page.changes);
    if (!page.more) return { changes, beginning: page.beginning, truncated: page.truncated };
    const last = page.changes.at(-1);
    request = { ...request, key: toBase64(last.key), before_revision: String(last.revision) };
  }
}

/**
 * One response of those.
 * @param {object} request A `HistoryRequest`.
 * @param {AbortSignal | null} signal
 * @returns {Promise<{changes: object[], more: boolean, beginning: number, truncated: number[]}>}
 */
export async function keptPage(request, signal = null) {
  const { changes = [], more = false, beginning, truncated_revisions: cut = [] } = await call('memory/history', request, signal);
  return { changes: changes.map(changeOf), more, beginning: revisionOf(beginning), truncated: cut.map(Number) };
}

/**
 * What a key was at a revision whose history is compacted: the pair, null if there was none, undefined if
 * nobody knows. `changes` are those of the key.
 */
export function valueAt(revision, changes, present) {
  if (present && revisionOf(present.mod_revision) <= revision) return present;
  const earlier = changes.find((change) => change.revision <= revision);
  if (earlier?.revision === revision) return earlier.kv;
  const later = changes.findLast((change) => change.revision > revision);
  if (later) {
    if (later.previous === 0) return null;
    if (later.previous < 0 || later.previous > revision) {
      return later.before ? valueBetween(earlier, later.before) : undefined;
    }
    if (later.before) return later.before;
    if (earlier?.revision === later.previous) return earlier.kv;
    // It replaced a deletion, or something that it says nothing of.
    return later.kv?.version === '1' ? null : undefined;
  }
  if (!present) return earlier && !earlier.kv ? null : undefined;
  return valueBetween(earlier, present);
}

/** The same if a program has changed the key since the last change that is kept. */
function valueBetween(earlier, next) {
  // A key that was deleted may have been there again for a while.
  if (!earlier?.kv) return undefined;
  const isNext = next.create_revision === earlier.kv.create_revision &&
    Number(next.version) === Number(earlier.kv.version) + 1;
  return isNext ? earlier.kv : undefined;
}

/** All pairs with a prefix, as they are (0) or were at a revision. */
export async function pairs(prefix, revision, signal = null) {
  const found = [];
  let request = { ...prefixRange(prefix), limit: pairsAtOnce, revision: String(revision) };
  for (;;) {
    const answer = await call('kv/range', request, signal);
    for (const kv of answer.kvs ?? []) found.push(pairOf(kv));
    if (found.length > mostKeys) {
      throw new Error(`There are more than ${mostKeys} keys. Use kvctl.`);
    }
    // All pages are of one revision.
    const read = request.revision === '0' ? answer.header.revision : request.revision;
    if (!answer.more) return { found, revision: Number(read) };
    request = { ...request, key: toBase64(new Uint8Array([...found.at(-1).key, 0])), revision: read };
  }
}

const byKey = (list) => new Map(list.map((pair) => [toBase64(pair.key), pair]));

/**
 * What the keys with a prefix were at a revision, by key in Base64, as are those of which nobody knows it:
 * `{past, unknown, isCompacted, truncated}`. `present` is what they are. `truncated` has the later revisions
 * whose records are incomplete, if the result depends on them.
 */
export async function stateAt(prefix, revision, present, signal = null) {
  const unknown = [];
  try {
    return { past: byKey((await pairs(prefix, revision, signal)).found), unknown };
  } catch (error) {
    if (error.code !== codes.outOfRange) throw error;
  }
  const { changes, beginning, truncated } = await keptChanges(prefixRange(prefix), signal);
  if (revision < beginning) throw new Error(`The change history begins at revision ${beginning}.`);
  const kept = Map.groupBy(changes, (change) => toBase64(change.key));
  const past = new Map();
  for (const name of new Set([...present.keys(), ...kept.keys()])) {
    const value = valueAt(revision, kept.get(name) ?? [], present.get(name) ?? null);
    if (value) past.set(name, value);
    if (value === undefined) unknown.push(name);
  }
  return { past, unknown, isCompacted: true, truncated: truncated.filter((other) => other > revision) };
}

/**
 * What has to change so that all keys with a prefix are as they were at a revision: `{key, now, then}`.
 * Keys that hang on a lease come and go with a process, and are left alone.
 */
export async function wayBack(prefix, revision, signal = null) {
  const present = byKey((await pairs(prefix, 0, signal)).found);
  const { past, unknown, ...gaps } = await stateAt(prefix, revision, present, signal);
  for (const name of unknown) present.delete(name);
  const differing = [...new Set([...present.keys(), ...past.keys()])].sort().map((name) => ({
    key: fromBase64(name), now: present.get(name) ?? null, then: past.get(name) ?? null,
  })).filter(({ now, then }) => !(now && then && isEqual(now.value, then.value)));
  const steps = differing.filter(({ now, then }) => !now?.lease && !then?.lease);
  const leased = differing.length - steps.length;
  return { steps, leased, unknown: unknown.map((name) => keyText(fromBase64(name))), ...gaps };
}
