// The traffic of one object. The server has only totals, so the graphs begin when the view is opened.
import { getObject } from './api.js';
import { badge, card, h, muted, number, svg, table } from './dom.js';
import { isPod, objectLink } from './kinds.js';
import { live } from './live.js';
import { perSecond, rates, scaled, spanOf, spans, withSample } from './rates.js';

const period = 2_000;
const shownTime = 120_000;

/** The counters that each kind has, with their labels. */
const counters = new Map([
  ['port', { sent: 'Sent by the VM', received: 'Received by the VM' }],
  ['router', { sent: 'To the external network', received: 'From the external network', routed: 'Between its networks and to peers' }],
  ['floating-ip', { sent: 'To the external network', received: 'From the external network' }],
  ['loadbalancer', { received: 'Requests to members', sent: 'Replies from members' }],
]);

const podCounters = { sent: 'Sent by the pod', received: 'Received by the pod' };

/** names has functions that show a security group by its id, and a member by its address. */
export function trafficPanel(kind, key, names, signal) {
  if (!counters.has(kind)) return false;
  let samples = [];
  async function load() {
    const sample = await getObject('traffic', kind, key, signal).catch((error) => {
      if (error.status !== 404) throw error; // the rest of the view says that the object is gone
    });
    if (!sample) return [];
    samples = withSample(samples, { ...sample, at: Date.parse(sample.time) }, shownTime);
    return samples;
  }
  const labels = ({ name }) => (isPod(kind, name) ? podCounters : counters.get(kind));
  const cards = (list) => list.length > 0 && [trafficCard(labels(list.at(-1)), list, names), connectionsCard(list.at(-1).connections, names)];
  return live(signal, load, cards, { period, loading: 'Reading counters…' });
}

const packetRate = (intervals) => `${perSecond(intervals.at(-1)?.rate)} packets/s`;
const peak = (intervals) => Math.max(0, ...intervals.map(({ rate }) => rate));

/** A bar for each interval. The present is at the right edge. */
function graph(intervals, tone = '') {
  const [end, top] = [intervals.at(-1)?.to, peak(intervals)];
  const x = (time) => 100 - (100 * (end - time)) / shownTime;
  const bars = intervals.filter(({ rate }) => rate > 0).map(({ from, to, rate }) => `M${x(from)},100V${Math.min(96, 100 - (100 * rate) / top)}H${x(to)}V100z`);
  return svg('svg', { class: `rates ${tone}`, viewBox: '0 0 100 100', preserveAspectRatio: 'none', 'aria-hidden': 'true' }, svg('path', { d: bars.join('') }));
}

const bitRates = (samples, counterOf) => rates(samples, spanOf(samples[0].kind), (s) => 8 * counterOf(s)?.bytes);
const totals = ({ bytes, packets }) => `${scaled(bytes, 'B')} in ${number(packets)} ${packets === 1 ? 'packet' : 'packets'}`;

function tile(label, samples, counterOf) {
  const bits = bitRates(samples, counterOf);
  return h('div.tile', { role: 'group', 'aria-label': label },
    h('p.label', {}, label),
    h('p', {}, h('strong', {}, scaled(bits.at(-1)?.rate, 'bit/s')), ' ', muted(packetRate(rates(samples, spanOf(samples[0].kind), (s) => counterOf(s)?.packets)))),
    graph(bits),
    h('p.totals', {}, h('span', {}, 'Total ', totals(counterOf(samples.at(-1)))), h('span', {}, 'Peak ', scaled(peak(bits), 'bit/s'))));
}

const dropsTable = (samples) => h('div.drops', { role: 'group', 'aria-label': 'Dropped packets' },
  table(['Dropped by', 'Packets', 'Rate'], samples.at(-1).drops.map(({ reason, description, packets }) => {
    if (packets === 0) return [muted(description), muted('0'), ''];
    const intervals = rates(samples, spans.lagging, (s) => s.drops.find((d) => d.reason === reason)?.packets);
    // A healthy guest tries IPv6 in every network.
    if (reason === 'otherProtocol') return [muted(description), muted(number(packets)), [graph(intervals), muted(packetRate(intervals))]];
    return [h('strong.why.problem', {}, description), h('strong', {}, number(packets)), [graph(intervals, 'problem'), muted(packetRate(intervals))]];
  })));

const membersTable = (samples, names) => table(['Member', 'To it', 'Total', 'From it', 'Total'], samples.at(-1).members.map((member) => [
  h('code', {}, names.member(member.address)),
  ...['received', 'sent'].flatMap((direction) => {
    const bits = bitRates(samples, (s) => s.members?.find((m) => m.address === member.address)?.[direction]);
    return [[graph(bits), scaled(bits.at(-1)?.rate, 'bit/s')], muted(totals(member[direction]))];
  }),
]));

function decidedBy({ group, policy, selector }, names) {
  const peers = selector && muted(`, for ${selector}`);
  if (policy) return ['Firewall policy ', objectLink('firewall-policy', policy), peers];
  return group ? ['Security group ', names.group(group), peers] : muted('No security group allows it');
}

const connectionsCard = (connections, names) => connections && card('Denied and audited connections', muted('The latest for each service'),
  table(['Last seen', 'Verdict', 'Service', 'Peer', 'Decided by'], connections.map((c) => [
    new Date(c.time).toLocaleString('en-GB', { dateStyle: 'medium', timeStyle: 'medium' }),
    badge(c.verdict === 'deny' ? 'problem' : 'warning', c.verdict),
    c.port ? `${c.protocol}/${c.port}` : c.protocol,
    [c.direction === 'ingress' ? 'from ' : 'to ', h('code', {}, c.peer), c.peerName && muted(` ${c.peerName}`),
      c.peers && muted(`, all in ${c.peers.join(' ')}`)],
    decidedBy(c, names),
  ])));

function trafficCard(labels, samples, names) {
  const latest = samples.at(-1);
  return card('Traffic', muted('Graphs show up to 2 minutes, since this view was opened'),
    latest.unread && h('p.footnote.why.warning', {}, `The counters are incomplete: no response from ${latest.unread.join(', ')}.`),
    h('div.traffic', {},
      Object.entries(labels).map(([name, label]) => Boolean(latest[name]) && tile(label, samples, (s) => s[name])),
      latest.drops && dropsTable(samples)),
    latest.members && membersTable(samples, names),
    latest.members && h('p.footnote', {}, 'A member’s counters include its other traffic through the gateway, such as SNAT and health checks.'));
}
