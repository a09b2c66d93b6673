// The Services view: all services with their health, or the instances of one, updated live.
// Its address is `#/services?in=PREFIX&name=SERVICE`; both values are optional.

import { readApplications, unseenApplications } from './applications.js';
import { prose } from './bidi.js';
import { concat, isEqual, keyFrom, keyText, utf8 } from './bytes.js';
import { keepCurrent } from './current.js';
import { button, el, emptyHint, failure, number, plural, show } from './dom.js';
import { follow } from './follow.js';
import { defaultPrefix, groupServices, overrideKey, readEntry, states, withdrawnEntries } from './instances.js';
import { drain, resume, setWeight } from './overrides.js';
import { mayRead, mayWriteKey, notPermitted } from './permissions.js';
import { masked } from './preview.js';
import { redraw } from './redraw.js';
import { prefixSpan } from './spans.js';

const rowsAtOnce = 200;
const faultsShown = 20;
/** Changes within this time cause one redraw. */
const redrawMilliseconds = 100;

const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
const withSlash = (prefix) =>
  (prefix.length === 0 || prefix[prefix.length - 1] === 0x2f ? prefix : concat(prefix, utf8('/')));
const capitalized = (word) => word[0].toUpperCase() + word.slice(1);
const countOf = (service, state) =>
  service.instances.filter(({ status }) => status === state).length;

export const open = (place, address, page) => new ServicesView(place, address, page);

class ServicesView {
  constructor(place, address, page) {
    this.page = page;
    this.prefix = null;
    this.ending = null;
    this.redraw = null;
    /** What `readEntry` returned for each key; null until the keys are read. */
    this.entries = null;
    this.services = [];
    this.applications = [];
    const field = { spellcheck: 'false', autocapitalize: 'off', autocomplete: 'off' };
    this.filter = el('input', { id: 'filter', type: 'search', input: () => this.draw(), ...field });
    this.prefixField = el('input', { id: 'prefix', ...field });
    this.heading = el('h1');
    this.trouble = el('div');
    this.outdated = el('div');
    this.heads = el('tr');
    this.rows = el('tbody');
    this.table = el('table', {}, el('thead', {}, this.heads), this.rows);
    this.summary = el('span', {}, 'Loading …');
    this.more = button('Show more', () => {
      this.limit += rowsAtOnce;
      this.draw();
    }, { hidden: true });
    this.faults = el('ul', { class: 'names bad' });
    place.append(this.heading,
      el('div', { class: 'tools' },
        el('div', { class: 'tools' }, el('label', { for: 'filter' }, 'Filter'), this.filter),
        el('form', { class: 'tools', submit: (event) => this.submit(event) },
          el('label', { for: 'prefix' }, 'Key prefix'), this.prefixField,
          el('button', {}, 'Open'))),
      this.trouble, this.outdated, el('div', { class: 'scroll' }, this.table),
      el('div', { class: 'foot' }, this.summary, ' ', this.more), this.faults, unseenApplications() ?? '');
    this.update(address);
  }

  close() {
    this.ending.abort();
    clearTimeout(this.redraw);
  }

  submit(event) {
    event.preventDefault();
    this.page.go('services', { in: keyFrom(this.prefixField.value) });
  }

  link(label, name) {
    const prefix = isEqual(this.prefix, defaultPrefix) ? null : this.prefix;
    const href = this.page.address('services', { in: prefix, name: name && utf8(name) });
    return el('a', { href }, label);
  }

  update(address) {
    const prefix = withSlash(address.in ?? defaultPrefix);
    if (this.prefix === null || !isEqual(prefix, this.prefix)) this.start(prefix);
    this.name = address.name?.length ? decoder.decode(address.name) : null;
    this.limit = rowsAtOnce;
    this.filter.value = '';
    this.prefixField.value = keyText(prefix);
    const isList = this.name === null;
    show(this.heading, isList ? 'Services' : [this.link('Services', null), ` / ${this.name}`]);
    this.table.className = isList ? 'service-list' : 'instances';
    const heads = isList
      ? ['Service', ...states.map(capitalized), 'Tags']
      : ['Instance', 'Address', 'Node', 'Status', 'Weight', 'Details', 'Actions'];
    show(this.heads, heads.map((head) => el('th', { scope: 'col' }, head)));
    show(this.rows);
    this.draw();
  }

  start(prefix) {
    this.ending?.abort();
    this.ending = new AbortController();
    this.prefix = prefix;
    this.entries = null;
    show(this.summary, 'Loading …');
    show(this.faults);
    show(this.trouble);
    if (!mayRead(prefixSpan(prefix))) {
      show(this.summary, notPermitted(`all of ${keyText(prefix) || 'the store'}, which this view needs`));
      return;
    }
    const { signal } = this.ending;
    const readWithdrawn = async () => {
      this.applications = await readApplications(signal);
      this.draw();
    };
    show(this.outdated, keepCurrent(this.page.member, signal, readWithdrawn, { startsNow: true }));
    follow(prefix, signal, {
      replace: (pairs) => {
        this.entries = new Map();
        show(this.trouble);
        this.take(pairs);
      },
      change: (pairs) => this.take(pairs),
      fail: (error) => {
        if (this.entries === null) show(this.summary);
        show(this.trouble, failure(error),
          this.entries && el('p', { class: 'bad' }, 'This is the last known state. Retrying …'));
      },
    });
  }

