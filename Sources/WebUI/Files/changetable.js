// The rows of the Changes view. Reserved keys appear as events of rules and rollouts.

import { prose } from './bidi.js';
import { concat, keyText, startsWith } from './bytes.js';
import { byCommand, readChanges, revisionsText, truncationText } from './changelog.js';
import { button, el, failure, plural } from './dom.js';
import { parentOf } from './listing.js';
import { authorOf } from './notes.js';
import { mayEdit } from './permissions.js';
import { redraw } from './redraw.js';
import { classify, nameOf, reserved } from './reserved.js';
import { readRecord } from './rollouts.js';
import { keySpan, prefixSpan } from './spans.js';
import { comparison } from './value.js';

export const heads = ['Time', 'Author', 'Change', 'Key', 'Reason', 'Revision', ''];
const stagedShown = 20;
const keysShown = 1000;
const nothing = new Uint8Array();

/** What happened to a rollout; null for the draft that precedes its start. */
function rolloutEvent({ kv, before, revision }, changes) {
  if (!kv) {
    const isPromoted = changes.some((other) => other.revision === revision && classify(other.key).kind === 'key');
    return isPromoted ? 'promoted' : 'ended';
  }
  const [record, former] = [readRecord(kv.value), before && readRecord(before.value)];
  if (record.isDraft) return null;
  if (!record.to) return 'changed';
  if (!former || former.isDraft) return `started for ${record.to}`;
  return `${former.to === record.to ? 'retried for' : 'widened to'} ${record.to}`;
}

function eventOf(change, changes) {
  if (classify(change.key).kind === 'rollout') return rolloutEvent(change, changes);
  return !change.kv ? 'deleted' : change.kv.version === '1' ? 'created' : 'changed';
}

/** The values that a rollout had staged at the time of one of its events. */
async function stagedValues({ key, kv, revision }, signal) {
  const span = prefixSpan(concat(reserved.staged, classify(key).target));
  const { changes } = await readChanges([span], { revision: String(revision) }, { limit: stagedShown + 1 }, signal);
  const since = kv ? Number(kv.create_revision) : revision;
  const staged = changes.filter((change) => change.revision >= since && (change.kv ?? change.before));
  return [
    staged.slice(0, stagedShown).map((change) =>
      [el('h3', {}, nameOf(change.key)), comparison([change.key], nothing, (change.kv ?? change.before).value)]),
    staged.length > stagedShown && el('p', {}, 'More values were staged.'),
    staged.length === 0 && el('p', { class: 'quiet' }, 'No staged value that you may read is retained.'),
  ];
}

async function details(listed, { page, signal, revert }) {
  const { key, revision } = listed;
  const { kind } = classify(key);
  if (kind === 'rollout') return stagedValues(listed, signal);
  const { changes: [change] } = await readChanges([keySpan(key)], { revision: String(revision) }, { limit: 1 }, signal);
  if (change?.revision !== revision) return el('p', {}, 'This change is no longer retained.');
  return [
    change.isTruncated && el('p', { class: 'bad' }, truncationText(revision)),
    !change.before && change.kv?.version !== '1' && el('p', { class: 'quiet' }, 'The previous value is not retained.'),
    comparison([key], change.before?.value ?? nothing, change.kv?.value ?? nothing),
    el('div', { class: 'actions' },
      mayEdit(key) && button('Revert …', () => revert(change)),
      kind === 'key' && el('a', { href: page.address('keys', { in: parentOf(key), key }) }, 'Open the key'),
      kind === 'rule' && el('a', { href: page.address('rules') }, 'Open the rules')),
  ];
}

/**
 * @param {{note: object, event: string, subject: HTMLElement, revisions: string, title: string}} summary
 * @param {() => Promise<unknown>} expand
 * @returns {HTMLElement}
 */
function row({ note, event, subject, revisions, title }, expand) {
  const cell = el('td', { colspan: heads.length });
  const expansion = el('tr', { class: 'expansion' }, cell);
  const toggle = button('Details', async () => {
    const isOpen = !expansion.isConnected;
    toggle.setAttribute('aria-expanded', isOpen);
    if (!isOpen) return expansion.remove();
    line.after(expansion);
    cell.replaceChildren('Loading …');
    cell.replaceChildren(el('div', {}, await expand().catch(failure)));
  }, { 'aria-expanded': 'false', 'aria-label': `Details of ${title}` });
  const line = el('tr', {},
    el('td', { class: 'figure' }, note.time && new Date(Number(note.time)).toLocaleString()),
    el('td', { title: note.address }, prose(authorOf(note)),
      note.automatic && el('span', { class: 'quiet' }, ' (automatic)')),
    el('td', { class: event === 'deleted' && 'bad' }, event), subject,
    el('td', { class: 'reason' }, prose(note.reason)), el('td', { class: 'figure' }, revisions),
    el('td', {}, toggle));
  return line;
}

/** @param {{key: Uint8Array}} change */
const isKey = ({ key }) => classify(key).kind === 'key';

/**
 * @param {object} change
 * @param {object[]} changes Those of its page.
 * @param {object} context
 */
function keyRow(change, changes, context) {
  const { key, revision, note } = change;
  const event = eventOf(change, changes);
  const subject = isKey(change) ? el('td', { class: 'key' }, keyText(key)) : el('td', { class: 'event' }, nameOf(key));
  return event && row({ note, event, subject, revisions: String(revision), title: `${nameOf(key)} at revision ${revision}` },
    () => details(change, context));
}

/**
 * One row for the keys of a command, such as an import.
 * @param {object[]} command
 * @param {object} context
 */
function commandRow(command, context) {
  const [{ key, note }] = command;
  const isCommon = (start) => command.every((change) => startsWith(change.key, start));
  const prefix = key.subarray(0, key.findLastIndex((byte, index) => byte === 0x2f && isCommon(key.subarray(0, index + 1))) + 1);
  const events = new Set(command.map((change) => eventOf(change, command)));
  const title = revisionsText(command);
  const count = plural(command.length, 'key');
  const isAbridged = command.some((change) => change.isAbridged);
  return row({
    note, title, event: events.size === 1 ? [...events][0] : 'changed', revisions: title.replace(/^\S+ /, ''),
    subject: el('td', { class: 'event' }, isAbridged ? `Over ${count}` : [count, prefix.length > 0 && ` under ${keyText(prefix)}`]),
  }, async () => [
    command.every((change) => mayEdit(change.key)) &&
      el('div', { class: 'actions' }, button('Undo …', () => context.undo(command))),
    el('table', {}, el('tbody', {}, command.slice(0, keysShown).map((change) => keyRow(change, command, context)))),
    command.length > keysShown && el('p', { class: 'quiet' }, 'To see its other keys, enter a longer key prefix.'),
  ]);
}

/**
 * @param {object[]} command
 * @param {object[]} changes Those of its page.
 * @param {object} context
 */
function commandRows(command, changes, context) {
  const keys = command.filter(isKey);
  const isMerged = keys.length > 1 && Boolean(command[0].note.identity);
  return el('tbody', { 'data-item': command[0].revision },
    isMerged && commandRow(keys, context),
    command.filter((change) => !isMerged || !isKey(change)).map((change) => keyRow(change, changes, context)));
}

/**
 * @param {HTMLElement} table
 * @param {object[]} changes
 * @param {object} context Has the `page`, an abort `signal`, `revert` for a change, and `undo` for those of a command.
 */
export function showChanges(table, changes, context) {
  const stateOf = (command) => [command.length, command[0].revision, command[0].note, keyText(command[0].key)];
  redraw(table, byCommand(changes), (command) => commandRows(command, changes, context), stateOf);
}
