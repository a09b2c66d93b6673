// Adds the values to a list of keys, which is read without them.

import { keyText } from './bytes.js';
import { button, el, failure, plural, show, size } from './dom.js';
import { preview } from './preview.js';
import { covers, keySpan } from './spans.js';
import { after, ValueScan } from './valuescan.js';

/** The bytes that are read before the user is asked whether to go on. */
const maxBytes = 4000000;

export class ListValues {
  /** @param {AbortSignal} signal */
  constructor(signal) {
    this.scan = new ValueScan(signal);
    /**
     * The entries without a value yet. No child prefix lies within a run, so that one range covers it.
     * @type {{key: Uint8Array, place: HTMLElement}[][]}
     */
    this.runs = [[]];
    this.isLoading = false;
    /** Says why values are missing. */
    this.node = el('div');
  }

  /**
   * Entries must be added in key order.
   * @param {Uint8Array} key
   * @returns {HTMLElement} The place of its value.
   */
  add(key) {
    const place = el('span');
    this.runs[this.runs.length - 1].push({ key, place });
    return place;
  }

  /** Notes a child prefix after the last entry. */
  skip() { this.runs.push([]); }

  async load() {
    if (this.isLoading) return;
    this.isLoading = true;
    show(this.node);
    const lastByte = this.scan.byteCount + maxBytes;
    try {
      for (const run of this.runs) {
        while (run.length > 0 && this.scan.byteCount < lastByte) await this.fill(run);
      }
      const count = this.runs.flat().length;
      show(this.node, count > 0 && [`Stopped after ${size(maxBytes)} of values, with ${plural(count, 'key')} left. `,
        button('Load more values', () => this.load())]);
    } catch (error) {
      if (error.name !== 'AbortError') show(this.node, failure(error, () => this.load()));
    }
    this.isLoading = false;
  }

  /**
   * Shows the values of a run's first entries, and removes these from it.
   * @param {{key: Uint8Array, place: HTMLElement}[]} run
   */
  async fill(run) {
    const span = { start: run[0].key, end: after(run[run.length - 1].key) };
    const { pairs, left } = await this.scan.step(span);
    const values = new Map(pairs.map(({ key, value }) => [keyText(key), value]));
    // Keys may have come and gone since the list was read.
    const end = left > 0 ? after(pairs[pairs.length - 1].key) : span.end;
    const count = run.filter(({ key }) => covers([{ ...span, end }], keySpan(key))).length;
    for (const { key, place } of run.splice(0, count)) {
      const value = values.get(keyText(key));
      show(place, !value ? el('i', {}, 'deleted') : value.length ? preview(key, value) : el('i', {}, 'empty'));
    }
  }
}
