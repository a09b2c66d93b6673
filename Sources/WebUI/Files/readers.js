// The instances that read a key, and the version of it that each one runs.

import { concat, isEqual, keyText, listedKeys, startsWith, toBase64 } from './bytes.js';
import { forgetCommand } from './commands.js';
import { el, nameList, show } from './dom.js';
import { codes } from './gateway.js';
import { readKey } from './listing.js';
import { keptPage, valueAt } from './memory.js';
import { mayRead } from './permissions.js';
import { laterKeys, siblingKeys } from './precedence.js';
import { reserved } from './reserved.js';
import { keySpan } from './spans.js';
import { hasApplied, isWorking, reads } from './subscribers.js';
import { isSame } from './undo.js';

const namesShown = 50;
/** Readers of even older versions are listed as unknown. */
const maxVersions = 10;

/**
 * @typedef {object} Reader
 * @property {string} name
 * @property {number} revision 0 if it is unknown.
 * @property {import('./precedence.js').Rival[]} rivals
 * @property {boolean} [isLost]
 * @property {boolean} [isStaged] Whether it runs the staged value of the key's rollout.
 * @property {boolean} [mayLagRollout] Whether it runs some staged values, although the key has no rollout.
 */

/**
 * The revision as of which an instance of `kvctl run --app` runs a key.
 * @param {object} instance
 * @param {{revision: number} | undefined} proven If a change of the key's prefix is open.
 * @returns {number}
 */
function runningRevision({ state, reason, revision = 0, seen = 0, prefixes }, proven) {
  if (['ready', 'starting'].includes(state) && !reason) return Math.max(revision, seen);
  // It reports one revision, but may have started with this prefix's proven version and newer values of another.
  const isAmbiguous = prefixes.length > 1 && revision > proven?.revision;
  return isAmbiguous ? 0 : revision;
}

/**
 * @param {Uint8Array} key
 * @param {import('./subscribers.js').Statuses} statuses
 * @param {import('./applications.js').Application[]} applications
 * @param {object | null} rollout With only this key's staged value.
 * @returns {Reader[]}
 */
export function readersOf(key, { reports, lost: traces }, applications, rollout) {
  const reportsByName = Map.groupBy(reports, ({ name }) => name);
  const subscribers = reports.filter((report) => reads(report, key)).map((report) => ({
    name: report.name, revision: isWorking(report, key) ? report.tried ?? 0 : report.revision,
    isStaged: Boolean(rollout) && hasApplied(report, rollout),
    mayLagRollout: !rollout && report.inRollout, rivals: siblingKeys(key, report, reportsByName.get(report.name)),
  }));
  const byName = new Map(subscribers.map((subscriber) => [subscriber.name, subscriber]));
  const instances = applications.flatMap((application) => {
    const proven = application.changed.find(({ prefix }) => startsWith(key, prefix));
    return application.instances.flatMap((each) => {
      if (!listedKeys(each.prefixes).some((prefix) => startsWith(key, prefix))) return [];
      const revision = runningRevision(each, proven);
      return { ...byName.get(each.name), name: String(each.name), revision, rivals: laterKeys(key, each, revision) };
    });
  });
  // An instance with --as is also a subscriber of that name.
  const names = new Set(instances.map(({ name }) => name));
  const lost = applications.flatMap((application) => application.lost)
    .filter(({ prefixes }) => listedKeys(prefixes).some((prefix) => startsWith(key, prefix)))
    .concat(traces.filter((trace) => reads(trace, key)))
    .map(({ name }) => ({ name, revision: 0, rivals: [], isLost: true }));
  return [...instances, ...subscribers.filter(({ name }) => !names.has(name)), ...lost];
}

/**
 * @param {Uint8Array} key
 * @param {number} revision
 * @param {AbortSignal} signal
 * @returns {Promise<object | null | undefined>} Null if it did not exist, and undefined if neither history tells.
 */
async function readPast(key, revision, signal) {
  try {
    return await readKey(key, String(revision), signal);
  } catch (error) {
    if (error.code !== codes.outOfRange) throw error;
  }
  const { changes } = await keptPage({ key: toBase64(key), limit: String(maxVersions) }, signal);
  return valueAt(revision, changes, await readKey(key, '0', signal));
}

