import { HoldfastClient } from '../../../src/client/holdfast.js'
import type { CallOptions, Holdfast } from '../../../src/client/index.js'
import { type ErrorCode, HoldfastError } from '../../../src/common/base/errors.js'
import type { Priority } from '../../../src/common/protocol/transactions.js'
import type { SimCluster } from '../../../src/testing/simulator/cluster.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'

/** As in Jepsen, 'fail' means that a call had no effect, and 'info' that its outcome is unknown. */
export type Status = 'ok' | 'fail' | 'info'

export interface Workload {
  /** Makes calls until the world stops. */
  run(): Promise<unknown>
  /** Checks the final state, after all faults and calls have ended. */
  check(db: Holdfast): Promise<void>
}

export const CLIENT_FAULTS = ['died', 'paused', 'cancelled'] as const

const EXPECTED_ERRORS: readonly ErrorCode[] = [
  ...(['CONFLICT', 'CANCELLED', 'OUTCOME_UNKNOWN', 'COMPACTED'] as const),
  ...(['UNAVAILABLE', 'DEADLINE_EXCEEDED', 'OVERLOADED', 'DISK_FULL'] as const),
]
/** All callers start their calls near multiples of this time, so that few calls make many races. */
const WAVE_MS = 300

/** What the workloads of a run share. */
export class World {
  readonly cluster: SimCluster
  readonly random: SeededRandom
  readonly clientFaultChance: number
  readonly callers = new Set<Caller>()
  isStopped = false
  #counter = 0

  constructor(cluster: SimCluster, random: SeededRandom) {
    this.cluster = cluster
    this.random = random
    this.clientFaultChance = random.pick([0, 0.03, 0.1])
  }

  /** Returns a new, higher number: a logical time, or a unique value. */
  next(): number {
    return ++this.#counter
  }

  count(event: string): void {
    this.cluster.clientCounters.count(event)
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.cluster.scheduler.schedule(ms, resolve, true))
  }

  /** Waits for a time that may be shorter or longer than a commit takes. */
  jitter(): Promise<void> {
    return this.sleep(this.random.between(0, this.random.pick([2, 10, 60])))
  }

  /** Picks between 1 and `countMax` distinct items. */
  some<T>(items: readonly T[], countMax: number): T[] {
    return [...new Set(Array.from({ length: 1 + this.random.below(countMax) }, () => this.random.pick(items)))]
  }

  /** Repeats `step` in several callers, until the world stops or each has made `steps` of them. */
  async repeat(callers: number, step: (caller: Caller) => Promise<unknown>, steps = Number.POSITIVE_INFINITY) {
    const loop = async (): Promise<void> => {
      const caller = new Caller(this)
      this.callers.add(caller)
      for (let done = 0; done < steps && !this.isStopped; done++) {
        if (this.random.chance(0.6)) await this.sleep(WAVE_MS - (this.cluster.nowMs % WAVE_MS))
        await this.jitter()
        await step(caller)
      }
      this.callers.delete(caller)
      caller.close()
    }
    await Promise.all(Array.from({ length: callers }, loop))
  }
}

/**
 * A client process that may die, pause or cancel in the middle of a call. Callers share no client, because the versions
 * that a client passes from one call to the next would hide ordering bugs.
 */
export class Caller {
  readonly #world: World
  #client: ReturnType<SimCluster['clientCore']> | null = null

  constructor(world: World) {
    this.#world = world
  }

  async call(name: string, action: (db: Holdfast, options: CallOptions) => Promise<unknown>): Promise<Status> {
    const world = this.#world
    this.#client ??= this.#connect()
    const cancel = new AbortController()
    const options = { timeout: world.random.pick([500, 3_000, 8_000]), signal: cancel.signal }
    const ended = action(new HoldfastClient(this.#client.core, 'msgpack'), options).then(() => 'ok' as const, statusOf)
    const isFaulty =
      world.random.chance(world.clientFaultChance) && (await Promise.race([ended, world.jitter()])) === undefined
    if (isFaulty) await this.#injectFault(cancel)
    const status = this.#client === null ? 'info' : await ended
    world.count(`${name}: ${status}`)
    world.count(status)
    return status
  }

  async pause(ms: number): Promise<void> {
    const process = this.#client?.process
    if (process === undefined || process.isPaused) return
    process.pause()
    await this.#world.sleep(ms)
    process.resume()
  }

  close(): void {
    this.#client?.core.close()
  }

  /** Also checks that retries keep their priority. Starvation would show that only under much more load. */
  #connect(): ReturnType<SimCluster['clientCore']> {
    const { cluster } = this.#world
    const client = cluster.clientCore()
    const write = client.core.write.bind(client.core)
    let previous: Priority | undefined
    client.core.write = (batch, call) => {
      const priority = batch.transaction?.priority
      if (priority?.tiebreak === previous?.tiebreak && priority?.since !== previous?.since) {
        cluster.report(`attempt ${priority?.attempt} of a transaction has a new priority`)
      }
      previous = priority
      return write(batch, call)
    }
    return client
  }

  async #injectFault(cancel: AbortController): Promise<void> {
    const world = this.#world
    const { process } = this.#client!
    const fault = world.random.pick(CLIENT_FAULTS)
    world.count(`client ${fault}`)
    if (fault === 'cancelled') cancel.abort()
    else if (fault === 'died') {
      process.end()
      this.#client = null
    } else {
      // The longer pauses let nodes abort the transaction, so that its commit arrives late.
      await this.pause(world.random.between(100, 2_500))
    }
  }
}

function statusOf(error: unknown): Status {
  if (!(error instanceof HoldfastError) || !EXPECTED_ERRORS.includes(error.code)) throw error
  return error.mayHaveBeenApplied ? 'info' : 'fail'
}
