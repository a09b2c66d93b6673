// Finds a text in the keys and values under a prefix, ignoring case.

import { keyText, textOf } from './bytes.js';
import { excerpt, preview } from './preview.js';
import { prefixSpan } from './spans.js';
import { after, ValueScan } from './valuescan.js';

/** A search pauses when it reaches one of these. */
const maxMatches = 100;
const maxKeys = 100000;
const maxBytes = 32000000;

export class Search {
  /**
   * @param {Uint8Array} prefix
   * @param {string} text
   * @param {boolean} keysOnly
   * @param {AbortSignal} signal
   */
  constructor(prefix, text, keysOnly, signal) {
    this.prefix = prefix;
    this.pattern = new RegExp(text.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&'), 'iu');
    this.scan = new ValueScan(signal, { keysOnly });
    this.start = prefix;
    /** The numbers of keys that were searched, and that remain. */
    this.seen = 0;
    this.left = Infinity;
    this.isPaused = false;
  }

  /** Ends `run` after the current request. */
  pause() { this.isPaused = true; }

  /**
   * Searches up to the end or the next pause, and can be called again while keys are left.
   * @param {(kv: {key: Uint8Array}, value: unknown) => void} found Gets what to show of the value.
   * @param {() => void} progressed
   */
  async run(found, progressed) {
    const [lastKey, lastByte] = [this.seen + maxKeys, this.scan.byteCount + maxBytes];
    let matches = 0;
    this.isPaused = false;
    while (this.left > 0 && !this.isPaused) {
      const { pairs, left } = await this.scan.step(prefixSpan(this.prefix, this.start));
      this.scan.signal.throwIfAborted();
      this.left = left + pairs.length;
      for (const kv of pairs) {
        if (matches === maxMatches) break;
        const match = this.pattern.exec(textOf(kv.value) ?? '');
        if (match || this.pattern.test(keyText(kv.key))) {
          found(kv, match ? excerpt(kv.key, match) : !this.scan.keysOnly && preview(kv.key, kv.value));
          matches += 1;
        }
        this.start = after(kv.key);
        this.seen += 1;
        this.left -= 1;
      }
      if (matches === maxMatches || this.seen >= lastKey || this.scan.byteCount >= lastByte) this.pause();
      progressed();
    }
  }
}
