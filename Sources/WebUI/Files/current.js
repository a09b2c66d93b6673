// Keeps a view current, or says that it is not.
//
// The page asks its member for the status every two seconds, and the header reports if that fails. A view reads
// again only if the store's revision or the cluster has changed. Unlike a watch, that also notices a restore.

import { el, show } from './dom.js';

/** A costly view pauses for so many times as long as its last read took. */
const pauseFactor = 4;
/** A longer read has waited for something else, such as a login. */
const longestReadMilliseconds = 3000;

/**
 * @param {import('./member.js').Member} member
 * @param {AbortSignal} signal Ends it.
 * @param {(isNewCluster: boolean) => Promise<boolean | void> | void} read Returns false to be called again.
 * @param {{startsNow?: boolean}} options Otherwise the caller does the first read.
 * @returns {HTMLElement} Shows the error of the last read.
 */
export function keepCurrent(member, signal, read, { startsNow = false } = {}) {
  const notice = el('p', { class: 'failure outdated', role: 'status' });
  let seen = member.status?.header;
  let isDue = startsNow;
  let notBefore = 0;
  function check() {
    const header = member.status?.header;
    const isNewCluster = Boolean(seen) && header.cluster_id !== seen.cluster_id;
    isDue = isDue || isNewCluster || header?.revision !== seen?.revision;
    seen = seen ?? header;
    const began = performance.now();
    if (member.error || !isDue || began < notBefore) return;
    notBefore = Infinity;
    const succeeded = (result) => {
      isDue = result === false;
      if (!isDue) seen = header;
      show(notice);
    };
    const failed = (error) => show(notice, error.name !== 'AbortError' && `This may be out of date. ${error.message}`);
    const pause = () => {
      notBefore = performance.now() + pauseFactor * Math.min(performance.now() - began, longestReadMilliseconds);
    };
    Promise.resolve(isNewCluster).then(read).then(succeeded, failed).finally(pause);
  }
  member.addEventListener('change', check, { signal });
  if (startsNow) check();
  return notice;
}
