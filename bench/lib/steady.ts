import { createHash } from 'node:crypto'
import { build, type Histogram } from 'hdr-histogram-js'
import { messageOf, type Scope } from '../../jepsen-like-tests/runner/command.js'
import { type ClusterOptions, ProcessCluster } from '../../jepsen-like-tests/cluster/processes.js'
import type { Holdfast } from '../../src/client/index.js'
import { forEachNumber } from './load.js'

export const MiB = 1024 * 1024
const VALUE_BYTES = 1024
export const ROWS_PER_BATCH = 16

/** Rows of a kibibyte that can't be compressed. Calls write them again as they are, so their export never changes. */
export class Rows {
  readonly count: number
  /** Of the last acknowledged put of each. */
  readonly #versions: Float64Array

  constructor(mib: number) {
    this.count = (mib * MiB) / VALUE_BYTES
    this.#versions = new Float64Array(this.count)
  }

  /** The key before which this share of the rows lies. */
  keyAt(share: number): string {
    return keyOf(ROWS_PER_BATCH * Math.floor((share * this.count) / ROWS_PER_BATCH))
  }

  cuts(ranges: number): string[] {
    return Array.from({ length: ranges - 1 }, (_, at) => this.keyAt((at + 1) / ranges))
  }

  fill(db: Holdfast): Promise<void> {
    return forEachNumber(this.count / ROWS_PER_BATCH, (batch) => {
      const rows = Array.from({ length: ROWS_PER_BATCH }, (_, at) => batch * ROWS_PER_BATCH + at)
      return db.batch(
        rows.map((row) => ({ put: keyOf(row), value: contentOf(row) })),
        { timeout: 60_000 },
      )
    })
  }

  /** A put or a get of any row. Rejects also if the get misses an acknowledged put. */
  async call(db: Holdfast): Promise<void> {
    const row = Math.floor(Math.random() * this.count)
    const known = this.#versions[row]!
    const seen = await (Math.random() < 0.5 ? db.put(keyOf(row), contentOf(row)) : db.getEntry(keyOf(row)))
    if (seen === undefined || seen.version < known) throw new Error(`${keyOf(row)} has lost version ${known}`)
    this.#versions[row] = Math.max(this.#versions[row]!, seen.version)
  }
}

interface Filling extends Pick<ClusterOptions, 'dataFolder'> {
  readonly rows: Rows
  readonly ranges: number
  /** The value of --snapshot-rate in MiB, or empty. */
  readonly pace: string
}

export async function startFilled(scope: Scope, { rows, ranges, pace, ...folders }: Filling) {
  const flags = pace === '' ? [] : ['--snapshot-rate', `${pace}MiB`]
  const onCreated = (made: ProcessCluster) => scope.defer('processes', () => made.stop())
  const cluster = await ProcessCluster.start({ splitAt: rows.cuts(ranges), flags, onCreated, ...folders })
  const db = await cluster.connect()
  scope.defer('client', () => db.close())
  await rows.fill(db)
  return { cluster, flags, db }
}

export function keyOf(row: number): string {
  return `row ${String(row).padStart(9, '0')}`
}

export function contentOf(row: number): Uint8Array {
  return createHash('shake128', { outputLength: VALUE_BYTES }).update(String(row)).digest()
}

export class Latencies {
  readonly #microseconds: Histogram = build()
  #longest = { ms: 0, endedAt: 0 }

  add(ms: number): void {
    if (ms > this.#longest.ms) this.#longest = { ms, endedAt: Date.now() }
    this.#microseconds.recordValue(Math.ceil(1_000 * ms))
  }

  addAll(other: Latencies): void {
    this.#microseconds.add(other.#microseconds)
    if (other.#longest.ms > this.#longest.ms) this.#longest = other.#longest
  }

  /** In milliseconds. */
  at(percentile: number): number {
    return this.#microseconds.getValueAtPercentile(percentile) / 1_000
  }

  toString(): string {
    const [p50, p99, longest] = [50, 99, 100].map((percentile) => this.at(percentile).toFixed(1))
    // To find it in the logs of the nodes.
    const time = new Date(this.#longest.endedAt).toISOString().slice(11)
    return `p50 ${p50}, p99 ${p99}, longest ${longest} ms (ended ${time})`
  }
}

/** Begins calls at a fixed rate, whether or not earlier ones have ended, so that a pause counts for all calls that it delays. */
export class SteadyLoad {
  readonly all = new Latencies()
  #failed = 0
  #firstFailure = ''
  #phase: Latencies | null = null
  #isSuspended = false
  readonly #open = new Set<Promise<unknown>>()
  readonly #timer: NodeJS.Timeout

  constructor(perSecond: number, call: () => Promise<unknown>) {
    let dueMs = performance.now()
    this.#timer = setInterval(() => {
      for (const nowMs = performance.now(); dueMs <= nowMs; dueMs += 1_000 / perSecond) {
        if (!this.#isSuspended) this.#watch(call(), nowMs)
      }
    }, 5)
  }

  /** Measures the calls that begin during the action. */
  async during(action: () => Promise<unknown>): Promise<Latencies> {
    const phase = new Latencies()
    this.#phase = phase
    await action()
    this.#phase = null
    await Promise.all(this.#open)
    return phase
  }

  /** Begins no calls during the action. */
  async without<T>(action: () => Promise<T>): Promise<T> {
    this.#isSuspended = true
    await Promise.all(this.#open)
    const result = await action()
    this.#isSuspended = false
    return result
  }

  /** Returns what has gone wrong. */
  async stop(): Promise<string[]> {
    clearInterval(this.#timer)
    await Promise.all(this.#open)
    return this.#failed === 0 ? [] : [`${this.#failed} calls failed, the first with: ${this.#firstFailure}`]
  }

  #watch(call: Promise<unknown>, beganMs: number): void {
    const phase = this.#phase
    const ended = call
      .catch((error: unknown) => {
        if (this.#failed++ === 0) this.#firstFailure = messageOf(error)
      })
      .then(() => {
        this.#open.delete(ended)
        for (const each of [this.all, phase]) each?.add(performance.now() - beganMs)
      })
    this.#open.add(ended)
  }
}
