import { type ErrorCode, HoldfastError } from '../../../common/base/errors.js'
import type { FeedRequest } from '../../../client/changes/ports.js'
import type { ClientCore } from '../../../client/core.js'
import type { CallChecker } from '../checkers/calls.js'
import type { WatchChecker } from '../checkers/watch.js'
import type { SimProcess } from '../world/process.js'
import type { SeededRandom } from '../world/random.js'
import type { ClientTally } from './client-tally.js'
import { type Keys, rawKey } from './registers.js'

/** The probability, after each batch, that the watcher ends its call and resumes from the cursor. */
const RESUMES = 0.05
const SLEEPS = 0.02
const SLEEP_MS_MAX = [100, 1_000, 6_000]
/** The probability that the watcher starts over on another span instead of resuming. */
const BEGINS_ANEW = 0.1
const AGAIN_MS = 100
/** The errors after which the watcher resumes from its cursor. */
const TRANSIENT: readonly ErrorCode[] = ['UNAVAILABLE', 'DEADLINE_EXCEEDED', 'OVERLOADED', 'CANCELLED', 'CLOCK_SKEW']

interface WatcherOptions {
  readonly core: ClientCore
  readonly process: SimProcess
  readonly random: SeededRandom
  readonly keys: Keys
  readonly tally: ClientTally
  readonly calls: Pick<CallChecker, 'watcher'>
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
  #isHurried = false

  constructor(options: WatcherOptions) {
    this.#options = options
    this.#watch = this.#draw()
  }

  /** Describes something that the watcher has yet to receive. Null if it has caught up. */
  get lack(): string | null {
    return this.#watch.checker.lack
  }

  /** Stops the random pauses and interruptions, so that the watcher can catch up. */
  hurry(): void {
    this.#isHurried = true
  }

  stop(): void {
    this.#stop.abort()
  }

  /** Watches until `stop` is called. Rejects if a watch fails with an unexpected error. */
  async run(): Promise<void> {
    while (!this.#stop.signal.aborted) {
      try {
        await this.#follow(this.#watch)
        if (this.#happens(BEGINS_ANEW)) this.#watch = this.#draw()
      } catch (error) {
        if (!(error instanceof HoldfastError)) throw error
        if (error.code === 'COMPACTED') this.#watch = this.#draw()
        else if (!TRANSIENT.includes(error.code)) throw error
        this.#options.tally.count(`watch ended ${error.code}`)
        await this.#pause(AGAIN_MS)
      }
    }
  }

  #draw(): Watch {
    const { random, keys, calls } = this.#options
    const [first, last] = random.chance(0.5)
      ? ['', '~']
      : [random.pick(keys.registers), random.pick(keys.registers)].sort()
    const span = { start: rawKey(first!), end: rawKey(`${last}/~`) }
    const snapshot = random.chance(0.5)
    return { ...span, from: snapshot ? 'snapshot' : 'now', checker: calls.watcher({ ...span, snapshot }) }
  }

  async #follow(watch: Watch): Promise<void> {
    const { core, random, tally } = this.#options
    const { start, end, from } = watch
    const size = { changesMax: random.pick([1, 3, 1_000]), bytesMax: random.pick([300, 100_000]) }
    const asked = { start, end, from, ...size, keysOnly: false, lingerMs: random.pick([0, 0, 200]) }
    for await (const batch of core.changes(asked, { timeout: 8_000, signal: this.#stop.signal })) {
      watch.checker.got(batch)
      watch.from = { cursor: batch.cursor }
      if (batch.changes.length > 0) tally.count(batch.snapshot ? 'watched a snapshot' : 'watched changes')
      if (this.#happens(SLEEPS)) await this.#pause(random.between(0, random.pick(SLEEP_MS_MAX)))
      if (this.#happens(RESUMES)) return tally.count('watch interrupted')
    }
  }

  #happens(probability: number): boolean {
    return !this.#isHurried && this.#options.random.chance(probability)
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.#options.process.clock.setTimer(ms, resolve))
  }
}
