// The keys: a folder or what a search finds on one side, a key with its value on the other.

import { isEqual, keyText, startsWith, textOf, utf8 } from './bytes.js';
import { keepCurrent } from './current.js';
import { ask, attempt, button, el, emptyHint, failure, number, plural, say, show } from './dom.js';
import { isFocusIdle } from './focus.js';
import { KeyPane } from './keypane.js';
import { firstKeys, foldersOf, listFolder, parentOf } from './listing.js';
import { ListValues } from './listvalues.js';
import { commonPrefix, mayEditSome, mayRead, mayWrite, notPermitted, readableParts } from './permissions.js';
import { append, redraw } from './redraw.js';
import { Search } from './search.js';
import { prefixSpan } from './spans.js';
import { deletePrefix } from './transaction.js';

const entriesAtOnce = 100;
const typingPauseMilliseconds = 200;
const nothing = new Uint8Array();

/** All that the row of an entry shows. */
const stateOf = ({ key, kv, count }) => [keyText(key), kv?.mod_revision, count];

export const open = (place, address, page) => new KeysView(place, address, page);

class KeysView {
  constructor(place, address, page) {
    this.page = page;
    this.place = place;
    this.search = el('input', {
      type: 'search', id: 'search', placeholder: 'Search keys and values', 'aria-label': 'Search',
      autocapitalize: 'off', autocomplete: 'off', spellcheck: 'false', input: () => this.typed(),
    });
    this.keysOnly = el('input', {
      type: 'checkbox', id: 'keys-only', change: () => this.go({ names: this.keysOnly.checked ? nothing : null }),
    });
    this.scope = el('label', { class: 'quiet' }, this.keysOnly, ' Search key names only');
    this.newKey = button('New key', () => this.create());
    this.missing = el('div', { class: 'quiet', 'aria-live': 'polite' });
    this.outdated = el('div', { class: 'quiet' });
    this.path = el('nav', { class: 'path', 'aria-label': 'Key prefix' });
    this.problem = el('div', { class: 'problem' });
    this.list = el('ul', { class: 'entries' });
    this.foot = el('div', { class: 'foot', 'aria-live': 'polite' });
    this.pane = new KeyPane(page, {
      changed: (key) => this.changed(key),
      closed: () => this.go({ key: null, new: null }),
    });
    place.append(el('h1', { class: 'unseen' }, 'Keys'),
      el('section', { class: 'browser', 'aria-label': 'Keys' },
        el('div', { class: 'tools' }, this.search, this.newKey),
        this.scope, this.path, this.problem, this.outdated, this.list, this.missing, this.foot),
      this.pane.node);
    this.update(address);
  }

  close() {
    clearTimeout(this.typing);
    this.reading?.abort();
    this.pane.close();
  }

  /** Goes to another address; what isn't named stays as it is. */
  go(values) { this.page.go('keys', { ...this.address, ...values }); }

  update(address) {
    clearTimeout(this.typing);
    // A user with limited permissions starts at the prefix that contains them.
    const home = foldersOf(commonPrefix()).at(-1);
    if (home && !address.in) address = { ...address, in: home };
    const former = this.address;
    this.address = address;
    const folder = address.in ?? nothing;
    const text = this.text;
    if (this.search.value !== text) this.search.value = text;
    this.scope.hidden = !text;
    this.keysOnly.checked = address.names != null;
    this.newKey.hidden = !mayEditSome(prefixSpan(folder));
    if (!former || !isEqual(former.in ?? nothing, folder) || (former.names != null) !== this.keysOnly.checked ||
      !isEqual(former.find ?? nothing, address.find ?? nothing)) {
      this.showPath(folder);
      this.read(former?.in);
    }
    const isNew = address.new != null && !this.newKey.hidden;
    this.place.classList.toggle('has-key', isNew || Boolean(address.key));
    if (isNew) this.pane.create(folder);
    else this.pane.show(address.key ?? null);
    this.list.querySelectorAll('a').forEach((link) => this.mark(link));
  }

  /** What is searched for. */
  get text() { return textOf(this.address.find ?? nothing) ?? ''; }

  changed(key) {
    if (key && !isEqual(key, this.address.key ?? nothing)) {
      this.page.go('keys', { in: parentOf(key), key });
    }
    this.read();
  }

  // MARK: The list

