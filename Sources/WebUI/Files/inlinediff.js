// Finds the characters in which a changed line differs from the line that it replaces.

import { hunksOf } from './linediff.js';

/** In longer lines, one range reaches from the first change to the last. */
const maxWords = 200;
/** A character with its combining marks. */
const characters = /\P{M}\p{M}*|\p{M}+/gu;
const words = /[\p{L}\p{M}\p{N}]+|\P{M}\p{M}*/gu;

/** @typedef {[number, number]} Range From an offset up to another. */

/** @param {string[]} parts */
const lengthOf = (parts) => parts.reduce((sum, part) => sum + part.length, 0);

/**
 * The lengths of what two texts have in common at their start, and then at their end.
 * @param {string} old
 * @param {string} now
 * @returns {[number, number]}
 */
function commonEnds(old, now) {
  const [left, right] = [old, now].map((text) => text.match(characters) ?? []);
  const shorter = Math.min(left.length, right.length);
  let head = 0;
  while (head < shorter && left[head] === right[head]) head += 1;
  let tail = 0;
  while (head + tail < shorter && left.at(-1 - tail) === right.at(-1 - tail)) tail += 1;
  return [lengthOf(left.slice(0, head)), lengthOf(left.slice(left.length - tail))];
}

/**
 * @param {string} old
 * @param {string} now
 * @returns {{del: Range[], ins: Range[]}} No ranges if the lines have nothing in common.
 */
export function changedRanges(old, now) {
  const split = [old, now].map((text) => text.match(words) ?? []);
  const [oldWords, newWords] = split.some(({ length }) => length > maxWords) ? [[old], [now]] : split;
  const ranges = { del: [], ins: [] };
  let shift = 0;
  for (const { start, end, lines } of hunksOf(oldWords, newWords)) {
    const offset = lengthOf(oldWords.slice(0, start));
    const [removed, added] = [oldWords.slice(start, end).join(''), lines.join('')];
    const [head, tail] = commonEnds(removed, added);
    ranges.del.push([offset + head, offset + removed.length - tail]);
    ranges.ins.push([offset + shift + head, offset + shift + added.length - tail]);
    shift += added.length - removed.length;
  }
  const isAllChanged = ranges.del.some(([from, to]) => to - from === old.length);
  return isAllChanged ? { del: [], ins: [] } : ranges;
}
