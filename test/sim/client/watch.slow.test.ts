import { describe, expect, it, vi } from 'vitest'
import { decodeCursor, encodeCursor } from '../../../src/client/changes/cursor.js'
import type { ChangeBatch, Holdfast, WatchOptions } from '../../../src/client/types.js'
import { CHANGE_LOG_STORAGE } from '../../../src/store/storage/state/keys.js'
import type { DbRow } from '../../../src/store/storage/types.js'
import { SimCluster, type SimClusterOptions } from '../../../src/testing/simulator/cluster.js'
import { rawKey } from '../../../src/testing/simulator/workload/registers.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { DATA } from '../../store/replicas/requests.js'

async function startCluster(options: Partial<SimClusterOptions> = {}) {
  const cluster = new SimCluster({ seed: 'changes', ...options })
  await cluster.start()
  const db = cluster.client()
  const put = (value: unknown, ...keys: string[]) =>
    cluster.run(() => db.batch(keys.map((key) => ({ put: key, value }))))
  const watch = (watchOptions: WatchOptions = {}, client: Holdfast = db) => {
    const batches = client.watch(watchOptions)[Symbol.asyncIterator]()
    const pull = async (): Promise<ChangeBatch> => (await batches.next()).value as ChangeBatch
    const next = () => cluster.run(pull)
    /** Reads until at least `count` changes have arrived, and returns the non-empty batches. */
    const take = (count: number) =>
      cluster.run(async () => {
        const found: string[][] = []
        while (found.flat().length < count) found.push(formatChanges(await pull()))
        return found.filter((changes) => changes.length > 0)
      })
    return { pull, next, take }
  }
  const currentCursor = async () => (await watch().next()).cursor
  const queueLengths = (queue: string) =>
    cluster.nodes.map(({ store }) => store?.queues().find(({ name }) => name === queue)?.length ?? 0)
  const isolate = (id: number) => {
    const { endpoint } = cluster.node(id)
    for (const other of cluster.nodes) {
      cluster.network.block(endpoint, other.endpoint)
      cluster.network.block(other.endpoint, endpoint)
    }
  }
  /** Finds the node to which `db` sends its watch requests first. */
  const preferredNode = async () => {
    const abort = new AbortController()
    const probe = watch({ prefix: 'never', signal: abort.signal })
    await probe.next()
    probe.pull().catch(() => {})
    await cluster.runFor(300)
    const id = queueLengths('waiting watch requests').indexOf(1) + 1
    abort.abort()
    return id
  }
  return { cluster, db, put, watch, currentCursor, queueLengths, isolate, preferredNode }
}

function formatChanges({ changes }: ChangeBatch): string[] {
  return changes.map((change) => (change.deleted ? `-${change.key}` : `${change.key}=${change.value}`))
}

const sum = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b)

