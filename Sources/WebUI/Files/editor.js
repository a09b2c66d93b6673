// Changes a key's value: typed, compared, saved. What is saved replaces exactly the revision that
// was compared with, so nobody's change is lost, whoever was faster.

import { isEqual, keyFrom, keyText } from './bytes.js';
import { collect, pendingStep } from './changeset.js';
import { CodeField } from './codefield.js';
import { Conflict } from './conflict.js';
import { ask, button, el, failure, say, show } from './dom.js';
import { mayEdit } from './permissions.js';
import { Saving } from './saving.js';
import { Validation } from './validation.js';
import { comparison, hiddenTraits, indented, jsonFault, typing } from './value.js';
import { expectedFormat } from './valuecheck.js';

/** What was typed and not saved, by key: going elsewhere and back finds it again. */
const drafts = new Map();
const draftName = (key) => (key ? keyText(key) : '');

addEventListener('beforeunload', (event) => {
  if (drafts.size) event.preventDefault();
});

export const hasDraft = (key) => drafts.has(draftName(key));
export const hasDrafts = () => drafts.size > 0;
export const discardDrafts = () => drafts.clear();

export class Editor {
  /**
   * `kv` is what the key holds now, or null; `key` is null for one whose name is still to be typed,
   * below `folder`. `bytes` is what to begin with, if that isn't the present value. `finished` is
   * told the key that was saved, or null. `cautions` is shown while editing and reviewing. `rebased`
   * is called when a concurrent change has been merged into the edit.
   */
  constructor({ key, kv, folder, bytes, cautions, rebased, finished }) {
    const draft = drafts.get(draftName(key));
    this.key = key;
    const pending = key && pendingStep(key);
    const base = pending ? pending.now : kv;
    this.kv = draft ? draft.kv : base;
    this.saving = draft?.saving ?? new Saving();
    this.cautions = cautions;
    this.rebased = rebased;
    this.finished = finished;
    this.typing = draft?.typing ?? typing(bytes ?? this.formerValue);
    this.name = key ? null : el('input', {
      id: 'new-key', value: draft?.name ?? keyText(folder), spellcheck: 'false',
      autocapitalize: 'off', autocomplete: 'off',
      input: () => {
        // A conflict may have made the value of the former name the base.
        this.kv = null;
        this.keepDraft();
      },
    });
    this.text = el('textarea', {
      id: 'new-value', spellcheck: 'false', autocapitalize: 'off', autocomplete: 'off',
      input: () => this.keepDraft(),
    });
    this.text.value = draft?.text ?? this.typing.text;
    this.field = new CodeField(this.text);
    this.validation = new Validation(this.field, () => ({
      key: this.target, value: this.typing.bytes(this.text.value), former: this.kv?.value,
    }), () => this.step === 'write' || this.write(), () => {
      this.labelSave();
      this.describeValue();
    });
    this.traits = el('span', { class: 'quiet' });
    this.formatPlace = el('span');
    this.formatButton = button('Format JSON', () => this.format());
    for (const input of [this.name, this.text]) input?.addEventListener('input', () => this.validation.schedule());
    this.node = el('section', { class: 'editor', 'aria-label': 'Editor' });
    if (bytes) this.keepDraft();
  }

  /** The key that saving writes. */
  get target() { return this.key ?? keyFrom(this.name.value); }

  /** Such a key is saved only together with the others. */
  get isPending() { return Boolean(this.key && pendingStep(this.key)); }

  /** What remains if the edit is discarded. */
  get formerValue() { return ((this.isPending && pendingStep(this.key).then) || this.kv)?.value ?? new Uint8Array(); }

  get change() { return { key: this.target, now: this.kv, then: { value: this.value } }; }

  keepDraft() {
    const { kv, typing, saving, text, name } = this;
    drafts.set(draftName(this.key), { kv, typing, saving, text: text.value, name: name?.value });
  }

