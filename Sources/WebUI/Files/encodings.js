// The encodings in which a value can be read as text, and written again without changing a byte.

import { textOf, utf8 } from './bytes.js';

/** @typedef {{name: string, decode: (bytes: Uint8Array) => string | null, encode: (text: string) => Uint8Array}} Encoding */

/** As in all browsers, this includes the additions of Windows-1252. Every byte has its own character. */
const latin1Decoder = new TextDecoder('latin1');
const latin1Bytes = new Map(Array.from({ length: 256 }, (_, byte) => [latin1Decoder.decode(Uint8Array.of(byte)), byte]));

/** @param {string} character */
function latin1Byte(character) {
  if (!latin1Bytes.has(character)) throw new Error(`This value is in Latin-1, which has no “${character}”.`);
  return latin1Bytes.get(character);
}

/** @type {Encoding} */
export const unicode = { name: 'UTF-8', decode: textOf, encode: utf8 };
/** @type {Encoding} */
export const latin1 = {
  name: 'Latin-1', decode: (bytes) => latin1Decoder.decode(bytes), encode: (text) => Uint8Array.from(text, latin1Byte),
};

/** @param {number} byte */
const isControl = (byte) => byte === 0x7f || (byte < 0x20 && byte !== 0x09 && byte !== 0x0a && byte !== 0x0d);

/**
 * @param {...Uint8Array} values
 * @returns {Encoding | null} One that fits all; null if one of them is binary.
 */
export function encodingOf(...values) {
  if (values.some((bytes) => bytes.some(isControl))) return null;
  if (values.every((bytes) => textOf(bytes) !== null)) return unicode;
  return values.some((bytes) => /[\x80-\x9f]/.test(latin1.decode(bytes))) ? null : latin1;
}
