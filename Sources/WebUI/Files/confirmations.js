// Changes that await confirmation, and last wills, with the actions that end them.

import { fromBase64, keyText } from './bytes.js';
import { attempt, button, duration, el, number, say, show } from './dom.js';
import { call } from './gateway.js';
import { noteView } from './notes.js';
import { redraw } from './redraw.js';
import { confirmAndRevoke } from './revoke.js';
import { mayConfirm, readLease } from './wills.js';

export class ConfirmationList {
  /**
   * @param {HTMLElement} title Shown above the list unless it is empty.
   * @param {(hasSucceeded: boolean) => void} changed Called after an action.
   */
  constructor(title, changed) {
    this.title = title;
    this.changed = changed;
    this.list = el('div');
    this.problem = el('div');
    this.node = el('section', { class: 'pending', 'aria-label': 'Pending confirmations' }, this.problem, this.list);
  }

  /**
   * @param {import('./wills.js').Will[]} wills
   * @param {AbortSignal} signal
   */
  async show(wills, signal) {
    const leases = await Promise.all(wills.map((will) => readLease(will.lease, will, signal)));
    const entries = await Promise.all(leases.map(async ({ will, mayRevoke }) =>
      ({ will, mayRevoke, isConfirmable: mayRevoke || await mayConfirm(will, signal) })));
    if (wills.length > 0) this.list.prepend(this.title);
    else this.title.remove();
    redraw(this.list, entries, (entry) => this.row(entry));
    this.list.querySelectorAll('.left').forEach((place, index) => show(place, duration(leases[index].TTL ?? 0)));
  }

  /** @param {{will: import('./wills.js').Will, mayRevoke: boolean, isConfirmable: boolean}} entry */
  row({ will: { lease, note = {}, keys = [], key_count: count = 0 }, mayRevoke, isConfirmable }) {
    const isChange = Number(count) > 0;
    const rest = Number(count) - keys.length;
    return el('div', { class: 'tools', 'data-item': lease },
      el('p', {}, noteView(note), ' — ', keys.map((key) => keyText(fromBase64(key))).join(', ') || 'a last will',
        rest > 0 && ` and ${number(rest)} more`,
        `, ${isChange ? 'reverted' : 'runs'} in `, el('span', { class: 'figure left' })),
      isConfirmable &&
        button(isChange ? 'Confirm' : 'Cancel the last will', () => this.act(() => confirm(lease)), { class: 'main' }),
      mayRevoke && button(isChange ? 'Revert now …' : 'Run it now …', () => this.act(async () => {
        if (await confirmAndRevoke(lease, 'Revoke its lease now?')) say('The lease is revoked.');
      })));
  }

  /** @param {() => Promise<void>} action */
  async act(action) {
    this.changed(await attempt(this.problem, action));
  }
}

/** @param {string} lease */
async function confirm(lease) {
  await call('memory/will', { lease });
  // Revoking only tidies up, and would delete attached keys. The lease expires anyway.
  await call('lease/timetolive', { ID: lease, keys: true })
    .then(({ keys }) => keys || call('lease/revoke', { ID: lease })).catch(() => {});
  say('Confirmed.');
}
