// The pending change: edits, deletions and copies that this tab has collected, to be saved together.

import { toBase64 } from './bytes.js';
import { Saving } from './saving.js';
import { isSame } from './undo.js';

/** @typedef {import('./transaction.js').Step} Step */

/** @type {Map<string, Step & {serial: number}>} */
const steps = new Map();
let lastSerial = 0;
/** @type {Saving | null} */
let saving = null;

addEventListener('beforeunload', (event) => {
  if (steps.size > 0) event.preventDefault();
});

export const pendingSteps = () => [...steps.values()];

/** @param {Uint8Array} key */
export const pendingStep = (key) => steps.get(toBase64(key));

/** Its reason, and how it is to be applied. */
export function pendingSaving() {
  saving = saving ?? new Saving();
  return saving;
}

/** @param {Step} step */
const hasEffect = ({ now, then, lease, isUnconfirmed }) => !isSame(now, then) || isUnconfirmed || Boolean(lease && now?.lease);

function changed() {
  if (steps.size === 0) saving = null;
  dispatchEvent(new Event('pendingchange'));
}

/**
 * Each step replaces an earlier one for its key.
 * @param {Step[]} added
 * @param {Saving | null} typed What the user has entered for them. The first steps pass it on to the change.
 */
export function collect(added, typed = null) {
  if (steps.size === 0) saving = typed;
  for (const step of added) {
    lastSerial += 1;
    if (hasEffect(step)) steps.set(toBase64(step.key), { ...step, serial: lastSerial });
    else steps.delete(toBase64(step.key));
  }
  changed();
}

/**
 * A step that has been replaced meanwhile stays.
 * @param {Step[]} removed Results of `pendingSteps`.
 */
export function removePending(removed) {
  for (const step of removed) {
    if (pendingStep(step.key) === step) steps.delete(toBase64(step.key));
  }
  changed();
}
