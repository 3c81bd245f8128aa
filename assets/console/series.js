// Derives the values of a chart from consecutive samples. src/platform/console/charts.ts defines the samples.

const PERCENTILES = { p50: 0.5, p99: 0.99 }

/** Returns the value of each series at `sample`, or null where it is unknown. `previous` may be undefined. */
export function valuesOf(sample, previous) {
  if (sample.kind === 'gauge') return sample.values
  if (sample.kind === 'counter') return ratesOf(sample, previous)
  const increases = increasesOf(sample.counters, previous?.counters ?? {})
  const entries =
    sample.kind === 'rate'
      ? sample.labels.map((label, at) => [label, increases && (1_000 * increases[at]) / (sample.time - previous.time)])
      : Object.entries(PERCENTILES).map(([label, q]) => [label, increases && quantile(q, increases, sample.bounds)])
  return Object.fromEntries(entries)
}

function ratesOf({ values, time }, previous) {
  const rates = Object.entries(values).map(([label, count]) => {
    const increase = count - previous?.values[label]
    return [label, increase >= 0 ? (1_000 * increase) / (time - previous.time) : null]
  })
  return Object.fromEntries(rates)
}

/** Sums the increases over the nodes, except those that have restarted or are missing from either sample. */
function increasesOf(counters, before) {
  const byNode = Object.keys(counters)
    .filter((node) => node in before)
    .map((node) => counters[node].map((count, at) => count - before[node][at]))
    .filter((increases) => increases.every((increase) => increase >= 0))
  return byNode[0]?.map((_, at) => sum(byNode.map((increases) => increases[at]))) ?? null
}

/** Interpolates within a bucket, like `histogram_quantile` of Prometheus. */
function quantile(q, counts, bounds) {
  let rank = q * sum(counts)
  for (const [at, count] of counts.entries()) {
    const lower = bounds[at - 1] ?? 0
    if (count > 0 && rank <= count) return lower + ((bounds[at] - lower) * rank) / count
    rank -= count
  }
  return null
}

function sum(numbers) {
  return numbers.reduce((a, b) => a + b, 0)
}
