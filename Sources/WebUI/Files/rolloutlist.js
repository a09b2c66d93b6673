// The rollouts that go on, with what can be done with them, and which instances run what.

import { applicationView, lostNamesShown, readApplications, stopCauseOf, unseenApplications } from './applications.js';
import { keyText } from './bytes.js';
import { forgetCommand } from './commands.js';
import { attempt, el, nameList, number, plural, say, show } from './dom.js';
import { parentOf } from './listing.js';
import { mayRead, notPermitted } from './permissions.js';
import { redraw } from './redraw.js';
import { rolloutsPrefix } from './reserved.js';
import { RolloutControl, rolloutName, rolloutState } from './rolloutcontrol.js';
import { readRollouts, rolloutPrefixOf } from './rollouts.js';
import { prefixSpan } from './spans.js';
import { followedStatuses, rejectionsIn } from './subscribers.js';

const keysNamed = 10;

/** @param {import('./subscribers.js').Report} report */
const statusLine = ({ title, refusal, revision, inRollout, unready }) =>
  `${title}: ${refusal ? `failed: ${refusal}` : `revision ${revision}`}` +
  (inRollout ? ', with staged values' : '') + (unready ? ', not ready' : '');

/** What needs attention comes first. */
export class RolloutList {
  #blocked = el('div', { class: 'applications' });
  #lost = el('div', { class: 'lost-readers' });
  #rollouts = el('div', {});
  #summary = el('summary', {});
  #statuses = el('ul', { class: 'names' });
  #subscribers = el('details', { hidden: true }, this.#summary, this.#statuses);
  #healthy = el('div', { class: 'applications' });
  #hadRejections = false;

  /** `changed` is told when something was done. */
  constructor(page, changed) {
    this.page = page;
    this.changed = changed;
    this.control = new RolloutControl(changed);
    this.node = el('section', { 'aria-label': 'Rollouts' }, this.control.problem,
      this.#blocked, this.#lost, this.#rollouts, this.#subscribers, this.#healthy,
      !mayRead(prefixSpan(rolloutsPrefix)) && notPermitted(`canary rollouts (${keyText(rolloutsPrefix)})`),
      unseenApplications());
  }

  async refresh(signal) {
    const [rollouts, { reports, lost }, applications] =
      await Promise.all([readRollouts(signal), followedStatuses(signal), readApplications(signal)]);
    const stopped = applications.filter(stopCauseOf);
    const others = applications.filter((each) => !stopCauseOf(each));
    const draw = (each) => applicationView(each, this.page, (action) => this.#act(action));
    redraw(this.#blocked, [...stopped, ...others.filter(({ stall }) => stall)], draw);
    redraw(this.#healthy, others.filter(({ stall }) => !stall), draw);
    rollouts.sort((left, right) => right.isStopped - left.isStopped);
    redraw(this.#rollouts, rollouts, (rollout) => this.#entry(rollout), rolloutState);
    this.#showSubscribers(reports);
    this.#showLost(lost);
  }

  /** @param {import('./subscribers.js').Report[]} traces */
  #showLost(traces) {
    const names = [...new Set(traces.map(({ name }) => name))].sort();
    const notices = names.length === 0 ? []
      : [[nameList(names, lostNamesShown), forgetCommand(names, rolloutPrefixOf(traces.map(({ range }) => ({ key: range }))))]];
    redraw(this.#lost, notices, ([list, command]) => el('p', { class: 'warning' },
      `Lost, and perhaps still serving old values: ${list}. To forget readers that have stopped, run `, el('code', {}, command)));
  }

  /** @param {import('./subscribers.js').Report[]} reports */
  #showSubscribers(reports) {
    const hasRejections = rejectionsIn(reports).length > 0;
    if (hasRejections && !this.#hadRejections) this.#subscribers.open = true;
    this.#hadRejections = hasRejections;
    this.#subscribers.hidden = reports.length === 0;
    show(this.#summary, `Status of ${plural(new Set(reports.map(({ name }) => name)).size, 'reader')}`);
    redraw(this.#statuses, reports.map(statusLine), (line) => el('li', {}, line));
  }

  /** @param {() => Promise<string | false>} action */
  async #act(action) {
    await attempt(this.control.problem, async () => {
      const result = await action();
      if (result) say(result);
    });
    this.changed();
  }

  #entry(rollout) {
    const rest = rollout.values.length - keysNamed;
    const links = rollout.values.slice(0, keysNamed).map(({ key }) =>
      el('a', { href: this.page.address('keys', { in: parentOf(key), key }), class: 'bound' }, keyText(key)));
    return el('div', { class: 'stack', 'data-item': rolloutName(rollout) },
      el('h2', {}, `Rollout of ${rolloutName(rollout)}`),
      this.control.view(rollout, el('p', { class: 'tools' }, links, rest > 0 && `and ${number(rest)} more`)));
  }
}
