// The members, and how this one has been doing for two minutes.
//
// Each member tells only of itself. The others are asked as well; what they say can be read where
// their `--cors` lets this page in, and otherwise only that they answer.

import { keyText, utf8 } from './bytes.js';
import { el, number, plural, show, size, svg } from './dom.js';
import { call, codes } from './gateway.js';
import { token } from './login.js';
import { hexadecimal } from './member.js';
import { mayAdminister } from './permissions.js';

const patienceMilliseconds = 2_000;
const chartWidth = 240;
const chartHeight = 48;
const maxLoadRows = 50;

export const open = (place, address, page) => new ClusterView(place, page);

class ClusterView {
  /** What the others answered, by id: `{status, latency}`, or `{isSilent: true}`. */
  #others = new Map();
  /** Addresses that answer, but not so that this page may read it. */
  #closed = new Set();
  #asked = new Set();

  constructor(place, { member }) {
    this.member = member;
    this.load = new ClientLoad(member);
    this.rows = el('tbody');
    this.charts = el('div', { class: 'charts' });
    this.facts = el('dl', { class: 'facts' });
    this.remark = el('p', { class: 'quiet' });
    const heads = ['Member', 'Role', 'Status', 'Applied index', 'Lag', 'Size', 'Latency', 'Zone', 'Priority',
      'Peer RTT', 'Client URL'];
    place.append(el('h1', {}, 'Cluster'),
      el('div', { class: 'scroll' }, el('table', { class: 'members' }, el('thead', {}, el('tr', {},
        heads.map((head) => el('th', { scope: 'col' }, head)))), this.rows)),
      this.remark, this.facts, this.charts, this.load.node);
    this.heard = () => this.refresh();
    member.addEventListener('change', this.heard);
    this.refresh();
  }

  update() {}

  close() { this.member.removeEventListener('change', this.heard); }

  refresh() {
    if (!this.member.status) return;
    for (const other of this.member.members) {
      if (other.ID !== this.member.id) this.#ask(other);
    }
    this.load.refresh();
    this.#show();
  }

  async #ask(other) {
    const url = other.clientURLs?.[0];
    if (!url || this.#asked.has(url)) return;
    this.#asked.add(url);
    const began = performance.now();
    const answer = await ask(url, this.#closed);
    this.#asked.delete(url);
    this.load.heard(other, answer);
    this.#others.set(other.ID, { ...answer, latency: performance.now() - began });
    this.#show();
  }

  #show() {
    const { member } = this;
    const { status } = member;
    const latest = member.samples.at(-1);
    const answers = new Map([...this.#others, [member.id,
      { status, latency: latest?.latency, isSilent: Boolean(member.error) }]]);
    const applied = [...answers.values()].map((answer) =>
      Number(answer.status?.raftAppliedIndex ?? 0));
    const newest = Math.max(...applied, Number(status.raftIndex ?? 0));
    this.rows.replaceChildren(...member.members.map((one) =>
      this.#row(one, answers.get(one.ID) ?? {}, newest)));
    this.remark.textContent = this.#closed.size === 0 ? '' :
      'To see the statistics of the other members, open their web UI' +
      (token() ? '. Your login is sent only to this member.' : ` or start them with --cors=${location.origin}.`);
    this.facts.replaceChildren(...this.#factsOf(status).map(([name, value]) =>
      el('div', {}, el('dt', {}, name), el('dd', {}, value))));
    this.#drawCharts();
  }

