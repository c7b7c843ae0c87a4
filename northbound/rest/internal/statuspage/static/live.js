// Keeps views current: follows the event stream, and reloads their data after a change.
import { open } from './api.js';
import { h, update } from './dom.js';

/** The server sends a keep-alive every 15 s. */
const silenceLimit = 40_000;
const retryDelay = 2_000;
/**
 * After a load, wait this many times the shortest duration of the last few, so that a busy server is asked less often.
 * One slow load only says that the server has stalled, after which its response is the most likely to be outdated.
 */
const restFactor = 4;
const timedLoads = 3;
const shortestRest = 500;
const longestRest = 60_000;
/** Changes come in bursts, and the leader may learn of one a moment after this server. */
const settleTime = 150;

const changes = new EventTarget();
let version = 0;

function announceChange() {
  version++;
  changes.dispatchEvent(new Event('change'));
}

/** Resolves after a time, when the signal aborts, or at an event of the optional target. */
function wait(signal, milliseconds, target, event) {
  return new Promise((resolve) => {
    const listeners = new AbortController();
    const finish = () => {
      clearTimeout(timer);
      listeners.abort();
      resolve();
    };
    const timer = setTimeout(finish, signal.aborted ? 0 : milliseconds);
    signal.addEventListener('abort', finish, { signal: listeners.signal });
    target?.addEventListener(event, finish, { signal: listeners.signal });
  });
}

async function untilVisible(signal) {
  while (document.hidden && !signal.aborted) await wait(signal, longestRest, document, 'visibilitychange');
}

/** Follows the event stream until the signal aborts, and calls report with whether it is connected. */
export async function followEvents(signal, report) {
  while (!signal.aborted) {
    await untilVisible(signal);
    const began = performance.now();
    try {
      await readStream(signal, () => report(true));
    } catch {
      if (!signal.aborted && !document.hidden) report(false);
    }
    // The server ends a healthy stream after an hour, and then the next one opens at once.
    await wait(signal, retryDelay - (performance.now() - began));
  }
}

async function readStream(signal, connected) {
  const stream = new AbortController();
  // Browsers allow six connections to a server, so a hidden tab gives its own back.
  document.addEventListener('visibilitychange', () => stream.abort(), { signal: stream.signal });
  const watch = () => setTimeout(() => stream.abort(), silenceLimit);
  let watchdog = watch();
  try {
    const response = await open('kvnet/v1/events', AbortSignal.any([signal, stream.signal]));
    connected();
    changes.dispatchEvent(new Event('connect'));
    announceChange(); // events may have been missed
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    let partialLine = '';
    for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
      clearTimeout(watchdog);
      watchdog = watch();
      const lines = (partialLine + chunk.value).split('\n');
      partialLine = lines.pop();
      if (lines.some((line) => line.startsWith('event:'))) announceChange();
    }
  } finally {
    clearTimeout(watchdog);
    stream.abort();
  }
}

/**
 * Returns an element that shows render(await load()) until the signal aborts. It loads again after
 * each change, and periodically for what changes without an event.
 */
export function live(signal, load, render, { period = 10_000, loading = 'Loading…' } = {}) {
  const failure = h('p.notice.problem', { role: 'alert', hidden: true });
  const content = h('div.live', { 'aria-busy': 'true' }, h('p.empty', {}, loading));
  let shown = null;

  function show(data) {
    const text = JSON.stringify(data);
    if (text !== shown) update(content, render(data));
    shown = text;
    failure.hidden = true;
  }

  function fail(error) {
    const refused = error.status >= 400 && error.status < 500;
    if (refused || shown === null) {
      content.replaceChildren();
      shown = null;
    }
    failure.textContent = `${refused ? 'Error' : 'Not up to date'}: ${error.message}`;
    failure.classList.toggle('transient', !refused && shown !== null);
    failure.hidden = false;
    return refused;
  }

  (async () => {
    const durations = Array(timedLoads).fill(0);
    while (!signal.aborted) {
      const [loadedVersion, began] = [version, performance.now()];
      let next = period;
      let rest = shortestRest;
      try {
        show(await load());
        durations.shift();
        durations.push(performance.now() - began);
        rest = Math.max(rest, restFactor * Math.min(...durations));
      } catch (error) {
        if (!signal.aborted && !fail(error)) next = retryDelay;
      }
      content.removeAttribute('aria-busy');
      await wait(signal, Math.min(rest, longestRest), changes, 'connect');
      if (version === loadedVersion) await wait(signal, next, changes, 'change');
      await wait(signal, settleTime);
      await untilVisible(signal);
    }
  })();
  return h('div', {}, failure, content);
}
