// The rules for values (docs/reference/validation-rules.md): each is the value of a key, and holds for all keys that begin
// with its prefix.

import { concat, fromBase64, keyFrom, keyText, startsWith, toBase64, utf8 } from './bytes.js';
import { keepCurrent } from './current.js';
import { ask, button, el, emptyHint, failure, number, plural, say, show } from './dom.js';
import { call } from './gateway.js';
import { defaultPrefix as servicePrefix } from './instances.js';
import { parentOf, readKey } from './listing.js';
import { pairOf, pairs } from './memory.js';
import { mayEditSome, mayRead, mayWrite, notPermitted, readableParts, readPermitted } from './permissions.js';
import { redraw } from './redraw.js';
import { maxRules, parseRule, reserved, reservedPrefix } from './reserved.js';
import { keySpan, prefixSpan } from './spans.js';

const rules = reserved.rule;
/** Bytes of values that are checked with one call: a little less than a request may have. */
const bytesAtOnce = 500_000;
const breakersShown = 100;
const help = 'json, yaml, properties, env, integer 1..10, number 0..1.5, boolean, duration, url, ' +
  'one-of red,green, pattern ^v[0-9]+$, or schema or yaml-schema followed by a JSON Schema';

export const open = (place, address, page) => new RulesView(place, page);

/** Checking reads the values, and the server checks only values that the user may write. */
function mayCheck(prefix, isExact) {
  const span = isExact ? keySpan(prefix) : prefixSpan(prefix);
  return mayRead(span) && mayWrite(span);
}

/** Those of the pairs that no rule would let in: `{key, reason}`. */
async function breakers(found, signal) {
  const broken = [];
  for (let start = 0; start < found.length; ) {
    let end = start;
    for (let size = 0; end < found.length; end += 1) {
      size += found[end].key.length + found[end].value.length;
      if (size > bytesAtOnce && end > start) break;
    }
    const kvs = found.slice(start, end)
      .map(({ key, value }) => ({ key: toBase64(key), value: toBase64(value) }));
    const { faults = [], checked } = await call('memory/checkvalues', { kvs }, signal);
    broken.push(...faults.map(({ key, reason }) => ({ key: fromBase64(key), reason })));
    start += Number(checked);
  }
  return broken;
}

/**
 * @param {Uint8Array} prefix
 * @returns {Promise<boolean>}
 */
function confirmBroadRule(prefix) {
  const scope = prefix.length > 0 ? `all keys under ${keyText(prefix)}` : 'all keys';
  return ask(`Apply this rule to ${scope}?`,
    el('p', {}, 'That includes service registrations and locks. They fail unless their values satisfy the rule.'),
    `Apply to ${scope}`);
}

class RulesView {
  #ending = new AbortController();

