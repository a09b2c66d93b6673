// One key: its value and what is known of it, and what can be done with it.

import { isEqual, keyText, toBase64 } from './bytes.js';
import { collect, pendingStep } from './changeset.js';
import { keepCurrent } from './current.js';
import { ask, attempt, button, el, failure, say, show, size } from './dom.js';
import { Editor, hasDraft } from './editor.js';
import { call } from './gateway.js';
import { historyView } from './history.js';
import { KeyStatus } from './keystatus.js';
import { readKey } from './listing.js';
import { hexadecimal } from './member.js';
import { mayEdit, mayRead, notPermitted } from './permissions.js';
import { keySpan } from './spans.js';
import { transactionOf } from './transaction.js';
import { hiddenTraits, inspect, valueView } from './value.js';

export class KeyPane {
  node = el('section', { class: 'pane', 'aria-label': 'Key' });
  #key = null;
  #kv = null;
  #news = el('div', { class: 'news', role: 'status' });
  #outdated = null;
  #problem = null;
  #editor = null;
  #status = null;
  /** Whether it only says that a key can be chosen. */
  #isEmpty = false;
  #reading = new AbortController();

  /**
   * `changed` is told the key that was saved or deleted, `closed` when there is nothing to show.
   */
  constructor(page, { changed, closed }) {
    this.page = page;
    this.changed = changed;
    this.closed = closed;
  }

