/** Writes tallies in the Prometheus text format. The histograms of prom-client cannot take buckets that are already counted. */

import { DURATION_BOUNDS_MS, OUTCOMES, type Tally } from '../../runtime/base/operations.js'

/** Each bucket costs Prometheus a series for each operation and host, so it gets only these of `DURATION_BOUNDS_MS`. */
const EXPORTED_BOUNDS_MS = new Set([
  0.25, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 30_000, 60_000, 300_000, 3_600_000,
])

type Labels = Readonly<Record<string, string>>

interface Family {
  readonly name: string
  readonly help: string
}

/** Returns a counter of the outcomes, and a histogram of the durations in seconds. */
export function renderTallies(
  { counter, histogram }: { readonly counter: Family; readonly histogram: Family },
  tallies: readonly (readonly [Labels, Tally])[],
): string {
  const lines = [
    `# HELP ${counter.name} ${counter.help}`,
    `# TYPE ${counter.name} counter`,
    ...tallies.flatMap(([labels, tally]) => counterLines(counter.name, formatLabels(labels), tally)),
    '',
    `# HELP ${histogram.name} ${histogram.help}`,
    `# TYPE ${histogram.name} histogram`,
    ...tallies.flatMap(([labels, tally]) => histogramLines(histogram.name, formatLabels(labels), tally)),
  ]
  return `${lines.join('\n')}\n`
}

/** Zeros are written too, because `increase` overlooks the first value of a series. */
function counterLines(name: string, labels: string, { outcomes }: Tally): string[] {
  return OUTCOMES.map((outcome) => `${name}{${labels},outcome="${outcome}"} ${outcomes[outcome]}`)
}

function histogramLines(name: string, labels: string, { buckets, totalMs }: Tally): string[] {
  const lines: string[] = []
  let count = 0
  for (const [at, inBucket] of buckets.entries()) {
    const boundMs = DURATION_BOUNDS_MS[at]
    count += inBucket
    if (boundMs !== undefined && !EXPORTED_BOUNDS_MS.has(boundMs)) continue
    lines.push(`${name}_bucket{${labels},le="${boundMs === undefined ? '+Inf' : boundMs / 1_000}"} ${count}`)
  }
  return [...lines, `${name}_sum{${labels}} ${totalMs / 1_000}`, `${name}_count{${labels}} ${count}`]
}

function formatLabels(labels: Labels): string {
  const escaped = (value: string) => value.replace(/[\\"]/g, '\\$&').replaceAll('\n', '\\n')
  return Object.entries(labels)
    .map(([name, value]) => `${name}="${escaped(value)}"`)
    .join(',')
}
