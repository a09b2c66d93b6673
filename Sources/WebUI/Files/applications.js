// The rolling changes of `kvctl run --app`. kvctl's Application.swift defines their keys.

import { concat, fromBase64, keyText, prefixRange, startsWith, textOf, toBase64, utf8 } from './bytes.js';
import { shellWord } from './commands.js';
import { button, el } from './dom.js';
import { call } from './gateway.js';
import { readKey } from './listing.js';
import { mayRead, mayWrite, readPermitted } from './permissions.js';
import { appsPrefix } from './reserved.js';
import { confirmAndUndo } from './revert.js';
import { readRecord } from './rollouts.js';
import { prefixSpan } from './spans.js';
import { isSame, readSuspects } from './undo.js';

const keysRead = 10000;

/**
 * @typedef {object} Application
 * @property {string} name
 * @property {Uint8Array} root The prefix of its keys.
 * @property {object[]} instances
 * @property {{prefix: Uint8Array, revision: number}[]} changed With the last revision before the change.
 * @property {object} [failure]
 * @property {string} [stall] What its change waits for, according to an instance.
 */

/**
 * Those that have an instance or a stopped change.
 * @param {AbortSignal | null} signal
 * @returns {Promise<Application[]>}
 */
export async function readApplications(signal) {
  const applications = new Map();
  const { kvs } = await readPermitted(prefixSpan(appsPrefix), { limit: keysRead }, signal);
  for (const [key, value] of kvs.map((kv) => [fromBase64(kv.key), fromBase64(kv.value)])) {
    const [name, kind] = keyText(key.subarray(appsPrefix.length)).split('/');
    const root = key.subarray(0, key.indexOf(0x2f, appsPrefix.length) + 1);
    if (!applications.has(name)) applications.set(name, { name, root, instances: [], changed: [] });
    const [application, record] = [applications.get(name), readRecord(value)];
    if (kind === 'failure') application.failure = record;
    if (kind === 'stalled') application.stall = textOf(value) || 'no cause is given';
    if (kind === 'instances') application.instances.push(record);
    if (kind === 'proven' && record.isOpen) {
      application.changed.push({ prefix: key.subarray(root.length + 'proven/'.length), revision: Number(record.revision) });
    }
  }
  return [...applications.values()].filter(({ instances, failure }) => instances.length > 0 || failure);
}

/**
 * The record of what has stopped its change. A failure stays in the store while its fix is spreading.
 * @param {Application} application
 * @returns {object | undefined}
 */
export function obstacleOf({ instances, failure }) {
  const affected = instances.find(({ reason }) => reason);
  return affected || instances.length === 0 ? failure ?? affected : undefined;
}

/**
 * The prefixes whose change has stopped, each with its last good revision.
 * @param {Application} application
 * @returns {{prefix: Uint8Array, revision: number}[]}
 */
function stoppedPrefixes(application) {
  const cause = obstacleOf(application);
  return cause ? application.changed.filter(({ prefix }) => cause.prefixes?.includes?.(toBase64(prefix)) ?? true) : [];
}

/**
 * The revisions that the failed instance has applied, and the keys that it does not read.
 * @param {Application} application Its change has stopped.
 * @param {number} proven
 * @returns {{after: number, through: number, ignored: string[]}}
 */
function evidenceOf({ instances, failure }, proven) {
  // Invalid values have no failure record, and are newer than any that is left.
  const objector = instances.find(({ reason, invalid }) => reason && (invalid || !failure));
  return objector
    ? { after: proven, through: objector.seen ?? Infinity, ignored: objector.ignored ?? [] }
    : { after: Math.max(proven, failure.goodRevision ?? 0), through: failure.revision ?? Infinity, ignored: failure.ignored ?? [] };
}

/**
 * Whether the failed instance has applied this value or deletion, and it differs from the last good value.
 * @param {Uint8Array} key
 * @param {{value: Uint8Array, mod_revision: string} | null} kv
 * @param {{after: number, through: number, ignored: string[]}} evidence
 * @param {AbortSignal} signal
 * @returns {Promise<boolean>}
 */
