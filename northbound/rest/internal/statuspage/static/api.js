// Sends GET requests to the server that served the page. The page sends no other method.

const storageKey = 'kvnet-authorization';
const requestTimeout = 60_000;

let authorization = sessionStorage.getItem(storageKey);

/** Dispatches "rejected" when the server no longer accepts the account. */
export const session = new EventTarget();

export class RequestError extends Error {
  /** The status is 0 if no response arrived. */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

export const signedIn = () => authorization !== null;

export async function signIn(user, password, remember) {
  const header = `Basic ${btoa(String.fromCharCode(...new TextEncoder().encode(`${user}:${password}`)))}`;
  await send('kvnet/v1/members', AbortSignal.timeout(requestTimeout), header);
  authorization = header;
  if (remember) sessionStorage.setItem(storageKey, header);
}

export function signOut() {
  authorization = null;
  sessionStorage.removeItem(storageKey);
}

async function send(path, signal, header) {
  let response;
  try {
    // The path is relative because a proxy may add a prefix. With "omit" the browser neither shows its
    // own password dialog nor caches the password.
    response = await fetch(`../${path}`, { signal, headers: { Authorization: header }, credentials: 'omit', cache: 'no-store' });
  } catch {
    throw new RequestError(0, 'the server does not respond');
  }
  if (response.ok) return response;
  const body = await response.json().catch(() => null); // a proxy's error is not JSON
  throw new RequestError(response.status, body?.message ?? `the server responds with status ${response.status}`);
}

/** Returns the response as soon as its header has arrived. */
export async function open(path, signal) {
  try {
    return await send(path, signal, authorization);
  } catch (error) {
    if (error.status === 401) session.dispatchEvent(new Event('rejected'));
    throw error;
  }
}

/** Returns a query string, with its question mark, of the parameters that have a value. */
export function query(parameters) {
  const text = String(new URLSearchParams(Object.entries(parameters).filter(([, value]) => value)));
  return text && `?${text}`;
}

export async function get(path, signal, parameters = {}) {
  const response = await open(path + query(parameters), AbortSignal.any([signal, AbortSignal.timeout(requestTimeout)]));
  return response.json();
}

/** Reads one object from a route. A browser would remove the names "." and ".." from a path. */
export function getObject(route, kind, key, signal) {
  const isDots = key === '.' || key === '..';
  return get(`kvnet/v1/${route}/${kind}/${isDots ? '-' : encodeURIComponent(key)}`, signal, { exactKey: isDots && key });
}
