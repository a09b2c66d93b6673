// Reads past events from the revision history.

import { CallError, codes, converse } from './gateway.js';

/** A member ignores a progress request while a watch still reads the past. */
const progressPauseMilliseconds = 30;

/**
 * The events that are not compacted, oldest first; null if there are more than `limit`.
 * @param {object} request A `WatchCreateRequest`.
 * @param {number} limit
 * @param {AbortSignal} signal
 * @param {number} through The last revision to read.
 * @returns {Promise<object[] | null>}
 */
export async function pastEvents(request, limit, signal, through = Infinity) {
  const events = [];
  let send;
  let asking;
  const opened = (sender) => {
    send = sender;
    send({ create_request: request });
    asking = setInterval(() => send({ progress_request: {} }), progressPauseMilliseconds);
  };
  try {
    return await converse('watch', signal, opened, (answer) => {
      for (const event of answer.events ?? []) {
        if (Number(event.kv.mod_revision) > through) return events;
        if (events.length === limit) return null;
        events.push(event);
      }
      if (answer.canceled && !answer.compact_revision) throw new CallError(answer.cancel_reason, codes.unavailable);
      if (answer.canceled) send({ create_request: { ...request, start_revision: answer.compact_revision } });
      // Progress is reported when nothing is left to be read.
      else if (!answer.events && !answer.created) return events;
      return undefined;
    });
  } finally {
    clearInterval(asking);
  }
}
