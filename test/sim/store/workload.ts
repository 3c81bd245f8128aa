import type { ClientCore, CoreCallOptions } from '../../../src/client/core.js'
import { encodeKey } from '../../../src/client/data/keys.js'
import type { HoldfastError } from '../../../src/common/base/errors.js'
import type { Key, Version } from '../../../src/common/base/ids.js'
import type { Condition } from '../../../src/common/protocol/conditions.js'
import type { Row } from '../../../src/common/protocol/rows.js'
import type { Write } from '../../../src/common/protocol/writes.js'
import type { ClientCounters } from '../../../src/testing/simulator/workload/client-counters.js'
import type { KeyEffect, WorkloadHistory } from '../../../src/testing/simulator/workload/history.js'
import { paddedValue } from '../../../src/testing/simulator/workload/padding.js'
import {
  allKeyNames,
  keysOfPair,
  rawKey,
  type WorkloadKeys,
} from '../../../src/testing/simulator/workload/registers.js'
import type { SimProcess } from '../../../src/testing/simulator/world/process.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import {
  type ActualValue,
  type AnyReplicaRead,
  type BatchResult,
  RecordingClient,
  rowText,
} from './recording-client.js'

/** The longest pause of a slow reader between two pages of a scan. */
const LONG_PAUSE_MS_MAX = 800
/**
 * The probability that a caller aborts its call. The three delays below aim at calls that are being sent, in progress,
 * or stuck.
 */
const ABORT_CHANCE = 0.04
const ABORT_DELAYS_MS = [1, 10, 500]
/**
 * The probability that a client sleeps after a call. In some runs the sleep is long enough for its session to expire.
 */
const SLEEP_CHANCE = 1 / 250
const SLEEP_MS_MIN = 1_500
const SLEEP_MS_MAX = 9_000
/** The timeout and the maximum staleness for the reads of read-only clients. */
const READER_TIMEOUT_MS = 10_000
const READER_PAUSE_MS_MAX = 20
/** The timeout of one attempt at a write that is retried until it succeeds. */
const ATTEMPT_TIMEOUT_MS = 1_000
const RETRY_MS = 50

/**
 * The number of clients that share a counter. Each increments its own digit in base `COUNTER_BASE`, so the total shows
 * how many increments of each client were applied.
 */
const CLIENTS_PER_COUNTER = 5
const INCREMENTS_MAX = 1_000
const COUNTER_BASE = 1_024

/** The probability that a client makes a burst of concurrent calls on one key. */
const BURST_CHANCE = 0.04
const BURST_MAX = 8
/** The probability that a client aborts a put just after sending it, and then reads its key. */
const ABANDON_CHANCE = 0.02

interface KnownValue {
  readonly value: string | null
  readonly version: Version
}

/**
 * One key of a batch. A 'guard' has only a condition and is not written. `expected` is the value that the key must
 * have, or null if there is no condition.
 */
interface BatchItem {
  readonly name: string
  readonly kind: 'put' | 'delete' | 'guard'
  readonly expected: KnownValue | null
}

export interface WorkloadClientOptions {
  readonly id: number
  readonly core: ClientCore
  readonly process: SimProcess
  readonly random: SeededRandom
  readonly history: WorkloadHistory
  readonly keys: WorkloadKeys
  readonly counters: ClientCounters
  /** Maximum pause between two calls, in milliseconds. */
  readonly thinkMsMax: number
  /** Maximum size to which values are padded, in bytes. */
  readonly paddingBytesMax: number
  /** Returns the factor by which pauses between calls are currently scaled. */
  pauseFactor(): number
  /**
   * Returns the value written to the key at this version, null for a delete, or undefined if there is no such record.
   */
  writtenAt(name: string, version: Version): string | null | undefined
  /** Called if the result of a single call is impossible. */
  report(violation: string): void
}

/**
 * A client that makes random reads, writes, batches and scans until it is stopped. Every value that it writes is
 * unique, so a read identifies the write that it saw.
 */
export class WorkloadClient {
  readonly #options: WorkloadClientOptions
  readonly #random: SeededRandom
  readonly #calls: RecordingClient
  /** What the client believes to be the current values, used for conditions. */
  readonly #known = new Map<string, KnownValue>()
  #written = 0
  /** How many of this client's increments were acknowledged, and how many have an unknown outcome. */
  readonly #increments = { done: 0, unknown: 0 }
  #stopping = false
  #endPause: () => void = () => {}

