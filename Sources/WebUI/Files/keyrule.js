// The validation rule that applies to a key.

import { fromBase64, keyText, startsWith } from './bytes.js';
import { el } from './dom.js';
import { readKey } from './listing.js';
import { mayRead, readPermitted } from './permissions.js';
import { classify, maxRules, parseRule, reserved } from './reserved.js';
import { prefixSpan } from './spans.js';

/** A longer rule is collapsed. */
const inlineCharacters = 80;

/**
 * The rule with the longest matching prefix, skipping the exact rules of other keys.
 * @param {Uint8Array} key
 * @returns {Promise<{prefix: Uint8Array, isExact: boolean, text: string} | null>}
 */
async function ruleOf(key) {
  const { kvs } = await readPermitted(prefixSpan(reserved.rule),
    { limit: maxRules, keys_only: true, serializable: true });
  const names = kvs.map((kv) => fromBase64(kv.key)).filter((name) => startsWith(key, classify(name).target));
  for (const name of names.reverse()) {
    const pair = await readKey(name);
    const rule = pair && parseRule(pair);
    if (rule && (!rule.isExact || rule.prefix.length === key.length)) return rule;
  }
  return null;
}

/**
 * @param {Uint8Array} key
 * @returns {Promise<unknown>} Children for `show`.
 */
export async function describeRule(key) {
  const rule = classify(key).kind === 'key' ? await ruleOf(key) : null;
  if (!rule) {
    return mayRead(prefixSpan(reserved.rule)) ? 'No validation rule applies.'
      : 'You may not read the validation rules, but the value is checked against them.';
  }
  const title = `Validation rule for ${rule.isExact ? 'this key' : keyText(rule.prefix) || 'all keys'}: `;
  if (rule.text.length <= inlineCharacters) return [title, el('code', {}, rule.text)];
  return el('details', {}, el('summary', {}, title, el('code', {}, `${rule.text.split(/\s/, 1)[0]} …`)),
    el('pre', { class: 'value' }, rule.text));
}
