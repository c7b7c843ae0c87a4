// The list of all events, and the table that an object's page shares with it.
import { get } from './api.js';
import { badge, clock, empty, h, muted, table } from './dom.js';
import { icon, kindLabel, kinds, objectLink, viewURL } from './kinds.js';
import { live } from './live.js';

const pageSize = 100;
const tones = { created: 'ok', updated: 'neutral', deleted: 'warning' };
/** Only the states of members and nodes are good or bad. */
const stateTones = new Map([['UP', 'ok'], ['COMPLETE', 'ok'], ['DOWN', 'problem'], ['INCOMPLETE', 'problem']]);

export function eventsView({ parameters }, signal) {
  const { kind } = parameters;
  const offset = Math.max(0, Number.parseInt(parameters.offset, 10) || 0);
  const tab = (value, text) => h('a.chip', { href: viewURL('events', { kind: value }), 'aria-current': value === kind && 'true' }, text);
  const render = ({ events }) => h('section.card', { 'aria-label': 'Events' },
    events.length > 0 ? eventsTable(events, true) : empty(offset > 0 ? 'There are no older events.' : 'No events since this server started.'),
    h('div.pager', {},
      muted('Newest first. A server keeps its latest events in memory, until it restarts.'),
      offset > 0 && h('a', { href: viewURL('events', { kind, offset: Math.max(0, offset - pageSize) }) }, 'Newer'),
      events.length === pageSize && h('a', { href: viewURL('events', { kind, offset: offset + pageSize }) }, 'Older')));
  return {
    title: 'Events',
    content: [
      h('div.title', {}, h('h1', {}, 'Events')),
      h('nav.chips', { 'aria-label': 'Filters' }, tab(undefined, 'All'), [...kinds].map(([value, { many }]) => tab(value, many))),
      live(signal, () => get('kvnet/v1/events/latest', signal, { kind, offset, limit: pageSize, objects: 'false' }), render),
    ],
  };
}

/** One change has several of ONOS's event names, but only one row. */
export function eventsTable(events, withObjects) {
  const changes = Map.groupBy(events.toReversed(), (e) => JSON.stringify([e.revision, e.kind, e.key, e.type]));
  return h('div.events', {}, table(['Time', withObjects && 'Object', 'Event', 'Changes'].filter(Boolean), [...changes.values()].map((same) => {
    const [e] = same;
    return [
      time(new Date(e.time)),
      withObjects && [subject(e)],
      h('span', { title: same.map(({ event }) => event).join('\n') }, e.type ? badge(tones[e.type], e.type) : h('code', {}, e.event),
        e.account && muted(` by ${e.account}`)),
      (e.changes ?? []).map(change),
    ].filter(Boolean);
  })));
}

function time(date) {
  const day = date.toDateString() !== new Date().toDateString() && `${date.toLocaleDateString('en-CA')} `;
  return h('time.muted', { datetime: date.toISOString(), title: date.toString() }, day, clock(date));
}

function subject({ kind, key, vm, type }) {
  if (!kinds.has(kind)) return kind;
  return h('span.subject', { title: `${kindLabel(kind, vm)} ${key}` },
    icon(kind), muted(kindLabel(kind, vm)), ' ', type === 'deleted' ? vm || key : objectLink(kind, key, vm || key));
}

const change = ({ field, old: before, new: after }) => h('p.change', {},
  muted(field), before && [' ', h('del.neutral', {}, before)], before && after && ' →', after && [' ', h(`ins.${stateTones.get(after) ?? 'neutral'}`, {}, after)]);
