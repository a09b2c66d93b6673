// Compares two prefixes at one revision, by the rules of `kvctl import --from-prefix` (ImportSource.swift).

import { concat, isEqual, keyText, startsWith, toBase64, utf8 } from './bytes.js';
import { shellWord } from './commands.js';
import { mayRead, readPermitted } from './permissions.js';
import { reservedPrefix, rolloutsPrefix } from './reserved.js';
import { isSecret } from './secrets.js';
import { compare, keySpan, prefixSpan } from './spans.js';
import { after, ValueScan } from './valuescan.js';
import { willsOf } from './wills.js';

/** Of both prefixes together, because the page holds all values. */
const maxBytes = 100000000;

/**
 * A step that would make a key of the destination equal to the source. `name` is the key without its prefix.
 * @typedef {import('./transaction.js').Step & {name: Uint8Array, isAllowed: boolean, hasSecret: boolean}} Difference
 */

/**
 * @typedef {object} Comparison
 * @property {Difference[]} differences In key order.
 * @property {number} sameCount
 * @property {number} leasedCount The keys that are left out because they belong to a process.
 * @property {boolean} isSourceEmpty Whether it has no key to copy.
 * @property {Uint8Array[]} partlyRead
 * @property {string} revision
 * @property {{prefix: Uint8Array, count: number}[]} sides
 */

/**
 * `config` means `config/`, but `web-` stays as it is.
 * @param {Uint8Array} bytes
 * @returns {Uint8Array}
 */
export function directoryPrefix(bytes) {
  const endsInName = /[A-Za-z0-9\x80-\xff]/.test(String.fromCharCode(bytes.at(-1) ?? 0));
  return endsInName ? concat(bytes, utf8('/')) : bytes;
}

/**
 * @param {Uint8Array} source
 * @param {Uint8Array} destination
 */
function checkSeparate(source, destination) {
  const overlapsSource = (other) => startsWith(source, other) || startsWith(other, source);
  if (overlapsSource(destination)) throw new Error('These prefixes overlap. Choose two of which neither contains the other.');
  // The server omits unreadable staged values silently, so they would look deleted.
  if (overlapsSource(rolloutsPrefix)) {
    throw new Error(`${keyText(source)} includes keys of rollouts, which cannot be copied. Choose another prefix.`);
  }
}

/**
 * @param {Uint8Array} prefix
 * @param {ValueScan} scan
 * @param {string} command
 * @returns {Promise<object[]>} The readable pairs, each with its `name`.
 */
async function readSide(prefix, scan, command) {
  const found = [];
  for (let start = prefix; ; start = after(found.at(-1).key)) {
    const { pairs, left } = await scan.step(prefixSpan(prefix, start));
    for (const pair of pairs) found.push({ ...pair, name: pair.key.subarray(prefix.length) });
    if (left === 0) return found;
    if (scan.byteCount > maxBytes) throw new Error(`These prefixes are too large for this page. Run: ${command}`);
  }
}

/**
 * Joins two lists that are sorted by name.
 * @param {object[]} left
 * @param {object[]} right
 * @returns {Generator<[object | null, object | null]>}
 */
function* byName(left, right) {
  const next = [0, 0];
  while (next[0] < left.length || next[1] < right.length) {
    const order = compare(left[next[0]]?.name ?? null, right[next[1]]?.name ?? null);
    yield [order <= 0 ? left[next[0]] : null, order >= 0 ? right[next[1]] : null];
    if (order <= 0) next[0] += 1;
    if (order >= 0) next[1] += 1;
  }
}

/**
 * @param {Uint8Array} source
 * @param {Uint8Array} destination
 * @param {AbortSignal} signal
 * @returns {Promise<Comparison>}
 */
export async function comparePrefixes(source, destination, signal) {
  checkSeparate(source, destination);
  const command = `kvctl import --from-prefix ${shellWord(source)} --prefix ${shellWord(destination)} --dry-run`;
  const scan = new ValueScan(signal, { isAtOneRevision: true });
  const wanted = await readSide(source, scan, command);
  const present = await readSide(destination, scan, command);
  const partlyRead = [source, destination].filter((prefix) => !mayRead(prefixSpan(prefix)));
  const isSourceEmpty = wanted.every(({ key, name, lease }) => lease || isSecret(key) || isSecret(concat(destination, name)));
  const mayDelete = !isSourceEmpty && !partlyRead.includes(source);
  const result = {
    differences: [], sameCount: 0, leasedCount: 0, isSourceEmpty, partlyRead, revision: scan.revision,
    sides: [{ prefix: source, count: wanted.length }, { prefix: destination, count: present.length }],
  };
  // A value that would expire or be reverted is copied again, so that it stays.
  const unconfirmed = new Set((await willsOf(present.map(({ key }) => key), signal)).flatMap(({ reverted }) => reverted));
  const isKnown = (name) => partlyRead.every((prefix) => mayRead(keySpan(concat(prefix, name))));
  for (const [then, now] of byName(wanted, present)) {
    const { name, lease } = then ?? now;
    if (lease) {
      result.leasedCount += 1;
    } else if (then && now && !now.lease && isEqual(then.value, now.value) && !unconfirmed.has(toBase64(now.key))) {
      result.sameCount += 1;
    } else if (isKnown(name)) {
      const key = concat(destination, name);
      const hasSecret = isSecret(key) || Boolean(then && isSecret(then.key));
      const isAllowed = !hasSecret && (Boolean(then) || (mayDelete && !startsWith(key, reservedPrefix)));
      // A copy does not expire.
      result.differences.push({
        name, key, now, then, lease: '0', isAllowed, hasSecret, isUnconfirmed: unconfirmed.has(toBase64(key)),
      });
    }
  }
  return result;
}

/**
 * Whether a key was written or deleted since. It transfers no values.
 * @param {Comparison} comparison
 * @param {AbortSignal} signal
 * @returns {Promise<boolean>}
 */
export async function isOutdated({ sides, revision }, signal) {
  for (const side of sides) {
    const { kvs, count } = await readPermitted(prefixSpan(side.prefix),
      { limit: 1, keys_only: true, min_mod_revision: String(Number(revision) + 1) }, signal);
    if (kvs.length > 0 || count !== side.count) return true;
  }
  return false;
}
