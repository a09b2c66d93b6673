// Service instances and their overrides, read from keys and values. KVDiscovery defines the formats
// (InstanceReader.swift, InstanceOverride.swift); this file must agree with it.

import { listedKeys, startsWith, textOf, utf8 } from './bytes.js';

export const defaultPrefix = utf8('/services/');
export const states = ['passing', 'warning', 'critical', 'maintenance'];
export const maxWeight = 65535;

export const outOfService = '.critical/';
const overrides = '.override:';
const owners = '.owner:';

const isText = (value) => typeof value === 'string';
const isObject = (value) => value !== null && typeof value === 'object' && !Array.isArray(value);
const isInService = (status) => states.indexOf(status) < states.indexOf('critical');

const escape = (text, reserved) => text.replace(reserved, encodeURIComponent);
const unescape = (text) => text.replace(/%(25|2F|3A)/g, decodeURIComponent);

/** The key of an override, without the prefix. `kind` is `drain` or `weight`. */
export const overrideKey = (kind, service, id) =>
  `${overrides}${escape(service, /[%/:]/g)}:${kind}:${escape(id, /[%/]/g)}`;

/** A rough check, as in ServerAddress.swift. */
function isIPv6(host) {
  const [address] = host.split('%');
  return /^[\da-f.:]*$/i.test(address) && (address.includes('::') || address.split(':').length === 8);
}

