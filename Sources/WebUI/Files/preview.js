// Short forms of a value, for lists.

import { el, size } from './dom.js';
import { printableText } from './value.js';

const maxCharacters = 160;
const maxLines = 3;
/** Characters before a match. */
const leadCharacters = 20;

/**
 * The beginning of a value.
 * @param {Uint8Array} value
 * @returns {string}
 */
export function preview(value) {
  const text = printableText(value);
  if (text === null) return `${size(value.length)}, binary`;
  const start = text.split('\n', maxLines).join('\n').slice(0, maxCharacters);
  return start.length < text.trimEnd().length ? start + ' …' : start;
}

/**
 * A match within its line.
 * @param {RegExpExecArray} match
 * @returns {unknown} Children for `show`.
 */
export function excerpt({ 0: found, index, input }) {
  const end = index + found.length;
  const lead = input.slice(Math.max(0, index - leadCharacters), index).split('\n').pop();
  const [tail] = input.slice(end, end + maxCharacters).split('\n', 1);
  return [index > lead.length && '… ', lead, el('mark', {}, found), tail,
    end + tail.length < input.trimEnd().length && ' …'];
}