/**
 * Returns `readPast` for descending revisions, with one read for each version.
 * @param {Uint8Array} key
 * @param {AbortSignal} signal
 * @returns {(revision: number) => Promise<object | null | undefined>}
 */
function versionsOf(key, signal) {
  const known = [];
  return async (revision) => {
    const cached = known.find(({ since, until }) => since <= revision && revision <= until);
    if (cached) return cached.version;
    const isReadable = revision > 0 && known.length < maxVersions && mayRead(keySpan(key));
    const version = isReadable ? await readPast(key, revision, signal) : undefined;
    known.push({ version, since: Number(version?.mod_revision ?? revision), until: revision });
    return version;
  };
}

/**
 * Returns a function that says which other key a reader gets instead, or in the case of documents besides.
 * @param {AbortSignal} signal
 * @returns {(reader: Reader) => Promise<string>}
 */
function precedenceRemarks(signal) {
  const histories = new Map();
  return async ({ rivals }) => {
    for (const { key, revision, isLater } of rivals) {
      const name = keyText(key);
      if (!histories.has(name)) histories.set(name, versionsOf(key, signal));
      const version = await histories.get(name)(revision);
      if (version && isLater) return `, but ${name} takes precedence`;
      if (version !== null) return `, unless ${name} takes precedence`;
    }
    return '';
  };
}

export class ReaderList {
  /**
   * @param {Uint8Array} key
   * @param {object | null} kv The value on display.
   */
  constructor(key, kv) {
    this.key = key;
    this.kv = kv;
    this.drawn = '';
    this.node = el('section', { class: 'readers', 'aria-label': 'Readers' });
  }

  /** @param {object | null | undefined} version */
  label(version) {
    if (version === undefined) return 'An unknown version';
    if (version === null) return 'No value';
    if (isSame(version, this.kv)) return 'This value';
    return isEqual(version.key, this.key) ? `Version ${version.version}, revision ${version.mod_revision}` : 'A withdrawn staged value';
  }

  /**
   * @param {Reader[]} readers
   * @param {AbortSignal} signal
   * @returns {Promise<{name: string, label: string}[]>} The newest version first.
   */
  async labelled(readers, signal) {
    const remarkOn = precedenceRemarks(signal);
    const result = [];
    for (const reader of readers.filter(({ isStaged }) => isStaged)) {
      result.push({ name: reader.name, label: `The staged value${await remarkOn(reader)}` });
    }
    const stable = readers.filter(({ isStaged }) => !isStaged).sort((left, right) => right.revision - left.revision);
    const stableAt = versionsOf(this.key, signal);
    const stagedAt = versionsOf(concat(reserved.staged, this.key), signal);
    for (const reader of stable) {
      const { name, revision, mayLagRollout } = reader;
      const staged = mayLagRollout && await stagedAt(revision);
      const label = reader.isLost ? 'Lost, with an unknown version' : this.label(staged || await stableAt(revision));
      result.push({ name, label: label + await remarkOn(reader) });
    }
    return result;
  }

  /**
   * @param {Reader[]} readers
   * @param {AbortSignal} signal
   */
  async show(readers, signal) {
    const content = JSON.stringify(readers);
    if (content === this.drawn) return;
    const groups = Map.groupBy(await this.labelled(readers, signal), ({ label }) => label);
    this.drawn = content;
    const lost = [...new Set(readers.filter(({ isLost }) => isLost).map(({ name }) => name))];
    show(this.node, groups.size > 0 && [el('h3', {}, 'Instances that read it'), el('dl', {}, [...groups].map(([label, group]) =>
      [el('dt', {}, label), el('dd', {}, nameList([...new Set(group.map(({ name }) => name))].sort(), namesShown))])),
    lost.length > 0 && el('p', { class: 'warning' }, 'A lost reader may still serve old values. Once it has stopped, run ',
      el('code', {}, forgetCommand(lost, this.key)))]);
  }
}
