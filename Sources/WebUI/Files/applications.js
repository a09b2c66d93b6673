// The rolling changes of `kvctl run --app`. Application.swift defines their keys.

import { concat, keyText, prefixRange, startsWith, textOf, toBase64, utf8 } from './bytes.js';
import { shellWord } from './commands.js';
import { button, el, nameList } from './dom.js';
import { followedPairs } from './fleet.js';
import { call } from './gateway.js';
import { readKey } from './listing.js';
import { mayRead, mayWrite, notPermitted, readableParts } from './permissions.js';
import { appsPrefix } from './reserved.js';
import { confirmAndUndo } from './revert.js';
import { readRecord } from './rollouts.js';
import { prefixSpan } from './spans.js';
import { isSame, readSuspects } from './undo.js';

export const lostNamesShown = 10;

/**
 * @typedef {object} Application
 * @property {string} name
 * @property {Uint8Array} root The prefix of its keys.
 * @property {object[]} instances Their statuses, each with its `options` if it has recorded them.
 * @property {{name: string, prefixes: string[]}[]} lost The `options` of the instances that have vanished without leaving.
 * @property {{prefix: Uint8Array, revision: number}[]} changed With the last revision before the change.
 * @property {object} [failure]
 * @property {string} [stop] What has stopped its change, according to an instance.
 * @property {string} [stall] What its change waits for, according to an instance.
 */

/**
 * The revisions of a prefix that a failed instance has applied, and the keys that it does not read, in Base64.
 * @typedef {{prefix: Uint8Array, after: number, through: number, ignored: string[]}} Evidence
 */

/**
 * @param {unknown} prefixes Of a status or a failure. A failure that 0.5.0 has stored lists none.
 * @param {Uint8Array} prefix
 */
const lists = (prefixes, prefix) => !Array.isArray(prefixes) || prefixes.includes(toBase64(prefix));

/**
 * Those that have an instance, even a lost one, or a stopped change.
 * @param {AbortSignal | null} signal
 * @returns {Promise<Application[]>}
 */
export async function readApplications(signal) {
  const applications = new Map();
  const statuses = new Map();
  for (const { key, value, mod_revision: written } of await followedPairs(appsPrefix, signal)) {
    const [name, kind, id] = keyText(key.subarray(appsPrefix.length)).split('/');
    const root = key.subarray(0, key.indexOf(0x2f, appsPrefix.length) + 1);
    if (!applications.has(name)) applications.set(name, { name, root, instances: [], lost: [], changed: [] });
    const [application, record] = [applications.get(name), readRecord(value)];
    if (kind === 'failure' && typeof record.reason === 'string') {
      // A higher revision is from before the cluster was rebuilt.
      application.failure = { ...record, revision: Math.min(record.revision, Number(written)) };
    }
    if (kind === 'stopped') application.stop = textOf(value);
    if (kind === 'stalled') application.stall = textOf(value) || 'no cause is given';
    if (kind === 'instances') {
      statuses.set(`${name}/${id}`, { ...record });
      application.instances.push(statuses.get(`${name}/${id}`));
    }
    // The keys are in order, so the status has been read.
    if (kind === 'options' && statuses.has(`${name}/${id}`)) statuses.get(`${name}/${id}`).options = record;
    else if (kind === 'options' && typeof record.name === 'string') application.lost.push(record);
    if (kind === 'proven' && record.isOpen) {
      application.changed.push({ prefix: key.subarray(root.length + 'proven/'.length), revision: Number(record.revision) });
    }
  }
  // An instance takes the place of those with its name and host.
  for (const application of applications.values()) {
    application.lost = application.lost.filter(({ name, host }) => !application.instances.some((each) =>
      each.name === name && (!host || !each.options?.host || each.options.host === host)));
  }
  return [...applications.values()].filter(({ instances, lost, failure }) => instances.length + lost.length > 0 || failure);
}

/** @returns {HTMLElement | null} A remark for a user who may not read all applications. */
export function unseenApplications() {
  const span = prefixSpan(appsPrefix);
  if (mayRead(span)) return null;
  if (readableParts(span).length === 0) return notPermitted(`rolling changes (${keyText(appsPrefix)})`);
  return el('p', { class: 'quiet' }, 'You see the rolling changes of only those applications that you may read.');
}

/**
 * Why its change has stopped.
 * @param {Application} application
 * @returns {string | undefined}
 */
export function stopCauseOf({ instances, failure, stop }) {
  if (stop) return stop;
  // Only running instances record that. A failure stays in the store while its fix is spreading.
  if (instances.length > 0 && !instances.some(({ reason }) => reason)) return undefined;
  const cause = failure ?? instances.find(({ state }) => state === 'stopped');
  return cause && `${cause.instance ?? cause.name}: ${cause.reason}`;
}

/**
 * @param {Application} application
 * @returns {Evidence[]} For each prefix whose change has stopped.
 */