async function isSuspect(key, kv, { after, through, ignored }, signal) {
  const written = kv ? Number(kv.mod_revision) : Infinity;
  if (written <= after || ignored.includes(toBase64(key))) return false;
  if (written > through) {
    // Writing the same value again starts no new attempt.
    const wasApplied = await readKey(key, String(through), signal).then((applied) => isSame(applied, kv), () => false);
    if (!wasApplied) return false;
  }
  // A key that has its good value back is not the cause. After a compaction, that is unknown.
  const good = after > 0 ? await readKey(key, String(after), signal).catch(() => null) : null;
  return !isSame(good, kv);
}

/**
 * One sentence for each application that has failed with this value of a key, or with its deletion.
 * @param {Uint8Array} key
 * @param {{value: Uint8Array, mod_revision: string} | null} kv
 * @param {AbortSignal} signal
 * @returns {Promise<string[]>}
 */
export async function readFailuresWith(key, kv, signal) {
  const subject = kv ? 'A change with this value' : 'A change that deleted this key';
  const sentences = [];
  for (const application of await readApplications(signal)) {
    const stopped = stoppedPrefixes(application).find(({ prefix }) => startsWith(key, prefix));
    if (!stopped || !await isSuspect(key, kv, evidenceOf(application, stopped.revision), signal)) continue;
    const { instance, name, reason } = obstacleOf(application);
    sentences.push(`${subject} has stopped in the application ${application.name} (${instance ?? name}: ${reason}).`);
  }
  return sentences;
}

/**
 * @param {Application} application
 * @returns {Promise<string>}
 */
async function retry({ root }) {
  await call('kv/txn', { success: [
    { request_delete_range: { key: toBase64(concat(root, utf8('failure'))) } },
    { request_delete_range: prefixRange(concat(root, utf8('turns/'))) },
    { request_put: { key: toBase64(concat(root, utf8('retry'))) } },
  ] });
  return 'The instances try the change again.';
}

/**
 * @param {Application} application
 * @param {Uint8Array} prefix
 * @param {number} proven
 * @returns {Promise<string | false>}
 */
async function undo(application, prefix, proven) {
  const { signal } = new AbortController();
  const evidence = evidenceOf(application, proven);
  return await confirmAndUndo(await readSuspects(prefix, evidence, signal), signal) > 0 && 'The change is undone.';
}

/**
 * Which instance runs which revision, and why a change has stopped or stalled.
 * @param {Application} application
 * @param {{address: Function}} page
 * @param {(action: () => Promise<string | false>) => void} act Runs an action, which returns what it has done.
 */
export function applicationView(application, page, act) {
  const { name, root, instances, stall } = application;
  const cause = obstacleOf(application);
  const availability = ({ available, unhealthy }) => (available ? 'yes' : unhealthy ? 'no, unhealthy or starting' : 'no');
  const hasFailures = instances.some(({ lastFailure }) => lastFailure);
  const heads = ['Instance', 'Revision', 'State', 'Available', ...(hasFailures ? ['Last failure'] : [])];
  const rows = instances.map((each) =>
    [each.name, each.revision, each.state === 'stopped' ? 'held' : each.state, availability(each), each.lastFailure ?? '']
      .slice(0, heads.length).map(String));
  return [
    el('h2', {}, `Application ${name}`),
    cause && [
      el('p', { class: 'failure' }, `The change was stopped by ${cause.instance ?? cause.name}: ${cause.reason}`),
      el('div', { class: 'tools' },
        stoppedPrefixes(application).map(({ prefix, revision }) => [
          el('a', { href: page.address('changes', { in: prefix }) }, `Recorded changes of ${keyText(prefix)}, good until revision ${revision}`),
          mayRead(prefixSpan(prefix)) && mayWrite(prefixSpan(prefix)) && button('Undo …',
            () => act(() => undo(application, prefix, revision)),
            { 'aria-label': `Undo the change of ${keyText(prefix)}` }),
        ]),
        mayWrite(prefixSpan(root)) && button('Retry', () => act(() => retry(application)))),
    ],
    stall && el('p', { class: 'warning' }, `The change has stalled: ${stall}. For the next step, run `,
      el('code', {}, `kvctl rollout status --app ${shellWord(root.subarray(appsPrefix.length, -1))}`)),
    el('div', { class: 'scroll' }, el('table', {},
      el('thead', {}, el('tr', {}, heads.map((head) => el('th', { scope: 'col' }, head)))),
      el('tbody', {}, rows.sort().map((row) => el('tr', {}, row.map((cell) => el('td', {}, cell))))))),
  ];
}
