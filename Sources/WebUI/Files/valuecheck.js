// Has the server check a value: against the key's validation rule, and for its syntax.

import { concat, keyText, startsWith, toBase64, utf8 } from './bytes.js';
import { call } from './gateway.js';
import { classify } from './reserved.js';
import { inspect } from './value.js';

const byteOrderMark = utf8('\ufeff');
/** Their content may resemble JSON or YAML without being either. */
const otherFormats = /\.(properties|env|ini|conf|cfg|txt|md|tmpl|tpl|jsonc|json5|jsonl|ndjson)$|(^|\/)\.env\.[^/]*$/i;

/**
 * The format that a value should have: by the key's name, or else by the value that it replaces, or
 * else by its own beginning.
 * @param {Uint8Array} key
 * @param {Uint8Array} value
 * @param {Uint8Array | undefined} former
 * @returns {'JSON' | 'YAML' | 'TOML' | null}
 */
export function expectedFormat(key, value, former) {
  const name = keyText(key);
  if (!['key', 'staged'].includes(classify(key).kind)) return null;
  if (/\.json$/i.test(name)) return 'JSON';
  if (/\.ya?ml$/i.test(name)) return 'YAML';
  if (/\.toml$/i.test(name)) return 'TOML';
  if (otherFormats.test(name)) return null;
  const { kind, text } = inspect(value);
  const known = [former && inspect(former).kind, kind].find((format) => format === 'JSON' || format === 'YAML');
  return known ?? (/^\s*(\{\s*"|\[\s*[{"])/.test(text ?? '') ? 'JSON' : null);
}

/**
 * @param {Uint8Array} key
 * @param {Uint8Array} value
 * @returns {Promise<string | undefined>}
 */
async function reasonAgainst(key, value) {
  const { faults } = await call('memory/checkvalues', { kvs: [{ key: toBase64(key), value: toBase64(value) }] });
  return faults?.[0].reason;
}

/**
 * Needs write permission for the key.
 * @param {Uint8Array} key
 * @param {Uint8Array} value
 * @param {Uint8Array} [former] The value that it replaces.
 * @returns {Promise<{message: string, isWarning: boolean} | null>} A warning does not prevent a write.
 */
export async function checkValue(key, value, former) {
  const rejection = await reasonAgainst(key, value);
  if (rejection) return { message: rejection, isWarning: false };
  const format = expectedFormat(key, value, former);
  if (!format) return null;
  // The readers of configuration files accept the mark.
  const document = startsWith(value, byteOrderMark) ? value.subarray(byteOrderMark.length) : value;
  const fault = await reasonAgainst(concat(utf8(`martlet/syntax/${format.toLowerCase()}/`), key), document);
  if (!fault) return null;
  return { message: `This is not valid ${format}: ${fault.replace(`invalid ${format}: `, '')}`, isWarning: true };
}