export function evidenceOf(application) {
  const { instances, failure, changed } = application;
  if (!stopCauseOf(application)) return [];
  return changed.filter(({ revision }) => revision > 0).flatMap(({ prefix, revision: proven }) => {
    // Invalid values have no failure record, and are newer than any that is left.
    const objector = instances.find(({ reason, invalid, prefixes }) => reason && lists(prefixes, prefix) && (invalid || !failure));
    if (objector) return { prefix, after: proven, through: objector.seen ?? Infinity, ignored: objector.ignored ?? [] };
    if (!failure || !lists(failure.prefixes, prefix)) return [];
    return { prefix, after: Math.max(proven, failure.goodRevision ?? 0), through: failure.revision, ignored: failure.ignored ?? [] };
  });
}

/**
 * Whether the failed instance has applied this value or deletion, and it differs from the last good value.
 * @param {Uint8Array} key
 * @param {{value: Uint8Array, mod_revision: string} | null} kv
 * @param {Evidence} evidence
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
  const good = await readKey(key, String(after), signal).catch(() => null);
  return !isSame(good, kv);
}

/**
 * One sentence for each application that has failed with this value of a key, or with its deletion.
 * @param {Uint8Array} key
 * @param {{value: Uint8Array, mod_revision: string} | null} kv
 * @param {Application[]} applications
 * @param {AbortSignal} signal
 * @returns {Promise<string[]>}
 */
export async function readFailuresWith(key, kv, applications, signal) {
  const subject = kv ? 'A change with this value' : 'A change that deleted this key';
  const sentences = [];
  for (const application of applications) {
    const evidence = evidenceOf(application).find(({ prefix }) => startsWith(key, prefix));
    if (!evidence || !await isSuspect(key, kv, evidence, signal)) continue;
    sentences.push(`${subject} has stopped in the application ${application.name} (${stopCauseOf(application)}).`);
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

/** @param {Application} application */
const statusCommand = ({ root }) => `kvctl rollout status --app ${shellWord(root.subarray(appsPrefix.length, -1))}`;

/**
 * @param {Application} application
 * @param {Evidence[]} evidence
 * @returns {Promise<string | false>}
 */
async function undo(application, evidence) {
  const { signal } = new AbortController();
  const area = {
    name: `the application ${application.name}`,
    includes: (key) => evidence.some(({ prefix, ignored }) => startsWith(key, prefix) && !ignored.includes(toBase64(key))),
  };
  const suspects = await readSuspects(evidence, statusCommand(application), signal);
  return await confirmAndUndo(suspects, area, signal) > 0 && 'The change is undone.';
}

/**
 * Which instance runs which revision, and why a change has stopped or stalled.
 * @param {Application} application
 * @param {{address: Function}} page
 * @param {(action: () => Promise<string | false>) => void} act Runs an action, which returns what it has done.
 */
export function applicationView(application, page, act) {
  const { name, root, instances, lost, stall } = application;
  const cause = stopCauseOf(application);
  const evidence = evidenceOf(application).filter(({ prefix }) => mayRead(prefixSpan(prefix)));
  const availability = ({ available, unhealthy }) => (available ? 'yes' : unhealthy ? 'no, unhealthy or starting' : 'no');
  const hasFailures = instances.some(({ lastFailure }) => lastFailure);
  const heads = ['Instance', 'Revision', 'State', 'Available', ...(hasFailures ? ['Last failure'] : [])];
  const rows = instances.map((each) =>
    [each.name, each.revision, each.state === 'stopped' ? 'held' : each.state, availability(each), each.lastFailure ?? '']
      .slice(0, heads.length).map(String));
  return el('div', { class: 'stack', 'data-item': name },
    el('h2', {}, `Application ${name}`),
    cause && [
      el('p', { class: 'failure' }, `The change was stopped by ${cause}`),
      el('div', { class: 'tools' },
        evidence.map(({ prefix, after }) => el('a', { href: page.address('changes', { in: prefix }) },
          `Recorded changes of ${keyText(prefix)}, good until revision ${after}`)),
        evidence.some(({ prefix }) => mayWrite(prefixSpan(prefix))) && button('Undo …',
          () => act(() => undo(application, evidence)), { 'aria-label': `Undo the change of ${name}` }),
        mayWrite(prefixSpan(root)) && button('Retry', () => act(() => retry(application)))),
    ],
    stall && el('p', { class: 'warning' }, `The change has stalled: ${stall}. For the next step, run `,
      el('code', {}, statusCommand(application))),
    lost.length > 0 && el('p', { class: 'warning' },
      `Lost, and perhaps still serving old values: ${nameList(lost.map((each) => each.name), lostNamesShown)}. For the next step, run `,
      el('code', {}, statusCommand(application))),
    el('div', { class: 'scroll' }, el('table', {},
      el('thead', {}, el('tr', {}, heads.map((head) => el('th', { scope: 'col' }, head)))),
      el('tbody', {}, rows.sort().map((row) => el('tr', {}, row.map((cell) => el('td', {}, cell))))))));
}
