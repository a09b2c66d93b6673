// Sets of keys, as sorted lists of disjoint `{start, end}`. The end is exclusive; null is no end.

import { concat, fromBase64, prefixEnd, toBase64 } from './bytes.js';

const zero = Uint8Array.of(0);
const endOf = (bytes) => (bytes.length === 1 && bytes[0] === 0 ? null : bytes);

/** Orders keys by their bytes; null comes last. */
export function compare(left, right) {
  if (left === null || right === null) return Number(left === null) - Number(right === null);
  const index = left.findIndex((byte, place) => byte !== right[place]);
  return index < 0 || index >= right.length ? left.length - right.length : left[index] - right[index];
}

export const keySpan = (key) => ({ start: key, end: concat(key, zero) });

/** The keys with a prefix, optionally only from `start` on. */
export const prefixSpan = (prefix, start = prefix) =>
  ({ start: start.length ? start : zero, end: endOf(prefixEnd(prefix)) });

/** Converts from and to the `key` and `range_end` of the JSON gateway. */
export const fromRange = ({ key, range_end: end }) =>
  (end ? { start: fromBase64(key), end: endOf(fromBase64(end)) } : keySpan(fromBase64(key)));
export const toRange = ({ start, end }) => ({ key: toBase64(start), range_end: toBase64(end ?? zero) });

/** Sorts and merges arbitrary spans. */
export function union(spans) {
  const merged = [];
  for (const span of [...spans].sort((left, right) => compare(left.start, right.start))) {
    const last = merged.at(-1);
    if (!last || compare(last.end, span.start) < 0) merged.push({ ...span });
    else if (compare(last.end, span.end) < 0) last.end = span.end;
  }
  return merged;
}

/** The parts of a set that lie within a span. */
export const within = (spans, { start, end }) => spans.map((span) => ({
  start: compare(span.start, start) < 0 ? start : span.start,
  end: compare(span.end, end) < 0 ? span.end : end,
})).filter((span) => compare(span.start, span.end) < 0);

export const covers = (spans, { start, end }) =>
  spans.some((span) => compare(span.start, start) <= 0 && compare(span.end, end) >= 0);
