// Where the page begins: the address says which view is open, and each view does the rest.
//
// A view is made with `open(place, address, page)`, told of new addresses with `update(address)`,
// and ended with `close()`. The address is `#/view?name=value&…`, and its values are bytes.

import { refreshBadges } from './badges.js';
import { fromAddress, toAddress } from './bytes.js';
import { pendingSteps, removePending } from './changeset.js';
import { ask, button, el, plural, show as fill } from './dom.js';
import { discardDrafts, hasDrafts } from './editor.js';
import { followFleet, forgetFleet } from './fleet.js';
import { keepFocus } from './focus.js';
import { ignoreRepeatedGestures } from './gestures.js';
import { logOut, token, userName } from './login.js';
import { Member } from './member.js';
import { loadPermissions } from './permissions.js';
import { followMarks } from './secrets.js';
import * as changes from './changes.js';
import * as cluster from './cluster.js';
import * as compare from './compare.js';
import * as keys from './keys.js';
import * as leases from './leases.js';
import * as live from './live.js';
import * as review from './review.js';
import * as rules from './rules.js';
import * as services from './services.js';

const views = { keys, cluster, leases, live, changes, rules, services, compare, review };
const shortcuts = [
  ['/', 'search keys and values'], ['↑ ↓', 'move in the list'],
  ['→ or Enter', 'open a prefix or key'], ['←', 'go to the parent prefix'],
  ['n', 'new key'], ['e', 'edit the open key'], ['Ctrl-S', 'review the edit, then save it'],
  ['Esc', 'back, or close'],
  ['1 … 9', 'keys, cluster, leases, live, changes, rules, services, compare, pending change'],
  ['?', 'this list'],
];

const page = { member: new Member(), address: addressOf, go: (view, values) => {
  location.hash = addressOf(view, values);
} };
let current = null;

function addressOf(view, values = {}) {
  const fields = Object.entries(values).filter(([, value]) => value != null)
    .map(([name, value]) => `${name}=${toAddress(value)}`);
  return `#/${view}${fields.length ? '?' + fields.join('&') : ''}`;
}

function readAddress() {
  const [path, query = ''] = location.hash.replace(/^#\/?/, '').split(/\?(.*)/s);
  const fields = query.split('&').filter(Boolean).map((field) => field.split(/=(.*)/s));
  return {
    name: path in views ? path : 'keys',
    values: Object.fromEntries(fields.map(([name, value = '']) => [name, fromAddress(value)])),
  };
}

function show() {
  const { name, values } = readAddress();
  if (current?.name === name) return current.view.update(values);
  current?.view.close();
  const place = document.getElementById('view');
  place.replaceChildren();
  // All views share this element, so a review would otherwise open past its first keys.
  place.scrollTop = 0;
  place.className = name;
  for (const link of document.querySelectorAll('nav a')) {
    if (link.hash === `#/${name}`) link.setAttribute('aria-current', 'page');
    else link.removeAttribute('aria-current');
  }
  document.title = `${name[0].toUpperCase()}${name.slice(1)} – Martlet`;
  current = { name, view: views[name].open(place, values, page) };
}

/** Opens the view anew with the permissions of the present user. */
async function start() {
  removeEventListener('hashchange', show);
  forgetFleet();
  await loadPermissions();
  followFleet();
  await followMarks();
  fill(document.getElementById('user'), token() !== null && [userName(), button('Log out', leave)]);
  current?.view.close();
  current = null;
  addEventListener('hashchange', show);
  show();
  refreshBadges();
}

function discardUnsaved() {
  discardDrafts();
  removePending(pendingSteps());
}

async function leave() {
  const hasUnsaved = hasDrafts() || pendingSteps().length > 0;
  if (hasUnsaved && !await ask('Log out and discard your unsaved edits?', '', 'Log out')) return;
  discardUnsaved();
  logOut();
}

function showMember() {
  const { member } = page;
  const trouble = document.getElementById('trouble');
  if (trouble.textContent !== member.trouble) trouble.textContent = member.trouble;
  const role = member.isLeader ? 'leader' : member.status?.isLearner ? 'learner' : 'follower';
  document.getElementById('member').textContent = !member.status
    ? '' : member.error ? `${member.name}, unreachable` : `${member.name}, ${role}`;
}

function showPending() {
  const link = document.getElementById('pending');
  const count = pendingSteps().length;
  link.hidden = count === 0;
  link.textContent = `Pending (${count})`;
  link.title = `Your pending change of ${plural(count, 'key')}`;
}

const showShortcuts = () => ask('Keyboard shortcuts', el('table', { class: 'shortcuts' },
  shortcuts.map(([key, meaning]) =>
    el('tr', {}, el('th', { scope: 'row' }, el('kbd', {}, key)), el('td', {}, meaning)))));

function pressed(event) {
  if (!current || document.querySelector('dialog[open]')) return;
  const isSaving = (event.ctrlKey || event.metaKey) && event.key === 's';
  if (isSaving) event.preventDefault();
  const isTyping = event.target.matches('input, textarea, select');
  if (current.view.pressed?.(event, isTyping)) return event.preventDefault();
  if (isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
  if (event.key === '?') {
    showShortcuts();
  } else if (event.key === '/') {
    event.preventDefault();
    if (current.name !== 'keys') {
      history.pushState(null, '', '#/keys');
      show();
    }
    current.view.startSearch();
  } else if (Object.keys(views)[event.key - 1]) {
    page.go(Object.keys(views)[event.key - 1]);
  }
}

ignoreRepeatedGestures();
keepFocus();
page.member.addEventListener('change', showMember);
addEventListener('pendingchange', showPending);
addEventListener('userchange', () => current && start());
addEventListener('userleave', discardUnsaved);
addEventListener('keydown', pressed);
document.getElementById('help').addEventListener('click', showShortcuts);
start();
