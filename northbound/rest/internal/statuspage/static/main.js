// The frame of the page: sign-in, navigation, the search field, the theme and the connection state.
import { session, signedIn, signIn, signOut } from './api.js';
import { badge, clock, h, present } from './dom.js';
import { eventsView } from './events.js';
import { kinds, setTitle, viewURL } from './kinds.js';
import { followEvents } from './live.js';
import { objectView } from './object.js';
import { overviewView } from './overview.js';
import { searchView } from './search.js';
import { topView } from './top.js';
import { topologyView } from './topology.js';
import { traceView } from './trace.js';

const scrollPause = 200;

const $ = (selector) => document.querySelector(selector);
const main = $('main');
const searchField = $('#search input');

/** A view takes a route and a signal that ends it, and returns {title, content}. */
const views = new Map([
  ['', overviewView], ['topology', topologyView], ['search', searchView], ['traffic', topView], ['events', eventsView], ['trace', traceView],
  ...[...kinds.keys()].map((kind) => [kind, objectView]),
]);

const unknownView = () => ({
  title: 'Not found',
  content: [h('h1', {}, 'There is no such page'), h('p', {}, h('a', { href: '#/' }, 'Go to the overview'))],
});

/** Reads #/view/key?parameters. The key may contain slashes. */
function currentRoute() {
  const [, view, key, parameters] = /^#?\/?([^/?]*)\/?([^?]*)\??(.*)$/s.exec(location.hash);
  try {
    return { view, key: decodeURIComponent(key), parameters: Object.fromEntries(new URLSearchParams(parameters)) };
  } catch {
    return { parameters: {} }; // an invalid escape
  }
}

/** The URL to which typing in the search field leads. That view must not overwrite what was typed since. */
let typedURL = null;
let viewLifetime = new AbortController();
let sessionLifetime = new AbortController();

function showView() {
  viewLifetime.abort();
  if (!signedIn()) return;
  viewLifetime = new AbortController();
  const route = currentRoute();
  const { title, content } = (views.get(route.view) ?? unknownView)(route, viewLifetime.signal);
  setTitle(title);
  main.replaceChildren(...present(content));
  for (const link of document.querySelectorAll('header nav a')) {
    link.ariaCurrent = link.getAttribute('href') === viewURL(kinds.has(route.view) ? 'search' : route.view) ? 'page' : null;
  }
  if (location.hash !== typedURL) searchField.value = route.parameters.q ?? '';
  typedURL = null;
  if (document.activeElement !== searchField) main.focus({ preventScroll: true });
  restoreScroll(viewLifetime.signal);
}

/** Goes to the top of a new view, or to where the user left one of the history, once that has its height again. */
function restoreScroll(signal) {
  const top = history.state?.top ?? 0;
  scrollTo(0, 0);
  const remember = () => {
    let timer;
    addEventListener('scroll', () => { // browsers limit the rate of replaceState
      clearTimeout(timer);
      timer = setTimeout(() => signal.aborted || history.replaceState({ top: scrollY }, ''), scrollPause);
    }, { signal });
    main.addEventListener('click', () => history.replaceState({ top: scrollY }, ''), { signal });
  };
  const loading = new MutationObserver(() => {
    if (main.querySelector('[aria-busy]')) return;
    loading.disconnect();
    if (top > 0) scrollTo(0, top);
    remember();
  });
  loading.observe(main, { subtree: true, attributeFilter: ['aria-busy'] });
  signal.addEventListener('abort', () => loading.disconnect());
}

function showConnection(connected) {
  const banner = $('#disconnected');
  if (!connected && !banner.hidden) return;
  $('#connection').replaceChildren(connected ? badge('ok', 'Live') : badge('problem', 'Disconnected'));
  banner.textContent = connected ? '' : `Disconnected from the server since ${clock(Date.now())}. What you see may be out of date. Reconnecting…`;
  banner.hidden = connected;
  main.classList.toggle('stale', !connected);
}

function showApp() {
  $('#sign-in').hidden = true;
  $('#app').hidden = false;
  $('#connection').replaceChildren(badge('neutral', 'Connecting'));
  $('#disconnected').hidden = true;
  sessionLifetime = new AbortController();
  followEvents(sessionLifetime.signal, showConnection);
  showView();
}

function showSignIn(message = '') {
  signOut();
  sessionLifetime.abort();
  viewLifetime.abort();
  main.replaceChildren();
  setTitle('Sign in');
  $('#app').hidden = true;
  $('#sign-in').hidden = false;
  $('#sign-in-error').textContent = message;
  $('#sign-in-error').hidden = !message;
  const { user, password } = $('#sign-in').elements;
  (message && user.value ? password : user).focus();
}

$('#sign-in').addEventListener('submit', async (event) => {
  event.preventDefault();
  const { user, password, remember } = event.target.elements;
  const button = $('#sign-in button');
  button.disabled = true;
  try {
    await signIn(user.value, password.value, remember.checked);
    showApp();
  } catch (error) {
    showSignIn(`Not signed in: ${error.message}`);
  }
  password.value = '';
  button.disabled = false;
});
$('#sign-out').addEventListener('click', () => showSignIn());
session.addEventListener('rejected', () => showSignIn('The server no longer accepts this account.'));

const typingPause = 200;
let typing = null;

function search() {
  clearTimeout(typing);
  typing = null;
  const { view, parameters } = currentRoute();
  const url = viewURL('search', { q: searchField.value }); // the field finds everything, whatever the list was filtered by
  if (url === location.hash) return;
  typedURL = url;
  if (view === 'search' && parameters.q) location.replace(url); // one history entry for a whole word
  else location.assign(url);
}

searchField.addEventListener('input', () => {
  clearTimeout(typing);
  typing = setTimeout(search, typingPause);
});
$('#search').addEventListener('submit', (event) => {
  event.preventDefault();
  search();
});

/** Moves the focus to the first result of what has been typed, as soon as that has arrived. */
function focusFirstResult() {
  if (typing !== null) search();
  const arrivals = new MutationObserver(() => tryFocus());
  function tryFocus() {
    if (typedURL !== null || main.querySelector('[aria-busy]')) return;
    arrivals.disconnect();
    if (document.activeElement === searchField) main.querySelector('a.result')?.focus();
  }
  arrivals.observe(main, { subtree: true, childList: true, attributeFilter: ['aria-busy'] });
  tryFocus();
}

document.addEventListener('keydown', (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey || !signedIn()) return;
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  const stops = [searchField, ...main.querySelectorAll('a.result')];
  if (event.key === '/' && !event.target.matches('input, select')) {
    searchField.focus();
    searchField.select();
  } else if (step === 1 && event.target === searchField) {
    focusFirstResult();
  } else if (step && stops.includes(event.target)) {
    stops[stops.indexOf(event.target) + step]?.focus();
  } else {
    return;
  }
  event.preventDefault();
});
$('#skip').addEventListener('click', () => main.focus());

const themes = ['auto', 'light', 'dark'];

function showTheme(theme) {
  document.documentElement.dataset.theme = theme;
  $('#theme').textContent = `Theme: ${theme}`;
}

$('#theme').addEventListener('click', () => {
  const next = themes[(themes.indexOf(document.documentElement.dataset.theme) + 1) % themes.length];
  showTheme(next);
  localStorage.setItem('kvnet-theme', next);
});

showTheme(localStorage.getItem('kvnet-theme') ?? 'auto');
history.scrollRestoration = 'manual';
addEventListener('hashchange', showView);
if (signedIn()) showApp();
else showSignIn();