  #row(one, { status, latency, isSilent }, newest) {
    const isHere = one.ID === this.member.id;
    const state = isSilent ? 'unreachable' : latency === undefined ? '…' : 'reachable';
    const trouble = isSilent ? '' : (status?.errors ?? []).join(' ');
    const index = status && !isSilent ? Number(status.raftAppliedIndex ?? 0) : null;
    const url = one.clientURLs?.[0];
    // This member knows its peers' placement, so it shows without --cors and while they are down.
    const own = this.member.status;
    const { zone, leaderPriority, roundTripMicroseconds } =
      (isHere ? own : own.peers?.find((peer) => peer.ID === one.ID)) ?? {};
    return el('tr', {},
      el('th', { scope: 'row' }, one.name || 'not started',
        el('span', { class: 'quiet' }, ` ${hexadecimal(one.ID)}${isHere ? ', this member' : ''}`)),
      el('td', {}, this.member.roleOf(one)),
      el('td', { class: isSilent || trouble ? 'bad' : '' }, trouble || state),
      el('td', { class: 'figure' }, index === null ? '–' : number(index)),
      el('td', { class: 'figure' }, index === null ? '–' : number(newest - index)),
      el('td', { class: 'figure' }, index === null ? '–' : size(status.dbSize ?? 0)),
      el('td', { class: 'figure' },
        isSilent || latency === undefined ? '–' : `${latency.toFixed(1)} ms`),
      el('td', {}, zone ?? '–'),
      el('td', { class: 'figure' }, leaderPriority ?? '–'),
      el('td', { class: 'figure' },
        roundTripMicroseconds === undefined ? '–' : `${(roundTripMicroseconds / 1000).toFixed(1)} ms`),
      el('td', {}, url && (isHere ? url : el('a', { href: `${url}/ui/#/cluster` }, url))));
  }

  #factsOf(status) {
    const quota = Number(status.dbSizeQuota ?? 0);
    const used = Number(status.dbSize ?? 0);
    // Without a quota it is the largest number that there is.
    const room = quota > 0 && quota < 2 ** 62
      ? `${size(used)} of ${size(quota)}, ${Math.round((100 * used) / quota)} %` : size(used);
    // What only Martlet tells, and leaves out if it can't find it out.
    const own = [
      ['history', status.historyBytes, size], ['disk free', status.freeDiskBytes, size],
      ['disk sync latency', status.syncMicroseconds, (time) => `${(time / 1000).toFixed(1)} ms`],
      ['release', status.martletVersion, String], ['commit', status.martletCommit, String],
      ['cluster version', status.clusterVersion, String],
    ].flatMap(([name, value, text]) => value === undefined ? [] : [[name, text(value)]]);
    return [
      ['revision', number(status.header.revision)], ['term', number(status.raftTerm ?? 0)],
      ['space', room], ...own, ['API', status.version],
      ['cluster', hexadecimal(status.header.cluster_id)],
    ];
  }

  #drawCharts() {
    const { samples } = this.member;
    const rates = samples.slice(1).map((sample, index) =>
      1000 * (sample.revision - samples[index].revision) / (sample.time - samples[index].time));
    this.charts.replaceChildren(
      chart('Latency', samples.map((sample) => sample.latency), (ms) => `${ms.toFixed(1)} ms`),
      chart('Revisions per second', rates, (rate) => number(Math.round(rate))),
      chart('Size', samples.map((sample) => sample.size), size));
  }
}

/** The table of `kvctl top`: who causes the load on each member that this page can read. */
class ClientLoad {
  node = el('section', { class: 'load' });
  /** By member id: `{status, time, rows}`, or `{problem}`. */
  #reports = new Map();
  #isAsking = false;
  #isDenied = !mayAdminister();

  constructor(member) { this.member = member; }

  async refresh() {
    if (!this.#isAsking && !this.#isDenied) {
      this.#isAsking = true;
      try {
        this.#record(this.member.id, await call('maintenance/status', { clients: true }));
      } catch (error) {
        this.#isDenied = error.code === codes.permissionDenied;
        this.#reports.set(this.member.id, { problem: error.message });
      }
      this.#isAsking = false;
    }
    this.#show();
  }

  /** Takes the answer of another member. The login token is never sent to another origin. */
  heard(other, { status, isSilent }) {
    if (status && asksOthersForClients()) this.#record(other.ID, status);
    else this.#reports.set(other.ID, { problem: isSilent ? 'unreachable' : 'see its own web UI' });
    this.#show();
  }

