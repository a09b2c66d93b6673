// Three-way merge of texts, line by line.

import { hunksOf } from './linediff.js';

/** @typedef {import('./linediff.js').Hunk} Hunk */
/**
 * `line` counts from 1 in the base. In an insertion, both sides only add lines.
 * @typedef {{mine: string[], theirs: string[], line: number, isInsertion: boolean}} Conflict
 */

/**
 * An edit's hunks, each with the base's lines `from..<to` that it may be about. Among repeated lines,
 * a diff cannot tell where an entry was added, removed or moved, so such a hunk extends to the
 * nearest lines that occur only once.
 * @param {string[]} base
 * @param {string[]} edited
 * @returns {(Hunk & {from: number, to: number})[]}
 */
function extendedHunks(base, edited) {
  const counts = new Map();
  for (const line of base) counts.set(line, (counts.get(line) ?? 0) + 1);
  const isRepeated = base.map((line) => counts.get(line) > 1);
  const kept = new Set(edited);
  const hasMoved = (line) => counts.get(line) === 1 && kept.has(line);
  return hunksOf(base, edited).map(({ start, end, lines }) => {
    const shiftsLines = lines.length !== end - start || [...base.slice(start, end), ...lines].some(hasMoved);
    let from = start;
    while (shiftsLines && isRepeated[from - 1]) from -= 1;
    let to = end;
    while (shiftsLines && isRepeated[to]) to += 1;
    return { start, end, lines, from, to };
  });
}

/**
 * Groups the hunks that overlap or touch, each group in the order of the text.
 * @param {(Hunk & {from: number, to: number})[]} hunks
 * @returns {Hunk[][]}
 */
function touching(hunks) {
  const groups = [];
  let end = -1;
  for (const hunk of hunks.sort((left, right) => left.from - right.from)) {
    if (hunk.from > end) groups.push([]);
    groups.at(-1).push(hunk);
    end = Math.max(end, hunk.to);
  }
  return groups.map((group) => group.sort((left, right) => left.start - right.start));
}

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
    .flatMap((text, side) => extendedHunks(base, text.split('\n')).map((hunk) => ({ ...hunk, side })));
  const parts = [];
  let position = 0;
  for (const group of touching(hunks)) {
    const { start } = group[0];
    const end = group.reduce((last, hunk) => Math.max(last, hunk.end), start);
    const [own, other] = [0, 1].map((side) => applied(base, start, end, group.filter((hunk) => hunk.side === side)));
    parts.push(base.slice(position, start));
    if (group.every(({ side }) => side === group[0].side)) parts.push(applied(base, start, end, group));
    else if (own.length === other.length && own.every((line, index) => line === other[index])) parts.push(own);
    else parts.push({ mine: own, theirs: other, line: start + 1, isInsertion: start === end });
    position = end;
  }
  return [...parts, base.slice(position)];
}
