// The leases: how long each still has, and which keys go with it.

import { fromBase64, keyFrom, keyText } from './bytes.js';
import { attempt, button, duration, el, emptyHint, failure, number, plural, say, show } from './dom.js';
import { call, codes } from './gateway.js';
import { parentOf } from './listing.js';
import { lockTable, readLocks } from './locks.js';
import { hexadecimal } from './member.js';
import { readPermitted } from './permissions.js';
import { confirmAndRevoke } from './revoke.js';
import { prefixSpan } from './spans.js';
import { readLease } from './wills.js';

const leasesAtOnce = 50;
/** Keys that are named of each lease. */
const keysNamed = 20;
const refreshMilliseconds = 5_000;
const typingPauseMilliseconds = 300;
/** Keys that are searched for leases when the user may not list them all. */
const keysSearched = 2_000;

const ifDenied = (fallback) => (error) => {
  if (error.code !== codes.permissionDenied) throw error;
  return fallback();
};

/** The IDs of all leases, or else of those with a readable key or a pending confirmation. */
async function listLeases(pending, signal) {
  const all = await call('lease/leases', {}, signal).catch(ifDenied(() => null));
  if (all) return { ids: (all.leases ?? []).map(({ ID }) => ID), remark: '' };
  const { kvs, count } = await readPermitted(prefixSpan(new Uint8Array()),
    { limit: keysSearched, keys_only: true, serializable: true }, signal);
  const ids = [...new Set([...kvs, ...pending].map(({ lease }) => lease).filter(Boolean))];
  const keys = count > kvs.length ? `the first ${number(kvs.length)} keys` : 'keys';
  return { ids, remark: `Only the leases of ${keys} that you may read are listed. ` };
}

/**
 * Keeps the leases whose ID contains a text, or that have a key with that prefix.
 * @param {{ids: string[], remark: string}} list
 * @param {string} text
 * @param {AbortSignal} signal
 */
async function filtered(list, text, signal) {
  if (!text) return list;
  const { kvs, count } = await readPermitted(prefixSpan(keyFrom(text)),
    { limit: keysSearched, keys_only: true, serializable: true }, signal);
  const byID = list.ids.filter((ID) => hexadecimal(ID).padStart(16, '0').includes(text.toLowerCase()));
  return {
    ids: [...new Set([...kvs.map(({ lease }) => lease).filter(Boolean), ...byID])],
    remark: count > kvs.length ? `Only the first ${number(kvs.length)} keys with this prefix were searched. ` : list.remark,
  };
}

export const open = (place, address, page) => new LeasesView(place, page);

class LeasesView {
  #shown = leasesAtOnce;
  #ending = new AbortController();

  constructor(place, page) {
    this.page = page;
    this.rows = el('tbody');
    this.foot = el('div', { class: 'foot' }, 'Loading …');
    this.problem = el('div', { class: 'problem' });
    this.locks = el('section');
    this.filter = el('input', {
      id: 'filter', type: 'search', placeholder: 'Lease ID or key prefix', spellcheck: 'false',
      autocapitalize: 'off', autocomplete: 'off', input: () => this.readAfter(typingPauseMilliseconds),
    });
    const heads = ['Lease', 'Remaining', 'TTL', 'Keys', ''];
    place.append(el('h1', {}, 'Leases'),
      el('div', { class: 'tools' }, el('label', { for: 'filter' }, 'Filter'), this.filter), this.problem,
      el('div', { class: 'scroll' }, el('table', { class: 'leases' }, el('thead', {}, el('tr', {},
        heads.map((head) => el('th', { scope: 'col' }, head)))), this.rows)), this.foot, this.locks);
    this.ticking = setInterval(() => this.tick(), 1_000);
    this.read();
  }

  update() {}

  close() {
    clearInterval(this.ticking);
    clearTimeout(this.refreshing);
    this.#ending.abort();
  }

  /** @param {number} milliseconds */
  readAfter(milliseconds) {
    clearTimeout(this.refreshing);
    this.#ending.abort();
    this.#ending = new AbortController();
    this.refreshing = setTimeout(() => this.read(), milliseconds);
  }

  async read() {
    clearTimeout(this.refreshing);
    const { signal } = this.#ending;
    try {
      const { pending = [] } = await call('memory/wills', {}, signal).catch(() => ({}));
      const { ids, remark } = await filtered(await listLeases(pending, signal), this.filter.value.trim(), signal);
      const leases = await Promise.all(ids.slice(0, this.#shown).map((ID) =>
        readLease(ID, pending.find((will) => will.lease === ID), signal)));
      signal.throwIfAborted();
      // One that ended meanwhile has no time that it was granted.
      this.show(leases.filter((lease) => lease.grantedTTL));
      this.foot.replaceChildren(
        ids.length === 0 && !this.filter.value
          ? emptyHint('There are no leases. Expiring keys, locks and registrations have them.', 'kvctl put --ttl 60s KEY VALUE')
          : plural(ids.length, 'lease') + '.', ' ', remark,
        ids.length > this.#shown ? button('Show more', () => {
          this.#shown += leasesAtOnce;
          this.read();
        }) : '');
      show(this.locks, lockTable(await readLocks(signal), this.page));
    } catch (error) {
      if (error.name === 'AbortError') return;
      this.foot.replaceChildren(failure(error, () => this.read()));
    }
    if (!signal.aborted) this.readAfter(refreshMilliseconds);
  }

  show(leases) {
    this.rows.replaceChildren(...leases.map((lease) => this.#row(lease)));
    this.tick();
  }

  #row({ ID, TTL, grantedTTL, keys = [], will, isHidden, mayRevoke }) {
    const names = keys.slice(0, keysNamed).map(fromBase64);
    const left = el('td', { class: 'figure left' });
    left.endsAt = performance.now() + 1000 * Number(TTL ?? 0);
    return el('tr', {},
      el('th', { scope: 'row' }, hexadecimal(ID)), left,
      el('td', { class: 'figure' }, duration(grantedTTL)),
      el('td', {}, names.length === 0 && !will &&
        el('span', { class: 'quiet' }, isHidden ? 'includes keys that you may not read' : 'none'),
        will?.key_count && el('p', {}, `Reverts a pending change of ${plural(will.key_count, 'key')} on expiry`),
        will?.runs_txn && el('p', {}, 'Runs a last will on expiry'),
        names.map((key) => el('a', {
          href: this.page.address('keys', { in: parentOf(key), key }), class: 'bound',
        }, keyText(key))),
        keys.length > keysNamed && `and ${number(keys.length - keysNamed)} more`),
      el('td', {}, mayRevoke && button('Revoke …', () => this.end(ID), {
        'aria-label': `Revoke lease ${hexadecimal(ID)}`, 'data-lease': ID,
      })));
  }

  tick() {
    for (const left of this.rows.querySelectorAll('.left')) {
      const seconds = Math.max(0, Math.ceil((left.endsAt - performance.now()) / 1000));
      left.textContent = duration(seconds);
    }
  }

  async end(ID) {
    await attempt(this.problem, async () => {
      if (!await confirmAndRevoke(ID, `Revoke lease ${hexadecimal(ID)}?`)) return;
      say('The lease is revoked.');
      this.read();
    });
  }
}
