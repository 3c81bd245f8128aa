/** Embeds the samples of each chart in a page. The browser draws them, and adds those of later refreshes. */
import type { NodeReport } from '../../client/status.js'
import { LATENCY_BOUNDS_MS, type RequestTotals } from '../../common/base/request-counter.js'
import { type Html, html } from './html.js'

/** Ever-increasing counts, by node id. */
type Counters = Readonly<Record<string, readonly number[]>>

type Sample =
  | { readonly kind: 'gauge' | 'counter'; readonly values: Readonly<Record<string, number>> }
  | { readonly kind: 'rate'; readonly labels: readonly string[]; readonly counters: Counters }
  | { readonly kind: 'latency'; readonly bounds: readonly number[]; readonly counters: Counters }

export type Chart = Sample & { readonly title: string; readonly unit: string }

/** Renders the charts that `chartsOf` makes of each sample, which are ordered by time. Each `scope` has its own history. */
export function charts<T extends { readonly time: number }>(
  scope: string,
  samples: readonly T[],
  chartsOf: (sample: T) => readonly Chart[],
): Html {
  const all = samples.map(chartsOf)
  const figures = all.at(-1)!.map(({ title, unit }, column) => {
    const series = all.map((row, at) => ({
      ...row[column],
      time: samples[at]!.time,
      title: undefined,
      unit: undefined,
    }))
    const data = JSON.stringify({ key: `${scope} ${title}`, samples: series })
    return figure({ title, unit }, data)
  })
  return html`<div class="charts" id="charts">${figures}</div>`
}

/** A chart whose values the console has computed, so that the browser only draws them. Times are in Unix seconds. */
export interface FinishedChart {
  readonly title: string
  readonly unit: string
  readonly times: readonly number[]
  /** By label, a value for each time, or null where it is unknown. */
  readonly series: Readonly<Record<string, readonly (number | null)[]>>
  readonly marks: readonly { readonly time: number; readonly label: string }[]
  /** The periods in which the app was asleep. */
  readonly sleeps: readonly (readonly [from: number, to: number])[]
}

export function finishedCharts(all: readonly FinishedChart[]): Html {
  const figures = all.map(({ title, unit, ...data }) => figure({ title, unit }, JSON.stringify(data)))
  return html`<div class="charts" id="charts">${figures}</div>`
}

function figure({ title, unit }: Pick<Chart, 'title' | 'unit'>, data: string): Html {
  return html`<figure class="card"><figcaption>${title}<small class="dim">${unit}</small></figcaption><div class="plot" data-chart="${data}"></div></figure>`
}

type Entries = readonly (readonly [label: string, value: number])[]

/** A chart of current values. Values with the same label are added up. */
export function gauge(title: string, unit: string, entries: Entries): Chart {
  return { title, unit, kind: 'gauge', values: sumByLabel(entries) }
}

/** A chart of how fast counts grow. Counts with the same label are added up. */
export function counter(title: string, unit: string, entries: Entries): Chart {
  return { title, unit, kind: 'counter', values: sumByLabel(entries) }
}

function sumByLabel(entries: Entries): Record<string, number> {
  const sums = new Map<string, number>()
  for (const [label, value] of entries) sums.set(label, (sums.get(label) ?? 0) + value)
  return Object.fromEntries(sums)
}

/** The requests and conflicts of the given nodes together, and the free disk space and oldest lock of each. */
export function nodeCharts(nodes: readonly NodeReport[]): Chart[] {
  const byNode = (select: (totals: RequestTotals) => readonly number[]): Counters =>
    Object.fromEntries(nodes.flatMap(({ id, requests }) => (requests ? [[id, select(requests)]] : [])))
  const rate = (...labels: ('reads' | 'writes' | 'errors')[]): Sample => ({
    kind: 'rate',
    labels,
    counters: byNode((totals) => labels.map((label) => totals[label])),
  })
  const latency: Sample = {
    kind: 'latency',
    bounds: LATENCY_BOUNDS_MS,
    counters: byNode((totals) => totals.latencyBuckets),
  }
  const freeSpace = nodes.flatMap(({ id, diskFreeBytes }) =>
    diskFreeBytes === undefined ? [] : [[`n${id}`, diskFreeBytes / 2 ** 30] as const],
  )
  const reports = nodes.flatMap(({ id, transactions }) => (transactions ? [{ id, ...transactions }] : []))
  const conflicts: Sample = {
    kind: 'rate',
    labels: ['conflicts'],
    counters: Object.fromEntries(reports.map((report) => [report.id, [report.conflicts]])),
  }
  const lockAges = reports.map(({ id, oldestLock }) => [`n${id}`, (oldestLock?.ageMs ?? 0) / 1_000] as const)
  return [
    { title: 'Throughput', unit: 'store requests per second', ...rate('reads', 'writes') },
    { title: 'Latency', unit: 'milliseconds per store request', ...latency },
    { title: 'Errors', unit: 'failed store requests per second', ...rate('errors') },
    gauge('Disk', 'GiB free, by node', freeSpace),
    { title: 'Conflicts', unit: 'transaction conflicts per second', ...conflicts },
    gauge('Oldest lock', 'seconds held by a transaction, by node', lockAges),
  ]
}
