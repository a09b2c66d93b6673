// Reads the values of a range in bounded steps. A range request has a limit for keys but none for
// bytes, so a response that grows too large is cancelled, and repeated for fewer keys.

import { concat, fromBase64 } from './bytes.js';
import { codes } from './gateway.js';
import { readPermitted } from './permissions.js';

const maxResponseBytes = 2000000;
const maxKeysPerStep = 5000;
const firstKeysPerStep = 16;
const growth = 8;
/** What the JSON of a pair takes besides its key and value. */
const pairOverheadBytes = 100;

export class ValueScan {
  /**
   * @param {AbortSignal} signal
   * @param {{keysOnly?: boolean, isAtOneRevision?: boolean}} options
   */
  constructor(signal, { keysOnly = false, isAtOneRevision = false } = {}) {
    this.signal = signal;
    this.keysOnly = keysOnly;
    this.isAtOneRevision = isAtOneRevision;
    /** The store's revision at the first step. */
    this.revision = '0';
    this.limit = keysOnly ? maxKeysPerStep : firstKeysPerStep;
    /** The bytes received so far, including those of cancelled responses. */
    this.byteCount = 0;
  }

  /**
   * Reads the first readable pairs of a span: at least one, whatever its size.
   * @param {{start: Uint8Array, end: Uint8Array | null}} span
   * @returns {Promise<{pairs: {key: Uint8Array, value: Uint8Array}[], left: number}>} `left` counts
   *   the keys after them.
   */
  async step(span) {
    const { limit } = this;
    let answer;
    try {
      answer = await readPermitted(span, {
        revision: this.isAtOneRevision ? this.revision : '0', serializable: !this.isAtOneRevision,
        limit, keys_only: this.keysOnly, maxBytes: limit > 1 ? maxResponseBytes : Infinity,
      }, this.signal);
    } catch (error) {
      if (error.code !== codes.tooLarge) throw error;
      this.byteCount += maxResponseBytes;
      this.limit = Math.ceil(limit / growth);
      return this.step(span);
    }
    const { kvs, count } = answer;
    if (this.revision === '0') this.revision = answer.revision;
    const bytes = kvs.reduce((sum, kv) => sum + kv.key.length + (kv.value?.length ?? 0) + pairOverheadBytes, 0);
    this.byteCount += bytes;
    if (kvs.length > 0) {
      const fitting = Math.floor((kvs.length * maxResponseBytes) / (2 * bytes));
      this.limit = Math.max(1, Math.min(fitting, limit * growth, maxKeysPerStep));
    }
    return {
      pairs: kvs.map((kv) => ({ ...kv, key: fromBase64(kv.key), value: fromBase64(kv.value) })),
      left: count - kvs.length,
    };
  }
}

/**
 * The first possible key after a key.
 * @param {Uint8Array} key
 */
export const after = (key) => concat(key, Uint8Array.of(0));
