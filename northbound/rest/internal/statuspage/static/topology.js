// The topology of a router, a namespace or a network. The server selects the vertices, CSS places them, and the lines follow.
import { get } from './api.js';
import { empty, h, muted, number, svg } from './dom.js';
import { icon, kindLabel, kinds, objectURL, viewURL } from './kinds.js';
import { live } from './live.js';

/** With more ports than this, their boxes are small. */
const fewPorts = 16;
/** Where lines run, in pixels from the boxes. page.css leaves room for them. */
const lane = { network: 7, member: 4, trunk: 6, peering: 6 };
const mostRouters = 1000;

export function topologyView({ parameters }, signal) {
  const chosen = ['router', 'namespace', 'network'].filter((type) => parameters[type]).map((type) => [type, parameters[type]])[0];

  async function loadChoices() {
    const [{ namespaces }, routers, networks] = await Promise.all([
      get('kvnet/v1/inventory', signal),
      get('kvnet/v1/search', signal, { kind: 'router', limit: mostRouters }),
      get('kvnet/v1/search', signal, { kind: 'network', limit: 1 }),
    ]);
    const choices = [...routers.objects.map((r) => ['router', r.key]), ...namespaces.map((name) => ['namespace', name])];
    const first = choices[0] ?? networks.objects.map((n) => ['network', n.key])[0];
    // Routers with something wrong are listed first, so one of them is the default.
    if (!chosen && first) location.replace(viewURL('topology', Object.fromEntries([first])));
    return choices.sort((a, b) => a[1].localeCompare(b[1], 'en', { numeric: true }));
  }

  const title = chosen ? `Topology of ${chosen.join(' ')}` : 'Topology';
  return {
    title,
    content: [
      h('div.title', {}, h('h1', {}, title), live(signal, loadChoices, (choices) => picker(choices, chosen), { loading: '' })),
      chosen ? live(signal, () => get('kvnet/v1/topology', signal, Object.fromEntries([chosen])), draw)
        : h('div.card', {}, empty('There are no networks to draw yet.')),
    ],
  };
}

function picker(choices, chosen) {
  if (choices.length === 0) return false;
  const url = (choice) => viewURL('topology', Object.fromEntries([choice]));
  const current = chosen && url(chosen);
  const group = (label, type) => {
    const options = choices.filter(([t]) => t === type).map((c) => h('option', { value: url(c), selected: url(c) === current }, c.join(' ')));
    return options.length > 0 && h('optgroup', { label }, options);
  };
  // Arrow keys change a closed list at every step, so a choice by keyboard waits for Enter.
  let stepping = false;
  const go = () => select.value && location.assign(select.value);
  const select = h('select', {
    'data-key': 'scope',
    'aria-label': 'Router or namespace',
    onkeydown: (event) => { stepping = event.key !== 'Enter'; },
    onkeyup: (event) => {
      stepping = false;
      if (event.key === 'Enter') go();
    },
    onchange: () => stepping || go(),
  },
  h('option', { value: '', disabled: true, selected: !choices.some((c) => url(c) === current) }, 'Router or namespace'),
  group('Routers', 'router'), group('Namespaces', 'namespace'));
  return select;
}

/** Adds the node that answers to a distributed floating IP, and why that is not its VM's. */
function withDistribution(ip, distributions) {
  const { node, reason } = distributions.find(({ address }) => address === ip)?.distribution ?? {};
  return [ip, node && `via ${node}`, reason && `(${reason})`].filter(Boolean).join(' ');
}

