// The view of the pending change: one review and one reason for all of its keys.

import { isEqual, keyText } from './bytes.js';
import { collect, pendingSaving, pendingSteps, removePending } from './changeset.js';
import { Conflict } from './conflict.js';
import { keepCurrent } from './current.js';
import { ask, attempt, button, el, plural, say, show } from './dom.js';
import { effectsLabel, effectsOf } from './effects.js';
import { cautionsAbout } from './keystatus.js';
import { parentOf } from './listing.js';
import { redraw } from './redraw.js';
import { readRollouts } from './rollouts.js';
import { conflictsOf } from './transaction.js';
import { isSame } from './undo.js';
import { checkValue } from './valuecheck.js';
import { willsOf } from './wills.js';

/** @typedef {import('./transaction.js').Step} Step */

export const open = (place, address, page) => new ReviewView(place, page);

class ReviewView {
  constructor(place, page) {
    this.page = page;
    this.ending = new AbortController();
    /** @type {Map<Step, object | null>} What colleagues have made of some keys. */
    this.theirs = new Map();
    /** @type {Map<Step, {done: Promise<void>, isWarning?: boolean}>} */
    this.checks = new Map();
    this.isSaving = false;
    this.summary = el('p');
    this.cautions = el('div', { class: 'warning' });
    this.list = el('div', { class: 'steps' });
    this.fields = el('div', { class: 'stack' });
    this.problem = el('div');
    this.saveButton = button('Save', () => this.save(), { class: 'main', title: 'Ctrl-S' });
    this.form = el('div', { class: 'stack' }, this.cautions, this.fields, this.problem,
      el('div', { class: 'actions' }, this.saveButton, button('Discard all …', () => this.discard())));
    const { signal } = this.ending;
    place.append(el('h1', {}, 'Pending change'), this.summary,
      keepCurrent(page.member, signal, () => this.refresh(), { startsNow: true }), this.list, this.form);
    addEventListener('pendingchange', () => this.draw(), { signal });
    this.draw();
  }

  update() {}

  close() { this.ending.abort(); }

  /** @param {KeyboardEvent} event */
  pressed(event) {
    const isSave = (event.ctrlKey || event.metaKey) && event.key === 's';
    if (isSave && !event.repeat) this.save();
    return isSave;
  }

  async refresh() {
    const { signal } = this.ending;
    const steps = pendingSteps();
    if (steps.length === 0) return true;
    const [conflicts, wills, rollouts] =
      await Promise.all([conflictsOf(steps, signal), willsOf(steps.map(({ key }) => key), signal), readRollouts(signal)]);
    // Its own write would look like a colleague's.
    if (this.isSaving) return false;
    const cautions = steps.flatMap(({ key }) => {
      const rollout = rollouts.find(({ values }) => values.some((staged) => isEqual(staged.key, key)));
      return cautionsAbout(key, wills, rollout).map((text) => `${keyText(key)}: ${text}`);
    });
    redraw(this.cautions, cautions, (text) => el('p', {}, text));
    this.meet(conflicts);
    return true;
  }

  /** @param {{step: Step, theirs: object | null}[]} conflicts */
  meet(conflicts) {
    this.theirs = new Map(conflicts.map(({ step, theirs }) => [step, theirs]));
    this.drawSteps();
  }

  draw() {
    const steps = pendingSteps();
    this.form.hidden = steps.length === 0;
    show(this.summary, steps.length > 0 ? `${effectsLabel(effectsOf(steps))}. Nothing is written until you save.`
      : 'There is none. Add edits, deletions and copies to it, to save them together.');
    this.drawSteps();
    if (steps.length === 0) return;
    pendingSaving().offerFor(steps, () => this.save());
    show(this.fields, pendingSaving().fields);
  }

  drawSteps() {
    const stateOf = (step) => [step.serial, this.theirs.has(step), this.theirs.get(step)?.mod_revision];
    redraw(this.list, pendingSteps(), (step) => this.row(step), stateOf);
    this.labelSave();
  }

  get warningCount() { return pendingSteps().filter((step) => this.checks.get(step)?.isWarning).length; }

  labelSave() { this.saveButton.textContent = this.warningCount > 0 ? 'Save anyway' : 'Save'; }

  /** @param {Step} step */
  row(step) {
    const { key } = step;
    const [{ verb, name, diff }] = effectsOf([step]);
    return el('section', { class: 'stack', 'data-item': keyText(key) },
      el('div', { class: 'tools' }, el('span', { class: verb }, verb),
        el('h2', {}, el('a', { href: this.page.address('keys', { in: parentOf(key), key }) }, name)),
        button('Remove', () => removePending([step]), { 'aria-label': `Remove ${name} from the change` })),
      diff(), step.then && this.faultOf(step), this.theirs.has(step) && this.conflictOf(step, this.theirs.get(step)));
  }

  /**
   * A failed check shows nothing: the server validates the value again when it is saved.
   * @param {Step} step
   */
  faultOf(step) {
    const place = el('p', { class: 'fault', role: 'status' });
    const check = { isWarning: this.checks.get(step)?.isWarning };
    check.done = checkValue(step.key, step.then.value, step.now?.value).then((fault) => {
      check.isWarning = fault?.isWarning;
      show(place, fault && el('span', { class: fault.isWarning ? 'warning' : 'failure' }, fault.message));
      this.labelSave();
    }, () => {});
    this.checks.set(step, check);
    return place;
  }

  /**
   * The step keeps its base until the user has seen the other change, so saving fails until then.
   * @param {Step} step
   * @param {object | null} theirs
   */
  conflictOf(step, theirs) {
    if (isSame(theirs, step.then)) return el('p', { class: 'warning' }, 'The store has this change already. Remove it here.');
    const conflict = new Conflict(step.key, step.now, step.then?.value ?? null, theirs);
    const [choices, proceed] = conflict.controls(() => {
      const value = conflict.result();
      collect([{ ...step, now: theirs, then: value && { value } }]);
    });
    // Each form has its own groups of radio buttons.
    return el('form', { class: 'stack', submit: (event) => event.preventDefault() },
      el('h3', { class: 'bad' }, conflict.title), conflict.node,
      el('p', {}, conflict.isResolved ? 'You changed different lines, so both changes can be merged.' : 'Choose what to keep.'),
      choices, el('div', { class: 'actions' }, proceed));
  }

  async save() {
    const steps = pendingSteps();
    if (this.isSaving || steps.length === 0) return;
    this.isSaving = true;
    // What is on its way can no longer be removed.
    this.list.inert = true;
    await attempt(this.problem, async () => {
      const seen = this.warningCount;
      await Promise.all(steps.map((step) => this.checks.get(step)?.done));
      if (this.warningCount > seen) throw new Error('Nothing was saved. Read the warning above, and save again.');
      const { message, conflicts } = await pendingSaving().carryOut(steps);
      if (conflicts) {
        this.meet(conflicts);
        throw new Error(`Nothing was saved, because ${plural(conflicts.length, 'key')} changed meanwhile. Resolve that above.`);
      }
      say(message);
      removePending(steps);
      if (!this.ending.signal.aborted) this.page.go('changes');
    });
    this.list.inert = false;
    this.isSaving = false;
  }

  async discard() {
    const steps = pendingSteps();
    if (this.isSaving) return;
    if (await ask(`Discard the pending change of ${plural(steps.length, 'key')}?`, '', 'Discard')) removePending(steps);
  }
}
