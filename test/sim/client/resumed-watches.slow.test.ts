import { afterEach, expect, it, vi } from 'vitest'
import type { Holdfast, WatchOptions } from '../../../src/client/types.js'
import type { LimitValues } from '../../../src/common/base/limits.js'
import { Watches } from '../../../src/store/replicas/requests/changes/watches.js'
import { CHANGE_LOG_STORAGE, storageOf } from '../../../src/store/storage/state/keys.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'

const WATCHES = 40
const BATCHES = 200
const OTHER_KEYS_PER_BATCH = 20

afterEach(() => vi.restoreAllMocks())

interface StoppedWatch {
  readonly prefix: string
  readonly cursor: string
  /** What has been written to the prefix since the cursor. */
  readonly missed: string[]
}

/** Returns the changes of a watch up to that of its key `end`. */
async function readToEnd(db: Holdfast, options: WatchOptions): Promise<string[]> {
  const found: string[] = []
  for await (const { changes } of db.watch(options)) {
    found.push(...changes.map((change) => `${change.key}=${change.deleted ? 'deleted' : change.value}`))
    if (changes.some(({ key }) => key === `${options.prefix}end`)) break
  }
  return found
}

/** Starts a node on which watches have stopped at different versions, before many writes to other keys. */
async function startBehind(limits: Partial<LimitValues>) {
  const small = { changesLogReadBytes: 4_096, recentChangesSearchedMax: 128 }
  const cluster = new SimCluster({ seed: 'resumed', nodes: 1, limits: { ...small, ...limits } })
  await cluster.start()
  const db = cluster.client()
  const watches: StoppedWatch[] = []
  const live = readToEnd(db, { prefix: 'live/' })
  await cluster.run(async () => {
    for (let n = 0; n < BATCHES; n++) {
      const prefix = `watched/${n}/`
      if (n < WATCHES) {
        for await (const { cursor } of db.watch({ prefix })) {
          watches.push({ prefix, cursor, missed: [] })
          break
        }
      }
      const { prefix: changed, missed } = watches[(7 * n) % watches.length]!
      const others = Array.from({ length: OTHER_KEYS_PER_BATCH }, (_, key) => `other/${n}/${key}`)
      // The keys of one batch arrive in the order in which they were written.
      await db.batch([...others, `${changed}b`, `${changed}a`].map((put) => ({ put, value: n })))
      missed.push(`${changed}b=${n}`, `${changed}a=${n}`)
    }
    await db.batch(watches.map(({ prefix }) => ({ put: `${prefix}end`, value: 0 })))
    for (const { prefix, missed } of watches) missed.push(`${prefix}end=0`)
  })
  const cachedBytes = (): number =>
    cluster
      .node(1)
      .store!.queues()
      .find(({ name }) => name === 'bytes of cached change logs')?.length ?? 0
  /** Resumes the watches on several clients, in no order of their cursors. */
  const resume = async (): Promise<void> => {
    const clients = Array.from({ length: 4 }, () => cluster.client())
    const check = async (_: unknown, n: number): Promise<void> => {
      const { prefix, cursor, missed } = watches[(17 * n + 20) % WATCHES]!
      expect(await readToEnd(clients[n % clients.length]!, { prefix, from: cursor })).toEqual(missed)
    }
    await Promise.all(watches.map(check))
  }
  const endLive = async (): Promise<string[]> => {
    await db.put('live/end', 0)
    return live
  }
  const restart = async (): Promise<void> => {
    await cluster.run(endLive)
    cluster.crash(1)
    cluster.restart(1)
    await cluster.run(() => db.put('restarted', 0))
  }
  return { cluster, resume, restart, endLive, cachedBytes }
}

it.each([
  { place: 'the change log', isRestarted: true, bytesMax: 2 ** 24, readsMax: 1.3, requestsMax: 1.5 },
  { place: 'a change log larger than the cache', isRestarted: true, bytesMax: 300_000, readsMax: 4, requestsMax: 10 },
  { place: 'memory', isRestarted: false, bytesMax: 2 ** 24, readsMax: 0.1, requestsMax: 3 },
])('watches that resume from $place share the search for their changes', async (each) => {
  const { cluster, resume, restart, cachedBytes } = await startBehind({ recentChangesBytesMax: each.bytesMax })
  if (each.isRestarted) await restart()
  const { db } = cluster.node(1).disk
  const range = db.range.bind(db)
  let records = 0
  let cachedBytesMax = 0
  vi.spyOn(db, 'range').mockImplementation((bounds, done) =>
    range(bounds, (error, rows) => {
      if (storageOf(bounds.gte) === CHANGE_LOG_STORAGE) records += rows.length
      done(error, rows)
      cachedBytesMax = Math.max(cachedBytesMax, cachedBytes())
    }),
  )
  const requests = vi.spyOn(Watches.prototype, 'enqueue')
  await cluster.run(resume)
  expect.soft(records / BATCHES, 'reads of each record').toBeLessThan(each.readsMax)
  expect.soft(requests.mock.calls.length / WATCHES, 'requests of each watch').toBeLessThan(each.requestsMax)
  expect(cachedBytesMax).toBeLessThanOrEqual(each.bytesMax)
  await cluster.runFor(6_000)
  expect(cachedBytes()).toBe(0)
})

it('a live watch does not wait for those that resume', async () => {
  const { cluster, resume, endLive } = await startBehind({ recentChangesBytesMax: 20_000 })
  const { db } = cluster.node(1).disk
  const range = db.range.bind(db)
  const stalled: (() => void)[] = []
  const reads = vi.spyOn(db, 'range').mockImplementation((bounds, done) => {
    if (storageOf(bounds.gte) === CHANGE_LOG_STORAGE) stalled.push(() => range(bounds, done))
    else range(bounds, done)
  })
  const resumed = resume()
  await cluster.runFor(200)
  expect(stalled).not.toEqual([])
  expect(await cluster.run(endLive)).toEqual(['live/end=0'])
  reads.mockRestore()
  for (const read of stalled) read()
  await cluster.run(() => resumed)
})
