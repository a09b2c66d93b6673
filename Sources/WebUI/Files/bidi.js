// Keeps right-to-left text from reordering what surrounds it. Without isolation, the browser swaps
// adjacent Hebrew or Arabic path segments, and pulls a following number or colon to their left.

const letters = '\\u0590-\\u061b\\u061d-\\u08ff\\ufb1d-\\ufdff\\ufe70-\\ufefc\\u{10800}-\\u{10fff}\\u{1e800}-\\u{1efff}';
/** What a phrase may contain between its letters. Slashes, colons, quotes and brackets end it. */
const joiners = '\\p{M}\\p{Join_Control} 0-9,.!?\\-';
const controls = /(\p{Bidi_Control})/gu;
const controlsAndPhrases =
  new RegExp(`${controls.source}|[${letters}](?:[${letters}${joiners}]*[${letters}])?`, 'gu');
/** Elements for one text. The rest of it is isolated as a whole. */
const maxIsolates = 10000;

/**
 * @param {string} text
 * @param {'ltr' | 'rtl' | 'auto'} direction
 * @returns {HTMLElement}
 */
function isolate(text, direction) {
  const node = document.createElement('bdi');
  node.dir = direction;
  node.textContent = text;
  return node;
}

/**
 * The style sheet shows the character's code, and confines its effect to the element.
 * @param {string} character
 * @returns {HTMLElement}
 */
function controlMark(character) {
  const node = isolate(character, 'ltr');
  node.className = 'control';
  node.dataset.code = `U+${character.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')}`;
  return node;
}

/**
 * @param {string} text
 * @param {RegExp} pattern Matches what to isolate, and captures it if it is a control character.
 * @returns {DocumentFragment | string}
 */
function isolateMatches(text, pattern) {
  if (text.search(pattern) < 0) return text;
  const parts = document.createDocumentFragment();
  let end = 0;
  let count = 0;
  for (const { 0: match, 1: control, index } of text.matchAll(pattern)) {
    if (count === maxIsolates) break;
    parts.append(text.slice(end, index), control ? controlMark(control) : isolate(match, 'rtl'));
    end = index + match.length;
    count += 1;
  }
  parts.append(count === maxIsolates ? isolate(text.slice(end), 'ltr') : text.slice(end));
  return parts;
}

/**
 * Left-to-right text, such as a key or a value, with each right-to-left phrase in its place. No
 * character is added, so copying it gives the original.
 * @param {string} text
 * @returns {DocumentFragment | string}
 */
export const inOrder = (text) => isolateMatches(text, controlsAndPhrases);

/**
 * A sentence in any language, such as a reason. Its first letter determines its direction.
 * @param {unknown} text
 * @returns {HTMLElement | null} Null without a text.
 */
export function prose(text) {
  if (!text) return null;
  const node = isolate('', 'auto');
  node.append(isolateMatches(String(text), controls));
  return node;
}
