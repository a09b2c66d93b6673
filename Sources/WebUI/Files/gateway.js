// Calls of the JSON gateway (docs/reference/gateway.md). Everything that the page knows comes from here.

import { logIn, token } from './login.js';

const answerLimitMilliseconds = 10_000;
/** A proxy may publish the member under a path prefix. */
const gatewayURL = new URL('../v3/', location.href).href;

/** A call that failed, with etcd's code for it. */
export class CallError extends Error {
  constructor(message, code, detail = '') {
    super(message);
    this.code = code;
    this.detail = detail;
  }

  /** Whether a write may have been made all the same. Without a leader it wasn't. */
  get leavesDoubt() {
    return [codes.unanswered, codes.deadline, codes.unavailable].includes(this.code) &&
      this.message !== 'etcdserver: no leader';
  }

  /** Whether the request was rejected for its size. etcd's API identifies its errors by their messages. */
  get isOverLimit() {
    return this.status === 413 ||
      /^(etcdserver: (too many operations|request is too large)|grpc: received message larger)/.test(this.message);
  }
}

export const codes = {
  unanswered: -1, tooLarge: -2, refusedByProxy: -3, deadline: 4, permissionDenied: 7, outOfRange: 11,
  unavailable: 14, unauthenticated: 16,
};

/** Whether nobody knows who calls. */
const isStranger = (error) =>
  error.code === codes.unauthenticated || error.message === 'etcdserver: user name is empty';

async function authenticate(name, password) {
  return (await callOnce('auth/authenticate', { name, password }, null, null)).token;
}

const errorOf = (body) => {
  const inner = body.error instanceof Object ? body.error : body;
  const detail = (inner.details ?? []).map((part) => part.detail ?? '').join(' ');
  return new CallError(inner.message ?? String(body.error), inner.code, detail);
};

/**
 * For a response that no member has written. After a 5xx, the member may have got the request.
 * @param {Response} response
 * @returns {CallError}
 */
function proxyError({ type, status, statusText }) {
  const text = type === 'opaqueredirect' ? 'a redirect, perhaps to its login. Open this page in a new tab'
    : `HTTP ${status} ${statusText}`.trim();
  return new CallError(`A proxy responded with ${text}.`, status >= 500 ? codes.unanswered : codes.refusedByProxy);
}

function unanswered(error) {
  if (error.name === 'AbortError' || error instanceof CallError) return error;
  return new CallError('This member does not respond.', codes.unanswered);
}

/**
 * Asks for one answer. It fails with a `CallError`, or with an `AbortError` if `signal` says so. Where
 * users count it asks who it is first. With a reason, be it empty, a change counts as a person's, and is
 * kept. A response of more than `maxBytes` is cancelled, and fails with `codes.tooLarge`.
 */
export async function call(method, request = {}, signal = null, reason = null, maxBytes = Infinity) {
  for (let attempt = 0; ; attempt += 1) {
    const used = token();
    try {
      return await callOnce(method, request, signal, used, reason, maxBytes);
    } catch (error) {
      if (!isStranger(error)) throw error;
      // Another call may have brought a new one meanwhile.
      if (used === token()) await logIn(authenticate, attempt === 0);
    }
  }
}

/**
 * @param {Response} response
 * @param {number} maxBytes
 * @returns {Promise<object>}
 */
async function readBody(response, maxBytes) {
  if (maxBytes === Infinity) return response.json();
  const reader = response.body.getReader();
  const decoder = new TextDecoder();
  let text = '';
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    text += decoder.decode(part.value, { stream: true });
    if (text.length > maxBytes) {
      await reader.cancel();
      throw new CallError('The response is too large.', codes.tooLarge);
    }
  }
  return JSON.parse(text);
}

/** The ID of a new change. */
export const newChangeID = () => String((crypto.getRandomValues(new BigUint64Array(1))[0] >> 2n) + 1n);

/**
 * @param {string | {reason: string, identity: object}} note A reason alone makes a change of one revision.
 * @returns {Record<string, string>}
 */
function noteHeaders(note) {
  const { reason, identity } = typeof note === 'string' ? { reason: note, identity: { id: newChangeID() } } : note;
  return {
    'grpc-metadata-martlet-reason': encodeURIComponent(reason),
    'grpc-metadata-martlet-change': Object.entries(identity).map((pair) => pair.join('=')).join(';'),
  };
}

async function callOnce(method, request, signal, token, reason = null, maxBytes = Infinity) {
  const limit = AbortSignal.timeout(answerLimitMilliseconds);
  let response;
  let body;
  try {
    response = await fetch(gatewayURL + method, {
      method: 'POST',
      redirect: 'manual',
      // No form of another site can send this header.
      headers: {
        'content-type': 'application/json', 'x-martlet-request': '1',
        ...(token && { authorization: token }),
        ...(reason !== null && noteHeaders(reason)),
      },
      body: JSON.stringify(request),
      signal: signal ? AbortSignal.any([signal, limit]) : limit,
    });
    if (response.headers.get('content-type')?.includes('json')) body = await readBody(response, maxBytes);
  } catch (error) {
    throw unanswered(error);
  }
  if (response.ok && body) return body;
  const error = errorOf(body ?? {});
  const hasGRPCCode = error.code <= codes.unauthenticated;
  throw Object.assign(hasGRPCCode ? error : proxyError(response), { status: response.status });
}

/**
 * A stream on which messages come and go: `opened` gets a function that sends them, `received` each
 * answer. It ends with the first value that `received` gives, or fails. Browsers open only six
 * ordinary connections to a server, for all windows together, so a stream is a WebSocket.
 */
export async function converse(method, signal, opened, received) {
  signal.throwIfAborted();
  // Browsers send no headers of ours with these, but names of protocols.
  const socket = new WebSocket(gatewayURL.replace(/^http/, 'ws') + method,
    token() ? ['Bearer', token()] : []);
  try {
    return await new Promise((resolve, reject) => {
      signal.addEventListener('abort', () => reject(signal.reason));
      socket.onopen = () => opened((message) => socket.send(JSON.stringify(message)));
      socket.onclose = () => reject(new CallError(
        'The WebSocket is closed: the member is unreachable, or a proxy does not forward it.', codes.unanswered));
      socket.onmessage = ({ data }) => {
        const message = JSON.parse(data);
        try {
          if (message.error) throw errorOf(message);
          const outcome = received(message.result);
          if (outcome !== undefined) resolve(outcome);
        } catch (error) {
          reject(error);
        }
      };
    });
  } finally {
    socket.close();
  }
}
