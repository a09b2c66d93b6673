// The time, author and reason of a change.

import { prose } from './bidi.js';
import { toBase64 } from './bytes.js';
import { el } from './dom.js';
import { keptPage } from './memory.js';

/** @typedef {{time?: string, user?: string, address?: string, reason?: string, automatic?: boolean}} Note */
/** @typedef {{revision: number, note: Note}} NotedChange */

/**
 * The user. Without authentication, it is who the client says it is, or else its address: see ChangeOrigin.swift.
 * @param {Note} note
 * @returns {string}
 */
export const authorOf = ({ user, address = '' }) => user || address.match(/ (.+)/)?.[1] || address.replace(/:\d+$/, '');

/**
 * Who, when and why.
 * @param {Note} note
 * @returns {HTMLElement}
 */
export function noteView(note) {
  const author = authorOf(note);
  return el('span', { class: 'note' },
    author && el('span', { class: 'author', title: note.address }, prose(author)), author && note.time && ', ',
    note.time && new Date(Number(note.time)).toLocaleString(), note.automatic && ' (automatic)',
    note.reason && [': ', prose(note.reason)]);
}

/**
 * A key's retained changes, newest first and without values.
 * @param {Uint8Array} key
 * @param {{upTo?: number, limit: number}} options `upTo` is the newest revision to include.
 * @param {AbortSignal | null} signal
 * @returns {Promise<NotedChange[]>}
 */
export async function readNotes(key, { upTo, limit }, signal = null) {
  const request = {
    key: toBase64(key), keys_only: true, limit: String(limit), before_revision: String(upTo ? upTo + 1 : 0),
  };
  return (await keptPage(request, signal)).changes;
}
