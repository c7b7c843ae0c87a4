// The trace of a packet and of its reply: what kvnet trace prints, drawn as a path. Nothing is sent.
import { get } from './api.js';
import { card, disclosure, empty, h, muted } from './dom.js';
import { icon, traceDestination, viewURL } from './kinds.js';
import { live } from './live.js';

const suggestionCount = 12;
const typingPause = 150;
/** As a source, these are not the names of VMs. */
const reservedWords = ['outside', 'cluster'];

export function traceView({ parameters }, signal) {
  const { from, to, tcp, udp, ipv6 } = parameters;
  return {
    title: 'Trace',
    content: [
      h('div.title', {}, h('h1', {}, 'Trace')),
      form(parameters, signal),
      from && to ? live(signal, () => get('kvnet/v1/trace', signal, { from, to, tcp, udp, ipv6 }), result, { period: 30_000, loading: 'Tracing…' })
        : h('div.card', {}, empty('Choose a source and a destination. kvnet follows a packet and its reply through the OpenFlow rules of each switch. No packet is sent.')),
    ],
  };
}

function form({ from, to, tcp, udp, ipv6, protocol: preferred }, signal) {
  const initial = (udp && 'udp') || ((from && to && !tcp) || preferred === 'icmp' ? 'icmp' : 'tcp');
  const port = h('input', { name: 'port', type: 'number', min: 1, max: 65535, required: true, value: tcp ?? udp ?? 80, disabled: initial === 'icmp' });
  const protocol = h('select', { name: 'protocol', onchange: () => { port.disabled = protocol.value === 'icmp'; } },
    [['tcp', 'TCP'], ['udp', 'UDP'], ['icmp', 'Ping']].map(([value, text]) => h('option', { value, selected: value === initial }, text)));
  const family = h('select', { title: 'Applies when both endpoints are names' },
    h('option', { value: '' }, 'IPv4'), h('option', { value: 'true', selected: ipv6 === 'true' }, 'IPv6'));
  function onsubmit(event) {
    event.preventDefault();
    const fields = event.target.elements;
    const ends = { from: fields.from.value.trim(), to: fields.to.value.trim() };
    const url = viewURL('trace', { ...ends, [protocol.value]: !port.disabled && port.value, ipv6: family.value });
    if (url === location.hash) dispatchEvent(new HashChangeEvent('hashchange')); // the same trace again
    else location.assign(url);
  }
  return h('form.card.trace-form', { onsubmit },
    endField('From', from, 'VM, MAC, address or “outside”', ['port'], ['outside'], signal),
    endField('To', to, 'VM, load balancer, floating IP, router or address', ['loadbalancer', 'floating-ip', 'port', 'router'], [], signal),
    h('label', {}, 'Family', family), h('label', {}, 'Protocol', protocol), h('label', {}, 'Port', port), h('button.primary', {}, 'Trace'));
}

/** A field for one end, which suggests objects of some kinds and fixed words. */
function endField(label, value, placeholder, suggestedKinds, words, signal) {
  const name = label.toLowerCase();
  const list = h('datalist', { id: `${name}-suggestions` });
  const input = h('input', { name, value, placeholder, list: list.id, required: true, autocomplete: 'off', spellcheck: 'false' });
  let timer;
  async function suggest() {
    const q = input.value;
    // Suggestions are optional, and the frame reports a lost connection.
    const pages = await Promise.all(suggestedKinds.map((kind) => get('kvnet/v1/search', signal, { q, kind, limit: suggestionCount }))).catch(() => []);
    if (input.value !== q) return;
    const objects = pages.flatMap((page) => page.objects);
    // A VM's name is enough if no other port has it.
    const isShared = (o) => reservedWords.includes(o.name) || objects.some((other) => other !== o && other.kind === 'port' && other.name === o.name);
    const handle = (o) => (o.kind === 'port' && !isShared(o) ? o.name : traceDestination(o.kind, o.key));
    list.replaceChildren(
      ...words.map((word) => h('option', { value: word })),
      ...objects.map((o) => h('option', { value: handle(o) }, [o.name, ...o.addresses ?? [], ...o.details ?? []].join(' · '))));
  }
  for (const type of ['focus', 'input']) {
    input.addEventListener(type, () => {
      clearTimeout(timer);
      timer = setTimeout(suggest, typingPause);
    });
  }
  return h('label.wide', {}, label, input, list);
}

