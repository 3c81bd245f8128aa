import { expect, vi } from 'vitest'
import type { Holdfast } from '../../../src/client/index.js'
import type { Descriptor } from '../../../src/common/base/descriptor.js'
import type { NodeId } from '../../../src/common/base/ids.js'
import { contains } from '../../../src/common/base/span.js'
import { LAST_VERSION } from '../../../src/common/base/version.js'
import { DESCRIPTOR_SPAN } from '../../../src/store/kv/meta.js'
import { RangeMerger } from '../../../src/store/replicas/background/merges/range-merger.js'
import type { MergeMessage } from '../../../src/store/replicas/base/merge-messages.js'
import { MetaPublisher } from '../../../src/store/replicas/node/index/meta-publisher.js'
import { SimCluster, type SimClusterOptions } from '../../../src/testing/simulator/cluster.js'
import { descriptorsOf } from '../../../src/testing/simulator/health.js'
import { rawKey } from '../../../src/testing/simulator/workload/registers.js'

export const RETENTION_MS = 2_000
/** Long enough for many rounds of offers. */
export const LONG_MS = 20_000
/** A node that was down catches up by snapshots, and so skips merges and splits. */
export const SHORT_LOGS = {
  logRetainedForFollowersBytes: 0,
  logRetainedForSnapshotsBytes: 0,
  stateSyncEveryBytes: 1_024,
}

/**
 * A simulated cluster with a short retention, in which emptied ranges merge within seconds. By default they do so even
 * while a node is down, as if nobody had noticed its failure yet.
 */
export class MergeFixture {
  readonly cluster: SimCluster
  readonly db: Holdfast

  private constructor(cluster: SimCluster) {
    this.cluster = cluster
    this.db = cluster.client()
  }

  static async start(options: Partial<SimClusterOptions> = {}): Promise<MergeFixture> {
    const limits = { historyRetentionMs: RETENTION_MS, readPinMs: 600, ...options.limits }
    const cluster = new SimCluster({ seed: 1, rare: { 'merge without a node': 1 }, ...options, limits })
    await cluster.start()
    return new MergeFixture(cluster)
  }

  /** The number of data ranges. */
  get ranges(): number {
    return descriptorsOf(this.cluster.nodes).size - 1
  }

  rangeOf(key: string): Descriptor {
    return [...descriptorsOf(this.cluster.nodes).values()].find(({ span }) => contains(span, rawKey(key)))!
  }

  /** Starts a range at each key, and writes and deletes that key. The range before the first one keeps a row. */
  async drain(keys: readonly string[]): Promise<void> {
    const { db } = this
    await this.cluster.run(async () => {
      await db.put('!', 'stays')
      for (const key of keys) await db.cluster.split(key)
      for (const key of keys) await db.put(key, 'gone').then(() => db.delete(key))
    })
  }

  async waitFor(holds: () => boolean, timeoutMs = LONG_MS): Promise<void> {
    const untilMs = this.cluster.nowMs + timeoutMs
    while (!holds() && this.cluster.nowMs < untilMs && this.cluster.violations.length === 0)
      await this.cluster.runFor(20)
    expect(this.cluster.violations).toEqual([])
    expect(holds(), `after ${timeoutMs} ms: ${holds}`).toBe(true)
  }

  /** Waits until the cluster has this many data ranges, and no replica, index row or record of any other. */
  async expectSettled(ranges: number, timeoutMs = LONG_MS): Promise<void> {
    const { cluster } = this
    await this.waitFor(() => this.ranges === ranges && cluster.whyNotRecovered === null, timeoutMs)
    await cluster.runFor(12_000)
    expect(cluster.records.visible(DESCRIPTOR_SPAN, LAST_VERSION).size).toBe(ranges + 1)
    expect((await cluster.run(() => this.db.cluster.status())).ranges).toHaveLength(ranges + 1)
    expect(cluster.orphanedData).toBeNull()
    cluster.checkConverged()
    expect(cluster.violations).toEqual([])
  }
}

