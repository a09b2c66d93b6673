// The field for a rollout's target, which says whom the target reaches.

import { el, nameList, number, plural, show } from './dom.js';
import { mayReadReports, reads, readStatuses } from './subscribers.js';
import { parseTarget, percentileOf, selects } from './targets.js';

const namesShown = 20;

/** @param {string} text */
const warning = (text) => el('span', { class: 'warning' }, text);

/** @param {{name: string}[]} reports */
const namesOf = (reports) => [...new Set(reports.map(({ name }) => name))];

/**
 * @param {import('./targets.js').Target} target
 * @param {import('./subscribers.js').Report[]} reports Of the readers of the staged keys.
 * @param {string} salt
 * @returns {unknown} Children for `show`.
 */
function reachOf(target, reports, salt) {
  const all = namesOf(reports);
  if (all.length === 0) return warning('Reaches nobody: no reader is running, such as kvctl run --as NAME.');
  const selected = namesOf(reports.filter((report) => selects(target, report, salt)));
  const total = plural(all.length, 'reader');
  if (selected.length > 0) return `Reaches ${number(selected.length)} of ${total}: ${nameList(selected, namesShown)}`;
  const smallest = Math.floor(Math.min(...all.map((name) => percentileOf(name, salt)))) + 1;
  return warning(`Reaches none of ${total}, so it tests nothing. ${smallest}% reaches the first.`);
}

export class TargetField {
  /** @param {{to: string, salt?: string}} record */
  constructor({ to, salt = '' }) {
    this.salt = salt;
    this.reports = null;
    this.input = el('input', {
      id: 'to', value: to, list: 'subscribers', autocomplete: 'off', spellcheck: 'false', input: () => this.showReach(),
    });
    this.names = el('datalist', { id: 'subscribers' });
    this.reach = el('p', { class: 'reach', role: 'status' });
    this.node = el('div', {},
      el('label', { for: 'to' }, 'Readers, such as 10%, region=eu or name=web-1 '), this.input, this.names, this.reach);
  }

  /** @param {Uint8Array[]} keys Those that the rollout stages. */
  async load(keys) {
    this.reports = null;
    show(this.reach);
    try {
      if (!mayReadReports()) throw new Error('You may not read martlet/instances/.');
      this.reports = (await readStatuses()).reports.filter((report) => keys.some((key) => reads(report, key)));
      show(this.names, namesOf(this.reports).map((name) => el('option', { value: `name=${name}` })));
      this.showReach();
    } catch (error) {
      show(this.reach, warning(`It is unknown whom this reaches. ${error.message}`));
    }
  }

  showReach() {
    const target = parseTarget(this.input.value);
    if (this.reports) show(this.reach, target && reachOf(target, this.reports, this.salt));
  }
}
