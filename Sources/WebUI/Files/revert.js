// Reverts a change. The dialog starts with one key, and shows the effects of each wider scope.

import { isEqual, keyText, toBase64 } from './bytes.js';
import { readChanges, truncationText } from './changelog.js';
import { ask, el, failure, plural, show } from './dom.js';
import { effectsLabel, effectsOf, effectsView } from './effects.js';
import { call } from './gateway.js';
import { parentOf } from './listing.js';
import { carryOut, pairOf, wayBack } from './memory.js';
import { mayEdit, mayRead, mayWrite } from './permissions.js';
import { classify, nameOf } from './reserved.js';
import { prefixSpan } from './spans.js';

/** Larger changes are for `kvctl undo`. */
const maxKeys = 1000;
const keysPerRead = 50;
const isSame = (left, right) => (left && right ? isEqual(left.value, right.value) : !left && !right);

async function presentPairs(changes, signal) {
  const pairs = [];
  for (let start = 0; start < changes.length; start += keysPerRead) {
    const success = changes.slice(start, start + keysPerRead).map(({ key }) => ({ request_range: { key: toBase64(key) } }));
    const { responses } = await call('kv/txn', { success }, signal);
    pairs.push(...responses.map(({ response_range: range }) => pairOf(range.kvs?.[0])));
  }
  return pairs;
}

/** A plan is `{steps, unknown, leased, overwritten}`; all but the steps are counts of keys. */
async function planFor(changes, signal) {
  const plan = { steps: [], unknown: 0, leased: 0, overwritten: 0 };
  const present = await presentPairs(changes, signal);
  for (const [index, { key, kv, before }] of changes.entries()) {
    const now = present[index];
    if (!before && kv?.version !== '1') {
      plan.unknown += 1;
    } else if (now?.lease || before?.lease) {
      plan.leased += 1;
    } else if (!isSame(now, before)) {
      plan.steps.push({ key, now, then: before });
      if (!isSame(now, kv)) plan.overwritten += 1;
    }
  }
  return plan;
}

/** The readable changes of one revision. */
async function wholeRevision(revision, keysOnly, limit, signal) {
  const cursor = { revision: String(revision) };
  const { changes } = await readChanges([], cursor, { limit, keysOnly, oldest: revision }, signal);
  return changes.filter((change) => change.revision === revision);
}

const isRevertible = ({ key }) => !keyText(key).startsWith('martlet/rollouts/');

/**
 * @param {Uint8Array} prefix
 * @param {number} revision The first one to revert.
 * @param {AbortSignal | null} signal
 */
const prefixScope = (prefix, revision, signal) => ({
  label: `All keys under ${keyText(prefix)}, including later changes`,
  plan: async () => {
    const { unknown, ...plan } = await wayBack(prefix, revision - 1, signal);
    return { ...plan, unknown: unknown.length };
  },
});

/** `{label, plan}`, narrowest first. The whole store is never offered. */
async function scopesOf(change, signal) {
  const { key, revision } = change;
  const scopes = [{ label: `Only ${nameOf(key)}`, plan: () => planFor([change], signal) }];
  const changed = (await wholeRevision(revision, true, maxKeys, signal)).filter(isRevertible);
  if (changed.length > 1 && changed.every((other) => mayEdit(other.key))) {
    scopes.push({ label: `All keys changed in revision ${revision}`, plan: async () => {
      if (change.isTruncated) throw new Error(`${truncationText(revision)} Use kvctl rollback.`);
      const changes = await wholeRevision(revision, false, maxKeys + 1, signal);
      if (changes.length > maxKeys) throw new Error(`It has over ${plural(maxKeys, 'key')}. Use kvctl rollback.`);
      return planFor(changes.filter(isRevertible), signal);
    } });
  }
  const prefix = parentOf(key);
  const span = prefixSpan(prefix);
  if (classify(key).kind === 'key' && prefix.length > 0 && mayRead(span) && mayWrite(span)) {
    scopes.push(prefixScope(prefix, revision, signal));
  }
  return scopes;
}

function planView({ steps, unknown, leased, overwritten, isCompacted, truncated = [] }) {
  return [
    steps.length === 0 && el('p', {}, isCompacted ? 'No recorded change is left to revert.' : 'There is nothing to revert.'),
    isCompacted && el('p', {}, 'That revision is compacted, so keys that an application has deleted since stay missing.'),
    truncated.map((revision) => el('p', { class: 'bad' }, `${truncationText(revision)} Only a backup has the others.`)),
    effectsView(effectsOf(steps)),
    overwritten > 0 && el('p', { class: 'bad' }, `This also overwrites later changes of ${plural(overwritten, 'key')}.`),
    unknown > 0 && el('p', {}, `Skips ${plural(unknown, 'key')} whose old value is not retained.`),
    leased > 0 && el('p', {}, `Skips ${plural(leased, 'key')} attached to a lease.`),
  ];
}

/** Asks, and reverts. Returns the number of keys written. */
export const confirmAndRevert = async (change, signal) => confirmScope(await scopesOf(change, signal), change.revision);

/**
 * The same for all changes of a prefix after a revision.
 * @param {Uint8Array} prefix
 * @param {number} revision
 */
export const confirmAndRollBack = (prefix, revision) => confirmScope([prefixScope(prefix, revision + 1, null)], revision + 1);

/**
 * @param {{label: string, plan: Function}[]} scopes
 * @param {number} revision
 * @returns {Promise<number>}
 */
async function confirmScope(scopes, revision) {
  const reason = el('input', { id: 'reason', autocomplete: 'off', placeholder: `revert revision ${revision}` });
  const preview = el('div', { 'aria-live': 'polite' });
  let chosen = null;
  let steps = [];

  async function choose(scope) {
    const action = preview.closest('dialog').querySelector('button.danger');
    chosen = scope;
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
  const answer = ask(`Revert to before revision ${revision}?`,
    el('div', {}, choices, preview, el('label', { for: 'reason' }, 'Reason'), reason), 'Revert');
  choose(scopes[0]);
  if (!await answer) return 0;
  await carryOut(steps, reason.value || reason.placeholder);
  return steps.length;
}
