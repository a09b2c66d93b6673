// What changes below a prefix, as it happens.

import { fromBase64, keyFrom, keyText, startsWith } from './bytes.js';
import { button, el, emptyHint, plural, show } from './dom.js';
import { CallError, codes, converse } from './gateway.js';
import { parentOf } from './listing.js';
import { mayRead, notPermitted, readableParts } from './permissions.js';
import { preview } from './preview.js';
import { reservedPrefix } from './reserved.js';
import { prefixSpan, toRange } from './spans.js';

/** Older ones go. */
const maxRows = 500;
const retryMilliseconds = 1_000;

export const open = (place, address, page) => new LiveView(place, address, page);

class LiveView {
  #ending = null;
  #isPaused = false;
  /** The user's own choice, which outlasts a change of the prefix. */
  #wantsReserved = false;
  #held = [];

  constructor(place, address, page) {
    this.page = page;
    this.prefix = el('input', {
      id: 'prefix', spellcheck: 'false', autocapitalize: 'off', autocomplete: 'off',
      placeholder: 'all keys',
    });
    this.reserved = el('input', { type: 'checkbox', id: 'reserved' });
    this.reserved.addEventListener('change', () => { this.#wantsReserved = this.reserved.checked; });
    this.pause = button('Pause', () => this.togglePause());
    this.state = el('span', { role: 'status', class: 'quiet' });
    this.rows = el('tbody');
    const heads = ['Revision', 'Time', 'Event', 'Key', 'Value'];
    place.append(el('h1', {}, 'Live'),
      el('form', { class: 'tools', submit: (event) => this.submit(event) },
        el('label', { for: 'prefix' }, 'Key prefix'), this.prefix,
        el('button', { class: 'main' }, 'Watch'), this.pause, this.state,
        el('label', {}, this.reserved, ' Include martlet/')),
      el('div', { class: 'scroll' }, el('table', { class: 'changes' }, el('thead', {}, el('tr', {},
        heads.map((head) => el('th', { scope: 'col' }, head)))), this.rows)),
      el('p', { class: 'quiet until-rows' }, emptyHint('Changes appear here as they happen.', 'kvctl put KEY VALUE')));
    this.update(address);
  }

  close() { this.#ending?.abort(); }

  submit(event) {
    event.preventDefault();
    const prefix = keyFrom(this.prefix.value);
    this.page.go('live', { in: prefix.length ? prefix : null });
  }

  update(address) {
    const prefix = address.in ?? new Uint8Array();
    this.prefix.value = keyText(prefix);
    this.reserved.checked = this.#wantsReserved || keyText(prefix).startsWith('martlet');
    this.#ending?.abort();
    this.#ending = new AbortController();
    this.#held = [];
    this.#showPause();
    this.rows.replaceChildren();
    const parts = readableParts(prefixSpan(prefix));
    if (parts.length === 0) show(this.state, notPermitted(keyText(prefix) || 'any key'));
    const status = mayRead(prefixSpan(prefix)) ? 'Watching.' : 'Watching the keys that you may read.';
    for (const part of parts) this.watch(part, status, this.#ending.signal);
  }

  /** Watches until `signal` ends it, and goes on after an interruption where it was. */
  async watch(span, status, signal) {
    let next = '0';
    let cluster = null;
    this.state.textContent = 'Connecting …';
    while (!signal.aborted) {
      const request = { create_request: { ...toRange(span), start_revision: next } };
      try {
        await converse('watch', signal, (send) => send(request), (answer) => {
          const isNewCluster = cluster !== null && answer.header.cluster_id !== cluster;
          cluster = answer.header.cluster_id;
          if (isNewCluster) {
            next = '0';
            this.markGap('The store was restored or replaced. The changes below are from before that.');
            return 'restart';
          }
          if (answer.compact_revision) this.markGap('Some changes are missing here: they were compacted.');
          if (answer.canceled) {
            next = answer.compact_revision ?? '0';
            throw new CallError(answer.compact_revision
              ? 'Some changes are missing: they were compacted.'
              : answer.cancel_reason, codes.outOfRange);
          }
          if (answer.created) this.state.textContent = status;
          // So nothing is missed if the connection ends before the first change.
          const latest = answer.events?.at(-1).kv.mod_revision ??
            (next === '0' ? answer.header.revision : null);
          if (latest !== null) next = String(Number(latest) + 1);
          for (const change of answer.events ?? []) this.receive(change);
        });
      } catch (error) {
        if (signal.aborted) return;
        this.state.textContent = error.code === codes.unanswered
          ? 'The connection is lost. The watch resumes when the member responds.'
          : error.message;
      }
      await new Promise((resolve) => setTimeout(resolve, retryMilliseconds));
    }
  }

  markGap(text) { this.rows.prepend(el('tr', {}, el('td', { colspan: 5, class: 'bad' }, text))); }

  receive(change) {
    // Status reports would crowd out the changes that caused them.
    if (!this.reserved.checked && startsWith(fromBase64(change.kv.key), reservedPrefix)) return;
    const time = new Date().toLocaleTimeString();
    if (!this.#isPaused) return this.add(change, time);
    this.#held.push([change, time]);
    if (this.#held.length > maxRows) this.#held.shift();
    this.#showPause();
  }

  #showPause() {
    const waiting = this.#held.length ? `, ${plural(this.#held.length, 'change')}` : '';
    this.pause.textContent = this.#isPaused ? 'Resume' + waiting : 'Pause';
  }

  add({ type, kv }, time) {
    const key = fromBase64(kv.key);
    const what = type === 'DELETE' ? 'deleted' : kv.version === '1' ? 'created' : 'changed';
    this.rows.prepend(el('tr', { class: what },
      el('td', { class: 'figure' }, kv.mod_revision), el('td', { class: 'figure' }, time),
      el('td', {}, what),
      el('td', {}, el('a', { href: this.page.address('keys', { in: parentOf(key), key }) },
        keyText(key))),
      el('td', { class: 'preview' }, type === 'DELETE' ? '' : preview(key, fromBase64(kv.value)))));
    while (this.rows.childElementCount > maxRows) this.rows.lastChild.remove();
  }

  togglePause() {
    this.#isPaused = !this.#isPaused;
    if (!this.#isPaused) {
      for (const [change, time] of this.#held) this.add(change, time);
      this.#held = [];
    }
    this.#showPause();
  }
}
