// Reads folders and finds keys, a piece at a time. A store may hold millions of keys, so no folder
// is ever read as a whole: of one inside another, a single key tells that it is there.

import { call, codes } from './gateway.js';
import { concat, fromBase64, prefixEnd, startsWith, toBase64 } from './bytes.js';
import { readPermitted } from './permissions.js';
import { prefixSpan } from './spans.js';

const slash = 0x2f;
const zero = Uint8Array.of(0);
/** Keys in one answer while no folder is in the way. */
const maxKeysAtOnce = 100;

/**
 * Where the part of a key ends that is the folder below `start`, or 0. A leading slash is no end.
 */
function folderEnd(key, start) {
  const place = key.indexOf(slash, key[start] === slash ? start + 1 : start);
  return place < 0 ? 0 : place + 1;
}

/** The folders that lead to a prefix, outermost first. */
export function foldersOf(prefix) {
  const folders = [];
  for (let end = folderEnd(prefix, 0); end > 0; end = folderEnd(prefix, end)) {
    folders.push(prefix.subarray(0, end));
  }
  return folders;
}

/** The folder that a key stands in. */
export const parentOf = (key) =>
  foldersOf(key.subarray(0, key.length - 1)).at(-1) ?? new Uint8Array();

/** Readable keys from `start` on to the end of a prefix, without values, and how many there are. */
async function keysFrom(start, prefix, limit, revision, signal) {
  const answer = await readPermitted(prefixSpan(prefix, start),
    { limit, keys_only: true, serializable: true, revision }, signal);
  return {
    keys: answer.kvs.map((kv) => ({ ...kv, key: fromBase64(kv.key) })),
    count: answer.count,
    revision: answer.revision,
  };
}

/**
 * The next entries of a folder, as one revision has them: `{key, kv}` for a key, `{key, count}` for
 * a folder. `from` is what the former call gave as `next`. Entries are handed to `found` as they
 * come.
 */
export async function listFolder(prefix, from, limit, signal, found) {
  let { start, revision } = from ?? { start: prefix, revision: '0' };
  let taken = 0;
  let atOnce = maxKeysAtOnce;
  // A folder, and how many keys there were from its first one on.
  let open = null;
  for (;;) {
    let answer;
    try {
      answer = await keysFrom(start, prefix, atOnce, revision, signal);
    } catch (error) {
      // That revision was compacted meanwhile: go on with what is there now.
      if (error.code !== codes.outOfRange || revision === '0') throw error;
      answer = await keysFrom(start, prefix, atOnce, '0', signal);
      revision = '0';
    }
    if (revision === '0') revision = answer.revision;
    if (open) found({ key: open.key, count: Math.max(1, open.remaining - answer.count) });
    open = null;
    if (answer.keys.length === 0) return null;
    if (taken >= limit) return { start, revision };
    for (const [index, kv] of answer.keys.entries()) {
      const remaining = answer.count - index;
      if (open && startsWith(kv.key, open.key)) continue;
      if (open) found({ key: open.key, count: open.remaining - remaining });
      open = null;
      if (taken >= limit) break;
      taken += 1;
      const end = folderEnd(kv.key, prefix.length);
      if (end > 0 && end < kv.key.length) {
        open = { key: kv.key.slice(0, end), remaining };
        start = prefixEnd(open.key);
      } else {
        found({ key: kv.key, kv });
        start = concat(kv.key, zero);
      }
    }
    atOnce = open || taken >= limit ? 1 : Math.min(atOnce * 10, maxKeysAtOnce);
  }
}

/** How many keys begin with a prefix, the first few of them, and the revision of that. */
export const firstKeys = (prefix, limit) => keysFrom(prefix, prefix, limit, '0');

/** A key with its value, as it is or was; null if there is none. */
export async function readKey(key, revision = '0', signal = null) {
  const answer = await call('kv/range',
    { key: toBase64(key), revision, serializable: revision === '0' }, signal);
  const kv = answer.kvs?.[0];
  return kv ? { ...kv, key, value: fromBase64(kv.value) } : null;
}
