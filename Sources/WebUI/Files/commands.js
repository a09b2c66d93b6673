// The arguments of the kvctl commands that the web UI suggests.

import { keyText, utf8 } from './bytes.js';

/**
 * @param {Uint8Array} bytes
 * @returns {string} One word for bash or zsh.
 */
export function shellWord(bytes) {
  const text = keyText(bytes);
  if (/^[\w/.:@%+,-]+$/.test(text)) return text;
  // These quotes read the same escapes as a key's text has.
  return /['\\]/.test(text) ? `$'${text.replaceAll("'", "\\'")}'` : `'${text}'`;
}

/**
 * @param {string[]} names Of lost readers, each once.
 * @param {Uint8Array} scope A key or prefix that they all read from; empty if there is none.
 * @returns {string}
 */
export const forgetCommand = (names, scope) => (names.length === 1
  ? `kvctl readers --forget ${shellWord(utf8(names[0]))}`
  : `kvctl readers ${scope.length > 0 ? shellWord(scope) : 'PREFIX'} --forget-all`);
