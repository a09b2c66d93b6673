// Three-way merge of texts, line by line.

import { lineDifference } from './diff.js';

/** @typedef {{start: number, end: number, lines: string[]}} Hunk Replaces the base's lines `start..<end`. */
/**
 * `line` counts from 1 in the base. In an insertion, both sides only add lines.
 * @typedef {{mine: string[], theirs: string[], line: number, isInsertion: boolean}} Conflict
 */

/**
 * @param {string[]} base
 * @param {string[]} edited
 * @returns {Hunk[]}
 */
function hunksOf(base, edited) {
  const hunks = [];
  let position = 0;
  let open = null;
  for (const { kind, text } of lineDifference(base, edited)) {
    if (kind === ' ') {
      open = null;
    } else if (!open) {
      open = { start: position, end: position, lines: [] };
      hunks.push(open);
    }
    if (kind === '+') open.lines.push(text);
    else position += 1;
    if (open) open.end = position;
  }
  return hunks.flatMap((hunk) => byLine(hunk, base));
}

/**
 * Splits a hunk that only rewrites lines, so that a conflict in one of them spares the others.
 * @param {Hunk} hunk
 * @param {string[]} base
 * @returns {Hunk[]}
 */
function byLine({ start, end, lines }, base) {
  if (lines.length !== end - start) return [{ start, end, lines }];
  return lines.map((line, index) => ({ start: start + index, end: start + index + 1, lines: [line] }))
    // The diff of a very long text reports everything between its first and last change.
    .filter((hunk) => hunk.lines[0] !== base[hunk.start]);
}

/** @param {Hunk} hunk */
const addsLines = ({ start, end, lines }) => lines.length > end - start;

/**
 * Changes to adjacent lines are independent, unless both add lines: those could be the same lines,
 * and their order is unknown.
 * @param {Hunk} earlier
 * @param {Hunk} later
 */
const overlap = (earlier, later) =>
  later.start < earlier.end || (later.start === earlier.end && addsLines(earlier) && addsLines(later));

/**
 * The base's lines `start..<end` after some hunks.
 * @param {string[]} base
 * @param {number} start
 * @param {number} end
 * @param {Hunk[]} hunks
 * @returns {string[]}
 */
function applied(base, start, end, hunks) {
  const parts = [];
  let position = start;
  for (const hunk of hunks) {
    parts.push(base.slice(position, hunk.start), hunk.lines);
    position = hunk.end;
  }
  return [...parts, base.slice(position, end)].flat();
}

/**
 * Merges two edits of one text.
 * @param {string} original
 * @param {string} mine
 * @param {string} theirs
 * @returns {(string[] | Conflict)[]} The result in order: merged lines, and conflicts between them.
 */
export function merge(original, mine, theirs) {
  const base = original.split('\n');
  const hunks = [mine, theirs]
    .flatMap((text, side) => hunksOf(base, text.split('\n')).map((hunk) => ({ ...hunk, side })))
    .sort((left, right) => left.start - right.start || left.end - right.end);
  const groups = [];
  const latest = [null, null];
  for (const hunk of hunks) {
    const group = groups[groups.length - 1];
    // One side's hunks do not overlap each other, so only the other side's last one matters.
    const other = latest[1 - hunk.side];
    if (other && overlap(other, hunk)) group.push(hunk);
    else groups.push([hunk]);
    latest[hunk.side] = hunk;
  }
  const parts = [];
  let position = 0;
  for (const group of groups) {
    const { start } = group[0];
    const end = group.reduce((last, hunk) => Math.max(last, hunk.end), start);
    const [own, other] = [0, 1].map((side) => applied(base, start, end, group.filter((hunk) => hunk.side === side)));
    parts.push(base.slice(position, start));
    if (group.length === 1) parts.push(group[0].lines);
    else if (own.length === other.length && own.every((line, index) => line === other[index])) parts.push(own);
    else parts.push({ mine: own, theirs: other, line: start + 1, isInsertion: start === end });
    position = end;
  }
  return [...parts, base.slice(position)];
}