describe('a watcher', () => {
  it('receives later puts, increments and deletes of its keys, but no rejected writes', async () => {
    const { cluster, db, put, watch } = await startCluster()
    await put(0, 'a0')
    const watcher = watch({ prefix: 'a' })
    expect(await watcher.next()).toMatchObject({ changes: [], snapshot: false })
    const { version } = await put(1, 'a1', 'b')
    expect((await watcher.next()).changes).toEqual([{ key: 'a1', value: 1, version, codec: 'msgpack', deleted: false }])
    await cluster.run(() =>
      Promise.allSettled([db.put('a1', 9, { ifAbsent: true }), db.increment('a1'), db.delete('a9'), db.delete('a0')]),
    )
    expect((await watcher.take(2)).flat()).toEqual(['a1=2', '-a0'])
  })

  it.each(['a quiet range', 'a range with a new leader'])(
    'on a follower of %s waits for no heartbeat',
    async (range) => {
      const { cluster, db, watch, preferredNode, queueLengths } = await startCluster()
      const follower = await preferredNode()
      const [first, second] = cluster.nodes.map(({ id }) => id).filter((id) => id !== follower)
      await cluster.run(() => db.cluster.transferLeader({ range: DATA, to: first! }))
      const watcher = watch()
      await watcher.next()
      const delaysMs: number[] = []
      // The puts fall on different moments between two heartbeats, which are 100 ms apart.
      for (let round = 0; round < 10; round++) {
        const seen = watcher.pull()
        if (range !== 'a quiet range')
          await cluster.run(() => db.cluster.transferLeader({ range: DATA, to: round % 2 ? first! : second! }))
        await cluster.runFor(530)
        expect(queueLengths('waiting watch requests')[follower - 1]).toBe(1)
        await cluster.run(() => db.put('a', round))
        const acknowledgedMs = cluster.nowMs
        expect(formatChanges(await cluster.run(() => seen))).toEqual([`a=${round}`])
        delaysMs.push(cluster.nowMs - acknowledgedMs)
      }
      expect(Math.max(...delaysMs)).toBeLessThan(10)
    },
  )

  it('supports linger and keysOnly', async () => {
    const { put, watch, currentCursor } = await startCluster()
    const from = await currentCursor()
    const watcher = watch({ from, batch: { linger: 500 } })
    await watcher.next()
    const lingering = watcher.pull()
    for (const [value, key] of ['a', 'b', 'a'].entries()) await put(value, key)
    await watcher.next()
    expect(formatChanges(await lingering)).toEqual(['a=0', 'b=1', 'a=2'])
    expect(await watch({ from, keysOnly: true, batch: { maxSize: 2 } }).take(3)).toEqual([
      ['a=undefined', 'b=undefined'],
      ['a=undefined'],
    ])
  })

  it('receives each write atomically and in order, even after splits have separated its keys and all nodes have restarted', async () => {
    const { cluster, db, put, watch, currentCursor } = await startCluster({ limits: { changesBytesMax: 200 } })
    const from = await currentCursor()
    await put(1, 'a', 'b', 'n', 'z')
    await put(2, 'z')
    await put(3, 'a', 'z')
    await cluster.run(() => db.cluster.split('m'))
    await put(4, 'n', 'z')
    await cluster.run(() => db.cluster.split('x'))
    await put(5, 'z')
    for (const { id } of cluster.nodes) cluster.crash(id)
    for (const { id } of cluster.nodes) cluster.restart(id)
    expect(await watch({ from, batch: { maxSize: 1 } }, cluster.client()).take(10)).toEqual([
      ['a=1', 'b=1', 'n=1', 'z=1'],
      ['z=2'],
      ['a=3', 'z=3'],
      ['n=4', 'z=4'],
      ['z=5'],
    ])
  })

  it('receives a snapshot of all ranges at one version, can resume in the middle of it, and then receives later changes', async () => {
    const { put, watch } = await startCluster({ splitAt: [rawKey('m')] })
    await put(1, 'y', 'z')
    await put(1, 'a', 'b')
    const first = await watch({ from: { snapshot: true }, batch: { maxSize: 1 } }).next()
    expect([formatChanges(first), first.snapshot]).toEqual([['a=1'], true])
    await put(2, 'a', 'b')
    await put(2, 'z')
    const resumed = watch({ from: first.cursor })
    expect((await resumed.take(3)).flat()).toEqual(['b=1', 'y=1', 'z=1'])
    expect(await resumed.next()).toMatchObject({ changes: [], snapshot: false })
    expect((await resumed.take(3)).flat().sort()).toEqual(['a=2', 'b=2', 'z=2'])
  })

  it('is served by a replica that was created after the changes', async () => {
    const { cluster, put, watch, currentCursor, preferredNode } = await startCluster({
      limits: { sessionRetentionMs: 1_000 },
    })
    const from = await currentCursor()
    await put(1, 'a')
    await put(2, 'a')
    await cluster.runFor(3_000)
    const id = await preferredNode()
    cluster.wipe(id)
    cluster.restart(id)
    await cluster.runFor(5_000)
    expect(await cluster.runWhile(() => cluster.whyNotRecovered !== null, 30_000)).toBe(true)
    for (const other of cluster.nodes) if (other.id !== id) cluster.crash(other.id)
    expect(await watch({ from }).take(2)).toEqual([['a=1', 'a=2']])
  })

  it.each(['corrupt', 'missing'])('skips nothing if a change log record of its replica is %s', async (fault) => {
    const { cluster, put, watch, currentCursor, preferredNode } = await startCluster({
      limits: { stateSyncEveryBytes: 1 },
    })
    const from = await currentCursor()
    for (const value of [1, 2, 3]) await put(value, 'a')
    const { id, disk } = cluster.node(await preferredNode())
    const isChangeLogKey = (key: Uint8Array) => key[3] === CHANGE_LOG_STORAGE && key[10] === DATA
    if (fault === 'missing') {
      cluster.crash(id)
      expect(disk.db.hide(cluster.random, isChangeLogKey)).toBe(true)
      cluster.restart(id)
    } else {
      const pick = (puts: readonly DbRow[]) => puts.find(({ key }) => isChangeLogKey(key))
      const uncorrectable = { pick, below: () => 0, chance: () => false } as unknown as SeededRandom
      expect(disk.db.corrupt(uncorrectable)).toBe(true)
    }
    expect((await watch({ from }).take(3)).flat()).toEqual(['a=1', 'a=2', 'a=3'])
  })

  it.each([1, 3].flatMap((nodes) => [0, 1, 2].map((lost) => ({ nodes, lost }))))(
    'skips nothing if change log record $lost vanishes without a trace on one of $nodes nodes',
    async ({ nodes, lost }) => {
      const { cluster, put, watch, currentCursor, preferredNode } = await startCluster({
        nodes,
        limits: { stateSyncEveryBytes: 1 },
      })
      const from = await currentCursor()
      for (const value of [1, 2, 3]) await put(value, 'a')
      const { db } = cluster.node(await preferredNode()).disk
      const logKeys = () => db.keys().filter((key) => key[3] === CHANGE_LOG_STORAGE && key[10] === DATA)
      db.onRemove = () => {}
      await cluster.run(() => new Promise((resolve) => db.remove([logKeys()[lost]!], resolve)))
      const changes = watch({ from }).take(3)
      if (nodes === 1) return expect(changes).rejects.toThrow(/start again with a snapshot/)
      expect((await changes).flat()).toEqual(['a=1', 'a=2', 'a=3'])
      expect(await cluster.runWhile(() => logKeys().length < 3, 30_000), 'the record is repaired').toBe(true)
    },
  )

  it('switches away from a partitioned replica, and receives no old changes when it resumes there', async () => {
    const { cluster, put, watch, isolate, preferredNode } = await startCluster()
    const watcher = watch()
    await watcher.next()
    isolate(await preferredNode())
    await put(1, 'a')
    const beforeMs = cluster.nowMs
    const batch = await watcher.next()
    expect(formatChanges(batch)).toEqual(['a=1'])
    expect(cluster.nowMs - beforeMs).toBeLessThan(5_000)
    await cluster.runFor(6_000)
    await put(2, 'a')
    expect(await watch({ from: batch.cursor }).take(1)).toEqual([['a=2']])
  })

  it('keeps its cursor valid while nothing changes, and an expired cursor fails instead of missing a delete', async () => {
    const { cluster, db, put, watch, currentCursor } = await startCluster({ limits: { historyRetentionMs: 5_000 } })
    await put(1, 'a')
    const old = await currentCursor()
    await cluster.run(() => db.delete('a'))
    const watcher = watch()
    let from = ''
    for (const untilMs = cluster.nowMs + 15_000; cluster.nowMs < untilMs;) from = (await watcher.next()).cursor
    await cluster.runFor(15_000)
    await put(2, 'a')
    expect(await watch({ from }).take(1)).toEqual([['a=2']])
    await expect(watch({ from: old }).take(1)).rejects.toMatchObject({
      code: 'COMPACTED',
      message: expect.stringContaining('start again with a snapshot'),
    })
  })

  it('can resume from a fresh cursor of an idle range whose last write is about to be garbage-collected', async () => {
    const { cluster, put, watch, currentCursor } = await startCluster({ limits: { historyRetentionMs: 5_000 } })
    await put(1, 'a')
    await cluster.runFor(4_000)
    const from = await currentCursor()
    const { after } = decodeCursor(from).frontier[0]!
    await cluster.runFor(90_000)
    await put(2, 'a')
    expect(await watch({ from }).take(1)).toEqual([['a=2']])
    const frontier = [{ ...decodeCursor(from).frontier[0]!, after: (after - 1) as typeof after }]
    await expect(watch({ from: encodeCursor({ ...decodeCursor(from), frontier }) }).take(1)).rejects.toThrow(
      /start again/,
    )
  })

  it('does not linger while one of its ranges has enough changes for a batch', async () => {
    const { cluster, put, watch, currentCursor } = await startCluster({ splitAt: ['b', 'c', 'd'].map(rawKey) })
    const from = await currentCursor()
    for (let count = 0; count < 20; count++) await put('x'.repeat(65_000), 'a')
    const beforeMs = cluster.nowMs
    await watch({ from, batch: { linger: 5_000 } }).take(1)
    expect(cluster.nowMs - beforeMs).toBeLessThan(1_000)
  })

  it('stops waiting when its signal aborts, when no node responds within its timeout, and when the client is closed', async () => {
    const { cluster, db, watch } = await startCluster()
    const abort = new AbortController()
    const watchers = [watch({ signal: abort.signal }), watch({ timeout: 700 }), watch()]
    const codes: string[] = []
    for (const watcher of watchers) {
      await watcher.next()
      watcher.pull().catch(({ code }) => codes.push(code))
    }
    await cluster.runFor(2_000)
    expect(codes).toEqual([])
    abort.abort()
    for (const { id } of cluster.nodes) cluster.crash(id)
    await cluster.runFor(6_000)
    expect(codes).toEqual(['CANCELLED', 'UNAVAILABLE'])
    await db.close()
    await cluster.run(() => watchers[2]!.pull())
    expect(codes[2]).toBe('CANCELLED')
  })

  it('rejects invalid options with a helpful message', async () => {
    const { watch, currentCursor } = await startCluster()
    const cursor = await currentCursor()
    const invalid: [object, RegExp][] = [
      [{ from: undefined }, /from is undefined; say where to begin/],
      [{ from: 7 }, /from is 7; expected 'now', a cursor/],
      [{ from: { snapshot: false } }, /expected 'now', a cursor/],
      [{ from: cursor, prefix: 'a' }, /the cursor is for other keys/],
      [{ from: encodeCursor({ ...decodeCursor(cursor), cluster: 'other' }) }, /the cursor is from cluster other/],
      [{ batch: { maxSize: 0 } }, /maxSize is 0; expected a positive integer/],
      [{ coalesce: true } as never, /coalesce/],
      [{ batch: { maxBytes: 1 } } as never, /maxBytes/],
      [{ batch: { linger: -1 } }, /linger is -1; expected a duration from 0ms to 1m/],
      [{ start: 'a', end: 'a' }, /the span has no keys/],
      [{ limit: 1 }, /has no option "limit"/],
    ]
    for (const [options, message] of invalid) await expect(watch(options).next()).rejects.toThrow(message)
    for (let length = 0; length < cursor.length; length++) {
      expect(() => decodeCursor(cursor.slice(0, length))).toThrow(/the cursor is .*; expected/)
    }
  })
})

