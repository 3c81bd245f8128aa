import { formatValue } from '../headline/figures.js'
import type { Chart } from '../headline/svg.js'
import type { Table } from '../headline/tables.js'
import type { HostThroughput } from './hosts.js'
import type { NodeThroughput } from './nodes.js'
import type { ScaleResults } from './results.js'
import type { Throughput } from './saturate.js'

/** One workload at each size, starting with the smallest. */
interface Series {
  readonly name: string
  readonly noun: 'node' | 'host'
  readonly results: readonly (NodeThroughput | HostThroughput)[]
}

function seriesOf({ nodes, hosts }: ScaleResults): Series[] {
  const all: Series[] = [
    { name: 'puts', noun: 'node', results: nodes.filter(({ op }) => op === 'put') },
    { name: 'gets', noun: 'node', results: nodes.filter(({ op }) => op === 'get') },
    { name: 'entity commands', noun: 'host', results: hosts },
  ]
  return all.filter(({ results }) => results.length > 0)
}

export function scaleChart(scale: ScaleResults): Chart {
  const figures = seriesOf(scale).map(({ name, noun, results }) => ({
    label: name,
    values: results
      .filter(({ size, callers }) => callers === size * scale.callersPerProcess)
      .map((result) => ({ system: sizeOf(result, noun), value: rateOf(result) })),
  }))
  return { unit: 'Calls per second', figures }
}

export function scaleTable(scale: ScaleResults): Table {
  const rows = seriesOf(scale).flatMap(({ name, noun, results }) =>
    results.map((result) => [
      `${name}, ${sizeOf(result, noun)}`,
      String(result.callers),
      formatValue(rateOf(result)),
      spreadOf(result.perSecondByRound),
      (rateOf(result) / rateOf(results[0]!)).toFixed(1),
      spreadOf(result.cpuPercents.map(Math.round)),
      'elections' in result ? String(result.elections) : '',
    ]),
  )
  return { headings: ['Workload', 'Callers', 'Per second', 'Rounds', 'Relative', 'CPU % each', 'Elections'], rows }
}

/** Shows whether the load was spread evenly, and whether the callers' process was the limit. */
export function placementTable(scale: ScaleResults): Table {
  const rows = seriesOf(scale).flatMap(({ name, noun, results }) =>
    results.map((result) => {
      const counts =
        'shards' in result ? [result.shards, [], []] : [result.replicas, result.leadersBefore, result.leadersAfter]
      return [
        `${name}, ${sizeOf(result, noun)}`,
        String(result.callers),
        formatValue(result.callersCpuPercent),
        ...counts.map((each) => each.join(' ')),
      ]
    }),
  )
  const headings = ['Workload', 'Callers', 'Their CPU %', 'Replicas or shards', 'Leaders before', 'Leaders after']
  return { headings, rows }
}

/** The mean includes the rounds in which a node compacts or collects garbage, which a median would hide. */
function rateOf({ perSecondByRound }: Throughput): number {
  return perSecondByRound.reduce((sum, rate) => sum + rate) / perSecondByRound.length
}

function sizeOf({ size }: Throughput, noun: Series['noun']): string {
  return size === 1 ? `1 ${noun}` : `${size} ${noun}s`
}

function spreadOf(values: readonly number[]): string {
  const lowest = formatValue(Math.min(...values))
  const highest = formatValue(Math.max(...values))
  return lowest === highest ? lowest : `${lowest} to ${highest}`
}
