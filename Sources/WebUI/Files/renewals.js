// Finds out whether subscribers are alive, as LeaseRenewals.swift does. A status outlives a crash until
// its lease expires, so only a renewal shows that.

import { call } from './gateway.js';

const pollMilliseconds = 500;
/** Remaining times are whole seconds, and each response takes a while. */
const imprecisionMilliseconds = 2000;
/** Of a larger fleet, a sample must do. */
const maxLeases = 100;
/** Twice a subscriber's TTL. A lease with more time left is some other program's. */
const maxSeconds = 30;

/**
 * Waits until each lease is renewed or has ended.
 * @param {(string | undefined)[]} leases
 * @param {AbortSignal} signal
 * @returns {Promise<Set<string>>} Those that have expired, as opposed to those that a shutdown revokes meanwhile.
 */
export async function expiredAmong(leases, signal) {
  const open = new Set([...new Set(leases.filter(Boolean))].slice(0, maxLeases));
  const firstExpiries = new Map();
  const expired = new Set();
  for (;;) {
    await Promise.all([...open].map(async (ID) => {
      const { TTL = 0, header } = await call('lease/timetolive', { ID }, signal);
      const seconds = Number(TTL);
      const now = performance.now();
      const expiry = now + 1000 * seconds;
      // A new leader extends all leases, so only expiries of one term can be compared.
      const key = `${header.raft_term} ${ID}`;
      const first = firstExpiries.get(key) ?? expiry;
      firstExpiries.set(key, first);
      const hasEnded = seconds < 0;
      if (hasEnded && now > first - imprecisionMilliseconds) expired.add(ID);
      if (hasEnded || seconds > maxSeconds || expiry > first + imprecisionMilliseconds) open.delete(ID);
    }));
    if (open.size === 0) return expired;
    await new Promise((resolve) => setTimeout(resolve, pollMilliseconds));
  }
}
