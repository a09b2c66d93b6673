// What a value is, and how it is shown and typed: as text where nothing is lost by that, else in
// hexadecimal digits.

import { keyText, textOf, utf8 } from './bytes.js';
import { diffView } from './diff.js';
import { button, el, show, size } from './dom.js';
import { lineEnd, lineEndsOf, withLineEndsOf } from './lineends.js';
import { concealed } from './secrets.js';
import { markWhitespace } from './whitespace.js';

/** Bytes of a binary value that are shown at first. */
const firstBinaryBytes = 16_384;
const bytesPerLine = 16;

/** @param {number} byte */
const isControl = (byte) => byte === 0x7f || (byte < 0x20 && byte !== 0x09 && byte !== 0x0a && byte !== 0x0d);

/**
 * @param {Uint8Array} bytes
 * @returns {string | null} Null for a binary value.
 */
export const printableText = (bytes) => (bytes.some(isControl) ? null : textOf(bytes));

/**
 * What a look at a text value does not reveal.
 * @param {Uint8Array} bytes
 * @returns {string[]}
 */
export function hiddenTraits(bytes) {
  const text = printableText(bytes) ?? '';
  const ends = lineEndsOf(text);
  return [
    ends !== 'LF' && `${ends} line ends`,
    /[\p{Zs}\t]$/u.test(text) && 'ends with a space', /^.*\r?\n$/.test(text) && 'ends with a newline',
  ].filter(Boolean);
}

/** `{kind, text}`; a binary value has no text. */
export function inspect(bytes, name = '') {
  const text = printableText(bytes);
  if (text === null) return { kind: 'binary', text: null };
  if (/^\s*[[{]/.test(text) && jsonFault(text) === null) return { kind: 'JSON', text };
  if (/\.ya?ml$/.test(name) || looksLikeYAML(text)) return { kind: 'YAML', text };
  return { kind: 'text', text };
}

/** Why a text is no JSON; null if it is. */
export function jsonFault(text) {
  try {
    JSON.parse(text);
    return null;
  } catch (error) {
    return error.message;
  }
}

function looksLikeYAML(text) {
  if (text.startsWith('---\n')) return true;
  const lines = text.split('\n').filter((line) => /^[^\s#]/.test(line));
  return lines.length > 1 && lines.every((line) => /^(- |-$|[\w."'/-]+:( |$))/.test(line));
}

/**
 * JSON with a line for each member. Numbers and texts stay as they were written, digit by digit.
 */
export function indented(json) {
  const tokens = json.match(/"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{},:]|[^\s[\]{},:"]+/g);
  let text = '';
  let depth = 0;
  const line = () => '\n' + '  '.repeat(depth);
  for (const [index, token] of tokens.entries()) {
    const isEmpty = '[{'.includes(tokens[index - 1]) && ']}'.includes(token);
    if ('[{'.includes(token)) {
      depth += 1;
      text += token + (']}'.includes(tokens[index + 1]) ? '' : line());
    } else if (']}'.includes(token)) {
      depth -= 1;
      text += (isEmpty ? '' : line()) + token;
    } else if (token === ',') text += token + line();
    else text += token === ':' ? ': ' : token;
  }
  return text;
}

/** Lines of an offset, sixteen bytes, and the letters that they are. */
function dump(bytes) {
  const lines = [];
  for (let start = 0; start < bytes.length; start += bytesPerLine) {
    const piece = bytes.subarray(start, start + bytesPerLine);
    const letters = Array.from(piece, (byte) =>
      byte > 0x1f && byte < 0x7f ? String.fromCharCode(byte) : '·').join('');
    lines.push(`${start.toString(16).padStart(8, '0')}  ${digits(piece).padEnd(48)} ${letters}`);
  }
  return lines.join('\n');
}

const digits = (bytes) =>
  Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join(' ');

/**
 * A value to be read.
 * @param {Uint8Array} key
 * @param {Uint8Array} bytes
 * @returns {unknown} Children for `show`.
 */
export const valueView = (key, bytes) => concealed([key], () => openValueView(bytes, inspect(bytes, keyText(key))));

function openValueView(bytes, { kind, text }) {
  if (bytes.length === 0) return el('p', { class: 'quiet' }, 'The value is empty.');
  const place = el('pre', { class: 'value', tabindex: 0, 'aria-label': `Value, ${kind}` });
  const shown = kind === 'binary' ? dump(bytes.subarray(0, firstBinaryBytes)) : kind === 'JSON' ? indented(text) : text;
  show(place, kind === 'binary' ? shown : markWhitespace(shown, lineEndsOf(shown) !== 'CRLF'));
  // The style sheet lets a long value shrink, but not below its first lines.
  place.style.setProperty('--lines', shown.trimEnd().split('\n').length);
  if (kind !== 'binary' || bytes.length <= firstBinaryBytes) return place;
  const rest = button(`Show all ${size(bytes.length)}`, () => {
    place.textContent = dump(bytes);
    rest.remove();
  });
  return [place, rest];
}

/**
 * How a value is typed: `text` to begin with, and `bytes` to make a value of what was typed. Its line
 * ends stay as they are, unless `newLineEnd` is set.
 */
export function typing(bytes) {
  const original = printableText(bytes);
  if (original === null) return { isText: false, text: digitLines(bytes), bytes: fromDigits };
  return {
    isText: true, text: original.replace(lineEnd, '\n'), hasReturns: original.includes('\r'), newLineEnd: '',
    bytes(typed) {
      return utf8(this.newLineEnd ? typed.replaceAll('\n', this.newLineEnd) : withLineEndsOf(original, typed));
    },
  };
}

function digitLines(bytes) {
  const lines = [];
  for (let start = 0; start < bytes.length; start += bytesPerLine) {
    lines.push(digits(bytes.subarray(start, start + bytesPerLine)));
  }
  return lines.join('\n');
}

function fromDigits(typed) {
  const pairs = typed.replace(/\s+/g, '');
  if (!/^([0-9a-fA-F]{2})*$/.test(pairs)) {
    throw new Error('Enter each byte as two hexadecimal digits, such as 0a.');
  }
  return Uint8Array.from(pairs.match(/../g) ?? [], (pair) => parseInt(pair, 16));
}

/**
 * What differs between two values.
 * @param {Uint8Array[]} keys Those that the values come from.
 * @param {Uint8Array} before
 * @param {Uint8Array} after
 * @returns {HTMLElement}
 */
export const comparison = (keys, before, after) => concealed(keys, () => openComparison(before, after));

function openComparison(before, after) {
  const [old, now] = [inspect(before), inspect(after)];
  if (old.text === null || now.text === null) {
    return diffView(digitLines(before), digitLines(after));
  }
  // A member on a line of its own shows what changed in it.
  const isCompact = [old, now].some(({ text }) => !text.trim().includes('\n'));
  if (old.kind === 'JSON' && now.kind === 'JSON' && isCompact) {
    const [left, right] = [indented(old.text), indented(now.text)];
    if (left !== right) return diffView(left, right);
  }
  const marksReturns = [old, now].some(({ text }) => text && lineEndsOf(text) !== 'CRLF');
  return diffView(old.text, now.text, { isNumbered: true, marksReturns });
}