/** Writes so much to these keys that the logs of their ranges are truncated. */
export async function overwrite({ cluster, db }: MergeFixture, keys: string): Promise<void> {
  await cluster.run(async () => {
    for (const key of keys.repeat(20)) await db.put(key, 'x'.repeat(500))
  })
  await cluster.runFor(2_000)
}

export async function split({ cluster, db }: MergeFixture, key: string): Promise<void> {
  await cluster.run(() => db.cluster.split(key))
}

/** Keeps these descriptors out of the meta index, until the returned function is called. */
export function dropReports(drops: (descriptor: Descriptor) => boolean): () => void {
  const { onReport } = MetaPublisher.prototype
  const spy = vi.spyOn(MetaPublisher.prototype, 'onReport')
  spy.mockImplementation(function (this: MetaPublisher, descriptors, nodes) {
    const kept = descriptors.filter((each) => !drops(each))
    onReport.call(this, kept, nodes)
  })
  return () => spy.mockRestore()
}

interface HeldMessage {
  readonly message: MergeMessage
  /** May be called several times, like a network that duplicates. */
  deliver(): void
}

/** Intercepts the messages of merges at their receivers. */
export class MergeNetwork {
  readonly held: HeldMessage[] = []
  holds: (message: MergeMessage) => boolean

  constructor(holds: MergeNetwork['holds']) {
    this.holds = holds
    const { handleMessage } = RangeMerger.prototype
    const network = this
    vi.spyOn(RangeMerger.prototype, 'handleMessage').mockImplementation(function (
      this: RangeMerger,
      from: NodeId,
      message: MergeMessage,
    ) {
      const deliver = () => handleMessage.call(this, from, message)
      if (network.holds(message)) network.held.push({ message, deliver })
      else deliver()
    })
  }

  take(type: MergeMessage['type']): HeldMessage[] {
    return this.held.splice(0).filter(({ message }) => message.type === type)
  }

  has(type: MergeMessage['type']): boolean {
    return this.held.some(({ message }) => message.type === type)
  }

  heal(): void {
    this.holds = () => false
  }
}

/**
 * Writes a queue through `splits` splits, drains it, and expects it to shrink to three
 * ranges: the one before the queue, the drained part, and the tail with one last job.
 */
export async function expectQueueToCollapse({
  splits,
  isTransactional,
  withinMs,
}: {
  splits: number
  isTransactional: boolean
  withinMs: number
}): Promise<void> {
  const fixture = await MergeFixture.start()
  const { cluster, db } = fixture
  const job = (index: number) => `job/${String(index).padStart(4, '0')}`
  await cluster.run(async () => {
    await db.put('!', 'stays')
    await db.cluster.configure({ mergeRanges: false })
    for (let index = 0; index <= splits; index++) {
      await db.cluster.split(job(index))
      await db.put(job(index), index)
    }
    for (let index = 0; index < splits; index++) await db.delete(job(index))
    await db.cluster.configure({ mergeRanges: true })
  }, 600_000)
  expect(fixture.ranges).toBe(splits + 2)
  let isStopped = !isTransactional
  // Two consumers overlap, and each of their transactions locks all the empty ranges.
  const consume = async (name: string) => {
    while (!isStopped) {
      await db
        .transaction(async (tx) => {
          for await (const { value } of tx.scan({ prefix: 'job/', limit: 1 })) tx.put(name, value)
        })
        .catch((error: { code: string }) => expect(['CONFLICT', 'DEADLINE_EXCEEDED']).toContain(error.code))
      await new Promise<void>((resolve) => cluster.scheduler.schedule(100 + 4 * splits, resolve, true))
    }
  }
  const consumers = Promise.all(['~a', '~b'].map(consume))
  await fixture.waitFor(() => fixture.ranges === 3, withinMs)
  isStopped = true
  await cluster.run(() => consumers)
  await fixture.expectSettled(3)
  expect(await cluster.run(() => db.get('~a'))).toBe(isTransactional ? splits : undefined)
}
