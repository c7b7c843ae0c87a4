// The busiest objects of a kind: what kvnet top prints.
import { get } from './api.js';
import { empty, h, muted, number, table } from './dom.js';
import { kinds, objectLink, viewURL } from './kinds.js';
import { live } from './live.js';
import { perSecond, rates, scaled, spanOf, spans, withSample } from './rates.js';

const period = 2_000;
const mostRows = 50;
const trafficKinds = ['port', 'router', 'floating-ip', 'loadbalancer'];

/** The orders of the list, with their labels and what they compare. */
const orders = new Map([
  ['', ['Traffic', (r) => r.sent + r.received + r.routed]],
  ['sent', ['Sent', (r) => r.sent]],
  ['received', ['Received', (r) => r.received]],
  ['drops', ['Drops', (r) => r.drops]],
]);

export function topView({ parameters }, signal) {
  const kind = trafficKinds.includes(parameters.kind) ? parameters.kind : 'port';
  const hasDrops = kind === 'port' || kind === 'router';
  const offered = [...orders].filter(([value]) => hasDrops || value !== 'drops');
  const [order, [, weight]] = offered.find(([value]) => value === parameters.order) ?? offered[0];
  const chip = (change, isCurrent, text) => h('a.chip', { href: viewURL('traffic', { kind, order, ...change }), 'aria-current': isCurrent && 'true' }, text);

  let samples = [];
  async function load() {
    const { items } = await get(`kvnet/v1/traffic/${kind}`, signal);
    if (items.length === 0) return { total: 0 };
    const byKey = new Map(items.map((item) => [item.key, item]));
    samples = withSample(samples, { at: Date.parse(items[0].time), byKey }, spans.lagging.usual + 2 * period);
    const rows = items.map((item) => ratesOf(item, samples));
    rows.sort((a, b) => weight(b) - weight(a) || (a.label < b.label ? -1 : 1));
    return {
      total: rows.length,
      rows: rows.some((r) => r.sent !== null) ? rows.slice(0, mostRows) : [],
      unread: [...new Set(items.flatMap((item) => item.unread ?? []))].sort(),
    };
  }

  function render({ total, rows, unread }) {
    if (total === 0) return h('div.card', {}, empty('There is none.'));
    const bits = (rate) => scaled(rate, 'bit/s');
    const columns = [
      ['Name', (r) => objectLink(kind, r.key, r.label)],
      ['Sent', (r) => bits(r.sent)],
      ['Received', (r) => bits(r.received)],
      kind === 'router' && ['Routed', (r) => bits(r.routed)],
      ['Packets/s', (r) => perSecond(r.packets)],
      hasDrops && ['Drops/s', (r) => [perSecond(r.drops), r.dropReason && muted(` ${r.dropReason}`)]],
      kind === 'port' && ['MAC', (r) => h('code.muted', {}, r.key)],
      kind === 'floating-ip' && ['Address', (r) => h('code.muted', {}, r.name)],
    ].filter(Boolean);
    return h('section.card.top', { 'aria-label': 'Busiest' },
      unread.length > 0 && h('p.footnote.why.warning', {}, `Some rates are unknown: no response from ${unread.join(', ')}.`),
      rows.length === 0 ? empty('Measuring…') : table(columns.map(([heading]) => heading), rows.map((r) => columns.map(([, cell]) => cell(r)))),
      total > mostRows && h('p.footnote', {}, `These are the first ${mostRows} of ${number(total)}. `, h('code', {}, 'kvnet top'), ' lists all.'));
  }

  return {
    title: 'Traffic',
    content: [
      h('div.title', {}, h('h1', {}, 'Traffic')),
      h('div.title', {},
        h('nav.chips', { 'aria-label': 'Kinds' }, trafficKinds.map((value) => chip({ kind: value }, value === kind, kinds.get(value).many))),
        h('nav.chips', { 'aria-label': 'Order' }, muted('Sort by'), offered.map(([value, [text]]) => chip({ order: value }, value === order, text)))),
      live(signal, load, render, { period, loading: 'Reading counters…' }),
    ],
  };
}

/** The latest rates of an object. Those that are unknown are null. */
function ratesOf({ kind, key, name, drops = [] }, samples) {
  const own = samples.filter(({ byKey }) => byKey.has(key)).map(({ at, byKey }) => ({ ...byKey.get(key), at }));
  const latest = (counterOf, span = spanOf(kind)) => rates(own, span, counterOf).at(-1)?.rate ?? null;
  const byReason = drops.map(({ description }, i) => ({ description, rate: latest((s) => s.drops[i]?.packets, spans.lagging) }))
    .filter(({ rate }) => rate !== null).sort((a, b) => b.rate - a.rate);
  return {
    key,
    name,
    label: (kind === 'port' && name) || key,
    sent: latest((s) => 8 * s.sent.bytes),
    received: latest((s) => 8 * s.received.bytes),
    routed: latest((s) => 8 * s.routed?.bytes),
    packets: latest((s) => s.sent.packets + s.received.packets + (s.routed?.packets ?? 0)),
    drops: byReason.length > 0 ? byReason.reduce((sum, { rate }) => sum + rate, 0) : null,
    dropReason: byReason[0]?.rate > 0 && byReason[0].description,
  };
}
