// Makes spaces at the end of a line and carriage returns visible. It adds no character, so a copy stays exact.

import { el } from './dom.js';

/** Elements for one text. The rest of it is not marked. */
const maxMarks = 5000;

/**
 * @param {string} text
 * @param {boolean} marksReturns
 * @returns {unknown[]} Children for `show`.
 */
export function markWhitespace(text, marksReturns) {
  const parts = [];
  let end = 0;
  // Without the lookbehind, a long run of spaces within a line takes quadratic time.
  for (const { 0: match, index } of text.matchAll(/(?<![\p{Zs}\t])[\p{Zs}\t]+$|\r/gmu)) {
    if (parts.length === maxMarks) break;
    if (match === '\r' && !marksReturns) continue;
    parts.push([text.slice(end, index), el('span', match === '\r'
      ? { class: 'control', 'data-code': 'CR' } : { class: 'space', title: 'Trailing space' }, match)]);
    end = index + match.length;
  }
  return [parts, text.slice(end)];
}
