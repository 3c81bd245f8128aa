import { callersOf, formatValue, headlineFigures, SLOW_DISK_CALLERS, STORE_CALLERS, STORES } from './figures.js'
import type { PartResults } from './parts.js'
import type { Recording, Recordings } from './recordings.js'

export interface Table {
  readonly headings: string[]
  readonly rows: string[][]
}

const RANGE_MEASUREMENTS = [
  'CPU when idle, % of a core',
  'memory of the largest node, MB',
  'puts per second, concurrency 64',
  'kill -9: all re-elected, ms',
  'restart: time until ready, ms',
]

/** The rows of the headline table that the README shows. They include those where other systems are far ahead. */
const SUMMARY_ROWS = [
  'Puts/s, 64 callers',
  'Puts/s, 64 callers, 3 ranges with spread leaders',
  'Puts/s, 64 callers, 100 ranges with spread leaders',
  'Gets/s, 1 caller',
  'Gets/s, 64 callers',
  'Transactions/s, 64 callers, within a range',
  'Workflow function runs/s, 128 callers',
  'Webhook service, events/s',
  'Webhook service, CPU ms for an event and its deletion',
]

export function summaryTable(recordings: Recordings): Table {
  const { headings, rows } = headlineTable(recordings)
  return { headings, rows: rows.filter(([label]) => SUMMARY_ROWS.includes(label!)) }
}

/** Names the versions of Holdfast and Node that the summary shows. They can differ, because parts are measured one at a time. */
export function summaryVersions(recordings: Recordings): string {
  const shown = Object.entries<Recording>(recordings)
    .filter(([part, recording]) => summaryTable({ [part]: recording }).rows.length > 0)
    .map(([, { environment }]) => environment)
  const list = (versions: string[]) => new Intl.ListFormat('en-GB').format([...new Set(versions)].toSorted())
  const holdfast = list(shown.map(({ version }) => version))
  const node = list(shown.map((environment) => environment.node))
  return `These figures are of Holdfast ${holdfast}, on Node ${node}.`
}

export function headlineTable(recordings: Recordings): Table {
  const rows = headlineFigures(recordings).map(({ label, values: [holdfast, ...others] }) => [
    label,
    formatValue(holdfast!.value),
    others.map(({ system, value }) => `${system} ${formatValue(value)}`).join('; '),
  ])
  return { headings: ['Measurement', 'Holdfast', 'Compared with'], rows }
}

/** Returns the id and name of each store that has results. */
function storesIn(results: PartResults['store']): [string, string][] {
  return Object.entries(STORES).filter(([id]) => results.some(({ system }) => system === id))
}

function latencyCells(results: PartResults['store'], op: string, callers: number): string[] {
  const matching = results.filter((row) => row.op === op && row.concurrency === callers)
  return storesIn(results).map(([id]) => {
    const row = matching.find(({ system }) => system === id)
    return row === undefined ? '' : `${formatValue(row.p50Ms)} / ${formatValue(row.p99Ms)}`
  })
}

export function latencyTable(results: PartResults['store']): Table {
  const rowOf = (op: string, callers: number) => [`${op}, ${callersOf(callers)}`, ...latencyCells(results, op, callers)]
  return {
    headings: ['p50 / p99, ms', ...storesIn(results).map(([, name]) => name)],
    rows: ['put', 'get'].flatMap((op) => STORE_CALLERS.map((callers) => rowOf(op, callers))),
  }
}

export function slowDiskTable({ delayMs, rows }: PartResults['slow-disk']): Table {
  return {
    headings: [`p50 / p99, ms, with syncs +${delayMs} ms`, ...storesIn(rows).map(([, name]) => name)],
    rows: SLOW_DISK_CALLERS.map((callers) => [`put, ${callersOf(callers)}`, ...latencyCells(rows, 'put', callers)]),
  }
}

export function workloadTable(results: PartResults['large' | 'state-size']): Table {
  return {
    headings: ['Workload', 'Per second', 'p99, ms', 'CPU µs each'],
    rows: results.map(({ name, perSecond, p99Ms, cpuUs }) => [name, ...[perSecond, p99Ms, cpuUs].map(formatValue)]),
  }
}

export function rangesTable(results: PartResults['ranges']): Table {
  const missing = RANGE_MEASUREMENTS.find((name) => results[name] === undefined)
  if (missing !== undefined) throw new Error(`the results have no figure for "${missing}"`)
  const counts = Object.keys(results[RANGE_MEASUREMENTS[0]!]!).map(Number)
  return {
    headings: ['Ranges', ...counts.map((count) => count.toLocaleString('en-US'))],
    rows: RANGE_MEASUREMENTS.map((name) => [name, ...counts.map((count) => formatValue(results[name]![count]!))]),
  }
}

export function toMarkdown({ headings, rows }: Table): string {
  const lines = [headings, headings.map(() => '---'), ...rows]
  return lines.map((cells) => `| ${cells.join(' | ')} |`).join('\n')
}
