// The reserved keys under `martlet/`, and what they stand for.

import { keyText, startsWith, textOf, utf8 } from './bytes.js';

/** The prefixes of all reserved keys, of all keys of rollouts, and of instances' reports. */
export const reservedPrefix = utf8('martlet/');
export const rolloutsPrefix = utf8('martlet/rollouts/');
export const instancesPrefix = utf8('martlet/instances/');
export const appsPrefix = utf8('martlet/apps/');
/** The server's limit. */
export const maxRules = 1000;

export const reserved = {
  rule: utf8('martlet/rules/'),
  mark: utf8('martlet/secrets/'),
  retention: utf8('martlet/history/'),
  rollout: utf8('martlet/rollouts/to/'),
  staged: utf8('martlet/rollouts/values/'),
};
const nouns = {
  rule: 'Validation rule for', retention: 'History retention for', rollout: 'Rollout of',
  staged: 'Staged value of', mark: 'Secret mark for',
};

/** `{kind, target}`: the kind is a property of `reserved`, or `key` for an ordinary key. */
export function classify(key) {
  const kind = Object.keys(reserved).find((name) => startsWith(key, reserved[name]));
  return kind ? { kind, target: key.subarray(reserved[kind].length) } : { kind: 'key', target: key };
}

/** An ordinary key's name, or what a reserved key stands for. */
export function nameOf(key) {
  const { kind, target } = classify(key);
  return kind === 'key' ? keyText(key) : `${nouns[kind]} ${keyText(target) || 'all keys'}`;
}

/** A stored validation rule: `{prefix, isExact, text}`. An exact rule applies to one key. */
export function parseRule({ key, value }) {
  const [, exact, text] = (textOf(value) ?? '').match(/^(\s*exact\s+)?(.*)$/s);
  return { prefix: classify(key).target, isExact: Boolean(exact), text };
}