  #record(id, status) {
    if (status.clientMemoryLimitBytes === undefined) {
      this.#reports.set(id, { problem: 'does not report its load (it may be etcd)' });
      return;
    }
    const time = performance.now();
    const before = this.#reports.get(id);
    const key = ({ address, user }) => JSON.stringify([address, user]);
    const previous = new Map(before?.rows?.map((row) => [key(row), row.totals]));
    const rows = (status.clients ?? []).map((client) => {
      const totals = [client.requests, client.receivedBytes, client.sentBytes]
        .map((total) => Number(total ?? 0));
      // A row that is new, or whose counters have restarted, has counted from zero.
      const old = previous.get(key(client));
      const base = old?.every((total, index) => total <= totals[index]) ? old : [0, 0, 0];
      const rates = before?.rows && time > before.time
        ? totals.map((total, index) => Math.round(1000 * (total - base[index]) / (time - before.time)))
        : null;
      return { ...client, totals, rates };
    });
    this.#reports.set(id, { status, time, rows });
  }

  #show() {
    const title = el('h2', {}, 'Client load');
    if (this.#isDenied) {
      show(this.node, title, el('p', { class: 'quiet' }, 'Only users with the root role can see the client load.'));
      return;
    }
    const reports = this.member.members.map((one) => ({
      name: one.name || hexadecimal(one.ID),
      ...(this.#reports.get(one.ID) ?? { problem: one.clientURLs?.length ? '…' : 'not started' }),
    }));
    const rows = reports.flatMap(({ name, rows: own = [] }) => own.map((row) => ({ ...row, name })))
      .sort((one, other) => (other.rates?.[0] ?? 0) - (one.rates?.[0] ?? 0));
    const heads = ['Member', 'Address', 'User', 'Connections', 'Requests/s', 'In/s', 'Out/s', 'Watches',
      'Leases', 'Memory'];
    show(this.node, title,
      el('dl', { class: 'facts' }, reports.map(({ name, status, problem }) =>
        el('div', {}, el('dt', {}, name), el('dd', {}, problem ??
          `${size(status.clientMemoryBytes ?? 0)} of ${size(status.clientMemoryLimitBytes)} client memory`)))),
      this.#table(heads, rows.slice(0, maxLoadRows).map(loadRow)),
      rows.length > maxLoadRows && el('p', { class: 'quiet' },
        `${plural(rows.length - maxLoadRows, 'more row')}; kvctl top lists all.`));
  }

  #table(heads, rows) {
    const left = this.scroller?.scrollLeft ?? 0;
    const scroller = el('div', { class: 'scroll' }, el('table', {},
      el('thead', {}, el('tr', {}, heads.map((head) => el('th', { scope: 'col' }, head)))), el('tbody', {}, rows)));
    this.scroller = scroller;
    // On a narrow screen, a refresh must not scroll the table back.
    queueMicrotask(() => { scroller.scrollLeft = left; });
    return scroller;
  }
}

const asksOthersForClients = () => token() === null;

function loadRow({ name, address, user, connections = 0, rates, watches = 0, leases = 0, memoryBytes = 0 }) {
  const perSecond = rates ? [number(rates[0]), size(rates[1]), size(rates[2])] : ['–', '–', '–'];
  const figures = [number(connections), ...perSecond, number(watches), number(leases), size(memoryBytes)];
  return el('tr', {}, el('th', { scope: 'row' }, name), el('td', {}, address || '(others)'),
    el('td', {}, user ? keyText(utf8(user)) : '–'), figures.map((text) => el('td', { class: 'figure' }, text)));
}

async function ask(url, closed) {
  const options = { signal: AbortSignal.timeout(patienceMilliseconds) };
  if (!closed.has(url)) {
    try {
      // As plain text a browser sends it without asking the other first.
      const response = await fetch(`${url}/v3/maintenance/status`,
        { ...options, method: 'POST', body: JSON.stringify(asksOthersForClients() ? { clients: true } : {}) });
      if (response.ok) return { status: await response.json() };
    } catch {
      // Whether it answers at all is asked next.
    }
  }
  try {
    await fetch(`${url}/livez`, { ...options, mode: 'no-cors' });
    closed.add(url);
    return {};
  } catch {
    closed.delete(url);
    return { isSilent: true };
  }
}

/** A line from zero up, with its newest and its highest value as text. */
function chart(title, values, format) {
  const highest = Math.max(...values, 0);
  const latest = values.length ? format(values.at(-1)) : '–';
  const points = values.map((value, index) => {
    const x = chartWidth - (values.length - 1 - index) * (chartWidth / 59);
    const y = chartHeight - 1 - (highest ? value / highest : 0) * (chartHeight - 3);
    return `${x.toFixed(1)},${y.toFixed(1)}`;
  });
  const picture = svg('svg', {
    viewBox: `0 0 ${chartWidth} ${chartHeight}`, role: 'img', preserveAspectRatio: 'none',
    'aria-label': `${title}: now ${latest}, at most ${format(highest)} within two minutes`,
  }, svg('polyline', { points: points.join(' ') }));
  return el('figure', {},
    el('figcaption', {}, title, el('span', { class: 'figure' }, latest)), picture,
    el('p', { class: 'quiet' }, `peak ${format(highest)}`));
}
