// The overview: the findings of kvnet check, then servers, gateways and nodes.
import { get } from './api.js';
import { badge, card, clock, counted, disclosure, empty, h, muted, number, table } from './dom.js';
import { finding } from './finding.js';
import { icon, kinds, objectLink, viewURL } from './kinds.js';
import { live } from './live.js';

/** With more problems or warnings than this, each check shows its first one, and the rest on request. */
const fewFindings = 4;
const mostFindings = 200;
const firstRows = 8;
const firstRouters = 3;
const mostNodes = 1000;

export function overviewView(route, signal) {
  const checkedAt = h('span.muted');
  async function check() {
    const { time, findings } = await get('kvnet/v1/check', signal);
    checkedAt.textContent = `Checked at ${clock(time)}`;
    return findings;
  }
  return {
    title: 'Overview',
    content: [
      h('div.title', {}, h('h1', {}, 'Overview'), checkedAt),
      // A check reads every switch and host, so it runs less often than the other requests.
      live(signal, check, findingsCard, { period: 30_000, loading: 'Checking…' }),
      // They load together, so that a node never has two states on the page.
      live(signal, () => Promise.all(['kvnet/v1/members', 'kvnet/v1/gateways', 'onos/kubevirtnode/node'].map((path) => get(path, signal)).concat(faultyNodes(signal))),
        ([members, gateways, nodes, faulty]) => h('div.columns', {}, serversCard(members), gatewaysCard(gateways, faulty), nodesCard(nodes, faulty)), { period: 5_000 }),
      live(signal, () => get('kvnet/v1/inventory', signal), counts),
    ],
  };
}

/** Returns the names of the nodes that are not ready, or have a problem. Only a leader knows them. */
async function faultyNodes(signal) {
  const { objects } = await get('kvnet/v1/search', signal, { kind: 'node', limit: mostNodes }).catch(() => ({ objects: [] }));
  return objects.filter((n) => !n.readiness.ready || n.severity === 'problem').map((n) => n.key);
}

// Most sites have no firewall policy.
const counts = (inventory) =>
  h('div.counts', {}, [...kinds].filter(([kind]) => kind !== 'firewall-policy' || inventory.counts[kind] > 0).map(([kind, { many }]) =>
    h('a', { href: viewURL('search', { kind }) }, h('span.label', {}, icon(kind), many), h('strong', {}, number(inventory.counts[kind])))));

function findingsCard(findings) {
  const { problem = [], warning = [], skipped = [] } = Object.groupBy(findings, (f) => f.severity);
  const tone = (problem.length && 'problem') || (warning.length && 'warning') || 'ok';
  return h('section.card', { 'aria-label': 'Findings' },
    h(`div.verdict.${tone}`, { role: 'status' },
      h('h2', {}, problem.length ? counted(problem.length, 'problem') : 'No problems', warning.length > 0 && `, ${counted(warning.length, 'warning')}`)),
    byCheck(problem), byCheck(warning),
    skipped.length > 0 && disclosure('skipped', `${counted(skipped.length, 'check')} skipped`, () => skipped.slice(0, mostFindings).map(finding)),
    h('p.footnote', {}, 'These are the findings of ', h('code', {}, 'kvnet check --passive'), '. Without the flag, it also sends test packets.'));
}

function byCheck(findings) {
  return [...Map.groupBy(findings, (f) => f.check)].map(([check, list]) => {
    const { severity } = list[0];
    const rest = findings.length > fewFindings ? list.splice(1) : [];
    return [
      list.map(finding),
      rest.length > 0 && disclosure(`${severity} ${check}`, `${counted(rest.length, `more ${severity}`)} of the check “${check}”`, () => [
        rest.slice(0, mostFindings).map(finding),
        rest.length > mostFindings && empty(h('code', {}, 'kvnet check'), ` lists the other ${number(rest.length - mostFindings)}.`),
      ]),
    ];
  });
}

/** A card with a table whose rows are {healthy, cells}. Unhealthy ones come first. */
function healthCard(title, headings, rows, ifEmpty) {
  if (rows.length === 0) return card(title, null, empty(ifEmpty));
  const cells = rows.toSorted((a, b) => a.healthy - b.healthy).map((row) => row.cells);
  const rest = cells.slice(firstRows);
  return card(title, muted(`${number(rows.filter((row) => row.healthy).length)} of ${number(rows.length)} ready`),
    table(headings, cells.slice(0, firstRows)),
    rest.length > 0 && disclosure(title, `${number(rest.length)} more`, () => table(headings, rest)));
}

const serversCard = ({ members }) =>
  healthCard('Servers', ['Name', 'State', 'Role', 'Version'], members.map((m) => ({
    healthy: m.state === 'alive',
    cells: [m.name, badge(m.state === 'alive' ? 'ok' : 'problem', m.state), (m.leader && 'leader') || muted(m.voter ? 'follower' : 'not voting'), muted(m.version)],
  })), 'This server has not joined a cluster yet.');

const works = ({ hostname, state }, faulty) => state === 'COMPLETE' && !faulty.includes(hostname);
const stateBadge = (node, faulty) => badge(works(node, faulty) ? 'ok' : 'problem', node.state === 'COMPLETE' && !works(node, faulty) ? 'has a problem' : node.state);

const gatewaysCard = ({ gateways }, faulty) =>
  healthCard('Gateways', ['Name', 'State', 'Routers'], gateways.map((g) => ({
    healthy: works(g, faulty) && !g.drained,
    cells: [
      [objectLink('node', g.hostname), g.runVMs && muted(' also runs VMs')],
      [stateBadge(g, faulty), g.drained && [' ', badge('warning', 'drained')]],
      [
        g.routers.length === 0 && muted('none'),
        g.routers.slice(0, firstRouters).map((name, i) => [i > 0 && ', ', objectLink('router', name)]),
        g.routers.length > firstRouters && muted(` and ${number(g.routers.length - firstRouters)} more`),
      ],
    ],
  })), 'There is no gateway. External traffic and load balancers need one: set enableGateway on a worker, or add a node of type GATEWAY.');

const nodesCard = ({ nodes }, faulty) =>
  healthCard('Nodes', ['Name', 'State', 'Type', 'Address'], nodes.map((n) => {
    const hasBridges = n.type === 'WORKER' || n.type === 'GATEWAY';
    const roles = n.type === 'WORKER' && n.enableGateway ? 'worker + gateway' : n.type.toLowerCase();
    return {
      healthy: works(n, faulty) || !hasBridges,
      cells: [objectLink('node', n.hostname), hasBridges ? stateBadge(n, faulty) : badge('neutral', n.state), muted(roles), h('code', {}, n.managementIp)],
    };
  }), ['There are no nodes. They come from Kubernetes, or from ', h('code', {}, 'kvnet apply'), '.']);