  constructor(place, page) {
    this.page = page;
    this.rows = el('tbody');
    this.foot = el('div', { class: 'foot', 'aria-live': 'polite' });
    this.hint = el('div', { class: 'foot' });
    place.append(el('h1', {}, 'Validation rules'), keepCurrent(page.member, this.#ending.signal, () => this.#list()),
      el('div', { class: 'tools' },
        mayEditSome(prefixSpan(rules)) && button('New rule …', () => this.edit(null), { class: 'main' })),
      el('div', { class: 'scroll' }, el('table', {}, el('thead', {}, el('tr', {},
        ['Applies to', 'Rule', ''].map((head) => el('th', { scope: 'col' }, head)))),
      this.rows)), this.hint, this.foot);
    this.read();
  }

  update() {}

  close() { this.#ending.abort(); }

  read() { return this.#list().catch((error) => this.#complain(error)); }

  async #list() {
    if (readableParts(prefixSpan(rules)).length === 0) {
      return show(this.hint, notPermitted(`the validation rules (${keyText(rules)})`),
        el('p', {}, 'The editor still checks your values against them.'));
    }
    const { kvs } = await readPermitted(prefixSpan(rules), { limit: maxRules }, this.#ending.signal);
    redraw(this.rows, kvs, (kv) => this.#row({ ...pairOf(kv), ...parseRule(pairOf(kv)) }));
    show(this.hint, kvs.length === 0 &&
      emptyHint('There are no validation rules. A rule rejects invalid values under a prefix.', 'kvctl rules set /app/port integer'));
  }

  #row(rule) {
    const name = keyText(rule.prefix) || 'all keys';
    return el('tr', {},
      el('th', { scope: 'row' }, name,
        rule.prefix.length > 0 && el('span', { class: 'quiet' }, rule.isExact ? ' (key)' : ' (prefix)')),
      el('td', {}, el('div', { class: 'rule' }, rule.text)),
      el('td', {}, el('div', { class: 'actions' },
        mayCheck(rule.prefix, rule.isExact) &&
          button('Check', () => this.check(rule.prefix, rule.isExact), { 'aria-label': `Check ${name}` }),
        mayWrite(keySpan(rule.key)) && [button('Edit …', () => this.edit(rule), { 'aria-label': `Edit the rule for ${name}` }),
          button('Delete …', () => this.delete(rule), { 'aria-label': `Delete the rule for ${name}` })])));
  }

  #complain(error) {
    if (error.name !== 'AbortError') show(this.foot, failure(error));
  }

  /** Asks for a rule until the server takes it, or somebody gives up. */
  async edit(rule) {
    const prefix = el('input', {
      id: 'rule-prefix', value: rule ? keyText(rule.prefix) : '', disabled: rule !== null,
      autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false', autofocus: rule === null,
    });
    const text = el('textarea', {
      id: 'rule', spellcheck: 'false', autocapitalize: 'off', autofocus: rule !== null,
    });
    text.value = rule?.text ?? '';
    const exact = el('input', { id: 'rule-exact', type: 'checkbox', checked: rule?.isExact });
    const reason = el('input', { id: 'reason', autocomplete: 'off' });
    const problem = el('div', {});
    const content = el('div', {},
      el('label', { for: 'rule-prefix' }, 'Key or prefix'), prefix,
      el('label', {}, exact, 'Apply it only to this key, not to longer keys'),
      el('label', { for: 'rule' }, 'Rule'), text, el('p', { class: 'quiet' }, help),
      el('label', { for: 'reason' }, 'Reason'), reason, problem);
    while (await ask(rule ? 'Edit the rule' : 'New rule', content, 'Save', 'main')) {
      const start = rule?.prefix ?? keyFrom(prefix.value);
      const gainsPrefix = !exact.checked && (rule?.isExact ?? true);
      if (gainsPrefix && startsWith(servicePrefix, start) && !await confirmBroadRule(start)) continue;
      const key = toBase64(concat(rules, start));
      try {
        const { succeeded } = await call('kv/txn', {
          compare: [{ key, target: 'MOD', result: 'EQUAL', mod_revision: rule?.mod_revision ?? '0' }],
          success: [{ request_put: { key, value: toBase64(utf8((exact.checked ? 'exact ' : '') + text.value)) } }],
        }, null, reason.value);
        if (!succeeded) {
          throw new Error(rule ? 'This rule was modified concurrently. Nothing was saved.'
            : `A rule for ${keyText(start) || 'all keys'} already exists. Edit that one.`);
        }
        say('The rule is saved.');
        await this.read();
        return mayCheck(start, exact.checked) ? this.check(start, exact.checked) : show(this.foot);
      } catch (error) {
        show(problem, failure(error));
      }
    }
    this.read();
  }

  async delete({ key, prefix, text }) {
    const name = keyText(prefix) || 'all keys';
    const reason = el('input', { id: 'reason', autocomplete: 'off' });
    const content = el('div', {}, el('p', { class: 'rule' }, text),
      el('p', {}, 'This deletes only the rule. No value changes.'),
      el('label', { for: 'reason' }, 'Reason'), reason);
    if (!await ask(`Delete the rule for ${name}?`, content, 'Delete the rule')) return;
    try {
      await call('kv/deleterange', { key: toBase64(key) }, null, reason.value);
      say('The rule is deleted.');
      this.foot.replaceChildren();
    } catch (error) {
      return this.#complain(error);
    }
    this.read();
  }

  /** Lists the keys whose values break their rule. */
  async check(prefix, isExact) {
    const { signal } = this.#ending;
    const name = keyText(prefix) || 'all keys';
    show(this.foot, 'Checking …');
    try {
      const found = (isExact ? [await readKey(prefix, '0', signal)] : (await pairs(prefix, 0, signal)).found)
        .filter((pair) => pair && !startsWith(pair.key, reservedPrefix));
      const broken = await breakers(found, signal);
      const rest = broken.length - breakersShown;
      show(this.foot, broken.length === 0
        ? `${name}: ${plural(found.length, 'value')} checked, all valid.`
        : [el('p', {}, `${name}: ${plural(broken.length, 'value')} of ${number(found.length)} would be ` +
          'rejected. Existing values are kept.'),
        el('ul', { class: 'names' }, broken.slice(0, breakersShown).map(({ key, reason }) => el('li', {},
          el('a', { href: this.page.address('keys', { in: parentOf(key), key }) }, keyText(key)),
          `: ${reason}`)), rest > 0 && el('li', {}, `and ${number(rest)} more`))]);
    } catch (error) {
      this.#complain(error);
    }
  }
}
