// An edit that met a concurrent change: who made that change, and how the two combine.

import { utf8 } from './bytes.js';
import { button, el } from './dom.js';
import { merge } from './merge.js';
import { noteView, readNotes } from './notes.js';
import { concealed } from './secrets.js';
import { comparison, printableText, valueView } from './value.js';
import { markWhitespace } from './whitespace.js';

/** @typedef {{value: Uint8Array, mod_revision: string}} Pair */

const notesShown = 5;
/** With more conflicts, the user chooses between the whole values. */
const maxChoices = 50;

/**
 * One decision between the two sides. Neither is selected at first.
 * @param {string} name
 * @param {string} title
 * @param {{label: string, view: unknown, result: unknown}[]} options
 * @returns {{node: HTMLElement, isMade: () => boolean, result: () => unknown}}
 */
function choice(name, title, options) {
  const inputs = options.map(() => el('input', { type: 'radio', name }));
  return {
    node: el('fieldset', { class: 'choice' }, el('legend', {}, title), options.map(({ label, view }, index) =>
      el('div', {}, el('label', {}, inputs[index], label), view))),
    isMade: () => inputs.some((input) => input.checked),
    result: () => options[inputs.findIndex((input) => input.checked)].result,
  };
}

/**
 * @param {Uint8Array} key
 * @param {import('./merge.js').Conflict} conflict
 * @param {number} index
 */
function lineChoice(key, { mine, theirs, line, isInsertion }, index) {
  const option = (label, lines) => ({
    label, result: lines,
    view: lines.length ? concealed([key], () => el('pre', { class: 'value' }, markWhitespace(lines.join('\n'), true)))
      : el('p', { class: 'quiet' }, 'No lines'),
  });
  return choice(`conflict-${index}`, `Line ${line}`, [option('Keep theirs', theirs), option('Keep mine', mine),
    ...(isInsertion ? [option('Keep both', [...theirs, ...mine])] : [])]);
}

/**
 * @param {Uint8Array} key
 * @param {Uint8Array | null} mine
 * @param {Pair | null} theirs
 */
function valueChoice(key, mine, theirs) {
  const option = (label, bytes) => ({ label, result: bytes, view: bytes && valueView(key, bytes) });
  return choice('conflict', 'The whole value', theirs
    ? [option('Keep theirs', theirs.value), option(mine ? 'Keep mine' : 'Delete it', mine)]
    : [option('Leave it deleted', null), option('Recreate it with my value', mine)]);
}

export class Conflict {
  /**
   * @param {Uint8Array} key
   * @param {Pair | null} base What the edit started from; null for a new key.
   * @param {Uint8Array | null} mine Null for a deletion.
   * @param {Pair | null} theirs What the key holds now; null if it was deleted.
   */
  constructor(key, base, mine, theirs) {
    this.title = !theirs ? 'The key was deleted concurrently'
      : base ? 'The key was modified concurrently' : 'This key already exists';
    const texts = base && mine && theirs && [base.value, mine, theirs.value].map(printableText);
    const merged = texts && !texts.includes(null) && merge(...texts);
    if (!merged || merged.filter((part) => !Array.isArray(part)).length > maxChoices) {
      this.choices = [valueChoice(key, mine, theirs)];
      this.result = this.choices[0].result;
    } else {
      const parts = merged.map((part, index) => (Array.isArray(part) ? part : lineChoice(key, part, index)));
      this.choices = parts.filter((part) => !Array.isArray(part));
      this.result = () => utf8(parts.flatMap((part) => (Array.isArray(part) ? part : part.result())).join('\n'));
    }
    const authors = el('ul', { class: 'authors' });
    /** The other change, with its authors. */
    this.node = el('div', { class: 'conflict' }, authors, base && theirs &&
      el('details', {}, el('summary', {}, 'Their change'), comparison([key], base.value, theirs.value)));
    authorsSince(key, base, theirs).then((lines) => authors.append(...lines));
  }

  /** Whether `result()` can return the combined value, or null to leave the key deleted. */
  get isResolved() { return this.choices.every(({ isMade }) => isMade()); }

  /**
   * @param {() => void} proceed
   * @returns {HTMLElement[]} The choices, and a button that is enabled once all are made.
   */
  controls(proceed) {
    const next = button('Review the result', proceed, { class: 'main', disabled: !this.isResolved });
    const change = () => { next.disabled = !this.isResolved; };
    return [el('div', { class: 'choices', change }, this.choices.map(({ node }) => node)), next];
  }
}

/**
 * @param {Uint8Array} key
 * @param {Pair | null} base
 * @param {Pair | null} theirs
 * @returns {Promise<HTMLElement[]>}
 */
async function authorsSince(key, base, theirs) {
  const upTo = theirs ? Number(theirs.mod_revision) : undefined;
  let changes;
  try {
    changes = await readNotes(key, { upTo, limit: notesShown + 1 });
  } catch (error) {
    return [el('li', {}, `The author could not be read: ${error.message}`)];
  }
  const since = changes.filter(({ revision }) => (base ? revision > Number(base.mod_revision) : revision === upTo));
  const isNoted = theirs ? since[0]?.revision === upTo : since[0]?.kv === null;
  return [
    !isNoted && el('li', {}, theirs ? `Revision ${upTo}: ` : 'Deletion: ', 'no author is recorded'),
    ...since.slice(0, notesShown).map(({ revision, note }) => el('li', {}, `Revision ${revision}: `, noteView(note))),
    since.length > notesShown && el('li', {}, 'and earlier changes'),
  ].filter(Boolean);
}
