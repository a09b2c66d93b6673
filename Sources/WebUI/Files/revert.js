// Reverts a change. The dialog starts with one key, and shows the effects of each wider scope.

import { keyText } from './bytes.js';
import { readChanges, revisionsText, truncationText } from './changelog.js';
import { shellWord } from './commands.js';
import { ask, el, failure, nameList, plural, show } from './dom.js';
import { effectsLabel, effectsOf, effectsView } from './effects.js';
import { call } from './gateway.js';
import { parentOf } from './listing.js';
import { wayBack } from './memory.js';
import { authorOf } from './notes.js';
import { mayEdit, mayRead, mayWrite } from './permissions.js';
import { classify, nameOf } from './reserved.js';
import { keySpan, prefixSpan } from './spans.js';
import { commitSteps, presentPairs } from './transaction.js';
import { isManual, isRevertible, isSame, knowsOldValue, mayLackBusyKeys, readCommand, undoCommand } from './undo.js';

/** Of a revision, to decide whether to offer all of it. */
const keysSampled = 1000;
const keysNamed = 5;

/** @typedef {{name: string, includes: (key: Uint8Array) => boolean}} Area The keys that the user is looking at. */

/**
 * Such as `put --ttl`, or an import over it. Other leased keys belong to a process, as in Reversal.swift.
 * @param {{kv: object | null, note: object}} change
 */
const isManualPut = ({ kv, note }) => Boolean(kv) && isManual(note);

/**
 * The leases of old and new values that have ended since. Those values would be gone by now.
 * @param {object[]} changes
 * @param {AbortSignal} signal
 * @returns {Promise<Set<string>>}
 */
async function readEndedLeases(changes, signal) {
  const ended = new Set();
  for (const ID of new Set(changes.filter(isManualPut).flatMap(({ kv, before }) => [before?.lease, kv.lease]))) {
    if (ID && Number((await call('lease/timetolive', { ID }, signal)).TTL) < 0) ended.add(ID);
  }
  return ended;
}

/**
 * The expiry of a `put --ttl` is part of that change, unless someone has deleted the key or made it permanent since.
 * @param {{key: Uint8Array, revision: number}} change Its key is absent, and its lease has ended.
 * @param {AbortSignal} signal
 * @returns {Promise<boolean>}
 */
async function hasLapsed({ key, revision }, signal) {
  const { changes: [newest] } = await readChanges([keySpan(key)], {}, { limit: 1, keysOnly: true }, signal);
  return !(newest?.revision > revision && isManual(newest.note) && !newest.kv?.lease);
}

/** All of a plan but its steps are counts of keys. Of those that have `changedSince`, the steps' are `overwritten`. */
async function planFor(changes, signal) {
  const plan = { steps: [], unknown: 0, leased: 0, marks: 0, changedSince: 0, overwritten: 0 };
  const endedLeases = await readEndedLeases(changes, signal);
  const present = await presentPairs(changes, signal);
  for (const [index, change] of changes.entries()) {
    const { key, kv, before } = change;
    const now = present[index];
    const then = endedLeases.has(before?.lease) ? null : before;
    if (!knowsOldValue(change)) {
      plan.unknown += 1;
      continue;
    }
    const isLapsed = !now && endedLeases.has(kv?.lease) && await hasLapsed(change, signal);
    if ((isSame(kv, before) && !isLapsed) || isSame(now, before) || isSame(now, then)) continue;
    if (now && classify(key).kind === 'mark') {
      plan.marks += 1;
      continue;
    }
    const isOverwritten = !isLapsed && !isSame(now, kv);
    if (isOverwritten) plan.changedSince += 1;
    const isPermanent = !now?.lease && !before?.lease;
    if (isPermanent || isLapsed || (isManualPut(change) && now?.lease === kv.lease)) {
      plan.steps.push({ key, now, then, lease: then?.lease ?? '0' });
      if (isOverwritten) plan.overwritten += 1;
    } else {
      plan.leased += 1;
    }
  }
  return plan;
}

/**
 * The plan for all keys of a change's command.
 * @param {object} change
 * @param {AbortSignal} signal
 */
async function planCommand(change, signal) {
  const plan = await planFor(await readCommand(change, signal), signal);
  if (await mayLackBusyKeys(change, signal)) return { ...plan, doubt: 'the history keeps only the last versions of a key' };
  return { ...plan, doubt: !mayRead(prefixSpan(new Uint8Array())) && 'you may not read all keys' };
}

/**
 * As `kvctl undo`, it writes all of a command's keys or none.
 * @param {object} change
 * @param {Area} area
 * @param {AbortSignal} signal
 */
export async function planUndo(change, area, signal) {
  const plan = await planCommand(change, signal);
  if (plan.changedSince > 0) {
    throw new Error(`Later changes have written ${plural(plan.changedSince, 'key')} of it. Undo those first.`);
  }
  if (plan.unknown > 0) throw new Error(`The old value of ${plural(plan.unknown, 'key')} is not retained.`);
  const outside = plan.steps.filter(({ key }) => !area.includes(key)).map(({ key }) => nameOf(key));
  const names = nameList(outside, keysNamed);
  const caution = outside.length > 0 && `This also reverts ${plural(outside.length, 'key')} outside ${area.name}: ${names}`;
  return { ...plan, caution };
}

/**
 * @param {Uint8Array} prefix
 * @param {number} revision The first one to revert.
 * @param {AbortSignal | null} signal
 */