  /** Shows the text field, to begin with or again. */
  write() {
    this.step = 'write';
    this.problem = el('div', {});
    show(this.node, this.cautions,
      this.name && [el('label', { for: 'new-key' }, 'Key'), this.name],
      el('label', { for: 'new-value' }, this.typing.isText ? 'Value' : 'Value, in hexadecimal', this.traits),
      this.validation.rule, this.field.node, this.validation.problem, this.problem,
      el('div', { class: 'actions' },
        button('Review', () => this.review(), { class: 'main', title: 'Ctrl-S' }),
        this.collectButton(), button('Cancel', () => this.leave(), { title: 'Esc' }),
        this.formatPlace, this.typing.hasReturns && this.lineEndChoice()));
    const place = this.name && !this.name.value.trim().match(/[^/]$/) ? this.name : this.text;
    place.focus();
    this.describeValue();
    this.field.refresh();
    this.validation.check();
    if (place === this.name) place.setSelectionRange(place.value.length, place.value.length);
  }

  lineEndChoice() {
    const change = ({ target }) => {
      this.typing.newLineEnd = target.value;
      this.keepDraft();
      this.validation.check();
    };
    const choices = [['', 'Keep the line ends'], ['\n', 'Convert to LF'], ['\r\n', 'Convert to CRLF']];
    return el('select', { id: 'line-ends', 'aria-label': 'Line ends', change },
      choices.map(([value, name]) => el('option', { value, selected: value === this.typing.newLineEnd }, name)));
  }

  /** Names what the text field hides, and offers to format JSON. */
  describeValue() {
    let value;
    try {
      value = this.typing.bytes(this.text.value);
    } catch {
      // The review reports it.
      return;
    }
    show(this.traits, hiddenTraits(value).map((trait) => `, ${trait}`));
    const isJSON = this.typing.isText && expectedFormat(this.target, value, this.kv?.value) === 'JSON';
    if (isJSON !== this.formatPlace.hasChildNodes()) show(this.formatPlace, isJSON && this.formatButton);
  }

  format() {
    const fault = jsonFault(this.text.value);
    if (fault) return this.validation.report(`Invalid JSON: ${fault}`);
    this.text.value = indented(this.text.value);
    this.field.refresh();
    this.validation.check();
    this.keepDraft();
  }

  complain(error) { this.problem.replaceChildren(failure(error)); }

  /** Reads the typed value. False after showing why it cannot be saved. */
  accept() {
    try {
      this.value = this.typing.bytes(this.text.value);
      if (this.name && !this.name.value) throw new Error('Enter a key.');
      if (!mayEdit(this.target)) {
        throw new Error(`Your roles do not grant read and write permission for ${keyText(this.target)}.`);
      }
      if (this.name && pendingStep(this.target)) throw new Error('Your pending change has this key already. Edit it there.');
      if (!this.isPending && this.kv && isEqual(this.value, this.kv.value)) throw new Error('Nothing was changed.');
      return true;
    } catch (error) {
      this.complain(error);
      return false;
    }
  }

  /** Shows what would change. */
  review() {
    if (this.accept()) this.compare(this.name ? `New key ${keyText(this.target)}` : 'Review the change');
  }

  collectButton(attributes = {}) {
    return button(this.isPending ? 'Update the pending change' : 'Add to the pending change', () => this.collect(), attributes);
  }

  collect() {
    // The review may show a merged value, whose line ends the text field does not keep.
    if (this.step === 'write' && !this.accept()) return;
    collect([this.change], this.saving);
    say('The pending change is updated. Nothing is written until you save it.');
    this.end(null);
  }