  close() { this.#reading.abort(); }

  show(key) {
    const isSame = key ? this.#key && isEqual(key, this.#key) : this.#isEmpty;
    if (isSame) return;
    this.#key = key;
    this.#isEmpty = !key;
    if (key) {
      this.read();
    } else {
      this.#begin();
      this.node.replaceChildren(el('p', { class: 'quiet' },
        'Choose a key. Press / to search, ? for all shortcuts.'));
    }
  }

  #begin() {
    this.#editor = null;
    // What was read of one key must never be taken for another's.
    this.#kv = null;
    this.#status = null;
    this.#outdated = null;
    show(this.#news);
    this.#reading.abort();
    this.#reading = new AbortController();
    return this.#reading.signal;
  }

  async read() {
    const key = this.#key;
    const signal = this.#begin();
    if (!mayRead(keySpan(key))) return show(this.node, this.#title(), notPermitted(keyText(key)));
    show(this.node, this.#title());
    try {
      const kv = await readKey(key, '0', signal);
      signal.throwIfAborted();
      this.#kv = kv;
      this.#status = new KeyStatus(key, kv, signal, () => this.#reloadIfChanged(signal));
      this.#outdated = keepCurrent(this.page.member, signal,
        (isNewCluster) => this.#compare(isNewCluster, signal), { startsNow: true });
      if (hasDraft(key)) this.edit();
      else this.#showValue();
    } catch (error) {
      if (error.name === 'AbortError') return;
      show(this.node, this.#title(), failure(error, () => this.read()));
    }
  }

  /**
   * After a revert or a promotion.
   * @param {AbortSignal} signal
   */
  async #reloadIfChanged(signal) {
    const shown = this.#kv;
    const kv = await readKey(this.#key, '0', signal).catch(() => shown);
    if (signal.aborted || this.#editor) return;
    this.changed(null);
    if (kv?.mod_revision !== shown?.mod_revision) this.read();
  }

  /** Tells when the key isn't any more what is shown. Nothing moves under whoever reads or types. */
  async #compare(isNewCluster, signal) {
    const base = () => (this.#editor ? this.#editor.kv : this.#kv);
    const shown = base();
    const { kvs: [now] = [] } = await call('kv/range', { key: toBase64(this.#key), keys_only: true }, signal);
    signal.throwIfAborted();
    if (shown !== base() || this.#editor?.node.inert) return false;
    if (!isNewCluster && now?.mod_revision === shown?.mod_revision) return true;
    const text = isNewCluster ? 'The store was restored or replaced.'
      : now ? `This key was changed at revision ${now.mod_revision}.` : 'This key was deleted.';
    show(this.#news, `${text} `, button('Reload', () => {
      this.changed(null);
      this.read();
    }));
    return true;
  }

  #title() {
    this.#problem = el('div', { class: 'problem' });
    return [
      el('header', {},
        button('‹ Back', () => this.closed(), { class: 'back' }),
        el('h2', {}, keyText(this.#key))),
      this.#news, this.#outdated, this.#problem,
    ];
  }

  #showValue() {
    const kv = this.#kv;
    const isWritable = mayEdit(this.#key);
    const content = kv && inspect(kv.value, keyText(kv.key));
    const actions = kv
      ? [button('Edit', () => this.edit(), { class: 'main', title: 'e' }), button('Delete …', () => this.delete())]
      : button('Create', () => this.edit());
    show(this.node, this.#title(),
      el('div', { class: 'current' },
        kv ? el('dl', { class: 'facts' }, this.#facts(kv, content).map(([name, value]) =>
          el('div', {}, el('dt', {}, name), el('dd', {}, value)))) : el('p', {}, 'This key does not exist.'),
        this.#status.facts, this.#pendingRemark(),
        el('div', { class: 'actions' },
          isWritable ? actions : el('span', { class: 'quiet' }, 'You have read permission only.')),
        kv && valueView(kv.key, kv.value), this.#status.activity),
      historyView(this.#key, this.#reading.signal, isWritable && ((value) => this.edit(value))));
  }

  #pendingRemark() {
    const step = pendingStep(this.#key);
    return step && el('p', { class: 'warning' }, `Your pending change ${step.then ? 'has a new value for' : 'deletes'} this key. `,
      el('a', { href: this.page.address('review') }, 'Review it'));
  }

  #facts(kv, { kind }) {
    return [
      ['type', [kind, ...hiddenTraits(kv.value)].join(', ')], ['size', size(kv.value.length)], ['revision', kv.mod_revision],
      ['version', kv.version], ['created at revision', kv.create_revision],
      ...(kv.lease ? [['lease', el('a', { href: this.page.address('leases') },
        hexadecimal(kv.lease))]] : []),
    ];
  }

  /** Opens the editor, with a value of the past if one is given. */
  edit(bytes = null) {
    this.#openEditor({ key: this.#key, kv: this.#kv, bytes, cautions: this.#status.cautions });
    if (bytes) this.#editor.review();
  }

  /** Opens the editor for a key whose name is still to be typed. */
  create(folder) {
    if (this.#editor && !this.#key) return;
    this.#begin();
    this.#key = null;
    this.#isEmpty = false;
    this.#openEditor({ key: null, kv: null, folder });
  }

  #openEditor(options) {
    const finished = async (saved) => {
      this.#editor = null;
      if (saved) this.changed(saved);
      else if (!this.#key) this.closed();
      if (!this.#key) return;
      await this.read();
      // The focus was in the editor, which is gone.
      this.node.querySelector('button.main')?.focus();
    };
    this.#editor = new Editor({ ...options, finished, rebased: () => show(this.#news) });
    const title = this.#key ? this.#title() : el('header', {}, el('h2', {}, 'New key'));
    show(this.node, title, this.#editor.node);
    this.#editor.write();
  }

  async delete() {
    const { key, value, lease } = this.#kv;
    const step = { key, now: this.#kv, then: null };
    const facts = `${keyText(key)}, ${size(value.length)}${lease ? ', attached to a lease' : ''}`;
    const later = button('Add to the pending change', () => {
      later.closest('dialog').close();
      collect([step]);
      this.#showValue();
    });
    if (!await ask('Delete this key?', el('p', { class: 'names' }, facts), 'Delete', 'danger', later)) return;
    await attempt(this.#problem, async () => {
      const answer = await call('kv/txn', transactionOf([step]), null, '');
      if (!answer.succeeded) throw new Error('Nothing was deleted: the key has changed. Reload it first.');
      say(`Deleted ${keyText(key)}.`);
      this.changed(null);
      this.closed();
    });
  }

  /** True if the key on the keyboard was for this pane. */
  pressed(event) {
    if (this.#editor) return this.#editor.pressed(event);
    const isPlain = !event.ctrlKey && !event.metaKey && !event.altKey;
    if (event.key !== 'e' || !isPlain || !this.#kv || event.target.matches('input')) return false;
    if (mayEdit(this.#key)) this.edit();
    return true;
  }
}
