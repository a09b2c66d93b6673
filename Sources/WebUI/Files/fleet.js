// The keys of applications and readers. All views share one copy, so an idle tab does not read them again.

import { startsWith, toBase64 } from './bytes.js';
import { followSpans, readSpans } from './follow.js';
import { codes } from './gateway.js';
import { mayRead, readableParts } from './permissions.js';
import { appsPrefix, instancesPrefix } from './reserved.js';
import { compare, prefixSpan } from './spans.js';

/** @typedef {import('./follow.js').Pair} Pair */

/** A view does not wait longer for the copy, for example behind a proxy that holds WebSockets up. */
const patienceMilliseconds = 5000;

/**
 * An application makes sense by itself, but a part of the statuses would misrepresent a rollout.
 * @param {Uint8Array} prefix
 * @returns {import('./follow.js').Span[]}
 */
const spansOf = (prefix) =>
  (prefix === appsPrefix || mayRead(prefixSpan(prefix)) ? readableParts(prefixSpan(prefix)) : []);

class Copy {
  /** @param {import('./follow.js').Span[]} spans */
  constructor(spans) {
    this.ending = new AbortController();
    /** @type {Map<string, Pair>} */
    this.pairs = new Map();
    /** @type {Pair[] | null} */
    this.sorted = null;
    /** @type {(() => Promise<boolean>) | undefined} */
    this.catchUp = undefined;
    this.firstAttempt = new Promise((resolve) => {
      setTimeout(resolve, patienceMilliseconds);
      this.ending.signal.addEventListener('abort', resolve);
      followSpans(spans, this.ending.signal, {
        replace: (pairs) => {
          this.pairs.clear();
          this.update(pairs);
        },
        change: (pairs) => this.update(pairs),
        fail: resolve,
        watching: (catchUp) => {
          this.catchUp = catchUp;
          resolve();
        },
      });
    });
  }

  /** @param {Pair[]} pairs */
  update(pairs) {
    this.sorted = null;
    for (const pair of pairs) {
      if (pair.value === null) this.pairs.delete(toBase64(pair.key));
      else this.pairs.set(toBase64(pair.key), pair);
    }
  }

  /** @returns {Promise<Pair[] | null>} Null while the watch is interrupted. */
  async current() {
    await this.firstAttempt;
    if (!await this.catchUp?.()) return null;
    this.sorted = this.sorted ?? [...this.pairs.values()].sort((left, right) => compare(left.key, right.key));
    return this.sorted;
  }
}

/** @type {Copy | null} */
let copy = null;

/** Discards the copy, which belongs to one user. */
export function forgetFleet() {
  copy?.ending.abort();
  copy = null;
}

/** Follows the keys that the present user may read. */
export function followFleet() {
  forgetFleet();
  const spans = [appsPrefix, instancesPrefix].flatMap(spansOf);
  if (spans.length > 0) copy = new Copy(spans);
}

/**
 * Reads the store, as a decision must: the copy is only as current as this member.
 * @param {Uint8Array} prefix `appsPrefix` or `instancesPrefix`.
 * @param {AbortSignal | null} signal
 * @param {string} revision
 * @returns {Promise<Pair[]>} In the order of their keys.
 */
export async function freshPairs(prefix, signal, revision = '0') {
  try {
    return (await readSpans(spansOf(prefix), signal, { revision })).found;
  } catch (error) {
    if (error.code === codes.permissionDenied && prefix === instancesPrefix) return [];
    throw error;
  }
}

/**
 * For display. Without a working watch it reads the store, so that a view is current or gets an error.
 * @param {Uint8Array} prefix `appsPrefix` or `instancesPrefix`.
 * @param {AbortSignal | null} signal
 * @returns {Promise<Pair[]>} In the order of their keys.
 */
export async function followedPairs(prefix, signal) {
  const pairs = await copy?.current();
  signal?.throwIfAborted();
  return pairs?.filter(({ key }) => startsWith(key, prefix)) ?? freshPairs(prefix, signal);
}
