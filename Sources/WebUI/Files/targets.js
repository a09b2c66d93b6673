// The subscribers that a rollout selects, as in RolloutTarget.swift.

import { utf8 } from './bytes.js';

/** @typedef {{text: string, percentage?: number, labels?: Map<string, string>}} Target `text` is the stored form. */

/**
 * Parses `10%` or `region=eu,tier=canary`.
 * @param {unknown} input
 * @returns {Target | null}
 */
export function parseTarget(input) {
  const text = typeof input === 'string' ? input.trim() : '';
  if (text.endsWith('%')) {
    const percentage = Number(text.slice(0, -1));
    return percentage > 0 && percentage <= 100 ? { text: `${percentage}%`, percentage } : null;
  }
  const pairs = text.split(',').filter(Boolean).map((label) => label.split(/=(.*)/s, 2).map((side) => side.trim()));
  const labels = new Map(pairs);
  const isValid = pairs.length > 0 && labels.size === pairs.length && pairs.every(([name, value]) => name && value !== undefined);
  return isValid ? { text: [...labels.keys()].sort().map((name) => `${name}=${labels.get(name)}`).join(','), labels } : null;
}

/**
 * @param {string} text What the user has typed.
 * @returns {Target}
 */
export function requireTarget(text) {
  const target = parseTarget(text);
  if (!target) throw new Error(`“${text}” is not a valid target. Enter 10%, region=eu,tier=canary, or name=web-1.`);
  return target;
}

/**
 * Whether a target selects every subscriber that another one does.
 * @param {Target} target
 * @param {Target} former
 * @returns {boolean}
 */
export const covers = ({ percentage, labels }, former) => (labels
  ? [...labels].every(([name, value]) => former.labels?.get(name) === value)
  : percentage >= (former.percentage ?? 100));

/**
 * A subscriber is selected by every percentage above this one. StableHash.swift defines the hash.
 * @param {string} name
 * @param {string} salt
 * @returns {number}
 */
export function percentileOf(name, salt) {
  const multiply = (left, right) => BigInt.asUintN(64, left * right);
  let hash = 0xcbf29ce484222325n;
  for (const byte of [...utf8(salt), 0xff, ...utf8(name), 0xff]) hash = multiply(hash ^ BigInt(byte), 0x100000001b3n);
  hash = multiply(hash ^ hash >> 30n, 0xbf58476d1ce4e5b9n);
  hash = multiply(hash ^ hash >> 27n, 0x94d049bb133111ebn);
  return Number((hash ^ hash >> 31n) >> 11n) / 2 ** 53 * 100;
}

/**
 * @param {Target} target
 * @param {{name: string, labels?: object}} subscriber
 * @param {string} salt
 * @returns {boolean}
 */
export const selects = ({ percentage, labels }, subscriber, salt) => (labels
  ? [...labels].every(([name, value]) => subscriber.labels?.[name] === value || (name === 'name' && subscriber.name === value))
  : percentileOf(subscriber.name, salt) < percentage);

/** Each rollout has its own, so that the canaries are not always the same subscribers. */
export const newSalt = () => Array.from(crypto.getRandomValues(new Uint8Array(8)), (byte) => byte.toString(36)).join('');
