// The instances that read a key, and the version of it that each one runs.

import { startsWith, toBase64 } from './bytes.js';
import { el, nameList, show } from './dom.js';
import { codes } from './gateway.js';
import { readKey } from './listing.js';
import { keptPage, valueAt } from './memory.js';
import { hasApplied, reads } from './subscribers.js';
import { isSame } from './undo.js';

const namesShown = 50;
/** Readers of even older versions are listed as unknown. */
const maxVersions = 10;

/** @typedef {{name: string, revision: number, isStaged?: boolean}} Reader Its revision is 0 if it is unknown. */

/**
 * The revision as of which an instance of `kvctl run --app` runs a key.
 * @param {object} instance
 * @param {{revision: number} | undefined} proven If a change of the key's prefix is open.
 * @returns {number}
 */
function runningRevision({ state, reason, revision = 0, seen = 0, prefixes }, proven) {
  if (state === 'ready' && !reason) return Math.max(revision, seen);
  // It reports one revision, but may have started with this prefix's proven version and newer values of another.
  const isAmbiguous = prefixes.length > 1 && revision > proven?.revision;
  return isAmbiguous ? 0 : revision;
}

/**
 * @param {unknown} prefix In Base64.
 * @param {Uint8Array} key
 */
function isPrefixOf(prefix, key) {
  const length = Math.floor(String(prefix).replaceAll('=', '').length * 3 / 4);
  return prefix === toBase64(key.subarray(0, length));
}

/**
 * @param {Uint8Array} key
 * @param {import('./subscribers.js').Report[]} reports
 * @param {import('./applications.js').Application[]} applications
 * @param {object | null} rollout With only this key's staged value.
 * @returns {Reader[]}
 */
export function readersOf(key, reports, applications, rollout) {
  const subscribers = reports.filter((report) => reads(report, key)).map((report) =>
    ({ name: report.name, revision: report.revision, isStaged: Boolean(rollout) && hasApplied(report, rollout) }));
  const stagedNames = new Set(subscribers.filter(({ isStaged }) => isStaged).map(({ name }) => name));
  const instances = applications.flatMap((application) => {
    const proven = application.changed.find(({ prefix }) => startsWith(key, prefix));
    return application.instances.filter(({ prefixes }) => prefixes?.some?.((prefix) => isPrefixOf(prefix, key)))
      .map((each) => ({ name: String(each.name), revision: runningRevision(each, proven), isStaged: stagedNames.has(each.name) }));
  });
  // An instance with --as is also a subscriber of that name.
  const names = new Set(instances.map(({ name }) => name));
  return [...instances, ...subscribers.filter(({ name }) => !names.has(name))];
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
    return isSame(version, this.kv) ? 'This value' : `Version ${version.version}, revision ${version.mod_revision}`;
  }

  /**
   * @param {Reader[]} readers
   * @param {AbortSignal} signal
   * @returns {Promise<{name: string, label: string}[]>} The newest version first.
   */
  async labelled(readers, signal) {
    const result = readers.filter(({ isStaged }) => isStaged).map(({ name }) => ({ name, label: 'The staged value' }));
    const stable = readers.filter(({ isStaged }) => !isStaged).sort((left, right) => right.revision - left.revision);
    let version;
    let validSince = Infinity;
    let readCount = 0;
    for (const { name, revision } of stable) {
      if (revision < validSince) {
        version = revision > 0 && readCount < maxVersions ? await readPast(this.key, revision, signal) : undefined;
        validSince = Number(version?.mod_revision ?? revision);
        readCount += 1;
      }
      result.push({ name, label: this.label(version) });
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
    show(this.node, groups.size > 0 && [el('h3', {}, 'Instances that read it'), el('dl', {}, [...groups].map(([label, group]) =>
      [el('dt', {}, label), el('dd', {}, nameList([...new Set(group.map(({ name }) => name))].sort(), namesShown))]))]);
  }
}
