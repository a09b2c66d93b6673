// What differs between two texts, line by line.

import { el, plural } from './dom.js';

/** Lines left and right that are compared with one another, multiplied; more count as replaced. */
const maxComparisons = 4_000_000;
/** Lines shown around each change. */
const context = 3;

/** `{kind, text}` for each line: ' ' in both, '-' in the old one alone, '+' in the new one. */
export function difference(before, after) {
  // A line end that both have at their ends is no line.
  const isWhole = [before, after].every((text) => text === '' || text.endsWith('\n'));
  const [old, now] = [before, after].map((text) =>
    (text === '' ? [] : text.slice(0, isWhole ? -1 : undefined).split('\n')));
  return lineDifference(old, now);
}

/**
 * The same for two lists of lines.
 * @param {string[]} old
 * @param {string[]} now
 * @returns {{kind: ' ' | '-' | '+', text: string}[]}
 */
export function lineDifference(old, now) {
  let start = 0;
  while (start < old.length && start < now.length && old[start] === now[start]) start += 1;
  let oldEnd = old.length;
  let nowEnd = now.length;
  while (oldEnd > start && nowEnd > start && old[oldEnd - 1] === now[nowEnd - 1]) {
    oldEnd -= 1;
    nowEnd -= 1;
  }
  const same = (lines) => lines.map((text) => ({ kind: ' ', text }));
  return [
    ...same(old.slice(0, start)),
    ...changes(old.slice(start, oldEnd), now.slice(start, nowEnd)),
    ...same(old.slice(oldEnd)),
  ];
}

/** By the longest common subsequence. */
function changes(old, now) {
  const removed = (text) => ({ kind: '-', text });
  const added = (text) => ({ kind: '+', text });
  if (old.length * now.length > maxComparisons) return [...old.map(removed), ...now.map(added)];
  const width = now.length + 1;
  // How many lines `old` from i on and `now` from j on have in common.
  const common = new Uint32Array((old.length + 1) * width);
  for (let i = old.length - 1; i >= 0; i -= 1) {
    for (let j = now.length - 1; j >= 0; j -= 1) {
      common[i * width + j] = old[i] === now[j]
        ? common[(i + 1) * width + j + 1] + 1
        : Math.max(common[(i + 1) * width + j], common[i * width + j + 1]);
    }
  }
  const lines = [];
  let i = 0;
  let j = 0;
  while (i < old.length && j < now.length) {
    if (old[i] === now[j]) {
      lines.push({ kind: ' ', text: old[i] });
      i += 1;
      j += 1;
    } else if (common[(i + 1) * width + j] >= common[i * width + j + 1]) {
      lines.push(removed(old[i]));
      i += 1;
    } else {
      lines.push(added(now[j]));
      j += 1;
    }
  }
  return [...lines, ...old.slice(i).map(removed), ...now.slice(j).map(added)];
}

/** The changes with the lines around them. */
export function diffView(before, after) {
  const lines = difference(before, after);
  const isNear = new Uint8Array(lines.length);
  for (const [index, line] of lines.entries()) {
    if (line.kind !== ' ') isNear.fill(1, Math.max(0, index - context), index + context + 1);
  }
  const view = el('div', { class: 'diff', role: 'group', 'aria-label': 'Diff' });
  for (const [index, { kind, text }] of lines.entries()) {
    if (isNear[index]) {
      const name = { ' ': 'div', '-': 'del', '+': 'ins' }[kind];
      view.append(el(name, {}, el('span', { class: 'sign' }, kind === '-' ? '−' : kind), text));
    } else if (index === 0 || isNear[index - 1]) {
      let end = index;
      while (end < lines.length && !isNear[end]) end += 1;
      view.append(el('div', { class: 'gap' }, plural(end - index, 'unchanged line')));
    }
  }
  return view;
}
