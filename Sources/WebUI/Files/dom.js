// The page is built of nodes, never of markup, so that what stands in keys and values stays text.

import { inOrder } from './bidi.js';

/** An element with attributes, listeners (whatever is a function) and children. */
export function el(name, attributes = {}, ...children) {
  return fill(document.createElement(name), attributes, children);
}

/** The same for pictures. */
export function svg(name, attributes = {}, ...children) {
  return fill(document.createElementNS('http://www.w3.org/2000/svg', name), attributes, children);
}

function fill(node, attributes, children) {
  for (const [key, value] of Object.entries(attributes)) {
    if (typeof value === 'function') node.addEventListener(key, value);
    else if (value !== false && value != null) node.setAttribute(key, value === true ? '' : value);
  }
  node.append(...present(children));
  return node;
}

/** A condition that doesn't hold stands for no child. */
const present = (children) =>
  children.flat(Infinity).filter((child) => child != null && child !== false && child !== '')
    .map((child) => (typeof child === 'string' ? inOrder(child) : child));

/** Puts these in place of what a node holds. */
export const show = (node, ...children) => node.replaceChildren(...present(children));

/** It ignores clicks until its action has finished. */
export function button(label, action, attributes = {}) {
  let isBusy = false;
  async function click(event) {
    if (isBusy) return;
    isBusy = true;
    try {
      await action(event);
    } finally {
      isBusy = false;
    }
  }
  return el('button', { type: 'button', click, ...attributes }, label);
}

export const number = (value) => Number(value).toLocaleString('en-US');

export const plural = (count, one, many = one + 's') =>
  `${number(count)} ${Number(count) === 1 ? one : many}`;

/**
 * Such as `a, b and 3 more`.
 * @param {string[]} names
 * @param {number} limit
 * @returns {string}
 */
export const nameList = (names, limit) =>
  names.slice(0, limit).join(', ') + (names.length > limit ? ` and ${number(names.length - limit)} more` : '');

export function size(byteCount) {
  const units = ['kB', 'MB', 'GB', 'TB'];
  let value = Number(byteCount);
  if (value < 1000) return `${value} B`;
  let unit = -1;
  while (value >= 999.5 && unit < units.length - 1) {
    value /= 1000;
    unit += 1;
  }
  return `${value < 10 ? value.toFixed(1) : Math.round(value)} ${units[unit]}`;
}

/**
 * The two largest units, such as `6 d 23 h`.
 * @param {number | string} seconds
 * @returns {string}
 */
export function duration(seconds) {
  const total = Math.max(0, Number(seconds));
  const units = ['d', 'h', 'min', 's'];
  const counts = [total / 86_400, total / 3600 % 24, total / 60 % 60, total % 60].map(Math.floor);
  const first = counts.findIndex((count) => count > 0);
  return [first, first + 1].filter((index) => counts[index] > 0)
    .map((index) => `${number(counts[index])} ${units[index]}`).join(' ') || '0 s';
}

/**
 * For an empty view: what will appear there, and a command that produces it.
 * @param {string} text
 * @param {string} command
 * @returns {HTMLElement}
 */
export const emptyHint = (text, command) => el('span', {}, `${text} For example: `, el('code', {}, command));

/** Tells what has happened: at the foot of the page, and to screen readers. */
export function say(text) {
  const place = document.getElementById('notice');
  show(place, text);
  clearTimeout(say.timer);
  say.timer = setTimeout(() => { place.textContent = ''; }, 6_000);
}

/** What went wrong, in the place of what should stand there. */
export function failure(error, retry = null) {
  return el('div', { class: 'failure', role: 'alert' },
    el('p', {}, error.message), error.detail && el('p', {}, error.detail),
    retry && button('Try again', retry));
}

/**
 * Runs an action of the user. Its error stays in `place`, which no refresh may touch, until the next one.
 * @param {HTMLElement} place
 * @param {() => Promise<unknown>} action
 * @returns {Promise<boolean>} False after an error.
 */
export async function attempt(place, action) {
  show(place);
  try {
    await action();
    return true;
  } catch (error) {
    if (error.name !== 'AbortError') show(place, failure(error));
    place.scrollIntoView({ block: 'nearest' });
    return false;
  }
}

/**
 * Shows a dialog that holds the focus and gives it back; true if its action was chosen. `look` says what
 * the action is: `danger`, or `main` for one that destroys nothing. `alternative` is another button.
 */
export function ask(title, content, action = null, look = 'danger', alternative = null) {
  return new Promise((resolve) => {
    const submit = action && button(action, () => {
      if ([...dialog.querySelectorAll('[type=checkbox]')].every((box) => box.reportValidity())) dialog.close('yes');
    }, { class: look });
    function keydown(event) {
      if (event.key !== 'Enter' || event.isComposing || !event.target.matches('input')) return;
      // Otherwise the same key would press the button that gets the focus back.
      event.preventDefault();
      submit?.click();
    }
    const dialog = el('dialog', { 'aria-labelledby': 'dialog-title', keydown },
      el('h2', { id: 'dialog-title' }, title), content,
      el('div', { class: 'actions' }, submit, alternative,
        button(action ? 'Cancel' : 'Close', () => dialog.close(''), { autofocus: true })));
    dialog.addEventListener('close', () => {
      dialog.remove();
      resolve(dialog.returnValue === 'yes');
    });
    document.body.append(dialog);
    dialog.showModal();
  });
}

/**
 * Blocks the page with a dialog until some work has finished. Its error is shown in a dialog too, because
 * the view may have changed meanwhile. Throws an `AbortError` after that, and if the user cancels.
 * @param {string} title
 * @param {string} failureTitle
 * @param {(signal: AbortSignal) => Promise<void>} work
 */
export async function waitInDialog(title, failureTitle, work) {
  const cancellation = new AbortController();
  const dialog = el('dialog', { 'aria-labelledby': 'dialog-title' }, el('h2', { id: 'dialog-title' }, title),
    el('div', { class: 'actions' }, button('Cancel', () => dialog.close())));
  dialog.addEventListener('close', () => {
    dialog.remove();
    cancellation.abort();
  });
  document.body.append(dialog);
  dialog.showModal();
  const error = await work(cancellation.signal).then(() => null, (thrown) => thrown);
  // The `close` event comes only with the next frame.
  const isCancelled = !dialog.open;
  dialog.close();
  if (error && !isCancelled) await ask(failureTitle, failure(error));
  if (error || isCancelled) throw new DOMException(failureTitle, 'AbortError');
}