  showPath(folder) {
    show(this.problem);
    const step = (prefix, name) =>
      el('a', { href: this.page.address('keys', { in: prefix }) }, name);
    const folders = foldersOf(folder);
    show(this.path, step(nothing, 'All keys'), folders.map((prefix, index) =>
      step(prefix, keyText(prefix.subarray(folders[index - 1]?.length ?? 0)))),
    folder.length > 0 && el('span', { class: 'tools' },
      el('a', { href: this.page.address('changes', { in: folder }) }, 'Changes'),
      el('a', { href: this.page.address('live', { in: folder }) }, 'Watch'),
      el('a', { href: this.page.address('compare', { from: folder }) }, 'Compare'),
      mayRead(prefixSpan(folder)) && mayWrite(prefixSpan(folder)) &&
        button('Delete all …', () => this.deleteFolder(folder), { class: 'quiet' })));
  }

  /**
   * Reads the list anew. Whoever was in it goes on at its first entry, or at the folder just left.
   */
  read(left = null) {
    this.reading?.abort();
    this.reading = new AbortController();
    this.goesOn = this.list.contains(document.activeElement);
    this.left = this.goesOn ? left ?? nothing : nothing;
    this.list.replaceChildren();
    const { text, reading: { signal } } = this;
    const values = new ListValues(signal);
    show(this.missing, values.node);
    this.isListed = false;
    const prefix = text.startsWith('/') ? nothing : this.address.in ?? nothing;
    const search = text && new Search(prefix, text, this.keysOnly.checked, signal);
    const refresh = (isNewCluster) => {
      if (isNewCluster) return this.read();
      return search ? this.offerSearch(search) : this.refreshFolder(values, signal);
    };
    show(this.outdated, keepCurrent(this.page.member, signal, refresh));
    if (!text) return this.readFolder(null, values, signal);
    this.find(search);
  }

  async readFolder(from, values, signal) {
    const folder = this.address.in ?? nothing;
    if (readableParts(prefixSpan(folder)).length === 0) {
      return show(this.foot, notPermitted(keyText(folder) || 'any key'));
    }
    this.foot.replaceChildren('Loading …');
    this.isListed = false;
    try {
      const next = await listFolder(folder, from, entriesAtOnce, signal, (entry) => {
        if (signal.aborted) return;
        if (!entry.kv) values.skip();
        this.add(entry, folder.length, entry.kv && values.add(entry.key));
      });
      this.finishFolder(next, values, signal);
      values.load();
    } catch (error) {
      this.failed(error, () => this.readFolder(from, values, signal));
    }
  }

  finishFolder(next, values, signal) {
    signal.throwIfAborted();
    this.isListed = true;
    this.hasMore = Boolean(next);
    this.foot.replaceChildren(next
      ? button('More', () => {
        this.goesOn = true;
        this.readFolder(next, values, signal);
      })
      : this.list.childElementCount ? '' : emptyHint('There are no keys here. Write one to see it.', 'kvctl put KEY VALUE'));
  }

  /** Reads as many entries as are listed, and only the values that have changed. False if it must be repeated. */
  async refreshFolder(values, signal) {
    if (!this.isListed) return false;
    const folder = this.address.in ?? nothing;
    const count = this.list.childElementCount;
    const pageCount = Math.max(1, Math.ceil(count / entriesAtOnce));
    const entries = [];
    const next = await listFolder(folder, null, pageCount * entriesAtOnce, signal, (entry) => entries.push(entry));
    signal.throwIfAborted();
    if (!this.isListed || count !== this.list.childElementCount) return false;
    const drawn = [];
    redraw(this.list, entries, (entry) => {
      const followsLast = entry.kv && drawn.at(-1)?.kv && entries[entries.indexOf(entry) - 1] === drawn.at(-1);
      if (!followsLast) values.skip();
      drawn.push(entry);
      return this.row(entry, folder.length, entry.kv && values.add(entry.key));
    }, stateOf);
    if (!this.list.querySelector('[tabindex="0"]')) this.list.querySelector('a')?.setAttribute('tabindex', 0);
    values.skip();
    if (drawn.some(({ kv }) => kv)) values.load();
    if (drawn.length > 0 || entries.length !== count || Boolean(next) !== this.hasMore) this.finishFolder(next, values, signal);
    return true;
  }

  /** A search reads too much to repeat it unasked. */
  offerSearch({ scan: { revision } }) {
    if (revision === '0') return false;
    if (Number(this.page.member.status.header.revision) <= Number(revision)) return true;
    show(this.outdated, 'The store has changed since this search. ', button('Search again', () => this.read()));
    return true;
  }

  async find(search) {
    const progress = el('span', {}, 'Searching … ');
    show(this.foot, progress, button('Stop', () => search.pause()));
    try {
      await search.run((kv, value) => this.add({ key: kv.key, kv }, search.prefix.length, value),
        () => show(progress, `Searching, ${plural(search.left, 'key')} left … `));
      const found = `${plural(this.list.childElementCount, 'key')} found`;
      show(this.foot, search.left === 0 ? `${found}.` : [
        `${found} so far. Stopped after ${plural(search.seen, 'key')}, with ${number(search.left)} left. `,
        button('Continue', () => this.find(search))]);
    } catch (error) {
      this.failed(error, () => this.find(search));
    }
  }