  constructor(options: WorkloadClientOptions) {
    this.#options = options
    this.#random = options.random
    this.#calls = new RecordingClient({
      ...options,
      client: options.id,
      onRead: (name, row) => this.#onRead(name, row),
    })
  }

  /** Stops the client after its current call, and interrupts a pause. */
  stop(): void {
    this.#stopping = true
    this.#endPause()
  }

  /** Makes random calls. Resolves after `stop`, once the last call has ended. */
  async run(): Promise<void> {
    while (!this.#stopping) {
      if (this.#random.chance(BURST_CHANCE)) await this.#burst(this.#randomName())
      else if (this.#random.chance(ABANDON_CHANCE)) await this.#abandonAndRead(this.#randomName())
      else await this.#withRandomTimeout((call) => this.#callOnce(this.#randomName(), call))
      await this.#pauseUnlessStopped(this.#random.between(0, this.#options.thinkMsMax) * this.#options.pauseFactor())
      if (this.#random.chance(SLEEP_CHANCE)) await this.#sleep()
    }
  }

  /** Repeatedly reads all registers with stale reads. Resolves after `stop`, once the last read has ended. */
  async runReadOnly(): Promise<void> {
    while (!this.#stopping) {
      const call = { timeout: READER_TIMEOUT_MS }
      await this.#calls.getFromAnyReplica(this.#options.keys.registers, call, {
        kind: 'stale',
        maxStaleMs: READER_TIMEOUT_MS,
      })
      await this.#pauseUnlessStopped(this.#random.between(0, READER_PAUSE_MS_MAX))
    }
  }

  /** Reads every key once. Throws if that takes longer than `budgetMs` in total, or than a call may take. */
  async readAll(budgetMs: number): Promise<void> {
    const timeout = Math.min(budgetMs, this.#options.core.limits.timeoutMsMax)
    const { clock } = this.#options.process
    const untilMs = clock.monotonicMs() + timeout
    for (const name of allKeyNames(this.#options.keys)) {
      const error = await this.#calls.get([name], { timeout: Math.max(1, untilMs - clock.monotonicMs()) })
      if (error !== null)
        throw new Error(`${name} could not be read within ${timeout} ms after all faults ended`, { cause: error })
    }
    const [sum] = await this.#options.core.get([this.#counter], { timeout })
    this.#checkSum(Number(rowText(sum ?? null)))
  }

  /** Writes every register in turn, retrying failures. Throws if a register cannot be written within the timeout. */
  async writeAll(timeoutMs: number, pauseMs = 0): Promise<void> {
    const { clock } = this.#options.process
    for (const name of this.#options.keys.registers) {
      const untilMs = clock.monotonicMs() + timeoutMs
      while (!(await this.#putOnce(name, { timeout: ATTEMPT_TIMEOUT_MS }))) {
        if (clock.monotonicMs() > untilMs) throw new Error(`${name} could not be written within ${timeoutMs} ms`)
        await this.#pause(RETRY_MS)
      }
      if (pauseMs > 0) await this.#pause(pauseMs)
    }
  }

  /** Deletes every key once. Returns whether all deletes were acknowledged. */
  async deleteAll(): Promise<boolean> {
    const { keys } = this.#options
    const call = { timeout: ATTEMPT_TIMEOUT_MS }
    for (const name of keys.registers) await this.#delete([name], call)
    for (const pair of keys.pairs) await this.#delete(keysOfPair(pair), call)
    return allKeyNames(keys).every((name) => this.#known.get(name)?.value === null)
  }

  /** Makes one read of a random kind. */
  async readOnce(): Promise<void> {
    const names = this.#randomNames(this.#randomName())
    const dice = this.#random.below(4)
    await this.#withRandomTimeout(async (call) => {
      if (dice === 0) await this.#calls.get(names, call)
      else if (dice === 1) await this.#scan(call)
      else await this.#calls.getFromAnyReplica(names, call, this.#randomWeakRead())
    })
  }

  /** Makes several calls without waiting for the previous ones: they must still take effect in this order. */
  async #burst(name: string): Promise<void> {
    const calls = Array.from({ length: 2 + this.#random.below(BURST_MAX - 1) }, () =>
      this.#withRandomTimeout((call) => this.#callInBurst(name, call)),
    )
    await Promise.all(calls)
    this.#options.counters.count('burst')
  }

  /** The read must settle the outcome of the put, which may still be on its way. */
  async #abandonAndRead(name: string): Promise<void> {
    const controller = new AbortController()
    this.#options.process.clock.setTimer(this.#random.between(0, 1), () => controller.abort())
    await this.#put(name, { timeout: ATTEMPT_TIMEOUT_MS, signal: controller.signal })
    await this.#calls.get([name], { timeout: ATTEMPT_TIMEOUT_MS })
  }

  async #callInBurst(name: string, call: CoreCallOptions): Promise<void> {
    const dice = this.#random.below(10)
    if (dice < 5) return this.#put(name, call)
    if (dice < 6) return this.#delete([name], call)
    if (dice < 7) return this.#conditionalPut(name, call)
    if (dice < 8) return this.#mixedBatch([name, this.#neighbourOf(name)], call)
    return void (await this.#calls.get([name], call))
  }

  /** Makes a call with a random timeout, and sometimes aborts it early. */
  async #withRandomTimeout(act: (call: CoreCallOptions) => Promise<void>): Promise<void> {
    const { process, counters } = this.#options
    const timeout = this.#random.between(500, 6_000)
    if (!this.#random.chance(ABORT_CHANCE)) return act({ timeout })
    const controller = new AbortController()
    const abortAfterMs = this.#random.between(0, this.#random.pick(ABORT_DELAYS_MS))
    const cancel = process.clock.setTimer(abortAfterMs, () => controller.abort())
    await act({ timeout, signal: controller.signal })
    cancel()
    if (controller.signal.aborted) counters.count('aborted')
  }

  /**
   * Idles, possibly until the client's session has expired, and then writes. A read in between would tell the client
   * the current version, so the write would no longer test an outdated session.
   */
  async #sleep(): Promise<void> {
    await this.#pauseUnlessStopped(this.#random.between(SLEEP_MS_MIN, SLEEP_MS_MAX))
    this.#options.counters.count('slept')
    await this.#withRandomTimeout((call) => this.#put(this.#randomName(), call))
  }

  /** Some keys are used more often, as conditions and the order of calls matter most when writes coincide. */
  #randomName(): string {
    const { registers } = this.#options.keys
    return this.#random.chance(0.4) ? registers[5]! : this.#random.pick(registers)
  }

  async #callOnce(name: string, call: CoreCallOptions): Promise<void> {
    const pair = this.#random.pick(this.#options.keys.pairs)
    const dice = this.#random.below(100)
    if (dice < 24) return this.#put(name, call)
    if (dice < 27) return this.#increment(call)
    if (dice < 41) return void (await this.#calls.get(this.#randomNames(name), call))
    if (dice < 42) return void (await this.#calls.get(this.#options.keys.registers, call))
    if (dice < 47) return void (await this.#calls.get(this.#randomNames(name), call, { weak: { kind: 'leaderLease' } }))
    if (dice < 52) return this.#calls.getFromAnyReplica(this.#randomNames(name), call, this.#randomWeakRead())
    if (dice < 72) return this.#conditionalPut(name, call)
    if (dice < 76) return this.#delete([name], call)
    if (dice < 77) return this.#delete(keysOfPair(pair), call)
    if (dice < 83) return this.#scan(call)
    if (dice < 87) return this.#mixedBatch([name, this.#neighbourOf(name)], call)
    if (dice < 93) return this.#putBoth(keysOfPair(pair), call)
    // A read of both keys that one range answers never sees half a batch.
    return void (await this.#calls.get(keysOfPair(pair), call, { isSnapshot: true }))
  }

  #randomNames(first: string): string[] {
    const names = new Set([first])
    while (this.#random.chance(0.3)) names.add(this.#random.pick(this.#options.keys.registers))
    return [...names]
  }

  /** Returns the next register, which is usually in the same range. */
  #neighbourOf(name: string): string {
    const { registers } = this.#options.keys
    return registers[(registers.indexOf(name) + 1) % registers.length]!
  }

  #randomWeakRead(): AnyReplicaRead {
    if (this.#random.chance(0.7)) return { kind: 'follower' }
    return { kind: 'stale', maxStaleMs: this.#random.pick([0, 100, 5_000]) }
  }

  #newValue(): string {
    return `${this.#options.id}.${++this.#written}`
  }

  async #put(name: string, call: CoreCallOptions): Promise<void> {
    await this.#putOnce(name, call)
  }

  /** Returns whether the write was acknowledged. */
  async #putOnce(name: string, call: CoreCallOptions): Promise<boolean> {
    const value = this.#newValue()
    const written = await this.#calls.write([this.#putOf(name, value)], [], call, () => [
      { op: 'put', key: name, value },
    ])
    this.#remember(name, written === null ? undefined : { value, version: written.version })
    return written !== null
  }

  get #counter(): Key {
    return encodeKey(['counter', Math.floor(this.#options.id / CLIENTS_PER_COUNTER)])
  }

  async #increment(call: CoreCallOptions): Promise<void> {
    const increments = this.#increments
    if (increments.done + increments.unknown >= INCREMENTS_MAX) return this.#put(this.#randomName(), call)
    const by = COUNTER_BASE ** (this.#options.id % CLIENTS_PER_COUNTER)
    const write: Write = { kind: 'increment', key: this.#counter, by, codec: 'utf8' }
    try {
      const { results } = await this.#options.core.write(
        { conditions: [], writes: [write], returnCurrent: false },
        call,
      )
      increments.done += 1
      this.#checkSum(Number(results[0]))
    } catch (error) {
      const { code, mayHaveBeenApplied } = error as HoldfastError
      if (mayHaveBeenApplied) increments.unknown += 1
      if (code === 'INVALID_ARGUMENT') throw error
    }
  }

  /**
   * Checks that the counter includes each acknowledged increment exactly once, and each increment of unknown outcome at
   * most once.
   */
  #checkSum(sum: number): void {
    const { id, report } = this.#options
    const { done, unknown } = this.#increments
    const counted = Math.floor(sum / COUNTER_BASE ** (id % CLIENTS_PER_COUNTER)) % COUNTER_BASE
    if (counted >= done && counted <= done + unknown) return
    report(
      `client ${id} made ${done} acknowledged increments and ${unknown} of unknown outcome, but the counter ${sum} shows ${counted}`,
    )
  }

  async #delete(names: readonly string[], call: CoreCallOptions): Promise<void> {
    const writes = names.map((name): Write => ({ kind: 'delete', key: rawKey(name) }))
    const written = await this.#calls.write(writes, [], call, (result) =>
      names.map((key, index) => ({
        op: 'delete',
        key,
        ...(result === null ? {} : { result: result.results[index] === true }),
      })),
    )
    for (const name of names)
      this.#remember(name, written === null ? undefined : { value: null, version: 0 as Version })
  }

  async #conditionalPut(name: string, call: CoreCallOptions): Promise<void> {
    const known = this.#known.get(name) ?? { value: null, version: 0 as Version }
    const value = this.#newValue()
    const cas = { op: 'cas', key: name, expect: known.value, value } as const
    const conditions = [this.#conditionOn(name, known)]
    const written = await this.#calls.write(
      [this.#putOf(name, value)],
      conditions,
      call,
      (result, found): KeyEffect[] => [
        { ...cas, result: result !== null, ...(found === null ? {} : { found: found.value }) },
      ],
    )
    this.#remember(name, written === null ? undefined : { value, version: written.version })
  }

  #conditionOn(name: string, { value, version }: KnownValue): Condition {
    const key = rawKey(name)
    if (value === null) return { kind: 'absent', key }
    if (this.#random.chance(0.5)) return { kind: 'version', key, version }
    return { kind: 'value', key, codec: 'utf8', value: paddedValue(value, this.#options.paddingBytesMax) }
  }

  /** Writes the keys in one batch, sometimes with conditions on their expected values. */
  #putBoth(names: readonly string[], call: CoreCallOptions): Promise<void> {
    return this.#batch(
      names.map((name) => this.#batchItem(name, 'put', 0.5)),
      call,
    )
  }

  /** Sends a batch that mixes puts, deletes and guards. The two registers may be in different ranges. */
  #mixedBatch(names: readonly [string, string], call: CoreCallOptions): Promise<void> {
    const items = names.map((name) => this.#batchItem(name, this.#random.pick(['put', 'put', 'delete', 'guard']), 0.7))
    return this.#batch(
      items.every(({ kind }) => kind === 'guard') ? items.map((item) => ({ ...item, kind: 'put' })) : items,
      call,
    )
  }

  #batchItem(name: string, kind: BatchItem['kind'], conditionChance: number): BatchItem {
    const expected = this.#random.chance(conditionChance) ? (this.#known.get(name) ?? null) : null
    return { name, expected, kind: kind === 'guard' && expected === null ? 'put' : kind }
  }

  async #batch(items: readonly BatchItem[], call: CoreCallOptions): Promise<void> {
    const value = this.#newValue()
    const conditions = items.flatMap(({ name, expected }) =>
      expected === null ? [] : [this.#conditionOn(name, expected)],
    )
    const writes = items.flatMap(({ name, kind }): Write[] => {
      if (kind === 'guard') return []
      return [kind === 'put' ? this.#putOf(name, value) : { kind: 'delete', key: rawKey(name) }]
    })
    const written = await this.#calls.write(writes, conditions, call, (result, found) =>
      found === null ? callsOf(items, value, result) : [readOf(found)],
    )
    for (const { name, kind } of items) {
      if (written === null) this.#remember(name, undefined)
      else if (kind === 'put') this.#remember(name, { value, version: written.version })
      else if (kind === 'delete') this.#remember(name, { value: null, version: 0 as Version })
    }
  }

  async #scan(call: CoreCallOptions): Promise<void> {
    const { registers } = this.#options.keys
    const [first, last] = [this.#random.pick(registers), this.#random.pick(registers)].sort() as [string, string]
    const pauseMsMax = this.#random.chance(0.1) ? LONG_PAUSE_MS_MAX : 0
    const weak = this.#random.chance(0.2) ? this.#randomWeakRead() : undefined
    await this.#calls.scan(
      {
        weak,
        start: first,
        end: `${last}/~`,
        reverse: this.#random.chance(0.3),
        keysOnly: this.#random.chance(0.2),
        limit: () => 1 + this.#random.below(Math.min(12, this.#options.core.pageRowsMax)),
        pause: async () => {
          if (pauseMsMax > 0) await this.#pauseUnlessStopped(this.#random.between(0, pauseMsMax))
        },
      },
      call,
    )
  }

  #onRead(name: string, row: Row | null): void {
    this.#remember(name, row === null ? undefined : { value: rowText(row), version: row.version })
  }

  #remember(name: string, known: KnownValue | undefined): void {
    if (known === undefined) this.#known.delete(name)
    else this.#known.set(name, known)
  }

  #putOf(name: string, value: string): Write {
    return { kind: 'put', key: rawKey(name), codec: 'utf8', value: paddedValue(value, this.#options.paddingBytesMax) }
  }

  /** Pauses for `ms`, or until the client is stopped. */
  #pauseUnlessStopped(ms: number): Promise<void> {
    if (this.#stopping) return Promise.resolve()
    return new Promise((resolve) => {
      const cancel = this.#options.process.clock.setTimer(ms, resolve)
      this.#endPause = () => {
        cancel()
        resolve()
      }
    })
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.#options.process.clock.setTimer(ms, resolve))
  }
}

/**
 * The effect of a batch on each key if it was written, or may have been. A condition that was met counts as a read of
 * the expected value.
 */
function callsOf(items: readonly BatchItem[], value: string, written: BatchResult | null): KeyEffect[] {
  const results = [...(written?.results ?? [])]
  return items.flatMap(({ name: key, kind, expected }): KeyEffect[] => {
    const reads: KeyEffect[] = written === null || expected === null ? [] : [{ op: 'get', key, result: expected.value }]
    if (kind === 'guard') return reads
    if (kind === 'delete') {
      return [...reads, { op: 'delete', key, ...(written === null ? {} : { result: results.shift() === true }) }]
    }
    if (expected === null) return [{ op: 'put', key, value }]
    return [{ op: 'cas', key, expect: expected.value, value, result: written !== null }]
  })
}

/** A condition that was not met shows the actual value. */
function readOf({ key, value }: ActualValue): KeyEffect {
  return { op: 'get', key, result: value }
}
