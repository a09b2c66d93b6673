// Hides the values of the keys that are marked as secret, until a click. SecretMarks.swift defines the marks.
//
// Every function that displays a stored value takes its key, and asks this module.

import { isEqual, keyText, startsWith, textOf } from './bytes.js';
import { button, el } from './dom.js';
import { follow } from './follow.js';
import { classify, reserved } from './reserved.js';

/** @type {Map<string, {prefix: Uint8Array, isExact: boolean}> | null} While they are unknown, every key is secret. */
let marks = null;
let following = null;

/** @param {{key: Uint8Array, value: Uint8Array | null}[]} pairs */
function update(pairs) {
  for (const { key, value } of pairs) {
    if (value === null) marks.delete(keyText(key));
    else marks.set(keyText(key), { prefix: classify(key).target, isExact: textOf(value) === 'exact secret' });
  }
}

/**
 * Follows the marks that concern the present user. The page must open also on a member without a leader.
 * @returns {Promise<void>} Resolves after the first attempt to read them.
 */
export function followMarks() {
  following?.abort();
  following = new AbortController();
  marks = null;
  const ending = following;
  return new Promise((resolve) => {
    ending.signal.addEventListener('abort', () => resolve());
    follow(reserved.mark, ending.signal, {
      replace(pairs) {
        marks = new Map();
        update(pairs);
        resolve();
      },
      change: update,
      fail: () => resolve(),
    }, { serializable: true });
  });
}

/**
 * @param {Uint8Array} key
 * @returns {boolean}
 */
export function isSecret(key) {
  const { kind, target } = classify(key);
  const name = kind === 'staged' ? target : key;
  return marks === null || [...marks.values()].some(({ prefix, isExact }) => (isExact ? isEqual : startsWith)(name, prefix));
}

/**
 * A button that stands for some content. The content is not in the page until the click.
 * @param {() => unknown} content Returns children for `show`.
 * @param {boolean} isInList Its row has the focus, and the keyboard reaches the value on the key's own page.
 * @returns {HTMLElement}
 */
export function mask(content, isInList) {
  const node = button(isInList ? '••••••' : 'Show the secret value', (event) => {
    // It may be within a link or a label.
    event.preventDefault();
    node.replaceWith(isInList ? el('span', {}, content()) : el('div', { class: 'revealed' }, content()));
  }, isInList ? { class: 'mask', title: 'Show the value', 'aria-label': 'Show the value', tabindex: -1 } : { class: 'reveal' });
  return node;
}

/**
 * @param {Uint8Array[]} keys Those whose values the content has.
 * @param {() => unknown} content Returns children for `show`.
 * @returns {unknown} Children for `show`.
 */
export const concealed = (keys, content) => (keys.some(isSecret) ? mask(content, false) : content());
