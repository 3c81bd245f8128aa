import type { PrometheusHostMetrics } from '../../../../app/process/monitoring/prometheus.js'
import type { HostMetrics } from '../../../../app/runtime/base/metrics.js'
import { realClock } from '../../../../client/real-ports.js'

/** With this many buffered events, the registry is loaded without waiting for a scrape. */
const LOAD_AT_EVENTS = 1_000

type MetricEvent = (metrics: HostMetrics) => void

/** Buffers a host's events until the first scrape, so that loading prom-client is not part of a cold start. */
export class LazyHostMetrics implements HostMetrics {
  readonly #app: string
  readonly #host: string
  readonly #buffered: MetricEvent[] = []
  #loading: Promise<PrometheusHostMetrics> | undefined
  #loaded: HostMetrics | undefined

  constructor(app: string, host: string) {
    this.#app = app
    this.#host = host
  }

  setGaugeSource(...args: Parameters<HostMetrics['setGaugeSource']>): void {
    this.#record((metrics) => metrics.setGaugeSource(...args))
  }

  onHttpResponse(...args: Parameters<HostMetrics['onHttpResponse']>): void {
    this.#record((metrics) => metrics.onHttpResponse(...args))
  }

  onRequest(...args: Parameters<HostMetrics['onRequest']>): void {
    this.#record((metrics) => metrics.onRequest(...args))
  }

  onTick(...args: Parameters<HostMetrics['onTick']>): void {
    this.#record((metrics) => metrics.onTick(...args))
  }

  onTicksDropped(...args: Parameters<HostMetrics['onTicksDropped']>): void {
    this.#record((metrics) => metrics.onTicksDropped(...args))
  }

  onTaskAttempt(...args: Parameters<HostMetrics['onTaskAttempt']>): void {
    this.#record((metrics) => metrics.onTaskAttempt(...args))
  }

  onClientLimit(...args: Parameters<HostMetrics['onClientLimit']>): void {
    this.#record((metrics) => metrics.onClientLimit(...args))
  }

  onSocket(...args: Parameters<HostMetrics['onSocket']>): void {
    this.#record((metrics) => metrics.onSocket(...args))
  }

  async render(): Promise<string> {
    return (await this.#load()).render()
  }

  #record(event: MetricEvent): void {
    if (this.#loaded !== undefined) return event(this.#loaded)
    this.#buffered.push(event)
    if (this.#buffered.length === LOAD_AT_EVENTS) void this.#load()
  }

  #load(): Promise<PrometheusHostMetrics> {
    this.#loading ??= import('../../../../app/process/monitoring/prometheus.js').then((module) => {
      const metrics = new module.PrometheusHostMetrics(this.#app, realClock, { host: this.#host })
      for (const event of this.#buffered.splice(0)) event(metrics)
      this.#loaded = metrics
      return metrics
    })
    return this.#loading
  }
}
