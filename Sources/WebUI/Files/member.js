// What this member says of itself, asked again and again while somebody looks at the page.

import { call } from './gateway.js';
import { token } from './login.js';

const pauseMilliseconds = 2_000;
/** Two minutes. */
const maxSamples = 60;

export const hexadecimal = (id) => BigInt(id ?? 0).toString(16);

/** Tells `change` whenever it has heard, or hasn't. */
export class Member extends EventTarget {
  /** The newest answer to `maintenance/status`, and to `cluster/member/list`. */
  status = null;
  members = [];
  /** Why there is no newer one. */
  error = null;
  /** When the newest came. */
  heardAt = null;
  /** `{time, latency, revision, size}`, oldest first. */
  samples = [];

  constructor() {
    super();
    this.#ask();
    // Whoever comes back to the page wants to know at once.
    document.addEventListener('visibilitychange', () => {
      if (!document.hidden) this.#ask();
    });
  }

  async #ask() {
    clearTimeout(this.timer);
    if (this.isAsking) return;
    this.isAsking = true;
    try {
      const began = performance.now();
      const status = await call('maintenance/status');
      const latency = performance.now() - began;
      // An old list is better than none while there is no leader.
      const list = await call('cluster/member/list', { linearizable: false });
      this.members = (list.members ?? []).sort((one, other) =>
        (one.name ?? '').localeCompare(other.name ?? '', 'en', { numeric: true }));
      this.status = status;
      this.error = null;
      this.heardAt = new Date();
      this.samples.push({
        time: began, latency,
        revision: Number(status.header.revision), size: Number(status.dbSize ?? 0),
      });
      if (this.samples.length > maxSamples) this.samples.shift();
    } catch (error) {
      this.error = error;
    }
    this.isAsking = false;
    this.dispatchEvent(new Event('change'));
    this.timer = setTimeout(() => this.#continue(), pauseMilliseconds);
  }

  /** A hidden page reads nothing, but uses its token, which would otherwise expire. */
  async #continue() {
    if (!document.hidden) return this.#ask();
    if (token() === null) return;
    await call('maintenance/status').catch(() => {});
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.#continue(), pauseMilliseconds);
  }

  get id() { return this.status?.header.member_id; }
  get name() { return this.members.find((member) => member.ID === this.id)?.name ?? ''; }
  get isLeader() { return this.status?.leader === this.id; }

  /** In one word what a member is. */
  roleOf(member) {
    if (member.ID === this.status?.leader) return 'leader';
    return member.isLearner ? 'learner' : 'follower';
  }

  /** What stands in the way of whoever uses the page; nothing if all is well. */
  get trouble() {
    if (this.error) {
      const since = this.heardAt
        ? ` The data shown is from ${this.heardAt.toLocaleTimeString()}.` : '';
      const refusal = this.error.status ? ` ${this.error.message}` : '';
      return `${this.name || 'This member'} is unreachable.${refusal}${since} Retrying …`;
    }
    if (!this.status) return '';
    const errors = this.status.errors ?? [];
    if (!this.status.leader) {
      return 'Read-only: there is no leader, so nothing can be saved, and the data shown may be stale.';
    }
    if (errors.some((text) => text.includes('NOSPACE'))) {
      return 'The space quota is exceeded: only reads and deletions are accepted.';
    }
    return errors.join(' ');
  }
}
