// The Compare view: the keys in which two prefixes differ, of which the user picks some for the pending change.
// Its address is `#/compare?from=PREFIX&to=PREFIX`.

import { keyFrom, keyText } from './bytes.js';
import { collect, pendingStep } from './changeset.js';
import { keepCurrent } from './current.js';
import { button, el, failure, number, plural, show } from './dom.js';
import { effectsOf } from './effects.js';
import { mayEdit } from './permissions.js';
import { comparePrefixes, directoryPrefix, isOutdated } from './prefixdiff.js';
import { preview } from './preview.js';
import { redraw } from './redraw.js';

/** @typedef {import('./prefixdiff.js').Difference} Difference */

const rowsAtOnce = 200;
const nothing = new Uint8Array();

/**
 * A picked copy must not become a deletion when the source's key is deleted.
 * @param {Difference} difference
 */
const pickOf = ({ name, then }) => `${then ? 'copy' : 'delete'} ${keyText(name)}`;

/**
 * @param {{key: Uint8Array, value: Uint8Array, lease?: string} | null} pair
 * @param {{key: Uint8Array} | null} other The pair on the other side.
 * @param {boolean} isUnconfirmed
 */
function valueOf(pair, other, isUnconfirmed = false) {
  if (!pair) return el('i', {}, 'missing');
  return [pair.value.length > 0 ? preview(pair.key, pair.value, other ? [other.key] : []) : el('i', {}, 'empty'),
    pair.lease && el('i', {}, ' (a copy removes its lease)'), isUnconfirmed && el('i', {}, ' (awaits confirmation)')];
}

export const open = (place, address, page) => new CompareView(place, address, page);

class CompareView {
  constructor(place, address, page) {
    this.page = page;
    this.reading = new AbortController();
    const field = (id, placeholder) => el('input', {
      id, placeholder, required: true, spellcheck: 'false', autocapitalize: 'off', autocomplete: 'off',
    });
    this.from = field('from', 'staging/');
    this.to = field('to-prefix', 'prod/');
    this.outdated = el('div');
    this.summary = el('div', { class: 'stack', 'aria-live': 'polite' });
    this.heads = el('tr');
    this.table = el('table', { class: 'differences' }, el('thead', {}, this.heads));
    this.more = button('Show more', () => {
      this.limit += rowsAtOnce;
      this.draw();
    });
    this.review = button('', () => this.collect(), { class: 'main' });
    this.filter = el('input', { id: 'filter', type: 'search', spellcheck: 'false', autocomplete: 'off', input: () => this.draw() });
    this.all = el('input', { id: 'pick-all', type: 'checkbox', change: () => this.pickShown(this.all.checked) });
    this.result = el('div', { class: 'stack' },
      el('div', { class: 'tools' }, el('label', {}, 'Filter ', this.filter), el('label', {}, this.all, ' Select all shown')),
      el('div', { class: 'scroll' }, this.table), el('div', { class: 'actions' }, this.review, this.more));
    place.append(el('h1', {}, 'Compare'),
      el('form', { class: 'tools', submit: (event) => this.submit(event) },
        el('label', {}, 'From ', this.from), el('label', {}, 'To ', this.to), el('button', {}, 'Compare')),
      this.outdated, this.summary, this.result);
    this.update(address);
  }

  close() { this.reading.abort(); }

  /** @param {Event} event */
  submit(event) {
    event.preventDefault();
    this.page.go('compare', { from: keyFrom(this.from.value), to: keyFrom(this.to.value) });
  }

  /** @param {{from?: Uint8Array, to?: Uint8Array}} address */
  async update(address) {
    this.reading.abort();
    this.reading = new AbortController();
    const { signal } = this.reading;
    [this.source, this.destination] = [address.from, address.to].map((prefix) => directoryPrefix(prefix ?? nothing));
    this.from.value = keyText(this.source);
    this.to.value = keyText(this.destination);
    this.picks = new Set();
    this.filter.value = '';
    this.limit = rowsAtOnce;
    this.result.hidden = true;
    redraw(this.table, [], null);
    show(this.outdated);
    if (!address.from || !address.to) {
      show(this.summary, el('p', { class: 'quiet' }, 'Enter two prefixes to see the keys that differ, and to copy some of them.'));
      if (address.from) this.to.focus();
      return;
    }
    show(this.summary, 'Loading …');
    try {
      await this.read(signal);
      const refresh = async (isNewCluster) => {
        // Another cluster may use the same revisions for other values.
        if (isNewCluster) redraw(this.table, [], null);
        if (isNewCluster || await isOutdated(this.comparison, signal)) await this.read(signal);
      };
      show(this.outdated, keepCurrent(this.page.member, signal, refresh, { startsNow: true }));
    } catch (error) {
      if (error.name !== 'AbortError') show(this.summary, failure(error, () => this.update(address)));
    }
  }

