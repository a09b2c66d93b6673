// Short forms of a value, for lists.

import { keyText } from './bytes.js';
import { el, size } from './dom.js';
import { isSecret, mask } from './secrets.js';
import { printableText } from './value.js';
import { markWhitespace } from './whitespace.js';

const maxCharacters = 160;
const maxLines = 3;
/** Characters before a match. */
const leadCharacters = 20;
const secretWords = 'passw(or)?d|passphrase|secret|token|credential|(api|access|private)key|[_.-]key(?![a-z])|' +
  '(?<![a-z])(pass|pwd|dsn)(?![a-z])';
/** Names such as `max_tokens` hold a quantity. `api_tokens` and `maxTokenSecret` are still secrets. */
const tokenCounts = /(?<![a-z])(max|min|num)[_.-]?((new|input|output|completion|total)[_.-]?)?tokens(?!ecret)/gi;
const secretName = new RegExp(secretWords, 'i');
/** A setting with such a name, a URL with a password, or a PEM key. */
const secretContent = new RegExp(`(${secretWords})[\\w"' ]{0,40}[:=]|://[^\\s/:@]*:[^\\s/@]+@|PRIVATE KEY-`, 'i');

/**
 * Hides what looks like a secret until a click, even without a mark.
 * @param {string} name
 * @param {string} text What the content is taken from.
 * @param {unknown} content
 * @returns {unknown} Children for `show`.
 */
export function masked(name, text, content) {
  const words = name.replace(/([a-z])([A-Z])/g, '$1_$2').replace(tokenCounts, 'count');
  const isSuspect = secretName.test(words) || secretContent.test(text.replace(tokenCounts, 'count'));
  return isSuspect ? mask(() => content, true) : content;
}

/**
 * @param {Uint8Array[]} keys The value's own key, and those that it is compared with.
 * @param {string} text
 * @param {unknown} content
 * @returns {unknown} Children for `show`.
 */
const listed = (keys, text, content) =>
  (keys.some(isSecret) ? mask(() => content, true) : masked(keyText(keys[0]), text, content));

/**
 * The beginning of a value.
 * @param {Uint8Array} key
 * @param {Uint8Array} value
 * @param {Uint8Array[]} others The keys that it is compared with, whose marks apply too.
 * @returns {unknown} Children for `show`.
 */
export function preview(key, value, others = []) {
  const text = printableText(value);
  if (text === null) return `${size(value.length)}, binary`;
  const start = text.split('\n', maxLines).join('\n').slice(0, maxCharacters);
  return listed([key, ...others], start, start.length < text.trimEnd().length ? start + ' …' : markWhitespace(start, false));
}

/**
 * A match within its line.
 * @param {Uint8Array} key
 * @param {RegExpExecArray} match
 * @returns {unknown} Children for `show`.
 */
export function excerpt(key, { 0: found, index, input }) {
  const end = index + found.length;
  const lead = input.slice(Math.max(0, index - leadCharacters), index).split('\n').pop();
  const [tail] = input.slice(end, end + maxCharacters).split('\n', 1);
  return listed([key], input, [index > lead.length && '… ', lead, el('mark', {}, found), tail,
    end + tail.length < input.trimEnd().length && ' …']);
}
