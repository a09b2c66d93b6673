// Shows the state of one rollout, and the actions on it that the user is permitted.

import { prose } from './bidi.js';
import { keyText } from './bytes.js';
import { allowsWidening, isProven, readProgress, requireLiveCanaries } from './canaries.js';
import { ask, attempt, button, el, plural, say, show, waitInDialog } from './dom.js';
import { effectsOf, effectsView } from './effects.js';
import { abort, isRetry, mayEnd, mayWiden, promote, stepsToAll, widen, withAllValues } from './rollouts.js';
import { TargetField } from './targetfield.js';
import { parseTarget } from './targets.js';

/** @typedef {{prefix: Uint8Array, record: object, refusals: object[], isStopped: boolean, stagedCount: number}} Rollout */

/** @param {Rollout} rollout */
export const rolloutName = ({ prefix }) => keyText(prefix) || 'all keys';

/**
 * All that the view of a rollout shows or acts on.
 * @param {Rollout & {revision: string, reportedAt: number, values: object[]}} rollout
 */
export const rolloutState = ({ revision, reportedAt, refusals, stagedCount, values }) =>
  [revision, reportedAt, refusals, stagedCount, values.map((staged) => staged.mod_revision)];

/** @param {string[]} texts */
const warnings = (texts) => texts.map((text) => el('p', { class: 'warning' }, text));

/** @param {string} text */
const requiredBox = (text) => el('label', {}, el('input', { id: 'untested', type: 'checkbox', required: true }), text);

/**
 * @param {import('./canaries.js').WholeRollout} rollout
 * @param {(verdict: import('./canaries.js').Verdict) => boolean} isEnough
 * @param {string} failureTitle
 */
const checkCanaries = (rollout, isEnough, failureTitle) =>
  waitInDialog('Checking that the canaries are still running …', failureTitle,
    (signal) => requireLiveCanaries(rollout, isEnough, signal));

export class RolloutControl {
  /** @param {(hasSucceeded: boolean) => void} changed Called after an action. */
  constructor(changed) {
    this.changed = changed;
    /** The error of the last action. */
    this.problem = el('div');
  }

  /**
   * @param {Rollout} rollout
   * @param {unknown} details Shown before the actions.
   * @returns {unknown} Children for `show`.
   */
  view(rollout, details) {
    const { record, stagedCount, refusals, isStopped } = rollout;
    const actions = [
      !record.isDraft && mayWiden(rollout) && button(isStopped ? 'Retry …' : 'Widen …', () => this.widen(rollout)),
      !record.isDraft && !isStopped && mayEnd(rollout) && button('Promote …', () => this.promote(rollout)),
      mayEnd(rollout) && button('Abort …', () => this.abort(rollout)),
    ].filter(Boolean);
    return [
      el('p', {}, `${plural(stagedCount, 'staged value')} for ${record.to}`,
        record.reason && [': ', prose(record.reason)], record.isDraft && ', still being written',
        isStopped && '. Stopped after a failure: all readers use the stable values'),
      refusals.length > 0 && el('p', { class: 'failure' }, 'Failed on ',
        refusals.map(({ instance, reason }, index) => [index > 0 && '; ', `${instance}: `, prose(reason)])),
      details, actions.length > 0 && el('div', { class: 'actions' }, actions),
    ];
  }

  /** @param {Rollout} rollout */
  widen(rollout) {
    return this.decide('Apply', 'The rollout is updated.', async () => {
      const whole = await withAllValues(rollout);
      const target = new TargetField(rollout.record);
      target.input.autofocus = true;
      await target.load(whole.values.map(({ key }) => key));
      const { verdict, doubts } = await readProgress(whole);
      const consent = el('div');
      const addsSubscribers = () => {
        const chosen = parseTarget(target.input.value);
        return chosen !== null && !isRetry(rollout, chosen);
      };
      target.input.addEventListener('input', () => show(consent, !allowsWidening(verdict) && addsSubscribers() &&
        [warnings(doubts), requiredBox('Give these values to more readers although the canaries have not proven them')]));
      return {
        title: `Readers for the rollout of ${rolloutName(rollout)}`, content: [target.node, consent],
        act: async (reason) => {
          if (addsSubscribers() && !consent.querySelector(':checked')) {
            await checkCanaries(whole, allowsWidening, 'The rollout was not widened');
          }
          await widen(rollout, target.input.value, reason);
        },
      };
    });
  }

  /** @param {Rollout} rollout */
  promote(rollout) {
    return this.decide('Promote', 'The rollout is promoted.', async () => {
      const whole = await withAllValues(rollout);
      const steps = await stepsToAll(whole);
      const { verdict, doubts } = await readProgress(whole);
      return {
        title: `Promote the rollout of ${rolloutName(rollout)}?`,
        content: [el('p', {}, 'The staged values become the stable values for all clients, and the rollout ends.'),
          warnings(doubts), !isProven(verdict) && requiredBox('Promote these values although no canary has proven them'),
          effectsView(effectsOf(steps))],
        act: async (reason) => {
          if (isProven(verdict)) await checkCanaries(whole, isProven, 'Nothing was promoted');
          await promote(rollout, steps, reason || String(rollout.record.reason ?? ''));
        },
      };
    });
  }

  /** @param {Rollout} rollout */
  abort(rollout) {
    return this.decide('Abort', 'The rollout is aborted.', async () => {
      const { values } = await withAllValues(rollout);
      return {
        title: `Abort the rollout of ${rolloutName(rollout)}?`,
        content: [el('p', {}, 'All readers return to the stable values, which do not change.'),
          effectsView(values.map(({ key }) => ({ verb: 'delete', name: `Staged value of ${keyText(key)}` })))],
        act: (reason) => abort(rollout, reason),
      };
    });
  }

  /**
   * Asks for confirmation and a reason, and acts.
   * @param {string} action
   * @param {string} outcome
   * @param {() => Promise<{title: string, content: unknown, act: (reason: string) => Promise<void>}>} prepare
   */
  async decide(action, outcome, prepare) {
    const reason = el('input', { id: 'reason', autocomplete: 'off', dir: 'auto' });
    const hasSucceeded = await attempt(this.problem, async () => {
      const { title, content, act } = await prepare();
      if (!await ask(title, el('div', {}, content, el('label', { for: 'reason' }, 'Reason'), reason), action)) return;
      await act(reason.value);
      say(outcome);
    });
    this.changed(hasSucceeded);
  }
}
