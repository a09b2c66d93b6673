// States what an action creates, changes and deletes, before the user confirms it.

import { el, number, plural } from './dom.js';
import { nameOf } from './reserved.js';
import { comparison } from './value.js';

const keysShown = 20;
const verbs = ['create', 'change', 'delete'];
const capitalized = (text) => text[0].toUpperCase() + text.slice(1);

/** The effects of steps `{key, now, then}`, with their diffs. An effect is `{verb, name, diff}`. */
export const effectsOf = (steps) => steps.map(({ key, now, then }) => ({
  verb: !now ? 'create' : then ? 'change' : 'delete', name: nameOf(key),
  diff: () => comparison([key, then?.key ?? key], now?.value ?? new Uint8Array(), then?.value ?? new Uint8Array()),
}));

const byVerb = (effects) => verbs.map((verb) => [verb, effects.filter((effect) => effect.verb === verb)])
  .filter(([, group]) => group.length > 0);

/** Such as "Change 1 key, delete 2 keys"; empty without effects. */
export function effectsLabel(effects) {
  const text = byVerb(effects).map(([verb, group]) => `${verb} ${plural(group.length, 'key')}`).join(', ');
  return text && capitalized(text);
}

function item({ name, diff }, isOpen) {
  if (!diff) return el('li', {}, name);
  const details = el('details', {
    open: isOpen, toggle: () => details.childElementCount === 1 && details.append(diff()),
  }, el('summary', {}, name));
  return el('li', {}, details);
}

export function effectsView(effects) {
  return el('div', { class: 'effects' }, byVerb(effects).map(([verb, group]) => [
    el('h3', { class: verb }, `${capitalized(verb)}s ${plural(group.length, 'key')}`),
    el('ul', { class: 'names' }, group.slice(0, keysShown).map((effect) => item(effect, effects.length === 1)),
      group.length > keysShown && el('li', {}, `and ${number(group.length - keysShown)} more`)),
  ]));
}
