// A finding of kvnet check, as the overview and the page of an object show it.
import { badge, h } from './dom.js';
import { kinds, linked, objectLink } from './kinds.js';

export function finding({ severity, subject, found, affects, action, cure, kind, key, links }) {
  const line = (label, text) => Boolean(text) && h('p.remedy', {}, h('span', {}, `${label}: `), text);
  return h('article.finding', {},
    badge(severity === 'skipped' ? 'neutral' : severity, severity),
    h('div', {},
      h('p', {}, h('strong', {}, kinds.has(kind) ? objectLink(kind, key, subject) : subject), ': ', linked(found, links)),
      line('Affects', affects && linked(affects, links)), line("kvnet's action", action), line('What to do', cure)));
}

/** Whether an object works, in the words of kvnet describe. */
export function readinessBadge({ ready, degraded }, severity) {
  if (ready) return degraded ? badge('warning', 'degraded') : badge('ok', 'ready');
  return badge(severity ?? 'neutral', 'not ready'); // without a finding it is meant so, as for a stopped VM
}
