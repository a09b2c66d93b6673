// Shows the state of one rollout, and the actions on it that the user is permitted.

import { prose } from './bidi.js';
import { keyText } from './bytes.js';
import { ask, attempt, button, el, nameList, plural, say, waitInDialog } from './dom.js';
import { effectsOf, effectsView } from './effects.js';
import { expiredAmong } from './renewals.js';
import { abort, mayEnd, mayWiden, promote, stepsToAll, widen, withAllValues } from './rollouts.js';
import { hasApplied, readReports, reads, uses } from './subscribers.js';
import { TargetField } from './targetfield.js';
import { parseTarget, selects } from './targets.js';

const namesShown = 5;

/** @typedef {{prefix: Uint8Array, record: object, refusals: object[], isStopped: boolean, stagedCount: number}} Rollout */

/** @param {Rollout} rollout */
export const rolloutName = ({ prefix }) => keyText(prefix) || 'all keys';

/**
 * All that the view of a rollout shows or acts on.
 * @param {Rollout & {revision: string, reportedAt: number, values: object[]}} rollout
 */
export const rolloutState = ({ revision, reportedAt, refusals, stagedCount, values }) =>
  [revision, reportedAt, refusals, stagedCount, values.map((staged) => staged.mod_revision)];

/** @param {import('./subscribers.js').Report[]} reports */
const namesOf = (reports) => nameList([...new Set(reports.map(({ name }) => name))], namesShown);

/**
 * Whether the subscribers have tested a rollout, and what they may have missed, as in RolloutProgress.swift.
 * @param {Rollout & {revision: string, values: object[]}} rollout
 * @param {import('./subscribers.js').Report[]} reports
 * @returns {{isTested: boolean, doubts: string[]}}
 */
function evidenceOf(rollout, reports) {
  const applied = reports.filter((report) => hasApplied(report, rollout));
  if (applied.length === 0) {
    return { isTested: false, doubts: ['No subscriber that you can see has applied the staged values, so they may be untested.'] };
  }
  const keys = rollout.values.map(({ key }) => key);
  const target = parseTarget(rollout.record.to);
  const isSelected = (report) => selects(target, report, rollout.record.salt) && keys.some((key) => reads(report, key));
  const pending = reports.filter((report) => (hasApplied(report, rollout) ? report.unready : isSelected(report)));
  const untested = keys.filter((key) => !applied.some((report) => uses(report, key, rollout)));
  return {
    isTested: pending.length === 0 && untested.length < keys.length && rollout.refusals.length === 0,
    doubts: [
      pending.length > 0 && `Not ready with the staged values: ${namesOf(pending)}.`,
      untested.length > 0 && `No effect on any canary so far: ${nameList(untested.map((key) => keyText(key)), namesShown)}.`,
    ].filter(Boolean),
  };
}

/**
 * Throws unless the canaries are alive, and still prove a rollout.
 * @param {Rollout & {revision: string, values: object[]}} rollout
 * @param {AbortSignal} signal
 */
async function requireLiveCanaries(rollout, signal) {
  const canaries = (await readReports(signal)).filter((report) => hasApplied(report, rollout));
  const expired = await expiredAmong(canaries.map(({ lease }) => lease), signal);
  const lost = canaries.filter(({ lease }) => expired.has(lease));
  if (lost.length > 0) {
    throw new Error(`${namesOf(lost)} crashed or lost the connection. ` +
      'If the staged values are the cause, abort the rollout. Otherwise promote it again.');
  }
  const { isTested, doubts } = evidenceOf(rollout, await readReports(signal));
  if (!isTested) throw new Error(`The rollout or its canaries have changed. ${doubts.join(' ')}`);
}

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
        isStopped && '. Stopped after a failure: all subscribers use the stable values'),
      refusals.length > 0 && el('p', { class: 'failure' }, 'Failed on ',
        refusals.map(({ instance, reason }, index) => [index > 0 && '; ', `${instance}: `, prose(reason)])),
      details, actions.length > 0 && el('div', { class: 'actions' }, actions),
    ];
  }

  /** @param {Rollout} rollout */
  widen(rollout) {
    return this.decide('Apply', 'The rollout is updated.', async () => {
      const target = new TargetField(rollout.record);
      target.input.autofocus = true;
      await target.load((await withAllValues(rollout)).values.map(({ key }) => key));
      return {
        title: `Subscribers for the rollout of ${rolloutName(rollout)}`, content: target.node,
        act: (reason) => widen(rollout, target.input.value, reason),
      };
    });
  }

  /** @param {Rollout} rollout */
  promote(rollout) {
    return this.decide('Promote', 'The rollout is promoted.', async () => {
      const whole = await withAllValues(rollout);
      const steps = await stepsToAll(whole);
      const { isTested, doubts } = evidenceOf(whole, await readReports());
      return {
        title: `Promote the rollout of ${rolloutName(rollout)}?`,
        content: [el('p', {}, 'The staged values become the stable values for all clients, and the rollout ends.'),
          doubts.map((text) => el('p', { class: 'warning' }, text)),
          !isTested && el('label', {}, el('input', { id: 'untested', type: 'checkbox', required: true }),
            'Promote these values although no canary has proven them'),
          effectsView(effectsOf(steps))],
        act: async (reason) => {
          if (isTested) {
            await waitInDialog('Checking that the canaries are still running …', 'Nothing was promoted',
              (signal) => requireLiveCanaries(whole, signal));
          }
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
        content: [el('p', {}, 'All subscribers return to the stable values, which do not change.'),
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