  /** @param {AbortSignal} signal */
  async read(signal) {
    const comparison = await comparePrefixes(this.source, this.destination, signal);
    signal.throwIfAborted();
    this.comparison = comparison;
    this.describe();
    this.draw();
  }

  describe() {
    const { differences, sameCount, leasedCount, isSourceEmpty, partlyRead } = this.comparison;
    const [from, to] = [this.source, this.destination].map(keyText);
    const count = (test) => number(differences.filter(test).length);
    const warning = (text) => el('p', { class: 'warning' }, text);
    show(this.summary,
      el('p', { class: 'counts' }, `${count(({ now, then }) => now && then)} different, ${count(({ now }) => !now)} only in ${from}, ` +
        `${count(({ then }) => !then)} only in ${to}, ${number(sameCount)} equal.`,
      leasedCount > 0 && ` Skips ${plural(leasedCount, 'key')} attached to a lease.`),
      partlyRead.map((prefix) => warning(`You may not read all of ${keyText(prefix)}, so only some keys are compared` +
        (prefix === this.source ? ', and none can be deleted here.' : '.'))),
      isSourceEmpty && warning(`${from} has no key to copy, so none can be deleted here. Check the prefix.`));
    show(this.heads, ['Key', from, to, ''].map((head) => el('th', { scope: 'col' }, head)));
  }

  /** @param {Difference} difference */
  isPickable({ key, isAllowed }) { return isAllowed && mayEdit(key) && !pendingStep(key); }

  get picked() {
    if (this.picks.size === 0) return [];
    return this.comparison.differences.filter((each) => this.picks.has(pickOf(each)) && this.isPickable(each));
  }

  /** The differences whose names contain the filter's text. */
  get matching() {
    const wanted = this.filter.value.trim().toLowerCase();
    return this.comparison.differences.filter(({ name }) => keyText(name).toLowerCase().includes(wanted));
  }

  get shownAndPickable() { return this.matching.slice(0, this.limit).filter((each) => this.isPickable(each)); }

  /** @param {boolean} isPicked */
  pickShown(isPicked) {
    for (const pick of this.shownAndPickable.map(pickOf)) {
      if (isPicked) this.picks.add(pick);
      else this.picks.delete(pick);
    }
    for (const box of this.table.querySelectorAll('input:enabled')) box.checked = isPicked;
    this.showPicks();
  }

  draw() {
    const { matching } = this;
    const stateOf = (each) => [pickOf(each), each.now?.mod_revision, each.then?.mod_revision, each.isAllowed, each.hasSecret];
    redraw(this.table, matching.slice(0, this.limit), (each) => this.row(each), stateOf);
    this.result.hidden = this.comparison.differences.length === 0;
    this.more.hidden = matching.length <= this.limit;
    this.showPicks();
  }

  showPicks() {
    const count = this.picked.length;
    const shown = this.shownAndPickable;
    const shownCount = shown.filter((each) => this.picks.has(pickOf(each))).length;
    this.all.disabled = shown.length === 0;
    this.all.checked = shownCount > 0 && shownCount === shown.length;
    this.all.indeterminate = shownCount > 0 && shownCount < shown.length;
    this.review.disabled = count === 0;
    this.review.textContent = count === 0 ? 'Review …' : `Review ${plural(count, 'key')} …`;
  }

  /** @param {Difference} difference */
  row(difference) {
    const { name, key, now, then } = difference;
    const [{ verb, diff }] = effectsOf([difference]);
    const pick = pickOf(difference);
    const isPickable = this.isPickable(difference);
    const obstacle = pendingStep(key) ? 'in the pending change' : difference.hasSecret && 'secret; edit it on its page';
    const change = ({ target }) => {
      if (target.checked) this.picks.add(pick);
      else this.picks.delete(pick);
      this.showPicks();
    };
    const box = el('input', { type: 'checkbox', disabled: !isPickable, checked: isPickable && this.picks.has(pick), change });
    const expansion = el('td', { colspan: 4 });
    const toggle = button('Diff', () => {
      const isOpen = !expansion.hasChildNodes();
      toggle.setAttribute('aria-expanded', isOpen);
      show(expansion, isOpen && diff());
    }, { 'aria-expanded': 'false', 'aria-label': `Diff of ${keyText(name)}` });
    return el('tbody', { 'data-item': pick },
      el('tr', {},
        el('th', { scope: 'row' }, el('label', {}, box, el('span', { class: 'name' }, keyText(name) || keyText(key)), ' ',
          el('span', { class: verb }, obstacle || (isPickable && verb)))),
        el('td', { class: 'preview', 'data-label': keyText(this.source) }, valueOf(then, now)),
        el('td', { class: 'preview', 'data-label': keyText(this.destination) }, valueOf(now, then, difference.isUnconfirmed)),
        el('td', {}, toggle)),
      el('tr', { class: 'expansion' }, expansion));
  }

  collect() {
    collect(this.picked);
    this.page.go('review');
  }
}
