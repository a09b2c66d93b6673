// How a change is saved, and why: to stay, until somebody confirms it, or for some instances first.

import { el } from './dom.js';
import { call } from './gateway.js';
import { mayStartRollout, startRollout } from './rollouts.js';
import { TargetField } from './targetfield.js';
import { newSalt } from './targets.js';

const ways = [
  ['stay', 'Immediately', ''],
  ['600', 'Confirmed commit: revert unless confirmed within 10 minutes', ' It awaits your confirmation.'],
  ['3600', 'Confirmed commit: revert unless confirmed within 1 hour', ' It awaits your confirmation.'],
  ['some', 'Canary rollout', ' The rollout has started.'],
];

export class Saving {
  #reason = el('input', { id: 'reason', autocomplete: 'off', dir: 'auto' });
  #way = el('select', { id: 'way', change: () => this.#showTarget() },
    ways.map(([value, name]) => el('option', { value }, name)));
  #canary = this.#way.querySelector('[value=some]');
  #target = new TargetField({ to: '10%', salt: newSalt() });
  #key = null;

  /** What is asked before a change is saved. */
  fields = [el('label', { for: 'reason' }, 'Reason'), this.#reason,
    el('label', { for: 'way' }, 'Apply'), this.#way, this.#target.node];

  /**
   * Offers a rollout only if the user may start one for the key. A chosen one stays, and the server refuses it:
   * removing the option would select an immediate write.
   * @param {Uint8Array} key
   */
  offerFor(key) {
    this.#key = key;
    if (!mayStartRollout(key) && !this.#canary.selected) this.#canary.remove();
    else if (!this.#canary.parentNode) this.#way.append(this.#canary);
    this.#showTarget();
  }

  #showTarget() {
    const isCanary = this.#way.value === 'some';
    this.#target.node.hidden = !isCanary;
    if (isCanary) this.#target.load([this.#key]);
  }

  /** What is to be done next, for whoever has saved it. */
  get remark() { return ways[this.#way.selectedIndex][2]; }

  /** Makes a change that puts one key, under a condition. */
  async carryOut(txn) {
    const reason = this.#reason.value;
    const way = this.#way.value;
    if (way === 'stay') return call('kv/txn', txn, null, reason);
    if (way === 'some') return startRollout(txn, { to: this.#target.input.value, salt: this.#target.salt }, reason);
    const { ID: lease } = await call('lease/grant', { TTL: way });
    return call('memory/provisional', { lease, txn }, null, reason);
  }
}
