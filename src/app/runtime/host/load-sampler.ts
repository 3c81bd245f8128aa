import type { HostLoad } from '../base/load.js'
import { AwaitedIndexes } from './awaited-indexes.js'
import type { ShardOwner } from './owner.js'

/**
 * Measures a host's load for its runner. To find out how long the host has been idle, it compares request counters
 * between samples. A request therefore need not read the clock.
 */
export class LoadSampler {
  readonly #owner: ShardOwner
  readonly #awaitedIndexes: AwaitedIndexes
  readonly #openedMs: number
  /** The total number of requests and jobs at the last sample, or null before the first sample. */
  #activity: number | null = null
  /** The monotonic time of the last sample that found the host busy. */
  #activeMs = 0

  constructor(owner: ShardOwner) {
    this.#owner = owner
    this.#awaitedIndexes = new AwaitedIndexes(owner)
    this.#openedMs = owner.ports.clock.monotonicMs()
  }

  sample(isClosing: boolean): Omit<HostLoad, 'utilization'> {
    const { name, ports, worker, dispatcher, load, memory, requestsServed, router } = this.#owner
    const nowMs = ports.clock.monotonicMs()
    const activity = requestsServed + worker.jobsAccepted + this.#owner.indexService.requestsServed
    if (activity !== this.#activity || load.bytes + load.watchers > 0 || !worker.isIdle) this.#activeMs = nowMs
    if (this.#isIndexing()) this.#activeMs = nowMs
    this.#activity = activity
    const running = Object.entries(worker.taskStats).flatMap(([id, task]) =>
      task.running > 0 ? [[id, task.running]] : [],
    )
    const awaitedIndex = this.#awaitedIndexes.sample()
    return {
      name,
      uptimeMs: Math.floor(nowMs - this.#openedMs),
      idleMs: Math.floor(nowMs - this.#activeMs),
      running: Object.fromEntries(running),
      // More hosts would not shorten the queues of a paused app.
      queued: router.directory.pause.isPaused ? {} : dispatcher.queued,
      fullness: Math.max(memory.feeds.fullness, load.watchers / ports.limits.watchersMax),
      watchers: load.watchers,
      ...(awaitedIndex !== undefined && { awaitedIndex }),
      isDraining: isClosing && this.hasHandedOver(),
    }
  }

  #isIndexing(): boolean {
    const { indexRegistrar, shards } = this.#owner
    return indexRegistrar.isWorking || [...shards].some(({ indexBuilder }) => indexBuilder.isWorking)
  }

  /** Whether this host owns only shards that no other host can take. */
  hasHandedOver(): boolean {
    const { shards, router } = this.#owner
    // A stopping host ranks below all others, so it comes first only for a shard that has no other candidate.
    return [...shards].every(({ key }) => router.ranking(key.type, key.number)[0] === this.#owner)
  }
}
