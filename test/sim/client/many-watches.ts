import { vi } from 'vitest'
import { HoldfastClient } from '../../../src/client/holdfast.js'
import type { WatchOptions } from '../../../src/client/types.js'
import type { HoldfastError } from '../../../src/common/base/errors.js'
import { limits } from '../../../src/common/base/limits.js'
import { SimCluster, type SimClusterOptions } from '../../../src/testing/simulator/cluster.js'
import { rawKey } from '../../../src/testing/simulator/workload/registers.js'

export const keyAt = (index: number, prefix = 'w/'): string => `${prefix}${100_000 + index}`

/** A loop that reads a watch, and records what it gets. */
export interface Follower {
  /** Each change as `key=value`. */
  readonly changes: string[]
  changedAtMs: number
  cursor: string | null
  error: HoldfastError | null
  close(): void
}

/** One client with many watches, and a second one that writes. */
export class ManyWatches {
  readonly cluster: SimCluster
  readonly core
  readonly db
  readonly writer
  /** The requests of the watching client, and the batches that its watches have delivered. */
  readonly counts = { polls: 0, batches: 0 }

  constructor(cluster: SimCluster) {
    this.cluster = cluster
    this.core = cluster.clientCore().core
    this.db = new HoldfastClient(this.core, 'msgpack')
    this.writer = cluster.client()
    cluster.clientCounters.countRequests = (requests) => {
      this.counts.polls += requests.filter(({ kind }) => kind === 'changes').length
    }
  }

  static async start(options: Partial<SimClusterOptions> = {}): Promise<ManyWatches> {
    const { coldReadsInFlightMax } = limits
    const cluster = new SimCluster({ seed: 'idle', ...options, limits: { coldReadsInFlightMax, ...options.limits } })
    await cluster.start()
    return new ManyWatches(cluster)
  }

  follow(options: WatchOptions): Follower {
    const abort = new AbortController()
    const follower: Follower = { changes: [], changedAtMs: 0, cursor: null, error: null, close: () => abort.abort() }
    const read = async (): Promise<void> => {
      for await (const { changes, cursor } of this.db.watch({ ...options, signal: abort.signal })) {
        this.counts.batches++
        follower.cursor = cursor
        for (const change of changes) follower.changes.push(`${change.key}=${change.deleted ? '' : change.value}`)
        if (changes.length > 0) follower.changedAtMs = this.cluster.nowMs
      }
    }
    read().catch((error: HoldfastError) => {
      follower.error = error
    })
    return follower
  }

  /** Watches the keys `keyAt(0)` to `keyAt(count - 1)`, and waits until the watches are idle. */
  async open(count: number, prefix?: string, options: WatchOptions = {}): Promise<Follower[]> {
    const followers = Array.from({ length: count }, (_, at) => this.follow({ ...options, prefix: keyAt(at, prefix) }))
    await this.cluster.runWhile(() => followers.at(-1)!.cursor === null, 30_000)
    await this.cluster.runFor(2_000)
    return followers
  }

  put(key: string, value: unknown = 1) {
    return this.cluster.run(() => this.writer.put(key, value))
  }

  /** Writes a key, and returns how long after the acknowledgement the follower gets a change. */
  async delayOf(key: string, follower: Follower): Promise<number> {
    const before = follower.changes.length
    await this.put(key)
    const writtenAtMs = this.cluster.nowMs
    await this.cluster.runWhile(() => follower.changes.length === before, 20_000)
    return this.cluster.nowMs - writtenAtMs
  }

  /** Returns how much the counts grow while `body` runs. */
  async during(body: () => Promise<unknown>): Promise<ManyWatches['counts']> {
    const { polls, batches } = this.counts
    await body()
    return { polls: this.counts.polls - polls, batches: this.counts.batches - batches }
  }

  idleFor(ms: number): Promise<ManyWatches['counts']> {
    return this.during(() => this.cluster.runFor(ms))
  }

  /** Opens a watch, and holds back the reply to its first poll until `deliver` is called. */
  async followWithLateReply(prefix: string): Promise<{ follower: Follower; deliver(): void }> {
    const poll = this.core.changesPage.bind(this.core)
    const held: (() => void)[] = []
    vi.spyOn(this.core, 'changesPage').mockImplementation(async (body, call) => {
      const page = await poll(body, call)
      const isFirst = held.length === 0 && body.start === rawKey(prefix) && body.bytesMax > 0
      if (isFirst) await new Promise<void>((resolve) => held.push(resolve))
      return page
    })
    const follower = this.follow({ prefix })
    await this.cluster.runWhile(() => held.length === 0, 5_000)
    return { follower, deliver: held[0]! }
  }

  /** Makes the polls fail for which `errorOf` returns an error. */
  failPolls(errorOf: (span: { start: string; end: string | null }) => HoldfastError | null): void {
    const poll = this.core.changesPage.bind(this.core)
    vi.spyOn(this.core, 'changesPage').mockImplementation(async (body, call) => {
      const error = errorOf(body)
      if (error !== null) throw error
      return poll(body, call)
    })
  }
}
