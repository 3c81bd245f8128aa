import { Counter, Gauge, Histogram, Registry } from 'prom-client'
import { assert } from '../common/base/assert.js'
import type { CounterName, Metrics, HistogramName } from '../common/base/ports.js'

const PREFIX = 'holdfast_'

/** Bucket bounds that double, starting with `from`. */
function doubling(from: number, count: number): number[] {
  return Array.from({ length: count }, (_, i) => from * 2 ** i)
}

/** 0.1 ms to 3.3 s. */
const SHORT_TIMES = doubling(0.0001, 16)

const histograms: Readonly<Record<HistogramName, { readonly help: string; readonly buckets: readonly number[] }>> = {
  turn_seconds: { help: 'Length of a turn of the loop that drives all replicas', buckets: SHORT_TIMES },
  event_loop_delay_seconds: { help: 'Delay of timers in this process', buckets: SHORT_TIMES },
  log_sync_seconds: { help: 'Duration of one write and fsync of the log', buckets: SHORT_TIMES },
  log_batch_bytes: { help: 'Size of one write of the log', buckets: doubling(4_096, 12) },
}

const counters: Readonly<Record<CounterName, { readonly help: string; readonly labels: readonly string[] }>> = {
  requests_total: {
    help: 'Answered requests, by kind, and by error code or OK',
    labels: ['kind', 'code'],
  },
  requests_rejected_total: { help: 'Connections and calls that were refused for their credentials or rights', labels: [] },
  snapshots_total: {
    help: 'Snapshots received and sent, by direction (in, out) and outcome (done, refused, failed)',
    labels: ['direction', 'outcome'],
  },
  snapshot_bytes_total: { help: 'Bytes of snapshots received and sent', labels: ['direction'] },
  overload_seconds_total: { help: 'Time for which background work gave way, as the event loop lagged', labels: [] },
}

/** Values of a histogram that are collected before prom-client gets them, as it is many times slower with one at a time. */
const OBSERVED_TOGETHER = 512

/** One value, or one per value of a label. */
export type Sample = number | Readonly<Record<string, number>>

export interface SampledGauge {
  readonly help: string
  /** Name of the label; undefined: the gauge has a single value. */
  readonly label?: string
  sample(): Sample
}

/** The metrics of one node, in a registry of its own, because a process can contain several nodes. */
export class NodeMetrics implements Metrics {
  readonly #registry = new Registry()
  readonly #observed = new Map<HistogramName, { readonly values: number[]; readonly sort: () => void }>()
  /**
   * Sums by name and labels. They are copied to prom-client only on request, because its counters cost a microsecond
   * per call.
   */
  readonly #sums = new Map<CounterName, Map<string, number>>()

  constructor() {
    const registers = [this.#registry]
    for (const name of Object.keys(histograms) as HistogramName[]) {
      const { help, buckets } = histograms[name]
      const values: number[] = []
      const sort = (): void => {
        for (const value of values.splice(0)) histogram.observe(value)
      }
      const histogram = new Histogram({ name: PREFIX + name, help, buckets: [...buckets], registers, collect: sort })
      this.#observed.set(name, { values, sort })
    }
    for (const name of Object.keys(counters) as CounterName[]) this.#addCounter(name)
  }

  observe(name: HistogramName, value: number): void {
    const { values, sort } = this.#observed.get(name)!
    if (values.push(value) === OBSERVED_TOGETHER) sort()
  }

  count(name: CounterName, by: number, label = ''): void {
    const sums = this.#sums.get(name)!
    sums.set(label, (sums.get(label) ?? 0) + by)
  }

  /** Adds gauges that are computed on every request. */
  addGauges(gauges: Readonly<Record<string, SampledGauge>>): void {
    for (const [name, { help, label, sample }] of Object.entries(gauges)) {
      new Gauge({
        name: PREFIX + name,
        help,
        labelNames: label === undefined ? [] : [label],
        registers: [this.#registry],
        collect() {
          const value = sample()
          if (typeof value === 'number') return this.set(value)
          assert(label !== undefined, 'a gauge of several values has a label', name)
          this.reset()
          for (const [key, each] of Object.entries(value)) this.set({ [label]: key }, each)
        },
      })
    }
  }

  /** Adds a histogram with a label. Only for rare events, since it is slower. */
  addHistogram(options: { name: string; help: string; label: string }): (label: string, value: number) => void {
    const { name, help, label } = options
    const histogram = new Histogram({
      name: PREFIX + name,
      help,
      labelNames: [label],
      buckets: SHORT_TIMES,
      registers: [this.#registry],
    })
    return (of, value) => histogram.observe({ [label]: of }, value)
  }

  get names(): readonly string[] {
    return this.#registry.getMetricsAsArray().map(({ name }) => name)
  }

  get contentType(): string {
    return this.#registry.contentType
  }

  /** Returns the metrics in the text format of Prometheus. */
  print(): Promise<string> {
    return this.#registry.metrics()
  }

  #addCounter(name: CounterName): void {
    const sums = new Map<string, number>()
    this.#sums.set(name, sums)
    const { help, labels } = counters[name]
    new Counter({
      name: PREFIX + name,
      help,
      labelNames: [...labels],
      registers: [this.#registry],
      collect() {
        this.reset()
        for (const [words, sum] of sums) {
          const values = words.split(' ')
          this.inc(Object.fromEntries(labels.map((label, at) => [label, values[at] ?? ''])), sum)
        }
      },
    })
  }
}
