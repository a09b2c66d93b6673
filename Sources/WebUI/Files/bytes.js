// Keys and values are bytes. People read and type them as text in a notation that loses nothing:
// \xNN stands for a byte that has no visible character of its own, \\ for a backslash.

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
// What shows nothing, or turns the text around it: control and format characters, odd spaces.
const hidden = /[\p{C}\p{Zl}\p{Zp}\\]|(?! )\p{Zs}/u;

export const utf8 = (text) => encoder.encode(text);

/** The text that the bytes are in UTF-8, or null if they are none. */
export function textOf(bytes) {
  try {
    return decoder.decode(bytes);
  } catch {
    return null;
  }
}

const escaped = (bytes) =>
  Array.from(bytes, (byte) => '\\x' + byte.toString(16).padStart(2, '0')).join('');

/** A key as people read it. A space is invisible at either end of a path segment, and after another one. */
export const keyText = (bytes) => escapeHidden(bytes).replace(/(?<=^|[ /]) | (?=$|\/)/g, '\\x20');

function escapeHidden(bytes) {
  const whole = textOf(bytes);
  if (whole !== null && !hidden.test(whole)) return whole;
  let text = '';
  for (let start = 0; start < bytes.length; ) {
    const lead = bytes[start];
    const length = lead < 0x80 ? 1 : lead < 0xe0 ? 2 : lead < 0xf0 ? 3 : 4;
    const piece = bytes.subarray(start, start + length);
    const character = textOf(piece);
    if (character === null) {
      text += escaped(bytes.subarray(start, start + 1));
      start += 1;
    } else {
      if (character === '\\') text += '\\\\';
      else text += hidden.test(character) ? escaped(piece) : character;
      start += piece.length;
    }
  }
  return text;
}

/** The key that somebody typed. */
export function keyFrom(text) {
  const parts = text.split(/(\\x[0-9a-fA-F]{2}|\\\\)/);
  return concat(...parts.map((part, index) => {
    if (index % 2 === 0) return utf8(part);
    return part === '\\\\' ? utf8('\\') : Uint8Array.of(parseInt(part.slice(2), 16));
  }));
}

export function concat(...parts) {
  const whole = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0));
  let end = 0;
  for (const part of parts) {
    whole.set(part, end);
    end += part.length;
  }
  return whole;
}

export const startsWith = (bytes, prefix) =>
  prefix.length <= bytes.length && prefix.every((byte, index) => byte === bytes[index]);

export const isEqual = (left, right) => left.length === right.length && startsWith(left, right);

/** The first key behind all that begin with the prefix; a zero byte alone means the end of all. */
export function prefixEnd(prefix) {
  let length = prefix.length;
  while (length > 0 && prefix[length - 1] === 0xff) length -= 1;
  if (length === 0) return Uint8Array.of(0);
  const end = prefix.slice(0, length);
  end[length - 1] += 1;
  return end;
}

/** The range of all keys that begin with the prefix, as the gateway wants it. */
export const prefixRange = (prefix) => ({
  key: toBase64(prefix.length ? prefix : Uint8Array.of(0)),
  range_end: toBase64(prefixEnd(prefix)),
});

export function fromBase64(text = '') {
  const binary = atob(text);
  // A search decodes megabytes, and `Uint8Array.from` is many times slower than this loop.
  const bytes = new Uint8Array(binary.length);
  for (let index = 0; index < binary.length; index += 1) bytes[index] = binary.charCodeAt(index);
  return bytes;
}

/**
 * The keys that a stored record lists in Base64. Whatever else stands there is left out.
 * @param {unknown} list
 * @returns {Uint8Array[]}
 */
export const listedKeys = (list) => (Array.isArray(list) ? list : [])
  .filter((text) => typeof text === 'string' && /^[A-Za-z0-9+/]*={0,2}$/.test(text) && text.length % 4 === 0)
  .map(fromBase64);

export function toBase64(bytes) {
  let binary = '';
  // A call takes only so many arguments.
  for (let start = 0; start < bytes.length; start += 0x2000) {
    binary += String.fromCharCode(...bytes.subarray(start, start + 0x2000));
  }
  return btoa(binary);
}

/** Bytes within the page's address, where all of them can stand. */
export const toAddress = (bytes) =>
  Array.from(bytes, (byte) => {
    const character = String.fromCharCode(byte);
    if (/[A-Za-z0-9/._~:@-]/.test(character)) return character;
    return '%' + byte.toString(16).toUpperCase().padStart(2, '0');
  }).join('');

export const fromAddress = (text) =>
  concat(...text.split(/(%[0-9a-fA-F]{2})/).map((part, index) =>
    index % 2 ? Uint8Array.of(parseInt(part.slice(1), 16)) : utf8(part)));
