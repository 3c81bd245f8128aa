import type { FeedRequest } from '../../../src/client/changes/ports.js'
import type { ClientCore } from '../../../src/client/core.js'
import { type ErrorCode, HoldfastError } from '../../../src/common/base/errors.js'
import type { CallChecker } from '../../../src/testing/simulator/checkers/calls.js'
import type { WatchChecker } from '../../../src/testing/simulator/checkers/watch.js'
import type { ClientCounters } from '../../../src/testing/simulator/workload/client-counters.js'
import { rawKey, type WorkloadKeys } from '../../../src/testing/simulator/workload/registers.js'
import type { SimProcess } from '../../../src/testing/simulator/world/process.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'

/** The probability, after each batch, that the watcher ends its call and resumes from the cursor. */
const RESUME_CHANCE = 0.05
const SLEEP_CHANCE = 0.02
const SLEEP_MS_MAX = [100, 1_000, 6_000]
/** The probability that the watcher starts over on another span instead of resuming. */
const START_OVER_CHANCE = 0.1
const RETRY_MS = 100
/** The errors after which the watcher resumes from its cursor. */
const TRANSIENT: readonly ErrorCode[] = ['UNAVAILABLE', 'DEADLINE_EXCEEDED', 'OVERLOADED', 'CANCELLED', 'CLOCK_SKEW']

interface WatcherOptions {
  readonly core: ClientCore
  readonly process: SimProcess
  readonly random: SeededRandom
  readonly keys: WorkloadKeys
  readonly counters: ClientCounters
  readonly calls: Pick<CallChecker, 'createWatchChecker'>
  /** Whether to watch a single key. It is often idle, so that the watch parks. */
  readonly isNarrow?: boolean
}

interface Watch extends Pick<FeedRequest, 'start' | 'end'> {
  from: FeedRequest['from']
  readonly checker: WatchChecker
}

/** A client that watches a span of keys, with random pauses and interruptions, until it is stopped. */
export class Watcher {
  readonly #options: WatcherOptions
  readonly #stop = new AbortController()
  #watch: Watch
  #isCatchingUp = false

  constructor(options: WatcherOptions) {
    this.#options = options
    this.#watch = this.#randomWatch()
  }

  /** Describes something that the watcher has yet to receive. Null if it has caught up. */
  get missing(): string | null {
    return this.#watch.checker.missing
  }

  /** Stops the random pauses and interruptions, so that the watcher can catch up. */
  catchUp(): void {
    this.#isCatchingUp = true
  }

  stop(): void {
    this.#stop.abort()
  }

  /** Watches until `stop` is called. Rejects if a watch fails with an unexpected error. */
  async run(): Promise<void> {
    while (!this.#stop.signal.aborted) {
      try {
        await this.#follow(this.#watch)
        if (this.#shouldDisturb(START_OVER_CHANCE)) this.#watch = this.#randomWatch()
      } catch (error) {
        if (!(error instanceof HoldfastError)) throw error
        if (error.code === 'COMPACTED') this.#watch = this.#randomWatch()
        else if (!TRANSIENT.includes(error.code)) throw error
        this.#options.counters.count(`watch ended ${error.code}`)
        await this.#pause(RETRY_MS)
      }
    }
  }

  #randomWatch(): Watch {
    const { random, keys, calls, isNarrow = false } = this.#options
    const [first, last] = random.chance(0.5)
      ? ['', '~']
      : [random.pick(keys.registers), random.pick(keys.registers)].sort()
    // '~' sorts after all key names, so the span includes `last` and keys such as `05/a` below it.
    const wide = { start: rawKey(first!), end: rawKey(`${last}/~`) }
    const single = isNarrow ? random.pick(keys.registers) : null
    const span = single === null ? wide : { start: rawKey(single), end: rawKey(`${single}\0`) }
    const snapshot = random.chance(0.5)
    return { ...span, from: snapshot ? 'snapshot' : 'now', checker: calls.createWatchChecker({ ...span, snapshot }) }
  }

  async #follow(watch: Watch): Promise<void> {
    const { core, random, counters } = this.#options
    const { start, end, from } = watch
    const size = { changesMax: random.pick([1, 3, 1_000]), bytesMax: random.pick([300, 100_000]) }
    const request = { start, end, from, ...size, keysOnly: false, lingerMs: random.pick([0, 0, 200]) }
    for await (const batch of core.changes(request, { timeout: 8_000, signal: this.#stop.signal })) {
      watch.checker.onBatch(batch)
      watch.from = { cursor: batch.cursor }
      if (batch.changes.length > 0) counters.count(batch.snapshot ? 'watched a snapshot' : 'watched changes')
      if (this.#shouldDisturb(SLEEP_CHANCE)) await this.#pause(random.between(0, random.pick(SLEEP_MS_MAX)))
      if (this.#shouldDisturb(RESUME_CHANCE)) return counters.count('watch interrupted')
    }
  }

  #shouldDisturb(probability: number): boolean {
    return !this.#isCatchingUp && this.#options.random.chance(probability)
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.#options.process.clock.setTimer(ms, resolve))
  }
}
