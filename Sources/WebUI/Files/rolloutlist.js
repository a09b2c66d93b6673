// The rollouts that go on, with what can be done with them, and which instances run what.

import { applicationView, readApplications } from './applications.js';
import { keyText } from './bytes.js';
import { attempt, el, number, plural, say, show } from './dom.js';
import { parentOf } from './listing.js';
import { RolloutControl, rolloutName } from './rolloutcontrol.js';
import { readRollouts } from './rollouts.js';
import { readReports, rejectionsIn } from './subscribers.js';

const keysNamed = 10;

export class RolloutList {
  #list = el('div', {});
  #applications = el('div', { class: 'applications' });
  #drawn = '';

  /** `changed` is told when something was done. */
  constructor(page, changed) {
    this.page = page;
    this.changed = changed;
    this.control = new RolloutControl(changed);
    this.node = el('section', { 'aria-label': 'Rollouts' }, this.control.problem, this.#list, this.#applications);
  }

  async refresh(signal) {
    const [rollouts, reports, applications] =
      await Promise.all([readRollouts(signal), readReports(signal), readApplications(signal)]);
    // Unchanged buttons keep the focus.
    const content = JSON.stringify(applications);
    if (content !== this.#drawn) {
      show(this.#applications, applications.map((each) => applicationView(each, this.page, (action) => this.#act(action))));
    }
    this.#drawn = content;
    // Nothing moves under whoever stands on one of these buttons.
    if (this.#list.contains(document.activeElement)) return;
    const isOpen = this.#list.querySelector('details')?.open ?? rejectionsIn(reports).length > 0;
    show(this.#list, rollouts.map((rollout) => this.#entry(rollout)),
      reports.length > 0 && el('details', { open: isOpen },
        el('summary', {}, `Status of ${plural(reports.length, 'subscriber')}`),
        el('ul', { class: 'names' }, reports.map((report) => el('li', {}, `${report.title}: ` +
          (report.refusal ? `failed: ${report.refusal}` : `revision ${report.revision}`) +
          (report.inRollout ? ', with staged values' : '') + (report.unready ? ', not ready' : ''))))));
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
    return [el('h2', {}, `Rollout of ${rolloutName(rollout)}`),
      this.control.view(rollout, el('p', { class: 'tools' }, links, rest > 0 && `and ${number(rest)} more`))];
  }
}
