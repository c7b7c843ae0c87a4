// The topology of a router, a namespace or a network. The server selects the vertices, and dagre places them.
import { get } from './api.js';
import { Graph, layout } from './dagre.esm.js';
import { counted, empty, h, svg } from './dom.js';
import { icon, kinds, objectURL, viewURL } from './kinds.js';
import { live } from './live.js';

/** In pixels. page.css sets the same line height. */
const box = { width: 200, padding: 14, line: 18 };
const turnHeight = 24;
const fewVertices = 16;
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

function objectBox({ object, external, floatingIps = [] }) {
  const { kind, key, name, addresses = [], details = [], severity = '', reason } = object;
  const facts = [addresses[0], details[0]].filter((text) => text && !(kind === 'port' && text.startsWith('network ')));
  const lines = [
    h('strong', {}, icon(external ? 'outside' : kind), h('span', {}, name)),
    // A prefix leaves no room for the type of the network beside it.
    (kind === 'network' ? facts : [facts.join(' · ')]).map((text) => h('span.muted', {}, text)),
    floatingIps.length > 0 && h('span.floating', {}, icon('floating-ip'), floatingIps[0], floatingIps.length > 1 && ` +${floatingIps.length - 1}`),
    reason && h('span.why', {}, reason),
  ];
  const description = [`${external ? 'External network' : kinds.get(kind).one} ${name}`, ...addresses, ...details, ...floatingIps.map((ip) => `floating IP ${ip}`), reason];
  const title = description.filter(Boolean).join('\n');
  return h(`a.vertex.${kind}.${severity}`, { href: objectURL(kind, key), title, 'aria-label': title }, lines);
}

function omittedBox({ kind, count, severity = '', scope }) {
  const { one, many } = kinds.get(kind);
  const lower = (text) => text.replace(/^[A-Z](?=[a-z])/, (c) => c.toLowerCase());
  return h(`a.vertex.omitted.${severity}`, { href: viewURL('search', { kind, ...scope }) },
    h('strong', {}, icon(kind), h('span', {}, counted(count, `more ${lower(one)}`, `more ${lower(many)}`))),
    severity && h('span.why', {}, `some with a ${severity}`));
}

/** A curve from the right side of one box to the left side of another, through dagre's bend points. */
function curve(from, to, bends) {
  const points = [{ x: from.x + from.width / 2, y: from.y }];
  for (const { x, y } of bends) points.push({ x: x - box.width / 2, y }, { x: x + box.width / 2, y });
  points.push({ x: to.x - to.width / 2, y: to.y });
  return points.map(({ x, y }, i) => {
    if (i === 0) return `M${x},${y}`;
    const start = points[i - 1];
    const middle = (start.x + x) / 2;
    // The turns have a limited height, so the long lines of one box share a vertical trunk.
    const turn = Math.sign(y - start.y) * Math.min(turnHeight, Math.abs(y - start.y) / 2);
    return `Q${middle},${start.y} ${middle},${start.y + turn}V${y - turn}Q${middle},${y} ${x},${y}`;
  }).join('');
}

function draw({ vertices, edges: allEdges }) {
  // A member is in the network of its load balancer, so a line from the network would add only clutter.
  const members = new Set(allEdges.filter((e) => e.member).map((e) => e.to));
  const edges = allEdges.filter((e) => e.member || !members.has(e.to)).sort((a, b) => a.to - b.to);
  const boxes = vertices.map((v) => (v.object ? objectBox(v) : omittedBox(v.omitted)));
  // In a tall graph, a router centred on its networks would be below the first screen.
  const align = vertices.length > fewVertices ? 'UL' : undefined;
  const graph = new Graph().setGraph({ rankdir: 'LR', align, nodesep: 10, edgesep: 8, ranksep: 44, marginx: 16, marginy: 20 });
  boxes.forEach((element, i) => graph.setNode(String(i), { width: box.width, height: box.padding + box.line * element.children.length }));
  for (const { from, to } of edges) graph.setEdge(String(from), String(to), {});
  // The graph is nearly a tree. Reordering would save few crossings, and lose the order by name.
  layout(graph, { disableOptimalOrderHeuristic: true });

  const columns = new Set(graph.nodes().map((id) => Math.round(graph.node(id).x)));
  const paths = edges.map(({ from, to, member }) => {
    const bends = graph.edge(String(from), String(to)).points.slice(1, -1).filter((p) => columns.has(Math.round(p.x)));
    return svg('path', { class: member ? `member ${member}` : 'link', d: curve(graph.node(String(from)), graph.node(String(to)), bends) });
  });
  boxes.forEach((element, i) => {
    const { x, y, width, height } = graph.node(String(i));
    Object.assign(element.style, { left: `${x - width / 2}px`, top: `${y - height / 2}px`, width: `${width}px`, height: `${height}px` });
    const highlight = (on) => () => edges.forEach((e, j) => paths[j].classList.toggle('active', on && (e.from === i || e.to === i)));
    for (const type of ['pointerenter', 'focus']) element.addEventListener(type, highlight(true));
    for (const type of ['pointerleave', 'blur']) element.addEventListener(type, highlight(false));
  });

  // The Tab key visits the boxes column by column.
  const place = (element) => graph.node(String(boxes.indexOf(element)));
  const ordered = boxes.toSorted((a, b) => place(a).x - place(b).x || place(a).y - place(b).y);
  const { width, height } = graph.graph();
  return h('section.card', { 'aria-label': 'Topology' },
    h('div.scroll.canvas', {}, h('div.graph', {}, svg('svg', { width, height, 'aria-hidden': 'true' }, paths), ordered)),
    legend(edges));
}

const legend = (edges) => h('p.footnote.legend', {},
  h('span', {}, icon('outside'), 'External network'),
  ['router', 'network', 'loadbalancer', 'port', 'floating-ip'].map((kind) => h('span', {}, icon(kind), kinds.get(kind).one)),
  edges.some((e) => e.member) && h('span', {}, svg('svg', { width: 24, height: 2, 'aria-hidden': 'true' }, svg('path', { class: 'member', d: 'M0,1H24' })), 'Member'));
