// The page of one object: what kvnet describe prints.
import { get, getObject } from './api.js';
import { badge, card, counted, disclosure, empty, h, muted, number, table, update } from './dom.js';
import { eventsTable } from './events.js';
import { finding, readinessBadge } from './finding.js';
import { icon, kindLabel, kinds, linked, objectLink, objectURL, setTitle, traceDestination, viewURL } from './kinds.js';
import { live } from './live.js';
import { trafficPanel } from './traffic.js';

const firstRows = 6;
const firstSecurityRules = 20;
const mostRows = 200;

/** The kinds that fields and details refer to, by their names. */
const references = new Map([
  ['networkId', 'network'], ['networkName', 'network'], ['internal', 'network'], ['external.network', 'network'],
  ['routerName', 'router'], ['router', 'router'], ['external network of', 'router'], ['peerings.router', 'router'],
  ['firewall policies', 'firewall-policy'], ['quarantined by', 'firewall-policy'], ['networks', 'network'], ['ports', 'port'],
  ['load balancers', 'loadbalancer'], ['member of', 'loadbalancer'], ['forwards to load balancer', 'loadbalancer'],
  ['routers', 'router'], ['gateway', 'node'], ['node', 'node'], ['migration target', 'node'], ['answering node', 'node'],
]);

export function objectView({ view: kind, key }, signal) {
  const heading = h('h1', {}, key);
  const label = h('span', {}, kindLabel(kind));
  const actions = h('div.actions');
  const state = h('p.state');
  // Warnings go above the traffic, which has its own requests.
  const warnings = h('div.warnings');
  let latest = {};
  async function load() {
    try {
      return await getObject('describe', kind, key, signal);
    } catch (error) {
      if (error.status !== 404) throw error;
      warnings.replaceChildren();
      state.replaceChildren();
      if (kind === 'port' && await isSharedName(key, signal)) location.replace(viewURL('search', { q: key, kind }));
      throw error;
    }
  }
  function render(story) {
    const { object, groupNames = {} } = story;
    latest = story;
    // A VM's name leads here too, but only its MAC stays with the port.
    const mac = kind === 'port' && object.macAddress.toLowerCase();
    if (mac && mac !== key && !signal.aborted) location.replace(objectURL(kind, mac));
    if (kind === 'port') heading.textContent = [object.vmNamespace, object.vmName || key].filter(Boolean).join('/');
    if (kind === 'security-group') heading.textContent = groupName(key, groupNames);
    label.textContent = kindLabel(kind, object.vmName);
    if (!signal.aborted) setTitle(`${label.textContent} ${heading.textContent}`);
    update(actions, actionsOf(kind, key, object).map(([text, href]) => h('a.button', { href }, text)));
    update(state, stateOf(story));
    update(warnings, findingsCard(story));
    const spec = { ...story.spec };
    if (story.securityRules || story.firewallRules) delete spec.rules;
    const columns = h('div.columns', {}, card('Spec', muted(`From ${story.origin}`), fields(spec, groupNames)), statusCard(story));
    const rules = [firewallRulesCard(kind, story), securityRulesCard(kind, story)];
    return [kind === 'port' ? [columns, rules] : [rules, columns], eventsCard(story), flowsCard(story)];
  }
  const names = {
    group: (id) => groupLink(id, latest.groupNames),
    member(address) {
      const port = latest.decided?.find((d) => d.name === `member ${address}`)?.links?.[0];
      return port ? objectLink(port.kind, port.key, address) : address;
    },
  };
  return {
    title: `${kinds.get(kind).one} ${key}`,
    content: [
      h('div.title', {}, h('div', {}, h('p.label', {}, icon(kind), label), heading, state), actions),
      warnings,
      trafficPanel(kind, key, names, signal),
      live(signal, load, render),
    ],
  };
}

/** Reports whether several ports have a VM's name. */
async function isSharedName(name, signal) {
  const { objects } = await get('kvnet/v1/search', signal, { q: name, kind: 'port' });
  return !signal.aborted && objects.filter((o) => o.name === name || o.name.endsWith(`/${name}`)).length > 1;
}

const stateOf = ({ readiness, findings = [] }) => readiness && [readinessBadge(readiness, findings[0]?.severity), readiness.reason && [' ', muted(readiness.reason)]];

const groupName = (id, groupNames = {}) => (Object.hasOwn(groupNames, id) ? groupNames[id] : id);
const groupLink = (id, groupNames) => objectLink('security-group', id, groupName(id, groupNames));

function actionsOf(kind, key, object) {
  const topology = (scope) => ['Topology', viewURL('topology', scope)];
  const traceTo = ['Trace to here', viewURL('trace', { to: traceDestination(kind, key) })];
  const ports = (scope) => ['VM ports', viewURL('search', { kind: 'port', ...scope })];
  switch (kind) {
    case 'router': return [topology({ router: key }), ports({ router: key }), ['Trace to here', viewURL('trace', { to: traceDestination(kind, key), protocol: 'icmp' })]];
    case 'network': return [topology({ network: key }), ports({ network: key })];
    case 'port': return [topology({ network: object.networkId }), ['Trace from here', viewURL('trace', { from: key })], traceTo];
    case 'loadbalancer': return [topology({ network: object.networkId }), traceTo];
    case 'floating-ip': return [topology({ router: object.routerName }), traceTo];
    default: return [];
  }
}

const findingsCard = ({ findings = [] }) => findings.length > 0 && h('section.card', { 'aria-label': 'Findings' }, shortened('findings', findings, finding));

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

