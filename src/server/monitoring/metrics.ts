import { Counter, exponentialBuckets, Gauge, Histogram, Registry } from 'prom-client'
import { assert } from '../../common/base/assert.js'
import type { CounterName, HistogramName, Metrics } from '../../common/base/ports.js'
import { RequestCounter } from '../../common/base/request-counter.js'

const PREFIX = 'holdfast_'

/** 0.1 ms to 3.3 s. */
const LATENCY_BUCKETS = exponentialBuckets(0.0001, 2, 16)

const histograms: Readonly<Record<HistogramName, { readonly help: string; readonly buckets: readonly number[] }>> = {
  loop_iteration_seconds: {
    help: 'Duration of one iteration of the main loop, which drives all replicas',
    buckets: LATENCY_BUCKETS,
  },
  event_loop_delay_seconds: { help: 'Delay of timers in this process', buckets: LATENCY_BUCKETS },
  wal_fsync_seconds: { help: 'Duration of one WAL write, including its fsync', buckets: LATENCY_BUCKETS },
  wal_batch_bytes: { help: 'Size of one WAL write', buckets: exponentialBuckets(4_096, 2, 12) },
}

const counters: Readonly<Record<CounterName, { readonly help: string; readonly labels: readonly string[] }>> = {
  requests_total: {
    help: 'Completed requests, by kind and by error code or OK',
    labels: ['kind', 'code'],
  },
  requests_rejected_total: {
    help: 'Connections and requests rejected for their credentials or permissions',
    labels: [],
  },
  transaction_conflicts_total: {
    help: 'Prepares and commits that failed, by reason (validation, aborted)',
    labels: ['reason'],
  },
  lock_waits_total: { help: 'Requests that had to wait for a transaction', labels: [] },
  range_merges_total: { help: 'Empty ranges that were absorbed by a range that this node leads', labels: [] },
  term_check_reads_total: {
    help: 'Reads that another node was asked to confirm, by outcome (confirmed, refused, unanswered)',
    labels: ['outcome'],
  },
  snapshots_total: {
    help: 'Raft snapshots, by direction (in, out) and outcome (done, rejected, failed)',
    labels: ['direction', 'outcome'],
  },
  snapshot_bytes_total: { help: 'Bytes of snapshots received and sent', labels: ['direction'] },
  write_stall_seconds_total: {
    help: 'Time for which writes to the state database waited for compaction or the disk, in steps of 100 ms',
    labels: [],
  },
  overload_seconds_total: {
    help: 'Time for which background work was paused because the event loop lagged',
    labels: [],
  },
}

/**
 * Histogram observations are passed to prom-client in batches of this size, which is many times faster than one by one.
 */
const OBSERVATION_BATCH_SIZE = 512

/** The value of a gauge or, if it has a label, a map from label values to gauge values. */
export type GaugeSample = number | Readonly<Record<string, number>>

export interface SampledGauge {
  readonly help: string
  /** The name of the gauge's label, if it has one. */
  readonly label?: string
  sample(): GaugeSample
}

/** The metrics of one node, in a registry of its own, because a process can contain several nodes. */
export class NodeMetrics implements Metrics {
  readonly requests = new RequestCounter()
  readonly #registry = new Registry()
  readonly #buffers = new Map<HistogramName, { readonly values: number[]; readonly flush: () => void }>()
  /**
   * Counter values by name and labels. They are copied to prom-client only on a scrape, because each increment of its
   * counters costs a microsecond.
   */
  readonly #sums = new Map<CounterName, Map<string, number>>()

  constructor() {
    const registers = [this.#registry]
    for (const name of Object.keys(histograms) as HistogramName[]) {
      const { help, buckets } = histograms[name]
      const values: number[] = []
      const flush = (): void => {
        for (const value of values.splice(0)) histogram.observe(value)
      }
      const histogram = new Histogram({ name: PREFIX + name, help, buckets: [...buckets], registers, collect: flush })
      this.#buffers.set(name, { values, flush })
    }
    for (const name of Object.keys(counters) as CounterName[]) this.#addCounter(name)
  }

  observe(name: HistogramName, value: number): void {
    const { values, flush } = this.#buffers.get(name)!
    values.push(value)
    if (values.length === OBSERVATION_BATCH_SIZE) flush()
  }

  /** Increments a counter. `label` holds the values of all its labels, separated by spaces, such as 'get OK'. */
  count(name: CounterName, by: number, label = ''): void {
    const sums = this.#sums.get(name)!
    sums.set(label, (sums.get(label) ?? 0) + by)
  }

  /** Adds gauges that are computed on every scrape. */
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
          assert(label !== undefined, 'a gauge with several values must have a label', name)
          this.reset()
          for (const [key, each] of Object.entries(value)) this.set({ [label]: key }, each)
        },
      })
    }
  }

  get names(): readonly string[] {
    return this.#registry.getMetricsAsArray().map(({ name }) => name)
  }

  /** Returns the metrics of this node in the Prometheus text format. */
  render(): Promise<string> {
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
        for (const [labelValues, sum] of sums) {
          const values = labelValues.split(' ')
          this.inc(Object.fromEntries(labels.map((label, index) => [label, values[index] ?? ''])), sum)
        }
      },
    })
  }
}
