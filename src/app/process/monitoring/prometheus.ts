/** Exports a host's metrics to Prometheus. A gauge is computed at each scrape, from memory or from the store. */

import { Counter, exponentialBuckets, Gauge, Histogram, Registry } from 'prom-client'
import type { Clock } from '../../../common/base/ports.js'
import type { GaugeSource, HostMetrics, MemoryGauge, Sample, StoredGauge } from '../../runtime/base/metrics.js'
import { renderTallies } from './tally-text.js'

const PREFIX = 'holdfast_host_'
/** Scrapes within this time share one read of the store. */
const CACHED_MS = 10_000
/**
 * A scrape waits this long for the store. Even if the store is down, the scrape must end within Prometheus's timeout of
 * 10 s.
 */
const STORE_WAIT_MS = 5_000

const GAUGES: Readonly<Record<MemoryGauge | StoredGauge | 'store_up', readonly [help: string, label?: string]>> = {
  store_up: ['1 if the gauges that come from the store were read in time'],
  paused: ['1 while the app is paused, and starts no work'],
  overload_wait_seconds: ['The wait in the longest queue while the host is overloaded, and otherwise 0', 'queue'],
  shards: ['Shards that this host has claimed', 'type'],
  entities: ['Entities and runs in memory', 'type'],
  outbox_bytes: ['Size of the undelivered messages of the entities in memory', 'type'],
  failing_timers: ['Timers that wait for a retry because their handler has failed', 'type'],
  ticking_entities: ['Entities whose live state is ticking', 'type'],
  pending_bytes: ['Size of unanswered requests and uncommitted rows'],
  watchers: ['Long polls that wait for an update or a result'],
  tasks_running: ['Task attempts that are running on this host', 'task'],
  task_slots: ['Concurrency limit of a task on this host', 'task'],
  tasks_queued: ['Task attempts that wait for a free slot on any host', 'task'],
  task_queue_age_seconds: ['How long the oldest attempt in the queue of this host has waited', 'task'],
  suspended_entities: ['Suspended entities', 'type'],
  large_entities: ['Entities that have passed half of a size limit', 'type'],
  dead_letters: ['Dead-lettered messages, by the type of their sender', 'type'],
  runs_running: ['Workflow runs with the status running', 'workflow'],
  runs_stuck: ['Workflow runs with the status stuck', 'workflow'],
  runs_diverged: ['Open runs that the current code cannot replay', 'workflow'],
  runs_unchecked: ['Open runs that have yet to be replayed with the current code', 'workflow'],
  runs_on_old_version: ['Open runs that use another version of their function than new runs', 'workflow'],
  runs_on_old_patch: ['Open runs for which ctx.patched has returned false', 'workflow'],
  limit_holders: ['Steps and runs that hold a permit of a limit, over all its keys', 'limit'],
  limit_waiters: ['Steps and runs that wait for a permit of a limit, over all its keys', 'limit'],
  consumer_lag_commits: ['Commits that a consumer has not received', 'consumer'],
  consumer_missed_commits: ['Commits that were deleted before a consumer read them', 'consumer'],
  consumer_dead_letters: ['Entities with a commit that a consumer has dead-lettered', 'consumer'],
}

const CALLS = {
  counter: { name: `${PREFIX}calls_total`, help: "Calls of the app's code, requests and runs that have ended" },
  histogram: { name: `${PREFIX}call_seconds`, help: 'Duration of those calls, requests and runs' },
}
/** OpenTelemetry's attributes, as its exporter for Prometheus spells them. */
const HTTP_LABELS = ['http_request_method', 'http_route', 'http_response_status_code']

