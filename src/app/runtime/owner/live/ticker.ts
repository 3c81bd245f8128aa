/** Decides when the ticks and checkpoints of live states are due. */
import type { LiveDefinition } from '../../../model/entity/live/types.js'
import type { ShardServices } from '../services.js'

/** A late entity runs at most this many ticks to catch up, besides the one that is due. */
const CATCH_UP_TICKS_MAX = 3
/** Ticks pause once a write has waited this long, so that a former owner or an outage cannot run far ahead of the store. */
const WRITE_WAIT_MS_MAX = 2_000
/**
 * The shards of a type are divided into this many groups, which tick at evenly spaced moments. The shards of one group
 * tick in the same turn of the event loop, so their checkpoints share an fsync. With a single group, inputs and
 * commands would have to wait for all the ticks of the host.
 */
const GROUPS = 4

export interface Ticking {
  /** Runs up to `count` ticks, and returns how many have succeeded. */
  tick(count: number): number
  /** Adds a checkpoint to the shard's batch, if the live state has changed. */
  checkpoint(): void
}

/**
 * Drives the ticks of a shard's entities at a fixed rate. They all tick on one timer, and write their checkpoints
 * in the same tick, which makes one batch of them.
 */
export class Ticker {
  readonly #shard: ShardServices
  readonly #entities = new Set<Ticking>()
  /** The number of the last tick that was due, counted from the origin of the monotonic clock. */
  #lastTick = 0
  #cancelTimer: (() => void) | null = null

  constructor(shard: ShardServices) {
    this.#shard = shard
  }

  get size(): number {
    return this.#entities.size
  }

  add(entity: Ticking): void {
    if (this.#shard.phase !== 'owned' || this.#shard.isPaused) return
    this.#entities.add(entity)
    if (this.#cancelTimer !== null) return
    this.#lastTick = Math.floor(this.#nowInTicks())
    this.#setTimer()
  }

  delete(entity: Ticking): void {
    this.#entities.delete(entity)
  }

  /** Ends all ticks. If the shard is still owned, their last results are written, so that a handover loses none. */
  stop(): void {
    if (this.#shard.phase === 'owned') for (const entity of this.#entities) entity.checkpoint()
    this.#entities.clear()
    this.#cancelTimer?.()
    this.#cancelTimer = null
  }

  get #live(): LiveDefinition {
    return this.#shard.definition.live!
  }

  /** The fraction of their interval by which this shard's ticks and checkpoints are ahead of the first group's. */
  get #groupOffset(): number {
    return (this.#shard.key.number % GROUPS) / GROUPS
  }

  #nowInTicks(): number {
    return this.#shard.host.ports.clock.monotonicMs() / this.#live.intervalMs + this.#groupOffset
  }

  #setTimer(): void {
    this.#shard.host.ports.scheduler.markInteractive()
    const delayMs = (this.#lastTick + 1 - this.#nowInTicks()) * this.#live.intervalMs
    this.#cancelTimer = this.#shard.host.ports.clock.setTimer(Math.max(1, Math.ceil(delayMs)), this.#onTimer)
  }

  readonly #onTimer = (): void => {
    try {
      // A timer can fire a little early.
      this.#runUpTo(Math.max(this.#lastTick + 1, Math.floor(this.#nowInTicks())))
    } catch (error) {
      return this.#shard.end(error)
    }
    if (this.#entities.size > 0) this.#setTimer()
    else this.#cancelTimer = null
  }

  #runUpTo(tick: number): void {
    const { commits, definition, host } = this.#shard
    const { clock, metrics } = host.ports
    const due = tick - this.#lastTick
    const periodOf = (each: number) => Math.floor(each / this.#live.ticksPerCheckpoint + this.#groupOffset)
    const isCheckpointDue = periodOf(tick) > periodOf(this.#lastTick)
    const isPaused = clock.monotonicMs() - commits.waitingSinceMs >= WRITE_WAIT_MS_MAX
    this.#lastTick = tick
    let dropped = 0
    for (const entity of this.#entities) {
      const done = isPaused ? 0 : entity.tick(Math.min(due, 1 + CATCH_UP_TICKS_MAX))
      dropped += due - done
      if (isCheckpointDue) entity.checkpoint()
    }
    if (dropped > 0) metrics?.onTicksDropped(definition.type, dropped)
  }
}