  compare(title, ...remarks) {
    this.step = 'review';
    const before = this.kv?.value ?? new Uint8Array();
    this.problem = el('div', {});
    this.saveButton = button('Save', () => this.save(), { class: 'main', title: 'Ctrl-S' });
    this.labelSave();
    this.saving.offerFor([this.change], () => this.save());
    const actions = this.isPending ? [this.collectButton({ class: 'main' })] : [this.saveButton, this.collectButton()];
    const heading = el('h3', { tabindex: -1 }, title);
    show(this.node, heading, remarks, this.cautions,
      comparison([this.target], before, this.value), this.validation.problem, !this.isPending && this.saving.fields, this.problem,
      el('div', { class: 'actions' }, actions, this.waysBack()));
    // After a conflict, a repeated Enter must not save what the user has not read.
    (remarks.length > 0 ? heading : actions[0]).focus();
    this.checking = this.validation.check();
  }

  waysBack() {
    return [button('Back to editing', () => this.write(), { title: 'Esc' }), button('Discard', () => this.end(null))];
  }

  labelSave() {
    if (this.saveButton) this.saveButton.textContent = this.validation.warning ? 'Save anyway' : 'Save';
  }

  /** The editor takes no input meanwhile, because the outcome replaces or discards its text. */
  async save() {
    if (this.isPending) return this.collect();
    const seen = this.validation.warning;
    this.node.inert = true;
    await this.checking;
    // A warning that arrives after the click has not been read.
    const isWarned = this.validation.warning !== null && this.validation.warning !== seen;
    const next = isWarned ? null : await this.send();
    this.node.inert = false;
    if (next) next();
    else this.node.querySelector('h3').focus();
  }

  /** Writes the value, and returns the editor's next step; nothing after an error. */
  async send() {
    const { change } = this;
    try {
      const { message, conflicts } = await this.saving.carryOut([change]);
      if (conflicts) return () => this.meet(conflicts[0].theirs, change.key);
      say(message);
      return () => this.end(change.key);
    } catch (error) {
      if (!this.validation.warning) this.validation.report(null);
      this.complain(error);
      return null;
    }
  }

  /** Somebody else has changed the key since it was read. */
  meet(theirs, key) {
    const conflict = new Conflict(key, this.kv, this.value, theirs);
    if (conflict.isResolved) {
      return this.rebase(conflict, theirs, 'You changed different lines, so your edit is merged into the new value.');
    }
    // The base stays as it is until the user has chosen, so that saving meets the conflict again.
    this.step = 'resolve';
    const heading = el('h3', { tabindex: -1 }, conflict.title);
    const [choices, proceed] = conflict.controls(() => this.rebase(conflict, theirs, 'Your choices are applied.'));
    show(this.node, heading, conflict.node,
      el('p', {}, 'Nothing was saved. Choose what to keep where the changes conflict.'),
      choices, el('div', { class: 'actions' }, proceed, this.waysBack()));
    heading.focus();
  }

  /** Continues with the result of a conflict, as an edit of their value. */
  rebase(conflict, theirs, remark) {
    const value = conflict.result();
    if (value === null || (theirs && isEqual(value, theirs.value))) {
      say('There is nothing left to save.');
      return this.end(this.target);
    }
    this.rebased();
    this.kv = theirs;
    this.value = value;
    this.typing = typing(value);
    this.text.value = this.typing.text;
    this.field.refresh();
    this.keepDraft();
    this.compare(conflict.title, conflict.node, el('p', {}, `Nothing was saved yet. ${remark} Review the result:`));
  }

  async leave() {
    const isChanged = this.typing.newLineEnd || this.text.value !== typing(this.formerValue).text;
    if (isChanged && !await ask('Discard your edits?', '', 'Discard')) return;
    this.end(null);
  }

  end(key) {
    drafts.delete(draftName(this.key));
    this.finished(key);
  }

  /** True if the key was for the editor. */
  pressed(event) {
    if (this.node.inert) return event.key === 'Escape';
    if ((event.ctrlKey || event.metaKey) && event.key === 's') {
      if (this.step === 'write') this.review();
      else if (this.step === 'review' && !event.repeat) this.save();
      return true;
    }
    if (event.key !== 'Escape') return false;
    if (this.step === 'write') this.leave();
    else this.write();
    return true;
  }
}