/** `host:port` as `{host, port}`; null for any other text. */
function parseAddress(text) {
  const match = /^(?:https?:\/\/)?(?:\[([^\s/]+)\]|([^\s/]+)):(\d{1,5})\/*$/i.exec(text.trim());
  const port = Number(match?.[3]);
  const lacksBrackets = match?.[2]?.includes(':') && !isIPv6(match[2]);
  return port > 0 && port <= 65535 && !lacksBrackets ? { host: match[1] ?? match[2], port } : null;
}

/** The address of the first URL that has one, whatever its scheme. */
const parseEndpoints = (urls) => (Array.isArray(urls) ? urls : []).filter(isText)
  .map((url) => parseAddress(/^[^:]*:\/\/([^/?#]*)/.exec(url)?.[1] ?? '')).find(Boolean);

function count(value, limit, name) {
  if (!/^\d+$/.test(value) || Number(value) > limit) {
    throw new Error(`${name} is not a number from 0 to ${limit}`);
  }
  return Number(value);
}

function state(value = 'passing') {
  if (!states.includes(value)) throw new Error(`there is no status ${JSON.stringify(value)}`);
  return value;
}

function list(value = [], isElement, name) {
  if (!Array.isArray(value) || !value.every(isElement)) throw new Error(`${name} is malformed`);
  return value;
}

/** The members of a JSON record by their names in lower case, without null values. */
const members = (text) => Object.fromEntries(Object.entries(JSON.parse(text))
  .filter(([, value]) => value !== null).map(([name, value]) => [name.toLowerCase(), value]));

/** An instance as its owner registered it, without the override that its record may reflect. */
function readInstance(id, isHidden, value, isLeased) {
  const isRecord = value.trimStart().startsWith('{');
  const record = isRecord ? members(value) : {};
  const malformed = ['host', 'addr', 'address', 'node'].find((name) => !isText(record[name] ?? ''));
  if (malformed) throw new Error(`${malformed} is not a string`);
  const ownPort = count(record.port ?? 0, 65535, 'port');
  const { host, port } = (record.host
    ? { host: record.host, port: ownPort }
    : parseAddress(isRecord ? record.addr ?? record.address ?? '' : value)) ??
    parseAddress(id.split('/').pop()) ?? parseEndpoints(record.endpoints) ?? {};
  if (!host) throw new Error('it has neither host:port nor a JSON object with host, Addr or endpoints');
  const applied = isObject(record.appliedoverride) ? record.appliedoverride : {};
  const stored = state(record.status);
  const hidden = isHidden && isInService(stored) ? 'critical' : stored;
  const checks = list(record.checks, isObject, 'checks').map((check) => ({
    name: String(check.name ?? ''), status: state(check.status),
    output: String(check.reason || check.notes || ''),
  }));
  return {
    address: (host.includes(':') ? `[${host}]` : host) + (port ? `:${port}` : ''),
    node: record.node ?? '',
    hasAgent: isLeased && isText(record.nodeaddress) && record.nodeaddress !== '',
    zone: isText(record.zone) ? record.zone : '',
    metadata: Object.entries([record.metadata, record.meta].find(isObject) ?? {}).filter(([, text]) => isText(text)),
    tags: list(record.tags, isText, 'tags'),
    status: isText(applied.drain) ? state(applied.registeredStatus) : hidden,
    weight: count(applied.registeredWeight ?? record.weight ?? 1, 2 ** 31 - 1, 'weight'),
    checks: applied.addedCheck ? checks.slice(0, -1) : checks,
  };
}

function readOverride(key, value) {
  const match = /^([^:]+):(drain|weight):(.+)$/s.exec(key.slice(overrides.length));
  const [service, kind, id] = match?.slice(1).map(unescape) ?? [];
  if (!match || overrideKey(kind, service, id) !== key) {
    throw new Error('the key does not end in SERVICE:drain:ID or SERVICE:weight:ID');
  }
  const override = kind === 'drain'
    ? { drainReason: value } : { weight: count(value.replace(/\r?\n$/, ''), maxWeight, 'the weight') };
  return { service, id, override };
}

/** The node that the overrides of a plain ID belong to (OverrideOwner.swift). */
function readOwner(key, value) {
  const match = /^([^:]+):(.+)$/s.exec(key.slice(owners.length));
  const { node } = JSON.parse(value);
  return match && isText(node) ? { service: unescape(match[1]), id: match[2], owner: node } : null;
}

/**
 * What a key without the prefix holds: `{service, id, registered}`, `{service, id, override}`,
 * `{service, id, owner}`, `{fault}`, or null if it is none of these.
 */
export function readEntry(key, value, isLeased = false) {
  const isHidden = key.startsWith(outOfService);
  const place = /^([^/]+)\/(.+)$/s.exec(isHidden ? key.slice(outOfService.length) : key);
  try {
    if (place) {
      const [, service, id] = place;
      return { service, id, registered: readInstance(id, isHidden, value, isLeased) };
    }
    if (key.startsWith(owners)) return readOwner(key, value);
    return key.startsWith(overrides) ? readOverride(key, value) : null;
  } catch (error) {
    return { fault: error.message };
  }
}

/**
 * The instances that `kvctl run --app` has taken out of service, as entries for `groupServices`.
 * A healthy one that restarts in its turn is in maintenance, because a good change must raise no alarm.
 * @param {import('./applications.js').Application[]} applications
 * @param {Uint8Array} prefix
 * @returns {{service: string, id: string, withdrawal: {application: string, status: string}}[]}
 */
export function withdrawnEntries(applications, prefix) {
  return applications.flatMap(({ name, instances }) => instances.filter(({ available }) => !available).flatMap((instance) => {
    const status = instance.state === 'updating' && !instance.unhealthy ? 'maintenance' : 'critical';
    return listedKeys(instance.options?.put).filter((key) => startsWith(key, prefix)).flatMap((key) => {
      const [, service, id] = /^([^/]+)\/(.+)$/s.exec(textOf(key.subarray(prefix.length)) ?? '') ?? [];
      return service ? { service, id, withdrawal: { application: name, status } } : [];
    });
  }));
}

const byKey = ([left], [right]) => (left < right ? -1 : 1);

/**
 * The services, by name, as `{name, instances}`. An instance is `{id, registered, override, status, owner,
 * withdrawal}`. If only its override exists, `registered` and `status` are null.
 */
export function groupServices(entries) {
  const services = new Map();
  for (const { service, id, registered, override, owner, withdrawal, fault } of entries) {
    if (fault) continue;
    if (!services.has(service)) services.set(service, new Map());
    const earlier = services.get(service).get(id);
    services.get(service).set(id, {
      id, registered: registered ?? earlier?.registered ?? null,
      override: { ...earlier?.override, ...override },
      owner: owner ?? earlier?.owner, withdrawal: withdrawal ?? earlier?.withdrawal,
    });
  }
  const withStatus = ([, instance]) => {
    const own = instance.registered?.status ?? instance.withdrawal?.status ?? null;
    return { ...instance, status: own && ('drainReason' in instance.override ? 'maintenance' : own) };
  };
  const exists = ({ status, override }) => status || Object.keys(override).length > 0;
  return [...services].sort(byKey)
    .map(([name, all]) => ({ name, instances: [...all].sort(byKey).map(withStatus).filter(exists) }))
    .filter(({ instances }) => instances.length > 0);
}

function plainID(id, node) {
  const ending = `@${node}`;
  let plain = id;
  while (plain.length > ending.length && plain.endsWith(ending)) plain = plain.slice(0, -ending.length);
  return plain;
}

function belongsTo(node, { id, registered, owner }) {
  if (registered) return registered.node === node;
  return owner ? owner === node : id === node || plainID(id, node) !== id;
}

/** All IDs of an instance, as kvctl finds them. A recreated node can have `ID` and `ID@NODE`. */
export function aliases({ instances }, id) {
  const instance = instances.find((other) => other.id === id);
  const node = instance && instances.map((other) => other.registered?.node ?? other.id.split('@').at(-1))
    .find((name) => name && belongsTo(name, instance));
  if (!node) return [id];
  return instances.filter((other) => plainID(other.id, node) === plainID(id, node) && belongsTo(node, other))
    .map((other) => other.id);
}

/** The `[key, value]` pairs that keep an override with its node, as kvctl writes them. Null deletes a key. */
export function ownerWrites(service, id, kind, isRemoval) {
  const ids = aliases(service, id);
  const matched = service.instances.filter((instance) => ids.includes(instance.id));
  const key = (instance) => `${owners}${escape(service.name, /[%:]/g)}:${instance.id}`;
  if (isRemoval) {
    const other = kind === 'drain' ? 'weight' : 'drainReason';
    if (matched.some(({ override }) => other in override)) return [];
    return matched.filter(({ owner }) => owner).map((instance) => [key(instance), null]);
  }
  const needsKey = ({ id: stored, registered }) =>
    registered?.node && !belongsTo(registered.node, { id: stored }) && !stored.includes('/');
  return matched.filter(needsKey)
    .map((instance) => [key(instance), JSON.stringify({ node: instance.registered.node })]);
}

/** Whether an instance is the only one of its service that receives traffic. */
export function isLastInService(service, id) {
  const serving = service.instances.filter(({ status }) => status && isInService(status));
  const ids = aliases(service, id);
  return serving.length > 0 && serving.every((instance) => ids.includes(instance.id));
}