  failed(error, retry) {
    if (error.name !== 'AbortError') this.foot.replaceChildren(failure(error, retry));
  }

  row({ key, kv, count }, start, value) {
    const isFolder = count !== undefined;
    const values = isFolder ? { in: key } : { ...this.address, new: null, key };
    const link = el('a', {
      href: this.page.address('keys', values), class: isFolder ? 'folder' : 'key',
      tabindex: this.list.childElementCount ? -1 : 0,
    }, el('span', { class: 'name' }, keyText(key.subarray(start))),
    value && el('span', { class: 'preview' }, value),
    isFolder && el('span', { class: 'figure', 'aria-label': plural(count, 'key') }, number(count)),
    !isFolder && kv.lease && el('span', { class: 'figure' }, 'lease'));
    link.bytes = isFolder ? null : key;
    this.mark(link);
    return el('li', {}, link);
  }

  add(entry, start, value) {
    const row = this.row(entry, start, value);
    append(this.list, row, stateOf(entry));
    if (this.goesOn || (!entry.kv && startsWith(this.left, entry.key))) this.focus(row.firstChild);
    this.goesOn = false;
  }

  /** Marks the key that is open. */
  mark(link) {
    const isOpen = link.bytes && this.address.key && isEqual(link.bytes, this.address.key);
    if (isOpen) link.setAttribute('aria-current', 'true');
    else link.removeAttribute('aria-current');
  }

  typed() {
    clearTimeout(this.typing);
    this.typing = setTimeout(() => {
      const text = this.search.value;
      // Going back leads to what was there before the search, not to each letter of it.
      const find = text ? utf8(text) : null;
      const address = this.page.address('keys', { ...this.address, find });
      if (this.address.find) history.replaceState(null, '', address);
      else history.pushState(null, '', address);
      this.update({ ...this.address, find });
    }, typingPauseMilliseconds);
  }

  // MARK: Changes

  create() {
    if (!this.newKey.hidden) this.go({ key: null, new: nothing });
  }

  async deleteFolder(folder) {
    await attempt(this.problem, async () => {
      const { keys, count, revision } = await firstKeys(folder, 10);
      const rest = count - keys.length;
      const names = el('ul', { class: 'names' }, keys.map((kv) => el('li', {}, keyText(kv.key))),
        rest > 0 && el('li', {}, `and ${number(rest)} more`));
      if (!await ask(`Delete all keys under ${keyText(folder)}?`, names,
        `Delete ${plural(count, 'key')}`)) return;
      say(`Deleted ${plural(await deletePrefix(folder, revision), 'key')}.`);
      this.page.go('keys', { in: parentOf(folder) });
    });
  }

  // MARK: Keyboard

  startSearch() {
    this.search.focus();
    this.search.select();
  }

  /** True if the key was for this view. */
  pressed(event, isTyping) {
    if (this.pane.pressed(event)) return true;
    if (event.target === this.search) return this.pressedInSearch(event);
    if (isTyping || event.ctrlKey || event.metaKey || event.altKey) return false;
    const links = [...this.list.querySelectorAll('a')];
    const place = links.indexOf(document.activeElement);
    // Elsewhere the arrows do what they always do: scroll a long value, for instance.
    const isElsewhere = place < 0 && !isFocusIdle();
    if (isElsewhere && event.key.startsWith('Arrow')) return false;
    const focus = (index) => {
      const link = links[Math.max(0, Math.min(index, links.length - 1))];
      if (link) this.focus(link);
      return true;
    };
    switch (event.key) {
      case 'ArrowDown': return focus(place + 1);
      case 'ArrowUp': return focus(place - 1);
      case 'ArrowRight': links[place]?.click(); return place >= 0;
      case 'ArrowLeft': {
        const folder = this.address.in;
        if (folder?.length) this.page.go('keys', { in: parentOf(folder) });
        return true;
      }
      case 'Escape': this.go({ key: null, new: null }); return true;
      case 'n': this.create(); return true;
      default: return false;
    }
  }

  /** The tab key finds one entry of the list, the arrows lead to the others. */
  focus(link) {
    this.list.querySelector('[tabindex="0"]')?.setAttribute('tabindex', -1);
    link.setAttribute('tabindex', 0);
    link.focus();
  }

  pressedInSearch(event) {
    if (event.key === 'ArrowDown' || event.key === 'Enter') {
      this.list.querySelector('a')?.focus();
      return true;
    }
    if (event.key !== 'Escape') return false;
    this.search.value = '';
    this.typed();
    this.search.blur();
    return true;
  }
}
