// A text field turns every line end into LF. This restores them.

import { hunksOf } from './linediff.js';

export const lineEnd = /\r\n?|\n/g;
const names = { '\n': 'LF', '\r\n': 'CRLF', '\r': 'CR' };

/**
 * @param {string} text
 * @returns {'LF' | 'CRLF' | 'CR' | 'mixed'}
 */
export function lineEndsOf(text) {
  const [first = '\n', second] = new Set(text.match(lineEnd));
  return second ? 'mixed' : names[first];
}

/**
 * An unchanged line keeps its end, and a changed one takes that of the line that it replaces or follows.
 * @param {string} original
 * @param {string} typed
 * @returns {string}
 */
export function withLineEndsOf(original, typed) {
  const ends = original.match(lineEnd) ?? ['\n'];
  if (lineEndsOf(original) !== 'mixed') return typed.replaceAll('\n', ends[0]);
  // The last line needs an end if another one is appended.
  ends.push(ends.at(-1));
  const parts = [];
  let position = 0;
  for (const { start, end, lines } of hunksOf(original.split(lineEnd), typed.split('\n'))) {
    parts.push(ends.slice(position, start), lines.map((_, index) => ends[Math.min(start + index, end - 1)] ?? ends[0]));
    position = end;
  }
  const restored = [...parts, ends.slice(position)].flat().values();
  return typed.replaceAll('\n', () => restored.next().value);
}
