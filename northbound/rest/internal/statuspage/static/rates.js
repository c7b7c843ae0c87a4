// Turns samples of counters into rates. The server has only totals.

/** In milliseconds. Closer samples would give erratic rates. */
const shortestInterval = 1_500;

/**
 * Over how many milliseconds a rate is taken. The counters of a VM's interface are exact when they are read. All others
 * are those of rules, which a switch updates twice a second, so they lag by anything up to that. A span of ten seconds
 * keeps the error below 5%.
 */
export const spans = { exact: { least: 0, usual: 0 }, lagging: { least: 5_000, usual: 10_000 } };

export const spanOf = (kind) => (kind === 'port' ? spans.exact : spans.lagging);

/** Returns the samples with a new one, without those that are older than a time. A sample has the time "at". */
export function withSample(samples, sample, keptTime) {
  const kept = samples.filter(({ at }, i) => at <= sample.at && (sample.at - keptTime <= at || i === samples.length - 1));
  return kept.length === 0 || sample.at - kept.at(-1).at >= shortestInterval ? [...kept, sample] : kept;
}

/** The rate per second at the end of each interval. It is unknown at first, after a counter has restarted, and if a switch was not read. */
export function rates(samples, span, counterOf) {
  let start = 0;
  return samples.slice(1).map((sample, i) => {
    const before = samples[i];
    if (!(counterOf(sample) >= counterOf(before)) || sample.unread || before.unread) start = i + 1;
    while (start < i && sample.at - samples[start + 1].at >= span.usual) start++;
    const time = sample.at - samples[start].at;
    const rate = time > span.least ? (1000 * (counterOf(sample) - counterOf(samples[start]))) / time : null;
    return { from: before.at, to: sample.at, rate };
  });
}

export function scaled(value, unit) {
  if (value == null) return '–';
  const power = Math.min(4, Math.floor(Math.log10(Math.max(1, value * 1.0005)) / 3));
  return `${Number((value / 1000 ** power).toPrecision(3))} ${['', 'k', 'M', 'G', 'T'][power]}${unit}`;
}

export const perSecond = (rate) => (rate == null ? '–' : rate.toLocaleString('en', { maximumFractionDigits: rate < 10 ? 1 : 0 }));