describe('the cost of watchers', () => {
  it.each([false, true])(
    'a forged cursor with 10,000 entries is refused after a few requests (in a snapshot: %s)',
    async (isSnapshot) => {
      const { cluster, currentCursor } = await startCluster()
      const position = decodeCursor(await currentCursor())
      const frontier = Array.from({ length: 10_000 }, (_, at) => ({
        ...position.frontier[0]!,
        start: rawKey(`${10_000 + at}`),
      }))
      const { start } = frontier[0]!
      const from = { cursor: encodeCursor({ ...position, frontier, snapshotFrom: isSnapshot ? start : null }) }
      const { core } = cluster.clientCore()
      const polls = vi.spyOn(core, 'changesPage')
      const request = { start, end: position.end, from, keysOnly: false, changesMax: 1, bytesMax: 1, lingerMs: 0 }
      const batches = core.changes(request)[Symbol.asyncIterator]()
      await expect(cluster.run(() => batches.next().then(() => batches.next()))).rejects.toThrow(
        /range split that this cluster does not have/,
      )
      expect(polls.mock.calls.length).toBeLessThan(100)
    },
  )

  it('a watcher that stops reading fetches no pages, holds no memory on the nodes, and misses nothing', async () => {
    const { cluster, put, watch, queueLengths } = await startCluster({ limits: { recentChangesBytesMax: 2_000 } })
    const watcher = watch()
    await watcher.next()
    await put('first', 'a')
    await watcher.take(1)
    const values = Array.from({ length: 50 }, (_, at) => at)
    for (const value of values) await put(value, 'a')
    expect(sum(queueLengths('waiting watch requests'))).toBe(0)
    expect(sum(queueLengths('bytes of recent changes'))).toBeGreaterThan(0)
    expect(Math.max(...queueLengths('bytes of recent changes'))).toBeLessThanOrEqual(2_000)
    await cluster.runFor(6_000)
    expect(sum(queueLengths('bytes of recent changes'))).toBe(0)
    const entries = cluster.entriesApplied
    await cluster.runFor(6_000)
    expect(cluster.entriesApplied).toBe(entries)
    expect((await watcher.take(50)).flat()).toEqual(values.map((value) => `a=${value}`))
  })

  it('a range that stays watched keeps no changes in memory beyond their retention', async () => {
    const { cluster, put, watch, queueLengths } = await startCluster({
      limits: { historyRetentionMs: 4_000, readPinMs: 2_000 },
    })
    const watcher = watch()
    await watcher.next()
    const bytes: number[] = []
    for (let second = 0; second < 30; second++) {
      await put('x', 'a')
      await watcher.take(1)
      await cluster.runFor(1_000)
      bytes.push(sum(queueLengths('bytes of recent changes')))
    }
    expect(bytes.at(-1)).toBeGreaterThan(0)
    expect(bytes.at(-1)).toBeLessThanOrEqual(Math.max(...bytes.slice(0, 20)))
  })

  it('a thousand watchers share one copy of a change, and do not delay other calls of their client', async () => {
    const { cluster, put, watch, currentCursor, queueLengths } = await startCluster({
      limits: { clientRequestsInFlightMax: 8 },
    })
    // Let the meta range apply its initial entries, so that they are not counted below.
    await cluster.runFor(3_000)
    const from = await currentCursor()
    const watchers = Array.from({ length: 1_000 }, () => watch({ from }))
    const pullAll = () => Promise.all(watchers.map(({ pull }) => pull()))
    await cluster.run(pullAll)
    const batches = pullAll()
    const entries = cluster.entriesApplied
    await cluster.runFor(2_700)
    expect(queueLengths('waiting watch requests').sort()).toEqual([0, 0, 1])
    expect(cluster.entriesApplied - entries).toBeLessThan(5)
    const beforeMs = cluster.nowMs
    await put(1, 'a')
    expect(cluster.nowMs - beforeMs).toBeLessThan(20)
    expect((await cluster.run(() => batches)).flatMap(formatChanges)).toEqual(watchers.map(() => 'a=1'))
    expect(sum(queueLengths('bytes of recent changes'))).toBeLessThan(400)
  })

  it('watchers beyond the limits on waiting requests and disk reads are all served eventually', async () => {
    const limits = { changesWaitingMax: 5, unsharedWatchesMax: 40 }
    const { cluster, put, watch, currentCursor } = await startCluster({ limits })
    const from = await currentCursor()
    await put(1, 'a')
    // Once every replica has applied the put unwatched, only the disk has it.
    await cluster.runFor(300)
    const watchers = Array.from({ length: 40 }, () => watch({ from }))
    const batches = await cluster.run(() => Promise.all(watchers.map(({ pull }) => pull().then(pull))))
    expect(batches.flatMap(formatChanges)).toEqual(watchers.map(() => 'a=1'))
    expect(Object.keys(cluster.limitsHit)).toEqual(
      expect.arrayContaining(['changesWaitingMax', 'changesReadsInFlightMax']),
    )
    cluster.checkNow()
    expect(cluster.violations).toEqual([])
  })

  it('idle watchers that occupy every slot yield to a watcher that is behind', async () => {
    const limits = { changesWaitingMax: 2, recentChangesBytesMax: 0 }
    const { cluster, put, watch, currentCursor, queueLengths } = await startCluster({ limits })
    const from = await currentCursor()
    await put(1, 'a')
    for (let i = 0; i < 30; i++) {
      const { pull } = watch({ prefix: 'never' }, cluster.client())
      const follow = (): Promise<void> => pull().then(follow)
      follow().catch(() => {})
    }
    await cluster.runFor(3000)
    expect(queueLengths('waiting watch requests')).toEqual([2, 2, 2])
    const beforeMs = cluster.nowMs
    expect(await watch({ from }).take(1)).toEqual([['a=1']])
    expect(cluster.nowMs - beforeMs).toBeLessThan(100)
  })
})
