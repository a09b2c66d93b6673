// The dialogs that drain and resume an instance and override its weight.

import { concat, toBase64, utf8 } from './bytes.js';
import { ask, el, failure, say, show } from './dom.js';
import { call } from './gateway.js';
import { aliases, isLastInService, maxWeight, overrideKey, ownerWrites } from './instances.js';

/** The server's limit for the reason of a change. */
const maxReasonBytes = 256;

/** Writes an override, or deletes it if `text` is null. Returns a warning, or an empty string. */
async function write(prefix, { kind, service, id }, text, reason) {
  const stored = (key) => concat(prefix, utf8(key));
  const overrides = aliases(service, id).map((alias) => [overrideKey(kind, service.name, alias), text]);
  const owners = ownerWrites(service, id, kind, text === null);
  const commit = (pairs) => call('kv/txn', {
    success: pairs.map(([name, value]) => {
      const key = toBase64(stored(name));
      return value === null ? { request_delete_range: { key } } : { request_put: { key, value: toBase64(utf8(value)) } };
    }),
  }, null, reason);
  try {
    await commit([...overrides, ...owners]);
    return '';
  } catch (error) {
    if (owners.length === 0 || error.leavesDoubt) throw error;
  }
  // The permission for overrides suffices, because a running agent records itself.
  await commit(overrides);
  return text === null ? ''
    : ` Its node could not be recorded. If its agent is down, the ${kind} passes to the next node with this ID.`;
}

/**
 * Asks for a reason, and writes the override until that succeeds or the user cancels.
 * `value` maps the reason to the keys' new value, or to null to delete them.
 */
async function change(prefix, target, { title, content, action, look, value, done }) {
  const reason = el('input', { id: 'reason', autocomplete: 'off', autofocus: true });
  const problem = el('div');
  const fields = el('div', {}, content, el('label', { for: 'reason' }, 'Reason'), reason, problem);
  while (await ask(title, fields, action, look)) {
    try {
      if (utf8(reason.value).length > maxReasonBytes) {
        throw new Error(`The reason is too long. Shorten it to ${maxReasonBytes} bytes.`);
      }
      say(done + await write(prefix, target, value(reason.value), reason.value));
      return;
    } catch (error) {
      show(problem, failure(error),
        error.leavesDoubt && el('p', {}, 'The change may have been applied. Repeating it is safe.'));
    }
  }
}

/** Only an agent applies an override to the instance's own key, as in OverrideChange.swift. */
const unaffectedCallers = (registered, effect, remedy) => registered && !registered.hasAgent && el('p', { class: 'bad' },
  'No agent owns this instance, so its key stays as it is. Callers that read the keys themselves, such as ' +
  `etcd’s gRPC resolver, go-zero, Kratos and go-kit, ${effect}. ${remedy}`);

export function drain(prefix, service, { id, registered }) {
  return change(prefix, { kind: 'drain', service, id }, {
    title: `Drain ${service.name}/${id}?`, action: 'Drain', look: 'danger',
    content: [
      el('p', {}, 'The instance is out of service until it is resumed, even if it restarts.'),
      unaffectedCallers(registered, 'keep using it', 'To stop their calls, stop the instance.'),
      isLastInService(service, id) &&
        el('p', { class: 'bad' }, `This is the last instance of ${service.name} in service.`),
    ],
    value: (reason) => reason,
    done: `${id} is drained${registered && !registered.hasAgent ? ', except for callers that read its key' : ''}.`,
  });
}

export function resume(prefix, service, { id }) {
  return change(prefix, { kind: 'drain', service, id }, {
    title: `Resume ${service.name}/${id}?`, action: 'Resume', look: 'main',
    content: el('p', {}, 'The instance receives traffic again while it is healthy.'),
    value: () => null, done: `${id} is resumed.`,
  });
}

export function setWeight(prefix, service, { id, override, registered }) {
  const weight = el('input', {
    id: 'weight', inputmode: 'numeric', autocomplete: 'off', autofocus: true,
    value: override.weight ?? '', placeholder: registered?.weight,
  });
  function value() {
    const text = weight.value.trim();
    if (text === '') return null;
    if (!/^\d+$/.test(text) || Number(text) > maxWeight) {
      throw new Error(`The weight must be a whole number from 0 to ${maxWeight}.`);
    }
    return String(Number(text));
  }
  return change(prefix, { kind: 'weight', service, id }, {
    title: `Weight of ${service.name}/${id}`, action: 'Save', look: 'main',
    content: [el('label', { for: 'weight' }, 'Weight'), weight,
      el('p', { class: 'quiet' }, 'Leave it empty to use the registered weight.'),
      unaffectedCallers(registered, 'ignore the weight', 'To apply it, let them use an agent’s DNS or proxy.')],
    value, done: `The weight of ${id} is saved.`,
  });
}