/** The metrics of one host, in a registry of its own, because a process can host several apps. */
export class PrometheusHostMetrics implements HostMetrics {
  readonly #registry = new Registry()
  readonly #httpResponses = new Counter(this.#options('http_responses_total', 'HTTP responses', HTTP_LABELS))
  readonly #requests = new Counter(this.#options('requests_total', 'Answered requests', ['type', 'code']))
  readonly #attempts = new Counter(this.#options('task_attempts_total', 'Finished task attempts', ['task', 'outcome']))
  readonly #requestSeconds = new Histogram({
    ...this.#options('request_seconds', 'Time from receiving a request to answering it', ['type']),
    buckets: exponentialBuckets(0.0005, 2, 16),
  })
  readonly #taskSeconds = new Histogram({
    ...this.#options('task_seconds', 'Duration of a task attempt', ['task']),
    buckets: exponentialBuckets(0.001, 3, 15),
  })
  readonly #tickSeconds = new Histogram({
    ...this.#options('tick_seconds', 'Duration of a successful tick of a live state', ['type']),
    buckets: exponentialBuckets(0.000_025, 2, 13),
  })
  readonly #droppedTicks = new Counter(this.#options('ticks_dropped_total', 'Ticks that were due but lost', ['type']))
  readonly #sockets = new Gauge(this.#options('sockets', 'Open WebSockets', []))
  readonly #clientLimits = new Counter(
    this.#options('client_limit_hits_total', 'Clients refused or evicted at a limit', ['scope', 'limit']),
  )
  readonly #gauges = new Map<string, Gauge>()
  readonly #clock: Clock
  readonly #labels: Readonly<Record<string, string>>
  #source: GaugeSource | null = null
  /** Resolves with null if the read fails or is late. */
  #stored = Promise.resolve<Sample<StoredGauge>[] | null>(null)
  /** Infinity while a read is in progress, so that reads never pile up. */
  #nextReadMs = Number.NEGATIVE_INFINITY

  constructor(app: string, clock: Clock, labels: Readonly<Record<string, string>> = {}) {
    this.#clock = clock
    this.#labels = { app, ...labels }
    this.#registry.setDefaultLabels(this.#labels)
    for (const [name, [help, label]] of Object.entries(GAUGES))
      this.#gauges.set(name, new Gauge(this.#options(name, help, label === undefined ? [] : [label])))
  }

  setGaugeSource(source: GaugeSource): void {
    this.#source = source
  }

  onHttpResponse(method: string, route: string, status: number): void {
    this.#httpResponses.inc({ http_request_method: method, http_route: route, http_response_status_code: status })
  }

  onRequest(type: string, code: string, durationMs: number | null): void {
    this.#requests.inc({ type, code })
    if (durationMs !== null) this.#requestSeconds.observe({ type }, durationMs / 1_000)
  }

  onTick(type: string, durationMs: number): void {
    this.#tickSeconds.observe({ type }, durationMs / 1_000)
  }

  onTicksDropped(type: string, count: number): void {
    this.#droppedTicks.inc({ type }, count)
  }

  onTaskAttempt(task: string, outcome: string, durationMs: number): void {
    this.#attempts.inc({ task, outcome })
    this.#taskSeconds.observe({ task }, durationMs / 1_000)
  }

  onClientLimit(scope: string, limit: string): void {
    this.#clientLimits.inc({ scope, limit })
  }

  onSocket(change: 1 | -1): void {
    this.#sockets.inc(change)
  }

  /** Returns the metrics in the Prometheus text format. Gauges that cannot be read are left out. */
  async render(): Promise<string> {
    const source = this.#source
    if (source !== null && this.#clock.monotonicMs() >= this.#nextReadMs) this.#stored = this.#readStored(source)
    const stored = await this.#stored
    const samples: Sample<keyof typeof GAUGES>[] = [
      ['store_up', Number(stored !== null)],
      ...(source?.sampleMemory() ?? []),
      ...(stored ?? []),
    ]
    for (const gauge of this.#gauges.values()) gauge.reset()
    for (const [name, value, label] of samples)
      this.#gauges.get(name)!.inc(label === undefined ? {} : { [GAUGES[name][1]!]: label }, value)
    const tallies = [...(source?.operations.tallies ?? [])].map(
      ([operation, tally]) => [{ ...this.#labels, ...operation }, tally] as const,
    )
    return `${await this.#registry.metrics()}\n${renderTallies(CALLS, tallies)}`
  }

  #readStored(source: GaugeSource): Promise<Sample<StoredGauge>[] | null> {
    this.#nextReadMs = Number.POSITIVE_INFINITY
    return new Promise((resolve) => {
      const cancel = this.#clock.setTimer(STORE_WAIT_MS, () => resolve(null))
      const finish = (samples: Sample<StoredGauge>[] | null) => {
        cancel()
        this.#nextReadMs = this.#clock.monotonicMs() + CACHED_MS
        resolve(samples)
      }
      source.readStored().then(finish, () => finish(null))
    })
  }

  #options(name: string, help: string, labelNames: string[]) {
    return { name: PREFIX + name, help, labelNames, registers: [this.#registry] }
  }
}
