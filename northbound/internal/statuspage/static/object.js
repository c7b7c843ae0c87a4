// The page of one object: what kvnet describe prints.
import { get } from './api.js';
import { badge, card, clock, counted, disclosure, empty, h, muted, number, table } from './dom.js';
import { icon, kinds, objectLink, viewURL } from './kinds.js';
import { live } from './live.js';

const firstRows = 6;
const mostRows = 200;

/** The kinds that fields and details refer to, by their names. */
const references = new Map([
  ['networkId', 'network'], ['networkName', 'network'], ['internal', 'network'], ['external.network', 'network'],
  ['routerName', 'router'], ['router', 'router'], ['behind router', 'router'], ['external network of', 'router'],
  ['securityGroups', 'security-group'], ['rules.remoteGroupId', 'security-group'], ['remote group in', 'security-group'],
  ['load balancers', 'loadbalancer'], ['member of', 'loadbalancer'], ['leads to load balancer', 'loadbalancer'],
  ['routers', 'router'], ['gateway', 'node'], ['node', 'node'], ['leads to port', 'port'],
]);

export function objectView({ view: kind, key }, signal) {
  const heading = h('h1', {}, key);
  const actions = h('div.actions');
  async function load() {
    const [story, { switches }] = await Promise.all([
      get(`kvnet/v1/describe/${kind}/${encodeURIComponent(key)}`, signal),
      get('kvnet/v1/switches', signal, { leader: true }),
    ]);
    return { ...story, switchNames: switches.filter((s) => s.bridge).map((s) => [s.id, `${s.node}/${s.bridge}`]) };
  }
  function render(story) {
    if (kind === 'port') heading.textContent = [story.object.vmNamespace, story.object.vmName || key].filter(Boolean).join('/');
    if (!actions.hasChildNodes()) actions.append(...actionsOf(kind, key, story.object).map(([text, href]) => h('a.button', { href }, text)));
    return [
      troubleCard(story),
      h('div.columns', {}, card(`Written by ${story.origin}`, null, fields(story.object)), h('div.stack', {}, decidedCard(story), eventsCard(story))),
      rulesCard(story),
    ];
  }
  return {
    title: `${kinds.get(kind).one} ${key}`,
    content: [
      h('div.title', {}, h('div', {}, h('p.label', {}, icon(kind), kinds.get(kind).one), heading), actions),
      live(signal, load, render),
    ],
  };
}

function actionsOf(kind, key, object) {
  const topology = (scope) => ['Topology', viewURL('topology', scope)];
  const traceTo = ['Trace to here', viewURL('trace', { to: key })];
  const ports = (scope) => ['VM ports', viewURL('search', { kind: 'port', ...scope })];
  switch (kind) {
    case 'router': return [topology({ router: key }), ports({ router: key })];
    case 'network': return [topology({ network: key }), ports({ network: key })];
    case 'port': return [topology({ network: object.networkId }), ['Trace from here', viewURL('trace', { from: key })], traceTo];
    case 'loadbalancer': return [topology({ network: object.networkId }), traceTo];
    case 'floating-ip': return [topology({ router: object.routerName }), traceTo];
    default: return [];
  }
}

function troubleCard({ warnings = [], waiting = [] }) {
  const items = [...warnings.map((text) => ['warning', text]), ...waiting.map((w) => ['waits for', [w.for, ' ', muted(`(${w.owner})`)]])];
  const item = ([label, text]) => h('article.finding', {}, badge('warning', label), h('p', {}, text));
  return items.length > 0 && h('section.card', { 'aria-label': 'Warnings' }, shortened('warnings', items, item));
}

/** Renders the first items of a list, and the others on request. */
function shortened(key, list, render) {
  const rest = list.slice(firstRows);
  return [
    list.slice(0, firstRows).map(render),
    rest.length > 0 && disclosure(key, `${number(rest.length)} more`, () => [rest.slice(0, mostRows).map(render), omitted(rest)]),
  ];
}

const omitted = (list) => list.length > mostRows && empty(h('code', {}, 'kvnet describe -o wide'), ` lists the other ${number(list.length - mostRows)}.`);

const pairs = (list) => h('dl', {}, list.map(([name, value]) => [h('dt', {}, name), h('dd', {}, value)]));

const fields = (object, prefix = '') => pairs(Object.entries(object).map(([name, value]) => [name, fieldValue(prefix + name, value)]));

function fieldValue(name, value) {
  if (Array.isArray(value)) {
    return value.length ? value.map((item) => h('div.item', {}, fieldValue(name, item))) : muted('none');
  }
  if (value !== null && typeof value === 'object') return fields(value, `${name}.`);
  return h('code', {}, references.has(name) && value ? objectLink(references.get(name), value) : String(value));
}

/** A detail is a list for people: names with commas between them, "none", or "and 3 more" at the end. */
function detailValue({ name, value }) {
  if (value === 'none') return muted(value);
  const link = (text) => {
    if (/^and \d+ more$/.test(text)) return muted(text);
    if (references.has(name)) return objectLink(references.get(name), text);
    return ['VMs', 'floating IP', 'floating IPs'].includes(name) ? h('a', { href: viewURL('search', { q: text }) }, text) : text;
  };
  return value.split(', ').map((text, i) => [i > 0 && ', ', link(text)]);
}

const decidedCard = ({ decided = [] }) => decided.length > 0 && card('Decided and seen', null, pairs(decided.map((d) => [d.name, detailValue(d)])));

function rulesCard({ flows = [], switchNames }) {
  if (flows.length === 0) return false;
  const names = new Map(switchNames);
  const bridge = (flow) => names.get(flow.switch) ?? flow.switch;
  const tones = { installed: 'ok', pending: 'neutral' };
  const groups = [...Map.groupBy(flows, (f) => `${bridge(f)} ${f.state} ${f.reason}`)]
    .sort(([a, [x]], [b, [y]]) => (x.state === 'installed') - (y.state === 'installed') || a.localeCompare(b));
  return card('Rules', muted(counted(flows.length, 'rule')), shortened('rules', groups, ([key, list]) => {
    const { state, reason } = list[0];
    return disclosure(key, [h('code.bridge', {}, bridge(list[0])), ' ', badge(tones[state] ?? 'problem', `${number(list.length)} ${state}`), ' ', reason], () => [
      h('ul.rules', {}, list.slice(0, mostRows).map((f) => h('li', {}, muted(f.owner), h('code', {}, f.rule)))),
      omitted(list),
    ]);
  }));
}

function changedFields({ old: before, new: after }) {
  if (!before || !after) return '';
  return Object.keys({ ...before, ...after }).filter((name) => JSON.stringify(before[name]) !== JSON.stringify(after[name])).join(', ');
}

const eventsCard = ({ events = [] }) => events.length > 0 &&
  card('Events', muted('newest first'),
    table(['Time', 'Event', 'Changed'], events.toReversed().map((e) => [
      h('time.muted', { datetime: e.time, title: new Date(e.time).toString() }, clock(e.time)), h('code', {}, e.event), muted(changedFields(e)),
    ])));