const fields = (object, groupNames, prefix = '') =>
  pairs(Object.entries(object).map(([name, value]) => [name, fieldValue(prefix + name, value, groupNames)]));

function fieldValue(name, value, groupNames) {
  if (Array.isArray(value)) {
    return value.length ? value.map((item) => h('div.item', {}, fieldValue(name, item, groupNames))) : muted('none');
  }
  if (value !== null && typeof value === 'object') return fields(value, groupNames, `${name}.`);
  if (name === 'securityGroups') return h('code', {}, groupLink(value, groupNames));
  return h('code', {}, references.has(name) && value ? objectLink(references.get(name), value) : String(value));
}

const detailName = ({ name, links }) => (name.startsWith('peering with ') ? linked(name, links) : name);

function detailValue({ name, value, list, links }) {
  if (links || !list) return linked(value, links);
  if (!list.items) return muted(value);
  const link = (text) => (references.has(name) ? objectLink(references.get(name), text) : text);
  return [list.items.map((text, i) => [i > 0 && ', ', link(text)]), list.omitted > 0 && muted(`, and ${list.omitted} more`)];
}

const statusCard = ({ decided = [] }) => decided.length > 0 && card('Status', null, pairs(decided.map((d) => [detailName(d), detailValue(d)])));

function firewallRulesCard(kind, { firewallRules: rules = [] }) {
  if (rules.length === 0) return false;
  const headings = ['Priority', 'Action', 'Direction', 'Family', 'Protocol', 'Ports', 'Remote', 'Policy'];
  const row = (r) => [
    String(r.priority), h('strong', {}, r.action), r.direction, r.family, r.protocol, r.ports ? h('code', {}, r.ports) : muted('all'),
    [muted(r.direction === 'egress' ? 'to ' : 'from '), h('code', {}, r.peers)],
    kind === 'port' ? objectLink('firewall-policy', r.policy) : muted(r.policy),
  ];
  const rest = rules.slice(firstSecurityRules);
  const passes = rules.some((r) => r.action === 'Pass');
  return card('Firewall rules', muted(passes ? 'The first match decides. Pass leaves that to the security groups' : 'The first match decides, before any security group'),
    table(headings, rules.slice(0, firstSecurityRules).map(row)),
    rest.length > 0 && disclosure('firewall rules', `${number(rest.length)} more`, () => table(headings, rest.map(row))));
}

function securityRulesCard(kind, { securityRules: rules = [], groupNames }) {
  if (kind !== 'security-group' && rules.length === 0) return false;
  const headings = ['Direction', 'Family', 'Protocol', 'Ports', 'Remote', kind === 'port' ? 'Group' : 'Rule'];
  const row = (r) => [
    r.direction, r.family, r.protocol, r.ports ? h('code', {}, r.ports) : muted('all'),
    [
      muted(r.direction === 'egress' ? 'to ' : 'from '),
      (r.cluster && 'the cluster') || r.peer || (r.remoteGroup && ['group ', groupLink(r.remoteGroup, groupNames)]) || (r.remotePrefix && h('code', {}, r.remotePrefix)) || 'anywhere',
      r.noEffect && h('p.reason', {}, badge('warning', 'no effect'), ' ', r.noEffect),
    ],
    kind === 'port' ? groupLink(r.group, groupNames) : muted(r.id),
  ];
  const sorted = rules.toSorted((a, b) => b.direction.localeCompare(a.direction)); // ingress first
  const rest = sorted.slice(firstSecurityRules);
  return card('Security rules', muted('Rules allow connections and their replies'),
    rules.length === 0 ? empty('The group has no rules, so it allows nothing.') : table(headings, sorted.slice(0, firstSecurityRules).map(row)),
    rest.length > 0 && disclosure('security rules', `${number(rest.length)} more`, () => table(headings, rest.map(row))));
}

function flowsCard({ flows = [], switches = {}, waiting = [], rulesError }) {
  if (flows.length + waiting.length === 0 && !rulesError) return false;
  // Several owners of rules often wait for the same thing.
  const waits = shortened('waits', [...Map.groupBy(waiting, (w) => w.for)], ([what, list]) =>
    h('p.wait', { title: list.map((w) => w.owner).join(', ') }, badge('neutral', 'waiting for'), ' ', what));
  const bridge = (flow) => switches[flow.switch] ?? flow.switch;
  const tones = { installed: 'ok', pending: 'neutral' };
  const groups = [...Map.groupBy(flows, (f) => `${bridge(f)} ${f.state} ${f.reason}`)]
    .sort(([a, [x]], [b, [y]]) => (x.state === 'installed') - (y.state === 'installed') || a.localeCompare(b));
  return card('OpenFlow rules', muted(counted(flows.length, 'rule')), rulesError && empty(`They are not known: ${rulesError}`), waits, shortened('rules', groups, ([key, list]) => {
    const { state, reason } = list[0];
    return disclosure(key, [h('code.bridge', {}, bridge(list[0])), ' ', badge(tones[state] ?? 'problem', `${number(list.length)} ${state}`), ' ', reason], () => [
      h('ul.rules', {}, list.slice(0, mostRows).map((f) => h('li', {}, muted(f.owner), h('code', {}, f.rule)))),
      omitted(list),
    ]);
  }));
}

const eventsCard = ({ events = [] }) => events.length > 0 && card('Events', muted('Newest first'), eventsTable(events, false));
