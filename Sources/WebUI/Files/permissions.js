// What the user may read and write, so that the views request and offer only that. The server
// enforces the permissions regardless.

import { startsWith } from './bytes.js';
import { el } from './dom.js';
import { call } from './gateway.js';
import { userName } from './login.js';
import { classify, reservedPrefix } from './reserved.js';
import { covers, fromRange, keySpan, prefixSpan, toRange, union, within } from './spans.js';

const nothing = new Uint8Array();
const everything = [prefixSpan(nothing)];
let readable = everything;
let writable = everything;
let isUnrestricted = true;

/** The permissions of the user's roles; null if nothing is restricted. */
async function readGrants() {
  // With authentication enabled, this request opens the login dialog.
  await call('cluster/member/list', { linearizable: false });
  if (userName() === null) return null;
  const [{ enabled }, { roles = [] }] = await Promise.all([
    call('auth/status').catch(() => ({ enabled: true })), call('auth/user/get', { name: userName() }),
  ]);
  if (!enabled || roles.includes('root')) return null;
  const answers = await Promise.all(roles.map((role) => call('auth/role/get', { role })));
  return answers.flatMap(({ perm = [] }) => perm);
}

/** If they cannot be read, the views request everything and show the server's errors. */
export async function loadPermissions() {
  const grants = await readGrants().catch(() => null);
  const without = (type) => (grants === null ? everything
    : union(grants.filter(({ permType = 'READ' }) => permType !== type).map(fromRange)));
  isUnrestricted = grants === null;
  readable = without('WRITE');
  writable = without('READ');
}

/** Whether the user has the root role, or authentication is disabled. */
export const mayAdminister = () => isUnrestricted;
export const mayRead = (span) => covers(readable, span);
export const mayWrite = (span) => covers(writable, span);
export const readableParts = (span) => within(readable, span);

/**
 * The keys of a rollout also need write permission for the keys that they affect.
 * @param {Uint8Array} key
 * @returns {boolean}
 */
export function mayWriteKey(key) {
  const { kind, target } = classify(key);
  if (kind === 'staged' && !mayWrite(keySpan(target))) return false;
  return mayWrite(keySpan(key)) && (kind !== 'rollout' || mayWrite(prefixSpan(target)));
}

/**
 * An edit compares the key's revision, so it needs read permission too.
 * @param {Uint8Array} key
 * @returns {boolean}
 */
export const mayEdit = (key) => mayRead(keySpan(key)) && mayWriteKey(key);

/**
 * @param {{start: Uint8Array, end: Uint8Array | null}} span
 * @returns {boolean}
 */
export const mayEditSome = (span) => readableParts(span).some((part) => within(writable, part).length > 0);

/** The longest prefix, cut from a granted key, that contains all readable keys but reserved ones. */
export function commonPrefix() {
  const own = readable.filter(({ start }) => !startsWith(start, reservedPrefix));
  let prefix = own[0]?.start ?? nothing;
  while (prefix.length > 0 && !own.every((span) => covers([prefixSpan(prefix)], span))) {
    prefix = prefix.subarray(0, -1);
  }
  return prefix;
}

/** A range request over the readable parts of a span, at one revision: `{kvs, count, revision}`. */
export async function readPermitted(span, { limit, revision = '0', maxBytes, ...options }, signal) {
  const result = { kvs: [], count: 0, revision };
  for (const part of readableParts(span)) {
    const room = limit - result.kvs.length;
    const answer = await call('kv/range', {
      ...options, ...toRange(part), revision: result.revision, limit: String(room), count_only: room === 0,
    }, signal, null, maxBytes);
    result.kvs.push(...answer.kvs ?? []);
    result.count += Number(answer.count ?? 0);
    if (result.revision === '0') result.revision = answer.header.revision;
  }
  return result;
}

/** Explains an empty view. */
export const notPermitted = (what) =>
  el('p', { class: 'quiet' }, `Your roles do not grant read permission for ${what}.`);