  take(pairs) {
    for (const { key, value, lease } of pairs) {
      const name = decoder.decode(key.subarray(this.prefix.length));
      const entry = value && readEntry(name, decoder.decode(value), Boolean(lease));
      if (entry) this.entries.set(name, entry);
      else this.entries.delete(name);
    }
    if (this.redraw === null) this.redraw = setTimeout(() => this.draw(), redrawMilliseconds);
  }

  draw() {
    clearTimeout(this.redraw);
    this.redraw = null;
    if (this.entries === null) return;
    this.services = groupServices([...this.entries.values(), ...withdrawnEntries(this.applications, this.prefix)]);
    if (this.name === null) this.drawServices();
    else this.drawInstances();
    const faults = [...this.entries].filter(([, { fault }]) => fault);
    show(this.faults, faults.slice(0, faultsShown).map(([key, { fault }]) =>
      el('li', {}, `Skipped ${keyText(this.prefix)}${key}: ${fault}`)),
    faults.length > faultsShown && el('li', {}, `and ${number(faults.length - faultsShown)} more`));
  }

  get service() {
    return this.services.find(({ name }) => name === this.name) ??
      { name: this.name, instances: [] };
  }

  drawServices() {
    const items = this.services.map((service) => ({
      name: service.name, counts: states.map((state) => countOf(service, state)),
      tags: [...new Set(service.instances.flatMap(({ registered }) => registered?.tags ?? []))].sort(),
    }));
    this.drawRows(items, ({ name, tags }) => [name, ...tags], ({ name, counts, tags }) =>
      el('tr', {}, el('th', { scope: 'row' }, this.link(name, name)),
        counts.map((count, index) => el('td', {
          class: `figure ${count ? states[index] : 'quiet'}`, 'data-label': states[index],
        }, number(count))),
        el('td', { class: 'quiet' }, tags.join(', '))));
    show(this.summary, items.length
      ? `${plural(items.length, 'service')}.`
      : emptyHint(`No service is registered under ${keyText(this.prefix)}. Instances appear here with their health.`,
        'kvctl lease run --put /services/web/1=127.0.0.1:8000 -- PROGRAM'));
  }

  drawInstances() {
    const { service } = this;
    const words = (instance) => {
      const { address = '', node = '', zone = '', tags = [], metadata = [] } = instance.registered ?? {};
      return [instance.id, address, node, zone, ...tags, ...metadata.map((pair) => pair.join('=')), statusText(instance)];
    };
    this.drawRows(service.instances, words, (instance) => this.instanceRow(instance));
    const counts = states.filter((state) => countOf(service, state))
      .map((state) => `${number(countOf(service, state))} ${state}`);
    show(this.summary, counts.length ? `${counts.join(', ')}.` : 'No instance is registered.');
  }

  drawRows(items, words, makeRow) {
    const wanted = this.filter.value.trim().toLowerCase();
    const matches = items.filter((item) =>
      words(item).some((word) => word.toLowerCase().includes(wanted)));
    redraw(this.rows, matches.slice(0, this.limit), makeRow);
    this.more.hidden = matches.length <= this.limit;
  }

  instanceRow(instance) {
    const { id, registered, override, status, withdrawal } = instance;
    const isDrained = 'drainReason' in override;
    const action = (label, kind, run) =>
      mayWriteKey(concat(this.prefix, utf8(overrideKey(kind, this.name, id)))) && button(`${label} …`, () => run(this.prefix, this.service, instance), {
        'aria-label': `${label} ${id}`, 'data-action': `${kind} ${id}`,
      });
    const failing = (registered?.checks ?? []).filter((check) => check.status !== 'passing');
    return el('tr', {},
      el('th', { scope: 'row' }, id), el('td', { class: 'address' }, registered?.address),
      el('td', { class: 'node' }, registered?.node,
        registered?.zone && el('p', { class: 'quiet' }, `zone ${registered.zone}`)),
      el('td', { class: `status ${status ?? 'quiet'}` }, statusText(instance)),
      el('td', { class: 'figure', 'data-label': 'weight' },
        String(override.weight ?? registered?.weight ?? ''),
        registered && 'weight' in override &&
          el('span', { class: 'quiet' }, ` (registered ${registered.weight})`)),
      el('td', { class: 'details' },
        override.drainReason && el('p', {}, 'Drained: ', prose(override.drainReason)),
        !registered && withdrawal &&
          el('p', {}, 'Withdrawn until it is ready: ', el('a', { href: '#/changes' }, `application ${withdrawal.application}`)),
        failing.map((check) => el('div', {},
          el('p', { class: check.status }, `${check.name}: ${check.status}`),
          check.output && el('pre', { class: 'value' }, check.output))),
        el('p', { class: 'quiet' }, registered?.tags.join(', ')),
        registered?.metadata.map(([name, text]) => el('p', { class: 'quiet' }, `${name}=`, masked(name, text, text)))),
      el('td', {}, el('div', { class: 'actions' },
        isDrained ? action('Resume', 'drain', resume) : action('Drain', 'drain', drain),
        action('Weight', 'weight', setWeight))));
  }
}

function statusText({ registered, override, withdrawal }) {
  const own = registered?.status ?? withdrawal?.status ?? 'not registered';
  return 'drainReason' in override ? `drained (${own})` : own;
}