/** A small box has only the name and one address. The rest is in its tooltip. */
function objectBox({ object, external, floatingIps = [], faultyFloatingIps = [], distributions = [], evpn, peeringWaits }, small, namespace) {
  const { kind, key, name, addresses = [], details = [], severity = '', readiness } = object;
  const reason = object.reason ?? readiness.reason;
  const faults = faultyFloatingIps.map((f) => `floating IP ${f.addresses[0]}: ${f.reason ?? f.readiness.reason}`);
  const floatingTone = ['problem', 'warning'].find((tone) => faultyFloatingIps.some((f) => f.severity === tone)) ?? (faults.length > 0 ? 'neutral' : '');
  const detail = kind === 'port' ? object.node && `on ${object.node}` : details[0];
  const ipv6 = addresses.slice(1).filter((address) => address.includes(':'));
  // A prefix leaves no room for the type of the network beside it.
  const facts = kind === 'network' ? [addresses[0], ...ipv6, detail] : [[addresses[0], detail].filter(Boolean).join(' · '), ...ipv6];
  const fabric = evpn && `VNI ${evpn.vni} · ${evpn.vteps} ${evpn.vteps === 1 ? 'VTEP' : 'VTEPs'}`;
  const shortName = namespace && name.startsWith(namespace) ? name.slice(namespace.length) : name;
  const floating = floatingIps.map((ip) => withDistribution(ip, distributions));
  const lines = small ? [
    h('strong', {}, kind !== 'port' && icon(kind), h('span', {}, shortName), (reason || faults.length > 0) && h(`b.why.${severity || floatingTone}`, {}, '!')),
    h(`span.floating.${floatingTone}`, {}, muted(addresses[0] ?? 'no address'), floatingIps.length > 0 && icon('floating-ip')),
  ] : [
    h('strong', {}, icon(external ? 'outside' : kind), h('span', {}, name)),
    [...facts, fabric].filter(Boolean).map((text) => muted(text)),
    floatingIps.length > 0 && h(`span.floating.${floatingTone}`, {}, icon('floating-ip'), h('span', {}, floating[0]), floatingIps.length > 1 && ` +${floatingIps.length - 1}`),
    reason && h('span.why', {}, reason),
    !reason && faults.length > 0 && h(`span.why.${floatingTone}`, {}, faults[0]),
    !reason && peeringWaits && muted('a peering is Waiting'),
  ];
  const description = [`${external ? 'External network' : kindLabel(kind, name)} ${name}`, ...addresses, ...details, fabric, ...floating.map((text) => `floating IP ${text}`), reason, ...faults];
  const title = description.filter(Boolean).join('\n');
  return h(`a.vertex.${kind}.${severity}`, { href: objectURL(kind, key), title, 'aria-label': title }, lines);
}

function omittedBox({ kind, count, severity = '', scope }) {
  const { one, many } = kinds.get(kind);
  const noun = (count === 1 ? one : many).replace(/^[A-Z](?=[a-z])/, (c) => c.toLowerCase());
  const title = `${number(count)} more ${noun}${severity && `, some with a ${severity}`}`;
  return h(`a.vertex.omitted.${severity}`, { href: viewURL('search', { kind, ...scope }), title, 'aria-label': title },
    h('strong', {}, h('span', {}, `${number(count)} more`), severity && h('b.why', {}, '!')), muted(noun));
}

/**
 * Arranges vertices, by their indexes, in groups: routers on the left, and beside them a band for each of their
 * networks. The hosts of a band are its load balancers, each followed by its members, and then its other ports.
 */
function arrange(vertices, edges) {
  const kindOf = (i) => (vertices[i].object ?? vertices[i].omitted).kind;
  const ofKind = (list, ...wanted) => list.filter((i) => wanted.includes(kindOf(i)));
  const children = (i) => edges.filter((e) => e.from === i).map((e) => e.to);
  const hostsOf = (network) => {
    const hosts = ofKind(children(network), 'loadbalancer', 'port');
    return [...new Set(hosts.flatMap((i) => [i, ...children(i).sort((a, b) => a - b)]))];
  };
  const placed = new Set();
  const place = (list) => list.filter((i) => !placed.has(i) && placed.add(i));
  const bands = (list) => place(list).map((network) => ({ network, hosts: hostsOf(network) }));

  const all = [...vertices.keys()];
  const networks = ofKind(all, 'network');
  const external = networks.filter((i) => vertices[i].external && hostsOf(i).length === 0);
  const groups = ofKind(all, 'router').map((router) => ({
    left: place([...external.filter((i) => children(i).includes(router)), router, ...ofKind(children(router), 'floating-ip')]),
    bands: bands(ofKind(children(router), 'network').sort((a, b) => a - b)),
  }));
  return [...groups, { left: [], bands: bands(networks) }].filter((group) => group.left.length + group.bands.length > 0);
}

