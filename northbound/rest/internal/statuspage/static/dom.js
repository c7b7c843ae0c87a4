// Builds elements. Strings always become text nodes, never markup.

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === 'function') {
      element.addEventListener(name.replace(/^on/, ''), value);
    } else if (value === true) {
      element.setAttribute(name, '');
    } else if (value !== false && value != null) {
      element.setAttribute(name, value);
    }
  }
  element.append(...present(children));
  return element;
}

/** Flattens children, and drops those for which a condition was false. */
export const present = (children) => [children].flat(Infinity).filter((c) => c !== false && c != null && c !== '');

/** Creates an HTML element. The tag may be followed by classes, as in "span.muted". */
export function h(selector, attributes = {}, ...children) {
  const [tag, ...classes] = selector.split('.');
  const element = fill(document.createElement(tag), attributes, children);
  element.classList.add(...classes.filter(Boolean));
  return element;
}

export const svg = (tag, attributes, ...children) => fill(document.createElementNS('http://www.w3.org/2000/svg', tag), attributes, children);

export const number = (n) => n.toLocaleString('en');
export const counted = (n, one, many = `${one}s`) => `${number(n)} ${n === 1 ? one : many}`;
export const clock = (time) => new Date(time).toLocaleTimeString('en-GB');

export const muted = (...children) => h('span.muted', {}, children);
export const empty = (...children) => h('p.empty', {}, children);

/** A state in words. The tone is ok, warning, problem or neutral. */
export const badge = (tone, text) => h(`span.badge.${tone}`, {}, text);

export const card = (title, aside, ...children) =>
  h('section.card', { 'aria-label': title }, h('div.card-head', {}, h('h2', {}, title), aside), children);

export const table = (headings, rows) =>
  h('div.scroll', {}, h('table', {},
    h('thead', {}, h('tr', {}, headings.map((text) => h('th', { scope: 'col' }, text)))),
    h('tbody', {}, rows.map((cells) => h('tr', {}, cells.map((cell) => h('td', {}, cell)))))));

/** A section that is built when it is first opened. Its key lets it stay open across updates. */
export function disclosure(key, summary, build) {
  const details = h('details', { 'data-key': key }, h('summary', { 'data-key': key }, summary));
  details.addEventListener('toggle', () => details.append(...present(build())), { once: true });
  return details;
}

/** Replaces the content of an element, and keeps the focus, open sections and scroll positions. */
export function update(parent, children) {
  const identity = (e) => `${e.tagName} ${e.dataset.key ?? e.getAttribute('href')}`;
  const all = (selector) => [...parent.querySelectorAll(selector)];
  const focused = parent.contains(document.activeElement) && identity(document.activeElement);
  const likeFocused = () => all('a, summary, select').filter((e) => identity(e) === focused);
  const position = likeFocused().indexOf(document.activeElement);
  const open = new Set(all('details[open]').map(identity));
  const scrolled = all('.scroll').map((e) => e.scrollLeft);

  parent.replaceChildren(...present(children));

  // The collection is live, so the loop also visits sections that opening another one creates.
  for (const details of parent.getElementsByTagName('details')) {
    if (!open.has(identity(details))) continue;
    details.open = true;
    details.dispatchEvent(new Event('toggle')); // the browser's own comes too late for the focus
  }
  all('.scroll').forEach((e, i) => { e.scrollLeft = scrolled[i] ?? 0; });
  const candidates = likeFocused();
  (candidates[position] ?? candidates.at(-1))?.focus({ preventScroll: true });
}
