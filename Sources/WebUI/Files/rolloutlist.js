// The rollouts that go on, with what can be done with them, and which instances run what.

import { keyText } from './bytes.js';
import { el, number, plural, show } from './dom.js';
import { parentOf } from './listing.js';
import { RolloutControl, rolloutName } from './rolloutcontrol.js';
import { readApplications, readReports, readRollouts } from './rollouts.js';

const keysNamed = 10;

/**
 * Which instance runs which revision, and why a rolling change has stopped.
 * @param {{name: string, instances: object[], failure?: object}} application
 */
function applicationView({ name, instances, failure }) {
  // The failure stays in the store while its fix is spreading.
  const affected = instances.find(({ reason }) => reason);
  const cause = (affected || instances.length === 0) && (failure ?? affected);
  const rows = instances.map((each) =>
    [each.name, each.revision, each.state === 'stopped' ? 'held' : each.state, each.available ? 'yes' : 'no'].map(String));
  return [
    el('h2', {}, `Application ${name}`),
    cause && el('div', { class: 'failure' },
      el('p', {}, `The change was stopped by ${cause.instance ?? cause.name}: ${cause.reason}`),
      el('p', {}, 'Correct the values, or try them again with ', el('code', {}, 'kvctl rollout retry'), '.')),
    el('div', { class: 'scroll' }, el('table', {},
      el('thead', {}, el('tr', {},
        ['Instance', 'Revision', 'State', 'Available'].map((head) => el('th', { scope: 'col' }, head)))),
      el('tbody', {}, rows.sort().map((row) => el('tr', {}, row.map((cell) => el('td', {}, cell))))))),
  ];
}

export class RolloutList {
  #list = el('div', {});
  #applications = el('div', { class: 'applications' });

  /** `changed` is told when something was done. */
  constructor(page, changed) {
    this.page = page;
    this.control = new RolloutControl(changed);
    this.node = el('section', { 'aria-label': 'Rollouts' }, this.control.problem, this.#list, this.#applications);
  }

  async refresh(signal) {
    const [rollouts, reports, applications] =
      await Promise.all([readRollouts(signal), readReports(signal), readApplications(signal)]);
    show(this.#applications, applications.map(applicationView));
    // Nothing moves under whoever stands on one of these buttons.
    if (this.#list.contains(document.activeElement)) return;
    const isOpen = this.#list.querySelector('details')?.open;
    show(this.#list, rollouts.map((rollout) => this.#entry(rollout)),
      reports.length > 0 && el('details', { open: isOpen },
        el('summary', {}, `Status of ${plural(reports.length, 'subscriber')}`),
        el('ul', { class: 'names' }, reports.map((report) => el('li', {}, `${report.name}: ` +
          (report.refusal ? `failed: ${report.refusal}` : `revision ${report.revision}`) +
          (report.inRollout ? ', with staged values' : ''))))));
  }

  #entry(rollout) {
    const rest = rollout.values.length - keysNamed;
    const links = rollout.values.slice(0, keysNamed).map(({ key }) =>
      el('a', { href: this.page.address('keys', { in: parentOf(key), key }), class: 'bound' }, keyText(key)));
    return [el('h2', {}, `Rollout of ${rolloutName(rollout)}`),
      this.control.view(rollout, el('p', { class: 'tools' }, links, rest > 0 && `and ${number(rest)} more`))];
  }
}
