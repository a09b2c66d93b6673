// Who uses the page, where users count. The token lives as long as the window.

import { el } from './dom.js';

/** A proxy may publish several clusters under one origin. None gets another's token. */
const pathPrefix = new URL('..', location.href).pathname.slice(0, -1);
const storage = `martlet-token${pathPrefix}`;
const nameStorage = `martlet-user${pathPrefix}`;
/** One dialog for all calls that found out at once. */
let asking = null;
/** Renews the token, because a JWT expires even while it is used. Only this module has it, and a reload forgets it. */
let knownPassword = null;
const invalidArgument = 3;

export const token = () => sessionStorage.getItem(storage);

/** The user who logged in last; null if none has. */
export const userName = () => sessionStorage.getItem(nameStorage);

/** Forgets the token, and with a reload everything that was read with it. */
export function logOut() {
  sessionStorage.removeItem(storage);
  sessionStorage.removeItem(nameStorage);
  location.replace(location.pathname);
}

/**
 * Gets a new token: with the known password if `mayRenew`, and otherwise by asking.
 * @param {(name: string, password: string) => Promise<string>} authenticate
 * @param {boolean} mayRenew
 * @returns {Promise<void>}
 */
export function logIn(authenticate, mayRenew) {
  asking ??= replaceToken(authenticate, mayRenew).finally(() => { asking = null; });
  return asking;
}

async function replaceToken(authenticate, mayRenew) {
  if (mayRenew && knownPassword !== null) {
    try {
      sessionStorage.setItem(storage, await authenticate(userName(), knownPassword));
      return;
    } catch (error) {
      if (error.code !== invalidArgument) throw error;
    }
  }
  sessionStorage.removeItem(storage);
  knownPassword = null;
  const previous = userName();
  const { token, name, password } = await ask(authenticate);
  sessionStorage.setItem(storage, token);
  sessionStorage.setItem(nameStorage, name);
  knownPassword = password;
  if (previous === null) dispatchEvent(new Event('userchange'));
  else if (name !== previous) await handOver();
}

/** Another user gets nothing of the previous one's: no edit, no value, and no request that is waiting. */
function handOver() {
  document.body.hidden = true;
  dispatchEvent(new Event('userleave'));
  location.reload();
  return new Promise(() => {});
}

function ask(authenticate) {
  return new Promise((resolve) => {
    const name = el('input', { name: 'name', autocomplete: 'username', required: true, value: userName() });
    const password = el('input',
      { name: 'password', type: 'password', autocomplete: 'current-password' });
    const trouble = el('p', { class: 'failure', role: 'alert', hidden: true });
    const form = el('form', { submit: async (event) => {
      event.preventDefault();
      try {
        const token = await authenticate(name.value, password.value);
        dialog.remove();
        resolve({ token, name: name.value, password: password.value });
      } catch (error) {
        trouble.textContent = error.message;
        trouble.hidden = false;
        password.select();
      }
    } },
    el('label', {}, 'User name ', name), el('label', {}, 'Password ', password), trouble,
    el('div', { class: 'actions' }, el('button', {}, 'Log in')));
    const title = el('h2', { id: 'login-title', tabindex: -1 }, 'Log in to Martlet');
    const dialog = el('dialog', { class: 'login', 'aria-labelledby': 'login-title',
      // Every request waits for the login. A browser lets a page cancel only the first Escape.
      cancel: (event) => event.preventDefault(), close: () => dialog.isConnected && dialog.showModal() },
    title, form);
    // Text that is being typed elsewhere must not continue in one of these fields.
    const isTyping = document.activeElement.matches('input, textarea');
    (isTyping ? title : name.value ? password : name).autofocus = true;
    document.body.append(dialog);
    dialog.showModal();
  });
}
