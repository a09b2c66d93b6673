// Who uses the page, where users count. The token lives as long as the window.

import { el } from './dom.js';

/** A proxy may publish several clusters under one origin. None gets another's token. */
const pathPrefix = new URL('..', location.href).pathname.slice(0, -1);
const storage = `martlet-token${pathPrefix}`;
const nameStorage = `martlet-user${pathPrefix}`;
/** One dialog for all calls that found out at once. */
let asking = null;

export const token = () => sessionStorage.getItem(storage);

/** The user who logged in last; null if none has. */
export const userName = () => sessionStorage.getItem(nameStorage);

/** Forgets the token, and with a reload everything that was read with it. */
export function logOut() {
  sessionStorage.removeItem(storage);
  sessionStorage.removeItem(nameStorage);
  location.replace(location.pathname);
}

/** Asks who it is until somebody knows; `authenticate` gets a token for a name and a password. */
export function logIn(authenticate) {
  sessionStorage.removeItem(storage);
  asking ??= ask(authenticate).then(({ token, name }) => {
    const isAnother = name !== userName();
    sessionStorage.setItem(storage, token);
    sessionStorage.setItem(nameStorage, name);
    asking = null;
    if (isAnother) dispatchEvent(new Event('userchange'));
  });
  return asking;
}

function ask(authenticate) {
  return new Promise((resolve) => {
    const name = el('input', { name: 'name', autocomplete: 'username', required: true });
    const password = el('input',
      { name: 'password', type: 'password', autocomplete: 'current-password' });
    const trouble = el('p', { class: 'failure', role: 'alert', hidden: true });
    const form = el('form', { submit: async (event) => {
      event.preventDefault();
      try {
        const token = await authenticate(name.value, password.value);
        dialog.remove();
        resolve({ token, name: name.value });
      } catch (error) {
        trouble.textContent = error.message;
        trouble.hidden = false;
        password.select();
      }
    } },
    el('label', {}, 'User name ', name), el('label', {}, 'Password ', password), trouble,
    el('div', { class: 'actions' }, el('button', {}, 'Log in')));
    const dialog = el('dialog', { class: 'login', 'aria-labelledby': 'login-title',
      // Every request waits for the login. A browser lets a page cancel only the first Escape.
      cancel: (event) => event.preventDefault(), close: () => dialog.isConnected && dialog.showModal() },
    el('h2', { id: 'login-title' }, 'Log in to Martlet'), form);
    document.body.append(dialog);
    dialog.showModal();
  });
}