function draw({ vertices, edges }) {
  const small = vertices.filter((v) => v.object?.kind === 'port').length > fewPorts;
  const boxes = [];
  const memberLanes = new Map(); // how far the lines of each load balancer are from those of the first in its network
  const waits = (i) => edges.some((e) => e.peering === 'Waiting' && (e.from === i || e.to === i));
  const box = (i, ...style) => (boxes[i] = vertices[i].object ? objectBox({ ...vertices[i], peeringWaits: waits(i) }, ...style) : omittedBox(vertices[i].omitted));
  const band = ({ network, hosts }) => {
    const namespace = /^.*\//s.exec(vertices[network].object?.key)?.[0];
    const grid = h(`div.hosts.${small ? 'small' : ''}`, {}, hosts.map((i) => box(i, small, namespace)));
    // Names often differ only at their end, so the columns grow with them.
    grid.style.setProperty('--longest-name', Math.max(0, ...[...grid.querySelectorAll('strong')].map((name) => name.textContent.length)));
    const balancers = hosts.filter((i) => edges.some((e) => e.member && e.from === i));
    balancers.forEach((i, n) => memberLanes.set(i, n * lane.member));
    grid.style.setProperty('--member-lanes', `${Math.max(0, balancers.length - 1) * lane.member}px`);
    return h('div.band', {}, box(network), grid);
  };
  const groups = arrange(vertices, edges);
  const hasLeft = groups.some(({ left }) => left.length > 0);
  const paths = edges.map((edge) => svg('path', { class: classOf(edge) }));
  const graph = h('div.graph', {}, svg('svg', { 'aria-hidden': 'true' }, paths),
    groups.map(({ left, bands }) => h('div.group', {}, hasLeft && h('div.routers', {}, left.map((i) => box(i))), h('div.bands', {}, bands.map(band)))));
  // The peerings of one router that have one state share a lane, left of all other lines.
  const laneOf = (e) => `${e.from} ${e.peering}`;
  const peeringLanes = [...new Set(edges.filter((e) => e.peering).map(laneOf))];
  const offset = (e) => (e.peering ? peeringLanes.indexOf(laneOf(e)) * lane.peering : memberLanes.get(e.from));
  graph.style.setProperty('--peering-lanes', `${peeringLanes.length && (peeringLanes.length + 1) * lane.peering}px`);

  boxes.forEach((element, i) => {
    const highlight = (on) => () => edges.forEach((e, j) => paths[j].classList.toggle('active', on && (e.from === i || e.to === i)));
    for (const type of ['pointerenter', 'focus']) element.addEventListener(type, highlight(true));
    for (const type of ['pointerleave', 'blur']) element.addEventListener(type, highlight(false));
  });
  const resized = new ResizeObserver(() => {
    if (!graph.isConnected) resized.disconnect();
    else edges.forEach((e, j) => paths[j].setAttribute('d', line(boxes[e.from], boxes[e.to], e, offset(e))));
  });
  resized.observe(graph);
  return h('section.card', { 'aria-label': 'Topology' }, h('div.scroll.canvas', {}, graph), legend(edges));
}

function classOf({ member, peering }) {
  if (peering) return `peering ${peering}`;
  return member ? `member ${member}` : 'link';
}

function sides({ offsetLeft: left, offsetTop: top, offsetWidth: width, offsetHeight: height }) {
  return { left, top, right: left + width, bottom: top + height, x: left + width / 2, y: top + height / 2 };
}

/** The path of an edge, which runs only through the gaps between boxes. */
function line(from, to, edge, offset = 0) {
  const [a, b] = [sides(from), sides(to)];
  const trunk = to.parentElement.offsetLeft - lane.trunk;
  if (edge.peering) { // near the top of both boxes, because links end in the middle
    return `M${a.left},${a.top + 12}H${a.left - 4 * lane.trunk - offset}V${b.top + 12}H${b.left}`;
  }
  if (edge.member) { // below the row
    const [start, end] = [a.bottom + lane.member + offset, b.bottom + lane.member + offset];
    return `M${a.x},${a.bottom}V${start}${start === end ? '' : `H${trunk + lane.trunk / 2 + offset}V${end}`}H${b.x + offset}V${b.bottom}`;
  }
  if (to.parentElement.matches('.hosts')) { // above the row, as on a bus
    return `M${a.right},${a.y}H${trunk}V${b.top - lane.network}H${b.x}V${b.top}`;
  }
  if (from.nextElementSibling === to) return `M${a.x},${a.bottom}V${b.top}`;
  // The trunks of different boxes run side by side.
  const shift = lane.trunk + 4 * (edge.from % 4);
  if (a.left === b.left) return `M${a.left},${a.y}H${a.left - shift}V${b.y}H${b.left}`;
  const [router, network] = a.left < b.left ? [a, b] : [b, a];
  return `M${router.right},${router.y}H${router.right + shift}V${network.y}H${network.left}`;
}

const sample = (style, label) => h('span', {}, svg('svg', { width: 24, height: 2, 'aria-hidden': 'true' }, svg('path', { class: style, d: 'M0,1H24' })), label);

const legend = (edges) => h('p.footnote.legend', {},
  h('span', {}, icon('outside'), 'External network'),
  ['router', 'network', 'loadbalancer', 'port', 'floating-ip'].map((kind) => h('span', {}, icon(kind), kinds.get(kind).one)),
  edges.some((e) => e.member) && sample('member', 'Load balancer member'),
  edges.some((e) => e.peering === 'Active') && sample('peering Active', 'Peering'),
  edges.some((e) => e.peering === 'Waiting') && sample('peering Waiting', 'Waiting peering'));
