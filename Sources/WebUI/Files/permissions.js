// What the user may read and write, so that the views request and offer only that. The server
// enforces the permissions regardless.

import { startsWith } from './bytes.js';
import { el } from './dom.js';
import { call } from './gateway.js';
import { userName } from './login.js';
import { reservedPrefix } from './reserved.js';
import { covers, fromRange, prefixSpan, toRange, union, within } from './spans.js';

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
export const mayWriteSome = (span) => within(writable, span).length > 0;
export const readableParts = (span) => within(readable, span);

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
export async function readPermitted(span, { limit, revision = '0', ...options }, signal) {
  const result = { kvs: [], count: 0, revision };
  for (const part of readableParts(span)) {
    const room = limit - result.kvs.length;
    const answer = await call('kv/range', {
      ...options, ...toRange(part), revision: result.revision, limit: String(room), count_only: room === 0,
    }, signal);
    result.kvs.push(...answer.kvs ?? []);
    result.count += Number(answer.count ?? 0);
    if (result.revision === '0') result.revision = answer.header.revision;
  }
  return result;
}

/** Explains an empty view. */
export const notPermitted = (what) =>
  el('p', { class: 'quiet' }, `Your roles do not grant read permission for ${what}.`);
