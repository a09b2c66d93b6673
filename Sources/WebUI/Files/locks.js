// The locks of Consul clients, as kvagent stores them below `martlet/consul/`.

import { concat, fromBase64, keyText, textOf, toBase64, utf8 } from './bytes.js';
import { el, number } from './dom.js';
import { call } from './gateway.js';
import { parentOf } from './listing.js';
import { mayRead, readPermitted } from './permissions.js';
import { keySpan, prefixSpan } from './spans.js';

/**
 * @typedef {object} Lock
 * @property {Uint8Array} key
 * @property {'held' | 'ending' | 'delayed'} state `ending` until an agent releases an ended session's lock.
 * @property {string} [id] The session's ID.
 * @property {{Name?: string, Node?: string, TTL?: string}} [session] Absent if it has ended or may not be read.
 */

const [locks, delays, sessions, agents] =
  ['locks', 'delays', 'sessions', 'agents'].map((name) => utf8(`martlet/consul/${name}/`));
/** Released locks have a record too. */
const recordsSearched = 2000;
const locksShown = 50;

function fieldsOf({ value }) {
  try {
    return JSON.parse(textOf(fromBase64(value))) ?? {};
  } catch {
    return {};
  }
}

/** The pair of a key; null if it does not exist, and undefined if it may not be read. */
async function read(key, signal, options = {}) {
  if (!mayRead(keySpan(key))) return undefined;
  return (await call('kv/range', { key: toBase64(key), ...options }, signal)).kvs?.[0] ?? null;
}

/** @returns {Promise<Lock | null>} */
async function heldLock(record, signal) {
  const key = fromBase64(record.key).subarray(locks.length);
  const { Session: id, Agent: agent, Grace: grace } = fieldsOf(record);
  if (typeof id !== 'string' || grace) return null;
  const [pair, session, agentPair] = await Promise.all([
    read(key, signal, { keys_only: true }), read(concat(sessions, utf8(id)), signal),
    agent ? read(concat(agents, utf8(agent)), signal) : undefined,
  ]);
  // An etcd client has deleted the key since.
  if (pair === null || Number(pair?.create_revision) > Number(record.mod_revision)) return null;
  const state = session === null || agentPair === null ? 'ending' : 'held';
  return { key, id, state, session: session ? fieldsOf(session) : undefined };
}

/** @returns {Promise<Lock | null>} */
export async function readLockOf(key, signal) {
  // Consul clients cannot reach keys with a leading slash.
  if (key[0] === 0x2f) return null;
  const [record, delay] = await Promise.all([locks, delays].map((prefix) => read(concat(prefix, key), signal)));
  if (delay) return { key, state: 'delayed' };
  return record ? heldLock(record, signal) : null;
}

/** @returns {Promise<{list: Lock[], isComplete: boolean}>} */
export async function readLocks(signal) {
  const [records, delayed] = await Promise.all([[locks, recordsSearched], [delays, locksShown]].map(
    ([prefix, limit]) => readPermitted(prefixSpan(prefix), { limit, serializable: true }, signal)));
  const held = records.kvs.filter((record) => fieldsOf(record).Session);
  const list = [
    ...await Promise.all(held.slice(0, locksShown).map((record) => heldLock(record, signal))),
    ...delayed.kvs.map(({ key }) => ({ key: fromBase64(key).subarray(delays.length), state: 'delayed' })),
  ].filter(Boolean);
  return { list, isComplete: records.count <= recordsSearched && Math.max(held.length, delayed.count) <= locksShown };
}

const text = (value) => (typeof value === 'string' ? value : '');

/** @param {Lock} lock */
export function describeLock({ state, id, session }) {
  if (state === 'delayed') return el('p', {}, 'A Consul session that held this key has ended. Its lock delay is running.');
  const [name, node] = [text(session?.Name), text(session?.Node)];
  return el('p', {}, 'Locked by Consul session ', id, name && [' (', name, ')'],
    node && [' on ', node], state === 'ending' ? ', which has ended.' : '.');
}

/** Nothing in a cluster without locks. */
export function lockTable({ list, isComplete }, page) {
  if (list.length === 0 && isComplete) return null;
  const heads = ['Key', 'State', 'Node', 'Name', 'TTL', 'Session'];
  const rows = list.map(({ key, state, id, session }) => el('tr', {},
    el('th', { scope: 'row' }, el('a', {
      href: page.address('keys', { in: parentOf(key), key }), class: 'bound',
    }, keyText(key))),
    [state, session?.Node, session?.Name, session?.TTL, id].map((cell) => el('td', {}, text(cell)))));
  return [
    el('h2', {}, 'Consul locks'),
    el('div', { class: 'scroll' }, el('table', { class: 'leases locks' },
      el('thead', {}, el('tr', {}, heads.map((head) => el('th', { scope: 'col' }, head)))), el('tbody', {}, rows))),
    !isComplete && el('p', { class: 'quiet' }, `These are the first ${number(list.length)}; kvctl locks lists all.`),
  ];
}
