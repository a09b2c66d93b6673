// The editor's validation: it shows the key's rule, and has the server check the value while the
// user types.

import { button, el, show } from './dom.js';
import { describeRule } from './keyrule.js';
import { checkValue } from './valuecheck.js';

const typingPauseMilliseconds = 400;

/** The position that an error of the server or of `JSON.parse` names; null if it names none. */
function positionIn(message) {
  const match = message.match(/\bline (\d+),? column (\d+)/) ?? message.match(/(?:^|: )line (\d+)/);
  return match && { line: Math.max(Number(match[1]), 1), column: Math.max(Number(match[2] ?? 1), 1) };
}

export class Validation {
  /**
   * `field` is a `CodeField`. `draft` returns the `{key, value, former}` being edited, and may
   * throw. `reveal` brings the field on screen. `reported` is called when the result changes.
   */
  constructor(field, draft, reveal, reported) {
    this.reported = reported;
    /** The syntax warning on display, if any. */
    this.warning = null;
    this.reveal = reveal;
    this.field = field;
    this.draft = draft;
    this.rule = el('div', { class: 'quiet applied-rule' });
    this.problem = el('div', { class: 'fault', role: 'status' });
    this.ruleKey = null;
    this.round = 0;
  }

  /** Checks after a pause in typing. */
  schedule() {
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.check(), typingPauseMilliseconds);
  }

  /** A failed check shows nothing: the server validates the value again when it is saved. */
  async check() {
    clearTimeout(this.timer);
    this.round += 1;
    const { round } = this;
    let fault = null;
    try {
      const { key, value, former } = this.draft();
      this.showRule(key).catch(() => {});
      fault = await checkValue(key, value, former);
    } catch {
      // See above.
    }
    if (round === this.round) this.report(fault?.message ?? null, fault?.isWarning);
  }

  async showRule(key) {
    if (this.ruleKey === String(key)) return;
    this.ruleKey = String(key);
    const rule = await describeRule(key);
    if (this.ruleKey === String(key)) show(this.rule, rule);
  }

  /** Shows an error or a warning at its line; null clears it. */
  report(message, isWarning = false) {
    this.warning = isWarning ? message : null;
    this.round += 1;
    const position = message && positionIn(message);
    this.field.mark(position?.line ?? null);
    this.field.area.setAttribute('aria-invalid', Boolean(message));
    show(this.problem, message && el('span', { class: isWarning ? 'warning' : 'failure' }, message),
      position && button(`Go to line ${position.line}`, () => {
        this.reveal();
        this.field.goTo(position.line, position.column);
      }));
    this.reported();
  }
}