const prefixScope = (prefix, revision, signal) => ({
  label: `All keys under ${keyText(prefix)}, including later changes`,
  reason: `revert to before revision ${revision}`,
  command: `kvctl rollback ${shellWord(prefix)} --to ${revision - 1}`,
  plan: async () => {
    const { unknown, ...plan } = await wayBack(prefix, revision - 1, signal);
    return { ...plan, unknown: unknown.length };
  },
});

/** `{label, plan, reason, command, reverts}`, narrowest first. The whole store is never offered. */
async function scopesOf(change, signal) {
  const { key, revision } = change;
  const undo = { reason: `revert revision ${revision}`, reverts: revision, command: undoCommand(revision) };
  const scopes = [{
    ...undo, label: `Only ${nameOf(key)}`, command: `${undo.command} ${shellWord(key)}`, plan: () => planFor([change], signal),
  }];
  const { changes } = await readChanges([], { revision: String(revision) },
    { limit: keysSampled, keysOnly: true, oldest: revision }, signal);
  const changed = changes.filter((other) => other.revision === revision && isRevertible(other));
  const hasBatches = change.note.identity?.after && !change.note.identity.reverts;
  if ((changed.length > 1 || hasBatches) && changed.every((other) => mayEdit(other.key))) {
    scopes.push({
      ...undo, label: change.note.identity ? 'All keys of this change' : `All keys changed in revision ${revision}`,
      plan: () => planCommand(change, signal),
    });
  }
  const prefix = parentOf(key);
  const span = prefixSpan(prefix);
  if (classify(key).kind === 'key' && prefix.length > 0 && mayRead(span) && mayWrite(span)) {
    scopes.push(prefixScope(prefix, revision, signal));
  }
  return scopes;
}

function planView({ steps, unknown, leased, marks, overwritten, isCompacted, truncated = [], caution, doubt }) {
  return [
    steps.length === 0 && el('p', {}, isCompacted ? 'No recorded change is left to revert.' : 'There is nothing to revert.'),
    isCompacted && el('p', {}, 'That revision is compacted, so keys that an application has deleted since stay missing.'),
    truncated.map((revision) => el('p', { class: 'bad' }, `${truncationText(revision)} Only a backup has the others.`)),
    caution && el('p', { class: 'warning' }, caution),
    doubt && el('p', { class: 'warning' }, `This may be only a part of the change, because ${doubt}.`),
    effectsView(effectsOf(steps)),
    overwritten > 0 && el('p', { class: 'bad' }, `This also overwrites later changes of ${plural(overwritten, 'key')}.`),
    unknown > 0 && el('p', {}, `Skips ${plural(unknown, 'key')} whose old value is not retained.`),
    leased > 0 && el('p', { class: 'warning' }, `Skips ${plural(leased, 'key')} attached to a lease.`),
    marks > 0 && el('p', { class: 'warning' }, `Keeps ${plural(marks, 'secret mark')}. Only the Rules page removes one.`),
  ];
}

/** Asks, and reverts. Returns the number of keys written. */
export const confirmAndRevert = async (change, signal) =>
  confirmScope(`Revert to before revision ${change.revision}?`, await scopesOf(change, signal));

/**
 * The same for one of some commands. A command is undone as a whole, because a part of it can be a state that
 * nobody has ever run.
 * @param {object[][]} commands The changes of each within the area.
 * @param {Area} area
 * @param {AbortSignal} signal
 * @returns {Promise<number>}
 */
export function confirmAndUndo(commands, area, signal) {
  const scopes = commands.map((command) => {
    const [{ key, revision, note }] = command;
    const keys = command.length === 1 ? nameOf(key) : plural(command.length, 'key');
    return {
      label: `${keys}, ${revisionsText(command)}, by ${authorOf(note) || 'an application'}`,
      reason: `undo ${revisionsText(command)}`, reverts: revision, command: undoCommand(revision),
      plan: () => planUndo(command[0], area, signal),
    };
  });
  if (scopes.length === 0) throw new Error('The history no longer has that change. Write corrected values.');
  return confirmScope(scopes.length === 1 ? 'Undo this change?' : 'Undo one of these changes?', scopes);
}

/**
 * @param {string} title
 * @param {{label: string, plan: Function, reason: string, command: string, reverts?: number}[]} scopes
 * @returns {Promise<number>}
 */
async function confirmScope(title, scopes) {
  const reason = el('input', { id: 'reason', autocomplete: 'off' });
  const preview = el('div', { 'aria-live': 'polite' });
  let chosen = null;
  let steps = [];

  async function choose(scope) {
    const action = preview.closest('dialog').querySelector('button.danger');
    chosen = scope;
    reason.placeholder = scope.reason;
    action.disabled = true;
    action.textContent = 'Revert';
    show(preview, 'Loading …');
    try {
      const plan = await scope.plan();
      if (chosen !== scope) return;
      steps = plan.steps;
      show(preview, planView(plan));
      action.disabled = steps.length === 0;
      action.textContent = effectsLabel(effectsOf(steps)) || 'Revert';
    } catch (error) {
      if (chosen === scope) show(preview, failure(error));
    }
  }

  const choices = el('fieldset', {}, el('legend', {}, 'Scope'), scopes.map((scope, index) => el('label', {},
    el('input', { type: 'radio', name: 'scope', checked: index === 0, change: () => choose(scope) }), scope.label)));
  const answer = ask(title,
    el('div', {}, choices, preview, el('label', { for: 'reason' }, 'Reason'), reason), 'Revert');
  choose(scopes[0]);
  if (!await answer) return 0;
  await commitSteps(steps, { reason: reason.value || reason.placeholder, command: chosen.command, reverts: chosen.reverts });
  return steps.length;
}
