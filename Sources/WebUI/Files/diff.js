// Shows what differs between two texts, line by line.

import { inOrder } from './bidi.js';
import { button, el, plural } from './dom.js';
import { changedRanges } from './inlinediff.js';
import { hunksOf } from './linediff.js';
import { markWhitespace } from './whitespace.js';

/** Lines shown around each change. */
const context = 3;
const rowsAtOnce = 2000;
const signs = { div: ' ', del: '−', ins: '+' };

/**
 * A line with its numbers in both texts, or a number of omitted lines. `other` is the line that it replaces, or
 * that replaces it.
 * @typedef {{tag: 'div' | 'del' | 'ins', text: string, other?: string, old?: number, now?: number} | {omitted: number}} Row
 */

/**
 * @param {string[]} old
 * @param {string[]} now
 * @returns {Row[]}
 */
function rowsOf(old, now) {
  const parts = [];
  let position = 0;
  let shift = 0;
  const unchanged = (from, to) => old.slice(from, to)
    .map((text, index) => ({ tag: 'div', text, old: from + index + 1, now: from + index + 1 + shift }));
  function addContext(end, linesAtEnd) {
    const gapStart = Math.min(parts.length > 0 ? position + context : 0, end);
    const gapEnd = Math.max(end - linesAtEnd, gapStart);
    parts.push(unchanged(position, gapStart), gapEnd > gapStart ? { omitted: gapEnd - gapStart } : [], unchanged(gapEnd, end));
  }
  for (const { start, end, lines } of hunksOf(old, now)) {
    addContext(start, context);
    const removed = old.slice(start, end);
    parts.push(removed.map((text, index) => ({ tag: 'del', text, other: lines[index], old: start + index + 1 })));
    parts.push(lines.map((text, index) => ({ tag: 'ins', text, other: removed[index], now: start + index + 1 + shift })));
    position = end;
    shift += lines.length - (end - start);
  }
  addContext(old.length, 0);
  return parts.flat();
}

/**
 * @param {Row} row
 * @param {boolean} marksReturns
 */
function lineView({ tag, text, other }, marksReturns) {
  const body = text.trimEnd();
  // A mark would split a right-to-left phrase, and reorder its parts.
  const isPlain = other !== undefined && !body.includes('\r') && inOrder(body) === body;
  if (!isPlain) return markWhitespace(text, marksReturns);
  const ranges = tag === 'del' ? changedRanges(body, other.trimEnd()).del : changedRanges(other.trimEnd(), body).ins;
  let end = 0;
  const parts = ranges.filter(([from, to]) => from < to).map(([from, to]) => {
    const unchanged = body.slice(end, from);
    end = to;
    return [unchanged, el('mark', {}, body.slice(from, to))];
  });
  return [parts, markWhitespace(text.slice(end), marksReturns)];
}

/**
 * @param {Row} row
 * @param {boolean} marksReturns
 */
function rowView(row, marksReturns) {
  const { tag, old, now, omitted } = row;
  if (omitted) return el('div', { class: 'gap' }, plural(omitted, 'unchanged line'));
  return el(tag, { 'data-old': old, 'data-new': now }, el('span', { class: 'sign' }, signs[tag]), lineView(row, marksReturns));
}

/**
 * The changes with the lines around them.
 * @param {string} before
 * @param {string} after
 * @param {{isNumbered?: boolean, marksReturns?: boolean}} options Reformatted text has other lines than the stored value.
 * @returns {HTMLElement}
 */
export function diffView(before, after, { isNumbered = false, marksReturns = false } = {}) {
  // A line end that both have at their ends is no line.
  const isWhole = [before, after].every((text) => text === '' || text.endsWith('\n'));
  const [old, now] = [before, after].map((text) =>
    (text === '' ? [] : text.slice(0, isWhole ? -1 : undefined).split('\n')));
  const rows = rowsOf(old, now);
  const view = el('div', { class: 'diff', role: 'group', 'aria-label': 'Diff' });
  const lineCount = Math.max(old.length, now.length);
  view.classList.toggle('numbered', isNumbered && lineCount > 1);
  view.style.setProperty('--digits', String(lineCount).length);
  function showMore() {
    view.lastChild?.remove();
    view.append(...rows.splice(0, rowsAtOnce).map((row) => rowView(row, marksReturns)));
    if (rows.length > 0) view.append(el('div', { class: 'gap' }, `${plural(rows.length, 'more line')} `, button('Show more', showMore)));
  }
  showMore();
  return view;
}
