// The arguments of the kvctl commands that the web UI suggests.

import { keyText } from './bytes.js';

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
