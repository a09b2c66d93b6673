// What a key's page shows besides the value: its last author, its rule, a stopped rolling change, a
// Consul lock, a pending confirmation, a rollout and its readers. They are refreshed while the page is open.

import { readApplications, readFailuresWith, unseenApplications } from './applications.js';
import { toBase64 } from './bytes.js';
import { ConfirmationList } from './confirmations.js';
import { el, failure, show } from './dom.js';
import { describeRule } from './keyrule.js';
import { describeLock, readLockOf } from './locks.js';
import { noteView, readNotes } from './notes.js';
import { mayWriteKey } from './permissions.js';
import { ReaderList, readersOf } from './readers.js';
import { redraw } from './redraw.js';
import { RolloutControl, rolloutName, rolloutState } from './rolloutcontrol.js';
import { readRolloutOf } from './rollouts.js';
import { followedStatuses, isWorking, reads, rejectionsIn } from './subscribers.js';
import { isSecret } from './secrets.js';
import { comparison } from './value.js';
import { checkValue } from './valuecheck.js';
import { willsOf } from './wills.js';

const refreshMilliseconds = 5000;

/**
 * @param {Uint8Array} key
 * @param {import('./subscribers.js').Report[]} reports
 * @returns {string[]}
 */
function rejectionsOf(key, reports) {
  const [first, ...others] = rejectionsIn(reports.filter((report) => reads(report, key) && !isWorking(report, key)));
  const more = others.length > 0 ? ` and ${others.length} more` : '';
  return first ? [`The values that include this key have failed on ${first.name}${more}: ${first.refusal}`] : [];
}

/**
 * What the user should know before saving a key.
 * @param {Uint8Array} key
 * @param {{reverted: string[]}[]} wills
 * @param {{record: object} | null | undefined} rollout One that stages a value for the key.
 * @returns {string[]}
 */
export const cautionsAbout = (key, wills, rollout) => [
  wills.some(({ reverted }) => reverted.includes(toBase64(key))) &&
    'A change of this key awaits confirmation. If you save now, it is not reverted.',
  rollout && `A rollout stages another value for ${rollout.record.to}. ` +
    'Saving does not change the staged value, and prevents its promotion.',
].filter(Boolean);

export class KeyStatus {
  /**
   * @param {Uint8Array} key
   * @param {{value: Uint8Array, mod_revision: string} | null} kv The value on display.
   * @param {AbortSignal} signal Ends the refreshing.
   * @param {() => void} acted Called after an action that may have written the key.
   */
  constructor(key, kv, signal, acted) {
    this.key = key;
    this.kv = kv;
    this.signal = signal;
    const changed = (hasSucceeded) => {
      this.refresh();
      // Reloading the page would remove the error.
      if (hasSucceeded) acted();
    };
    this.pending = new ConfirmationList(el('h3', {}, 'Awaits confirmation'), changed);
    this.control = new RolloutControl(changed);
    this.rollout = el('section', { class: 'rollout', 'aria-label': 'Rollout' });
    this.readers = new ReaderList(key, kv);
    this.trouble = el('div');
    const author = el('div', { class: 'last-change' });
    this.rule = el('div', { class: 'quiet applied-rule' });
    this.fault = el('div', { class: 'fault' });
    this.lock = el('div', { class: 'lock' });
    this.stopped = el('div', { class: 'stopped-change' });
    this.facts = [author, this.rule, this.fault, this.stopped, this.lock];
    this.activity = [this.trouble, this.pending.node, this.control.problem, this.rollout, this.readers.node,
      unseenApplications()];
    /** What the user should know before saving an edit. */
    this.cautions = el('div', { class: 'warning cautions' });
    this.round = 0;
    this.fill(author, () => this.lastChange());
    this.refresh();
  }

  /**
   * @param {HTMLElement} place
   * @param {() => Promise<unknown>} read
   */
  async fill(place, read) {
    try {
      show(place, await read());
    } catch (error) {
      if (!this.signal.aborted) show(place, failure(error, () => this.fill(place, read)));
    }
  }

  async lastChange() {
    const upTo = this.kv ? Number(this.kv.mod_revision) : undefined;
    const [last] = await readNotes(this.key, { upTo, limit: 1 }, this.signal);
    const label = (text) => el('span', { class: 'quiet' }, text);
    if (!this.kv) return last && !last.kv && [label('Deleted by '), noteView(last.note)];
    if (last?.revision === upTo) return [label('Last changed by '), noteView(last.note)];
    return [label('No author is recorded for this revision. '),
      last && [label(`Revision ${last.revision} was by `), noteView(last.note)]];
  }

  async storedFault() {
    const fault = await checkValue(this.key, this.kv.value);
    return fault && el('span', { class: 'warning' }, !fault.isWarning && 'This value violates its rule: ',
      fault.isWarning && isSecret(this.key) ? 'The syntax of this value is invalid; the editor shows where.' : fault.message);
  }

  async refresh() {
    clearTimeout(this.timer);
    if (this.signal.aborted) return;
    this.round += 1;
    const { round } = this;
    try {
      const [wills, rollout, lock, applications, statuses, rule] = await Promise.all([
        willsOf([this.key], this.signal), readRolloutOf(this.key, this.signal), readLockOf(this.key, this.signal),
        readApplications(this.signal), followedStatuses(this.signal), describeRule(this.key),
      ]);
      const failures = await readFailuresWith(this.key, this.kv, applications, this.signal);
      if (round !== this.round) return;
      this.showRule(el('div', {}, rule));
      show(this.lock, lock && describeLock(lock));
      this.showFailures([...failures, ...rejectionsOf(this.key, statuses.reports)]);
      this.showRollout(rollout);
      const staging = rollout?.values.length > 0 ? rollout : null;
      show(this.cautions, cautionsAbout(this.key, wills, staging).map((text) => el('p', {}, text)));
      await this.pending.show(wills, this.signal);
      await this.readers.show(readersOf(this.key, statuses, applications, rollout), this.signal);
      show(this.trouble);
    } catch (error) {
      if (this.signal.aborted) return;
      show(this.trouble, el('p', { class: 'failure' },
        `The rule, locks, confirmations, rollouts and instances may be out of date. ${error.message}`));
    }
    if (round === this.round) this.timer = setTimeout(() => this.refresh(), refreshMilliseconds);
  }

  /** @param {HTMLElement} description */
  showRule(description) {
    if (description.textContent === this.rule.textContent) return;
    show(this.rule, description);
    if (this.kv && mayWriteKey(this.key)) this.fill(this.fault, () => this.storedFault());
  }

  /** @param {string[]} failures */
  showFailures(failures) {
    redraw(this.stopped, failures, (text) =>
      el('p', { class: 'failure' }, text, ' ', el('a', { href: '#/changes' }, 'Review the change')));
  }

  /** @param {(import('./rolloutcontrol.js').Rollout & {revision: string, values: object[]}) | null} rollout */
  showRollout(rollout) {
    const staged = rollout?.values[0];
    const draw = () => el('div', { class: 'stack' }, staged
      ? [el('h3', {}, `Rollout of ${rolloutName(rollout)}`),
        this.control.view(rollout, [el('p', { class: 'quiet' }, 'The staged value, compared with the stable value:'),
          comparison([this.key], this.kv?.value ?? new Uint8Array(), staged.value)])]
      : el('p', { class: 'quiet' }, `The rollout of ${rolloutName(rollout)} stages no value for this key.`));
    redraw(this.rollout, rollout ? [rollout] : [], draw, rolloutState);
  }
}
