// How a change is saved, and why: to stay, until somebody confirms it, or for some instances first.

import { keyText } from './bytes.js';
import { el, show } from './dom.js';
import { call } from './gateway.js';
import { mayStartRollout, obstacleToRollout, rolloutPrefixOf, startRollout } from './rollouts.js';
import { TargetField } from './targetfield.js';
import { newSalt } from './targets.js';
import { conflictsOf, transactionOf } from './transaction.js';
import { isSame } from './undo.js';

/** @typedef {import('./transaction.js').Step} Step */

const ways = [
  ['stay', 'Immediately', ''],
  ['600', 'Confirmed commit: revert unless confirmed within 10 minutes', ' It awaits your confirmation.'],
  ['3600', 'Confirmed commit: revert unless confirmed within 1 hour', ' It awaits your confirmation.'],
  ['some', 'Canary rollout', ' The rollout has started.'],
];

export class Saving {
  #reason = el('input', { id: 'reason', autocomplete: 'off', dir: 'auto', keydown: (event) => this.#pressed(event) });
  #way = el('select', { id: 'way', change: () => this.#showTarget() },
    ways.map(([value, name]) => el('option', { value }, name)));
  #canary = this.#way.querySelector('[value=some]');
  #target = new TargetField({ to: '10%', salt: newSalt() });
  #scope = el('p', { class: 'scope' });
  #steps = [];
  #submit = null;

  /** What is asked before a change is saved. */
  fields = [el('label', { for: 'reason' }, 'Reason'), this.#reason,
    el('label', { for: 'way' }, 'Apply'), this.#way, this.#target.node, this.#scope];

  /**
   * Offers a rollout only if the user may start one for these keys. A chosen one stays, and saving fails:
   * removing the option would select an immediate write.
   * @param {Step[]} steps
   * @param {() => void} submit Called for Enter in the reason.
   */
  offerFor(steps, submit) {
    this.#steps = steps;
    this.#submit = submit;
    if (!mayStartRollout(steps) && !this.#canary.selected) this.#canary.remove();
    else if (!this.#canary.parentNode) this.#way.append(this.#canary);
    this.#showTarget();
  }

  #showTarget() {
    const isCanary = this.#way.value === 'some';
    this.#target.node.hidden = !isCanary;
    show(this.#scope);
    if (!isCanary) return;
    this.#target.load(this.#steps.map(({ key }) => key));
    const obstacle = obstacleToRollout(this.#steps);
    if (obstacle) show(this.#scope, el('span', { class: 'warning' }, obstacle));
    else if (this.#steps.length > 1) show(this.#scope, `One rollout of ${keyText(rolloutPrefixOf(this.#steps))} stages all values.`);
  }

  /** @param {KeyboardEvent} event */
  #pressed(event) {
    if (event.key !== 'Enter' || event.isComposing) return;
    // Otherwise the same key would press the button that gets the focus next.
    event.preventDefault();
    this.#submit();
  }

  /** @param {Step[]} steps */
  async #send(steps) {
    const reason = this.#reason.value;
    const way = this.#way.value;
    if (way === 'stay') return call('kv/txn', transactionOf(steps), null, reason);
    if (way === 'some') return startRollout(steps, { to: this.#target.input.value, salt: this.#target.salt }, reason);
    const { ID: lease } = await call('lease/grant', { TTL: way });
    return call('memory/provisional', { lease, txn: transactionOf(steps) }, null, reason);
  }

  /**
   * Writes or stages all steps in one transaction, or none.
   * @param {Step[]} steps
   * @returns {Promise<{message: string} | {conflicts: {step: Step, theirs: object | null}[]}>}
   */
  async carryOut(steps) {
    const [, , remark] = ways[this.#way.selectedIndex];
    const answer = await this.#send(steps).catch((error) => {
      if (error.isOverLimit && steps.length > 1) {
        throw new Error(`Nothing was saved, because this is too large for one transaction (${error.message}). ` +
          'Remove some keys, or use kvctl import.');
      }
      if (error.leavesDoubt) error.message += ' The outcome is unknown. Saving again is safe.';
      throw error;
    });
    if (answer.succeeded) return { message: `Saved at revision ${answer.header.revision}.${remark}` };
    const conflicts = await conflictsOf(steps);
    if (conflicts.length === 0) throw new Error('Nothing was saved, because a key or a rollout changed concurrently. Save again.');
    // An earlier attempt may have succeeded without a response.
    const isWritten = conflicts.length === steps.length && conflicts.every(({ step, theirs }) => isSame(theirs, step.then));
    if (!isWritten) return { conflicts };
    const revision = conflicts.find(({ theirs }) => theirs)?.theirs.mod_revision;
    return { message: revision ? `Saved at revision ${revision}.` : 'Saved.' };
  }
}
