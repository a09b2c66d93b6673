// Keeps a copy of the keys under a prefix up to date.

import { fromBase64, prefixRange } from './bytes.js';
import { CallError, codes, converse } from './gateway.js';
import { pairs } from './memory.js';

const retryMilliseconds = 2000;

/**
 * Follows a prefix until `signal` aborts. `reader.replace` gets all pairs as `{key, value, lease}`,
 * at the start and after every interruption. `reader.change` gets the changed pairs, with a null value for
 * a deleted key. `reader.fail` gets the cause of each interruption.
 */
export async function follow(prefix, signal, reader, { serializable = false } = {}) {
  while (!signal.aborted) {
    try {
      const { found, revision } = await pairs(prefix, 0, signal, serializable);
      signal.throwIfAborted();
      reader.replace(found);
      const request = { ...prefixRange(prefix), start_revision: String(revision + 1) };
      await converse('watch', signal, (send) => send({ create_request: request }), (answer) => {
        if (answer.canceled) {
          throw new CallError(answer.cancel_reason ?? 'The watch fell behind.', codes.outOfRange);
        }
        reader.change((answer.events ?? []).map(({ type, kv }) => ({
          key: fromBase64(kv.key), value: type === 'DELETE' ? null : fromBase64(kv.value), lease: kv.lease,
        })));
      });
    } catch (error) {
      if (signal.aborted) return;
      reader.fail(error);
    }
    await new Promise((resolve) => setTimeout(resolve, retryMilliseconds));
  }
}
