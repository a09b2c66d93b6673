// The navigation's counts of what needs attention, as far as the user may read it.

import { readApplications, stopCauseOf } from './applications.js';
import { concat, fromBase64, keyText, textOf, utf8 } from './bytes.js';
import { plural } from './dom.js';
import { call } from './gateway.js';
import { defaultPrefix, outOfService, readEntry, withdrawnEntries } from './instances.js';
import { readPermitted } from './permissions.js';
import { countStoppedRollouts } from './rollouts.js';
import { prefixSpan } from './spans.js';
import { followedStatuses, rejectionsIn } from './subscribers.js';

const refreshMilliseconds = 5000;
const instancesRead = 500;
let timer;

/** @typedef {[number, string][]} Counts Each with the name of one item. */

/**
 * @param {import('./applications.js').Application[]} applications
 * @returns {Promise<Counts>}
 */
async function changes(applications) {
  const [{ pending = [] }, rollouts, { reports }] =
    await Promise.all([call('memory/wills'), countStoppedRollouts(), followedStatuses()]);
  return [
    [applications.filter(stopCauseOf).length + rollouts, 'stopped change'],
    [applications.filter((each) => each.stall && !stopCauseOf(each)).length, 'stalled change'],
    [rejectionsIn(reports).length, 'failed reader'],
    [pending.filter((will) => will.key_count).length, 'pending revert'],
  ];
}

/**
 * @param {import('./applications.js').Application[]} applications
 * @returns {Promise<Counts>}
 */
async function services(applications) {
  const { kvs, count } = await readPermitted(prefixSpan(concat(defaultPrefix, utf8(outOfService))),
    { limit: instancesRead, serializable: true }, null);
  const critical = kvs.filter(({ key, value }) => readEntry(keyText(fromBase64(key).subarray(defaultPrefix.length)),
    textOf(fromBase64(value)) ?? '')?.registered?.status === 'critical');
  const withdrawn = withdrawnEntries(applications, defaultPrefix).filter(({ withdrawal }) => withdrawal.status === 'critical').length;
  return [count > kvs.length ? [count + withdrawn, 'unavailable instance'] : [critical.length + withdrawn, 'critical instance']];
}

/** Updates the badges now, and from then on while the page is visible. */
export async function refreshBadges() {
  const applications = document.hidden ? null : readApplications(null);
  for (const [view, read] of applications ? Object.entries({ changes, services }) : []) {
    // The last counts stay, and the page's header reports the outage.
    const counts = (await applications.then(read).catch(() => null))?.filter(([count]) => count > 0);
    if (!counts) continue;
    const link = document.querySelector(`nav a[href="#/${view}"]`);
    link.setAttribute('data-badge', String(counts.reduce((sum, [count]) => sum + count, 0)));
    link.setAttribute('title', counts.map(([count, name]) => plural(count, name)).join(', '));
  }
  clearTimeout(timer);
  timer = setTimeout(refreshBadges, refreshMilliseconds);
}