function result({ works, request, answer: reply, notes = [], unreachable = [] }) {
  const failed = [request, reply].find((way) => way && !way.arrives);
  let verdict = 'The rules let the packet and its reply pass';
  if (failed) verdict = failed === request ? 'The packet does not arrive' : 'The packet arrives, but its reply does not';
  let tone = works ? 'ok' : 'problem';
  if (unreachable.length > 0) {
    verdict += `, ${failed ? 'and' : 'but'} ${unreachable.length === 1 ? `node ${unreachable[0]} is` : `the nodes ${unreachable.join(', ')} are`} unreachable`;
    tone = 'problem';
  }
  return [
    h('section.card', { 'aria-label': 'Result' },
      h(`div.verdict.${tone}`, { role: 'status' }, h('div', {}, h('h2', {}, verdict), failed && h('p', {}, failed.end)))),
    wayCard('Packet', request, reply, unreachable),
    reply && wayCard('Reply', reply, request, unreachable),
    notes.length > 0 && card('Notes', null, h('ul.notes', {}, notes.map((note) => h('li', {}, note)))),
  ];
}

/** Groups steps into visits of nodes. The last step of a visit may be the link to the next one. */
function visitsOf(steps) {
  const visits = [];
  for (const step of steps) {
    if (visits.at(-1)?.node !== step.node) visits.push({ node: step.node, steps: [] });
    visits.at(-1).steps.push(step);
  }
  return visits;
}

const isLink = (step) => step.table === undefined;

function wayCard(title, way, opposite, unreachable) {
  const visits = visitsOf(way.steps ?? []);
  return card(title, h('code.muted', {}, way.packet),
    h('div.scroll.canvas', {}, path(way, visits, opposite, unreachable)),
    h('div.steps', {}, visits.map((visit, i) => stepList(visit, !way.arrives && i === visits.length - 1))),
    way.arrives && h('p.ending', {}, way.end),
    visits.length > 0 && disclosure(title, 'OpenFlow rules of all steps', () =>
      h('ul.rules', {}, way.steps.filter((s) => s.rule).map((s) => h('li', {}, muted(`${s.node}/${s.bridge} · ${s.owner}`), h('code', {}, s.rule))))));
}

/** The receiver is the sender of the opposite direction, which may be absent. */
function path(way, visits, opposite, unreachable) {
  const receiver = opposite?.sender;
  const endIcon = (direction) => (direction?.fromVm ? 'port' : 'outside');
  const hops = [
    { kind: endIcon(way), name: way.sender, detail: 'sender' },
    ...visits.map(({ node, steps }) => ({
      kind: 'node', name: node, detail: [...new Set(steps.map((s) => s.bridge))].join(' → '),
      link: steps.at(-1).via, isUnreachable: unreachable.includes(node),
    })),
  ];
  if (way.responder) {
    hops.push({ kind: way.responder.kind, name: way.responder.text, detail: `replies from ${way.source}` });
  } else if (way.arrives) {
    hops.push({ kind: endIcon(opposite), name: receiver || way.destination, detail: receiver ? way.destination : 'receiver' });
  }
  const last = hops.at(-1);
  return h('ol.path', {}, hops.map((hop) => {
    const outcome = hop === last ? (way.arrives && 'ok') || 'problem' : '';
    return h('li', {},
      h(`div.hop.${hop.isUnreachable ? 'problem' : outcome}`, {},
        h('strong', {}, icon(hop.kind), hop.name), muted(hop.detail),
        hop.isUnreachable && h('span.why', {}, 'unreachable'),
        outcome === 'problem' && h('span.why', {}, way.end)),
      hop !== last && h('span.arrow', {}, hop.link));
  }));
}

function stepList({ node, steps }, dropsHere) {
  const shown = steps.filter((step) => !step.minor || step === steps.at(-1));
  return h('div.visit', {}, h('h3', {}, node), h('ol', {}, shown.map((step) =>
    h(`li.${dropsHere && step === shown.at(-1) ? 'problem' : ''}`, {},
      h('code.muted', {}, !isLink(step) && `${step.bridge}, table ${step.table}`),
      isLink(step) ? muted(step.does) : h('span', {}, step.does)))));
}
