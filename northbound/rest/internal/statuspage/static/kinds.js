// Names, icons and URLs of the kinds of objects.
import { query } from './api.js';
import { h, svg } from './dom.js';

/** Icons are paths in a square of 16. */
export const kinds = new Map([
  ['router', { one: 'Router', many: 'Routers', icon: 'M8 1.5a6.5 6.5 0 1 0 0 13 6.5 6.5 0 0 0 0-13zM5 6.2h6l-1.6-1.5M11 9.8H5l1.6 1.5' }],
  ['network', { one: 'Network', many: 'Networks', icon: 'M1.5 8h13M8 8V5M4 8v3M12 8v3M6 2h4v3H6zM2 11h4v3H2zM10 11h4v3h-4z' }],
  ['port', { one: 'VM port', many: 'VM ports', icon: 'M2 3h12v8H2zM5.5 13.5h5M8 11v2.5' }],
  ['loadbalancer', { one: 'Load balancer', many: 'Load balancers', icon: 'M1.5 8h13M5 8c3 0 2-5 5.5-5h4M5 8c3 0 2 5 5.5 5h4' }],
  ['floating-ip', { one: 'Floating IP', many: 'Floating IPs', icon: 'M8 14.5S3.5 10 3.5 6.2a4.5 4.5 0 0 1 9 0C12.5 10 8 14.5 8 14.5zM8 5a1.2 1.2 0 1 0 0 2.4A1.2 1.2 0 0 0 8 5z' }],
  ['security-group', { one: 'Security group', many: 'Security groups', icon: 'M8 1.5l5.5 2v4c0 3.5-2.5 5.8-5.5 7-3-1.2-5.5-3.5-5.5-7v-4z' }],
  ['firewall-policy', { one: 'Firewall policy', many: 'Firewall policies', icon: 'M1.5 3h13v10h-13zM1.5 6.3h13M1.5 9.7h13M8 3v3.3M5 6.3v3.4M11 6.3v3.4M8 9.7V13' }],
  ['node', { one: 'Node', many: 'Nodes', icon: 'M2 2.5h12V7H2zM2 9h12v4.5H2zM4.5 4.75h1M4.5 11.25h1' }],
]);

/** The name of a pod's port is [NAMESPACE/]pod:NAME. */
export const isPod = (kind, name) => kind === 'port' && /(^|\/)pod:[^/]*$/.test(name ?? '');

/** What one object is called. */
export const kindLabel = (kind, name) => (isPod(kind, name) ? 'Pod port' : kinds.get(kind).one);

const globe = 'M8 1.5a6.5 6.5 0 1 0 0 13 6.5 6.5 0 0 0 0-13zM1.5 8h13M8 1.5c-3.5 3.5-3.5 9.5 0 13M8 1.5c3.5 3.5 3.5 9.5 0 13';

/** The icon of a kind, or of "outside". */
export const icon = (kind) =>
  svg('svg', { class: `icon ${kind}`, viewBox: '0 0 16 16', 'aria-hidden': 'true' }, svg('path', { d: kinds.get(kind)?.icon ?? globe }));

export const objectURL = (kind, key) => `#/${kind}/${encodeURIComponent(key).replaceAll('%3A', ':')}`;
export const viewURL = (view, parameters = {}) => `#/${view}${query(parameters)}`;

export const objectLink = (kind, key, text = key) => h('a', { href: objectURL(kind, key) }, text);

/** Turns the parts of a text that stand for objects into links. The links are in the order of the text. */
export function linked(text, links = []) {
  const parts = [];
  let done = 0;
  for (const link of links) {
    const isWhole = (at) => /^ ?$/.test(text.charAt(at - 1)) && /^[ ,;:]?$/.test(text.charAt(at + link.text.length));
    let at = text.indexOf(link.text, done);
    while (at >= 0 && at < text.length && !isWhole(at)) at = text.indexOf(link.text, at + 1);
    if (at < 0) continue;
    parts.push(text.slice(done, at), objectLink(link.kind, link.key, link.text));
    done = at + link.text.length;
  }
  return [parts, text.slice(done)];
}

/** The destination of a trace that stands for one object. A port's key is its MAC, and other names can be shared. */
export const traceDestination = (kind, key) => (kind === 'port' ? key : `${kind}:${key}`);

export const setTitle = (title) => { document.title = `${title} · kvnet`; };
