// The list of objects, narrowed by the search field, a kind and a scope. The server searches and pages.
import { get } from './api.js';
import { badge, empty, h, muted, number, table } from './dom.js';
import { readinessBadge } from './finding.js';
import { icon, kindLabel, kinds, objectURL, viewURL } from './kinds.js';
import { live } from './live.js';

const pageSize = 50;

export function searchView({ parameters }, signal) {
  const { q, kind, router, network, namespace } = parameters;
  const filter = { q, kind, router, network, namespace };
  const offset = Math.max(0, Number.parseInt(parameters.offset, 10) || 0);
  const url = (change) => viewURL('search', { ...filter, ...change });
  const tab = (value, text) => h('a.chip', { href: url({ kind: value }), 'aria-current': value === kind && 'true' }, text);

  function results({ total, objects }) {
    if (total === 0) return h('div.card', {}, empty(Object.values(filter).some(Boolean) ? 'Nothing matches.' : 'Nothing is stored yet.'));
    return h('div.card.results', {},
      table(['Name', 'Kind', 'Address', 'Details'], objects.map(row)),
      h('div.pager', {},
        h('span.muted', { role: 'status' }, objects.length > 0 && `${number(offset + 1)}–${number(offset + objects.length)} of `, number(total)),
        offset > 0 && h('a', { href: url({ offset: Math.max(0, offset - pageSize) }) }, 'Previous'),
        offset + pageSize < total && h('a', { href: url({ offset: offset + pageSize }) }, 'Next')));
  }

  const title = q ? `Results for “${q}”` : 'Objects';
  return {
    title,
    content: [
      h('div.title', {}, h('h1', {}, title)),
      h('nav.chips', { 'aria-label': 'Filters' },
        tab(undefined, 'All'), [...kinds].map(([value, { many }]) => tab(value, many)),
        Object.entries({ router, network, namespace }).map(([name, value]) => Boolean(value) &&
          h('a.chip.filter', { href: url({ [name]: '' }), title: 'Remove this filter' }, `${name} ${value} ×`))),
      live(signal, () => get('kvnet/v1/search', signal, { ...filter, offset, limit: pageSize }), results),
    ],
  };
}

const row = ({ kind, key, name, addresses = [], details = [], readiness, severity, reason }) => [
  h('a.result', { href: objectURL(kind, key) }, icon(kind), name),
  muted(kindLabel(kind, name)),
  h('code', {}, addresses.join(kind === 'floating-ip' ? ' → ' : ', ')),
  [
    muted(details.join(' · ')),
    (severity || readiness.reason) && h('p.reason', {},
      severity && [badge(severity, severity), ' '], readiness.reason && [readinessBadge(readiness, severity), ' '], reason ?? readiness.reason),
  ],
];
