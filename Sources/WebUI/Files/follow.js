// Keeps a copy of some keys up to date.

import { concat, fromBase64 } from './bytes.js';
import { number } from './dom.js';
import { call, CallError, codes, converse } from './gateway.js';
import { pairOf } from './memory.js';
import { prefixSpan, toRange } from './spans.js';

const retryMilliseconds = 2000;
const pairsAtOnce = '1000';
const maxKeys = 200000;
/** A member ignores a progress request while a watch still reads the past. */
const progressPauseMilliseconds = 250;
/** A watch that leaves so many unanswered has lost its connection. */
const maxProgressRequests = 20;

/** @typedef {{start: Uint8Array, end: Uint8Array | null}} Span */

/**
 * @typedef {object} Pair
 * @property {Uint8Array} key
 * @property {Uint8Array | null} value Null for a deleted key.
 * @property {string} [lease]
 * @property {string} [create_revision]
 * @property {string} mod_revision
 */

/**
 * @typedef {object} Follower
 * @property {(pairs: Pair[]) => void} replace Gets all pairs, at the start and after every interruption.
 * @property {(pairs: Pair[]) => void} change Gets the changed pairs.
 * @property {(error: Error) => void} fail Gets the cause of each interruption.
 * @property {(catchUp: () => Promise<boolean>) => void} [watching] Called when a watch has begun. `catchUp` waits
 *   until `change` has got all that the member has applied, and returns false if the watch ends first.
 */

/**
 * All pairs of some spans, at one revision.
 * @param {Span[]} spans
 * @param {AbortSignal | null} signal
 * @param {{revision?: string, serializable?: boolean}} options
 * @returns {Promise<{found: Pair[], revision: number}>}
 */
export async function readSpans(spans, signal, { revision = '0', serializable = false } = {}) {
  const found = [];
  for (const { start: first, end } of spans) {
    for (let start = first; start;) {
      const { kvs = [], count = 0, more, header } =
        await call('kv/range', { ...toRange({ start, end }), limit: pairsAtOnce, revision, serializable }, signal);
      if (found.length + Number(count) > maxKeys) throw new Error(`There are more than ${number(maxKeys)} keys. Use kvctl.`);
      found.push(...kvs.map(pairOf));
      if (revision === '0') revision = header.revision;
      start = more && concat(found.at(-1).key, Uint8Array.of(0));
    }
  }
  return { found, revision: Number(revision) };
}

/**
 * Watches all spans on one WebSocket, and throws when that ends.
 * @param {Span[]} spans
 * @param {number} revision The last one that the follower knows.
 * @param {AbortSignal} signal
 * @param {Follower} follower
 */
async function watch(spans, revision, signal, follower) {
  const silence = new AbortController();
  const waiting = [];
  let send;
  let timer;
  let createdCount = 0;
  function askForProgress(count) {
    if (count === maxProgressRequests) {
      silence.abort(new CallError('This member does not respond.', codes.unanswered));
      return;
    }
    send({ progress_request: {} });
    timer = setTimeout(askForProgress, progressPauseMilliseconds, count + 1);
  }
  function release(isCurrent) {
    clearTimeout(timer);
    for (const resolve of waiting.splice(0)) resolve(isCurrent);
  }
  const catchUp = () => new Promise((resolve) => {
    if (!send) resolve(false);
    else if (waiting.push(resolve) === 1) askForProgress(0);
  });
  const opened = (sender) => {
    send = sender;
    for (const span of spans) send({ create_request: { ...toRange(span), start_revision: String(revision + 1) } });
  };
  try {
    await converse('watch', AbortSignal.any([signal, silence.signal]), opened, (answer) => {
      if (answer.canceled) throw new CallError(answer.cancel_reason ?? 'The watch fell behind.', codes.outOfRange);
      if (answer.created) {
        createdCount += 1;
        if (createdCount === spans.length) follower.watching?.(catchUp);
      } else if (answer.events) {
        follower.change(answer.events.map(({ type, kv }) =>
          ({ ...kv, key: fromBase64(kv.key), value: type === 'DELETE' ? null : fromBase64(kv.value) })));
      } else {
        release(true);
      }
    });
  } finally {
    send = null;
    release(false);
  }
}

/**
 * Follows some spans until `signal` aborts.
 * @param {Span[]} spans At least one.
 * @param {AbortSignal} signal
 * @param {Follower} follower
 * @param {{serializable?: boolean}} options
 */
export async function followSpans(spans, signal, follower, options = {}) {
  while (!signal.aborted) {
    try {
      const { found, revision } = await readSpans(spans, signal, options);
      signal.throwIfAborted();
      follower.replace(found);
      await watch(spans, revision, signal, follower);
    } catch (error) {
      if (signal.aborted) return;
      follower.fail(error);
    }
    await new Promise((resolve) => setTimeout(resolve, retryMilliseconds));
  }
}

/**
 * The same for a prefix.
 * @param {Uint8Array} prefix
 * @param {AbortSignal} signal
 * @param {Follower} follower
 * @param {{serializable?: boolean}} [options]
 */
export const follow = (prefix, signal, follower, options) => followSpans([prefixSpan(prefix)], signal, follower, options);
