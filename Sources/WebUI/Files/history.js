// What a key was before: until the last compaction all of it, and behind that what people changed.
//
// Each version names the revision that it began with, so a read just before that finds the one
// before. Only deletions can't be found like this, for nothing is there to be read: a watch from
// the beginning names them.

import { toBase64 } from './bytes.js';
import { pastEvents } from './events.js';
import { codes } from './gateway.js';
import { button, el, failure, size } from './dom.js';
import { readKey } from './listing.js';
import { keptPage } from './memory.js';
import { noteView, readNotes } from './notes.js';
import { comparison } from './value.js';

const versionsAtOnce = 20;
const bytesAtOnce = 2_000_000;
const maxDeletions = 10_000;

/** The revisions at which a key was deleted, newest first; null if there are too many. */
async function deletionsOf(key, signal) {
  const events = await pastEvents({ key: toBase64(key), start_revision: '1', filters: ['NOPUT'] }, maxDeletions, signal);
  return events && events.map(({ kv }) => Number(kv.mod_revision)).reverse();
}

/**
 * The next manual changes up to a compacted revision, with the values that they replaced.
 * @param {Uint8Array} key
 * @param {number} revision
 * @param {AbortSignal} signal
 * @returns {Promise<{changes: object[], more: boolean}>}
 */
async function retainedUpTo(key, revision, signal) {
  const read = (end, limit) =>
    keptPage({ key: toBase64(key), before_revision: String(end + 1), limit: String(limit) }, signal);
  // The change after that revision is listed already, but may hold the value before it.
  const [next, page] = await Promise.all([read(revision + 1, 1), read(revision, versionsAtOnce)]);
  const changes = [...next.changes.filter((change) => change.revision > revision), ...page.changes]
    .flatMap((change) => [change, change.before && { revision: Number(change.before.mod_revision), kv: change.before }]);
  return { changes: changes.filter((change) => change && change.revision <= revision), more: page.more };
}

/**
 * Gives a function that reads the next older changes: `{changes, reason}`, with a reason at the
 * end.
 */
function pastOf(key, signal) {
  let deletions;
  let next = '0';
  return async () => {
    let revision = next;
    let byteCount = 0;
    const changes = [];
    // Only now: what fails in between is read again.
    const end = async (reason) => {
      const notes = changes.length === 0 ? []
        : await readNotes(key, { upTo: changes[0].revision, limit: changes.length }, signal);
      for (const change of changes) change.note = notes.find((noted) => noted.revision === change.revision)?.note;
      next = revision;
      return { changes, reason };
    };
    while (changes.length < versionsAtOnce && (byteCount < bytesAtOnce || changes.length < 2)) {
      let kv;
      try {
        kv = await readKey(key, revision, signal);
      } catch (error) {
        if (error.code !== codes.outOfRange) throw error;
        // Of the rest people's changes are left, with what they replaced.
        const older = await retainedUpTo(key, Number(revision), signal);
        changes.push(...older.changes);
        if (!older.more) return end('Older revisions are compacted; only manual changes are retained.');
        revision = String(changes.at(-1).revision - 1);
        break;
      }
      if (kv) {
        const made = Number(kv.mod_revision);
        changes.push({ revision: made, kv });
        byteCount += kv.value.length;
        revision = String(kv.mod_revision - 1);
      } else {
        deletions ??= await deletionsOf(key, signal);
        if (!deletions) return end('The key was deleted too often to list its earlier versions. Use kvctl history.');
        const bound = revision === '0' ? Infinity : Number(revision);
        const deletion = deletions.find((candidate) => candidate <= bound);
        if (!deletion) return end('The key did not exist before that.');
        changes.push({ revision: deletion, kv: null });
        revision = String(deletion - 1);
      }
      if (revision === '0') return end('The store was empty before that.');
    }
    return end(null);
  };
}

/** A list of changes. `putBack` is told the value that somebody wants again. */
export function historyView(key, signal, putBack) {
  const list = el('ol', { class: 'history' });
  const foot = el('div', {});
  const older = pastOf(key, signal);
  // Read, but not shown: what it changed is known with the one before it.
  let held = null;

  function add({ revision, kv, note }, before) {
    const entry = el('details', {}, el('summary', {},
      el('span', { class: 'figure' }, `revision ${revision}: `),
      !kv ? 'deleted' : `${kv.version === '1' ? 'created' : `version ${kv.version}`}, ` +
        size(kv.value.length), note && el('span', { class: 'quiet' }, ' — ', noteView(note))));
    const isPresent = list.childElementCount === 0;
    entry.addEventListener('toggle', () => {
      if (entry.childElementCount > 1) return;
      const nothing = new Uint8Array();
      entry.append(comparison([key], before?.value ?? nothing, kv?.value ?? nothing));
      if (kv && !isPresent && putBack) entry.append(button('Restore …', () => putBack(kv.value)));
      entry.scrollIntoView({ block: 'nearest' });
    });
    list.append(el('li', {}, entry));
  }

  async function readOn() {
    try {
      foot.replaceChildren(el('p', { class: 'quiet' }, 'Loading …'));
      const { changes, reason } = await older();
      for (const change of changes) {
        if (held) add(held, change.kv);
        held = change;
      }
      if (reason && held) add(held, null);
      foot.replaceChildren(reason ? el('p', { class: 'quiet' }, reason) : button('Older', readOn));
    } catch (error) {
      if (error.name !== 'AbortError') foot.replaceChildren(failure(error, readOn));
    }
  }
  readOn();
  return el('section', { class: 'past', 'aria-label': 'History' }, el('h3', {}, 'History'), list,
    foot);
}
