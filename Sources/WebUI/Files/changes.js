// What people have changed, what waits for a confirmation, and which instances run what.

import { keyFrom, keyText, startsWith } from './bytes.js';
import { readPage } from './changelog.js';
import { heads, showChanges } from './changetable.js';
import { ConfirmationList } from './confirmations.js';
import { keepCurrent } from './current.js';
import { attempt, button, el, emptyHint, failure, plural, say, show } from './dom.js';
import { call } from './gateway.js';
import { confirmAndRevert, confirmAndUndo } from './revert.js';
import { RolloutList } from './rolloutlist.js';

const rowsAtOnce = 50;
const refreshMilliseconds = 5_000;
const typingPauseMilliseconds = 300;
const nothing = new Uint8Array();

export const open = (place, address, page) => new ChangesView(place, address, page);

class ChangesView {
  #ending = new AbortController();
  #reading = new AbortController();
  /** Where each page starts, up to the one that is shown. */
  #cursors = [{}];

  constructor(place, address, page) {
    this.page = page;
    this.prefix = el('input', {
      type: 'search', id: 'prefix', placeholder: 'Key prefix', spellcheck: 'false',
      'aria-label': 'Key prefix', autocapitalize: 'off', autocomplete: 'off',
      input: () => this.typed(),
    });
    this.waiting = new ConfirmationList(el('h2', {}, 'Pending confirmations'), () => this.refreshNow());
    this.trouble = el('div', {});
    this.rollouts = new RolloutList(page, () => this.refreshNow());
    this.table = el('table', { class: 'change-log' },
      el('thead', {}, el('tr', {}, heads.map((head) => el('th', { scope: 'col' }, head)))));
    const outdated = keepCurrent(page.member, this.#ending.signal, () => !this.isReading && this.showPage());
    this.problem = el('div', {});
    this.foot = el('div', { class: 'foot tools', 'aria-live': 'polite' });
    place.append(el('h1', {}, 'Changes'), this.trouble, this.waiting.node, this.rollouts.node,
      el('div', { class: 'tools' }, this.prefix), this.problem, outdated,
      el('div', { class: 'scroll' }, this.table), this.foot);
    this.update(address);
    this.refresh();
  }

  update(address) {
    this.folder = address.in ?? nothing;
    if (document.activeElement !== this.prefix) this.prefix.value = keyText(this.folder);
    this.#cursors = [{}];
    this.read();
  }

  close() {
    clearTimeout(this.refreshing);
    clearTimeout(this.typing);
    this.#ending.abort();
    this.#reading.abort();
  }

  typed() {
    clearTimeout(this.typing);
    this.typing = setTimeout(() => {
      const text = this.prefix.value;
      this.page.go('changes', { in: text ? keyFrom(text) : null });
    }, typingPauseMilliseconds);
  }

  // MARK: What waits, and who runs what

  async refresh() {
    const { signal } = this.#ending;
    try {
      const { pending = [] } = await call('memory/wills', {}, signal);
      await this.waiting.show(pending, signal);
      await this.rollouts.refresh(signal);
      show(this.trouble);
    } catch (error) {
      if (error.name === 'AbortError') return;
      show(this.trouble, el('p', { class: 'failure', role: 'alert' }, `This may be out of date. ${error.message}`));
    }
    clearTimeout(this.refreshing);
    this.refreshing = setTimeout(() => this.refresh(), refreshMilliseconds);
  }

  refreshNow() {
    clearTimeout(this.refreshing);
    this.refresh();
    this.#cursors = [{}];
    this.read();
  }

  // MARK: Changes

  async read() {
    this.#reading.abort();
    this.#reading = new AbortController();
    const { signal } = this.#reading;
    show(this.foot, 'Loading …');
    this.isReading = true;
    this.position = null;
    try {
      await this.showPage();
    } catch (error) {
      if (error.name !== 'AbortError') show(this.foot, failure(error, () => this.read()));
    }
    if (!signal.aborted) this.isReading = false;
  }

  async showPage() {
    const { signal } = this.#reading;
    const { changes, next } = await readPage(this.folder, this.#cursors.at(-1), rowsAtOnce, signal);
    signal.throwIfAborted();
    showChanges(this.table, changes, {
      page: this.page, signal: this.#ending.signal,
      revert: (change) => this.revert((ending) => confirmAndRevert(change, ending)),
      undo: (command) => this.revert((ending) => confirmAndUndo([command], {
        name: keyText(this.folder), includes: (key) => startsWith(key, this.folder),
      }, ending)),
    });
    const count = this.#cursors.length;
    const position = JSON.stringify([count, next, changes.length === 0]);
    // Screen readers announce the foot whenever it is drawn.
    if (position === this.position) return;
    this.position = position;
    show(this.foot, changes.length === 0 && !next && count === 1
      ? emptyHint('The change history has no changes here that you may read. By default, it retains only manual changes.',
        'kvctl put KEY VALUE -m REASON')
      : [button('Newer', () => this.turn(this.#cursors.slice(0, -1)), { disabled: count === 1 }),
        `Page ${count}`,
        button('Older', () => this.turn([...this.#cursors, next]), { disabled: !next })]);
  }

  async turn(cursors) {
    this.#cursors = cursors;
    await this.read();
    this.table.querySelector('button')?.focus();
  }

  /** @param {(signal: AbortSignal) => Promise<number>} dialog Returns the number of keys written. */
  async revert(dialog) {
    await attempt(this.problem, async () => {
      const count = await dialog(this.#ending.signal);
      if (count === 0) return;
      say(`Reverted ${plural(count, 'key')}.`);
      this.refreshNow();
    });
  }
}
