import { describe, expect, it } from 'vitest'
import { decodeCursor, encodeCursor } from '../../src/client/changes/cursor.js'
import type { ChangeBatch, WatchOptions, Holdfast } from '../../src/client/types.js'
import { SimCluster, type SimClusterOptions } from '../../src/testing/simulator/cluster.js'
import { rawKey } from '../../src/testing/simulator/workload/registers.js'
import type { SeededRandom } from '../../src/testing/simulator/world/random.js'
import { CHANGE_LOG_STORAGE } from '../../src/store/storage/state/keys.js'
import type { DbRow } from '../../src/store/storage/types.js'
import { DATA } from '../store/replicas/requests.js'

async function started(options: Partial<SimClusterOptions> = {}) {
  const cluster = new SimCluster({ seed: 'changes', ...options })
  await cluster.start()
  const db = cluster.client()
  const put = (value: unknown, ...keys: string[]) =>
    cluster.run(() => db.batch(keys.map((key) => ({ put: key, value }))))
  const watch = (asked: WatchOptions = {}, client: Holdfast = db) => {
    const batches = client.watch(asked)[Symbol.asyncIterator]()
    const pull = async (): Promise<ChangeBatch> => (await batches.next()).value as ChangeBatch
    const next = () => cluster.run(pull)
    /** The next batches that are not empty, with at least this many changes. */
    const take = (count: number) =>
      cluster.run(async () => {
        const found: string[][] = []
        while (found.flat().length < count) found.push(shown(await pull()))
        return found.filter((changes) => changes.length > 0)
      })
    return { pull, next, take }
  }
  const tokenNow = async () => (await watch().next()).cursor
  const lengths = (queue: string) =>
    cluster.nodes.map(({ store }) => store?.queues().find(({ name }) => name === queue)?.length ?? 0)
  const isolate = (id: number) => {
    const { endpoint } = cluster.node(id)
    for (const other of cluster.nodes) {
      cluster.network.block(endpoint, other.endpoint)
      cluster.network.block(other.endpoint, endpoint)
    }
  }
  /** The node that `db` asks for changes first. */
  const preferred = async () => {
    const abort = new AbortController()
    const probe = watch({ prefix: 'never', signal: abort.signal })
    await probe.next()
    probe.pull().catch(() => {})
    await cluster.runFor(300)
    const id = lengths('waiting watch requests').indexOf(1) + 1
    abort.abort()
    return id
  }
  return { cluster, db, put, watch, tokenNow, lengths, isolate, preferred }
}

function shown({ changes }: ChangeBatch): string[] {
  return changes.map((change) => (change.deleted ? `-${change.key}` : `${change.key}=${change.value}`))
}

const sum = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b)

describe('a watcher', () => {
  it('gets the puts, additions and deletes of its keys from now on, and nothing that was refused', async () => {
    const { cluster, db, put, watch } = await started()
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

  it('can wait for more changes, and take only the last of each key, or only keys', async () => {
    const { put, watch, tokenNow } = await started()
    const from = await tokenNow()
    const watcher = watch({ from, coalesce: true, batch: { linger: 500 } })
    await watcher.next()
    const lingering = watcher.pull()
    for (const [value, key] of ['a', 'b', 'a'].entries()) await put(value, key)
    await watcher.next()
    expect(shown(await lingering)).toEqual(['b=1', 'a=2'])
    expect(await watch({ from, keysOnly: true, batch: { maxSize: 2 } }).take(3)).toEqual([
      ['a=undefined', 'b=undefined'],
      ['a=undefined'],
    ])
  })

  it('gets whole writes in order, even if splits have separated their keys since and all nodes have restarted', async () => {
    const { cluster, db, put, watch, tokenNow } = await started({ limits: { changesBytesMax: 200 } })
    const from = await tokenNow()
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

  it('gets a snapshot of all ranges at one version, can resume within it, and then gets what has changed since', async () => {
    const { put, watch } = await started({ splitAt: [rawKey('m')] })
    await put(1, 'y', 'z')
    await put(1, 'a', 'b')
    const first = await watch({ from: { snapshot: true }, batch: { maxSize: 1 } }).next()
    expect([shown(first), first.snapshot]).toEqual([['a=1'], true])
    await put(2, 'a', 'b')
    await put(2, 'z')
    const resumed = watch({ from: first.cursor })
    expect((await resumed.take(3)).flat()).toEqual(['b=1', 'y=1', 'z=1'])
    expect(await resumed.next()).toMatchObject({ changes: [], snapshot: false })
    expect((await resumed.take(3)).flat().sort()).toEqual(['a=2', 'b=2', 'z=2'])
  })

  it('is served by a replica that was created after the changes', async () => {
    const { cluster, put, watch, tokenNow, preferred } = await started({ limits: { sessionRetentionMs: 1_000 } })
    const from = await tokenNow()
    await put(1, 'a')
    await put(2, 'a')
    await cluster.runFor(3_000)
    const id = await preferred()
    cluster.wipe(id)
    cluster.restart(id)
    await cluster.runFor(5_000)
    expect(await cluster.runWhile(() => cluster.whyNotRecovered !== null, 30_000)).toBe(true)
    for (const other of cluster.nodes) if (other.id !== id) cluster.crash(other.id)
    expect(await watch({ from }).take(2)).toEqual([['a=1', 'a=2']])
  })

  it.each(['damaged', 'missing'])('skips nothing if a journal record of its replica is %s', async (harm) => {
    const { cluster, put, watch, tokenNow, preferred } = await started({ limits: { stateSyncEveryBytes: 1 } })
    const from = await tokenNow()
    for (const value of [1, 2, 3]) await put(value, 'a')
    const { id, disk } = cluster.node(await preferred())
    const isJournal = (key: Uint8Array) => key[3] === CHANGE_LOG_STORAGE && key[10] === DATA
    if (harm === 'missing') {
      cluster.crash(id)
      expect(disk.db.hide(cluster.random, isJournal)).toBe(true)
      cluster.restart(id)
    } else {
      const pick = (puts: readonly DbRow[]) => puts.find(({ key }) => isJournal(key))
      const beyondCorrection = { pick, below: () => 0, chance: () => false } as unknown as SeededRandom
      expect(disk.db.corrupt(beyondCorrection)).toBe(true)
    }
    expect((await watch({ from }).take(3)).flat()).toEqual(['a=1', 'a=2', 'a=3'])
  })

  it('leaves a replica that is cut off, and gets nothing from the past when it resumes there', async () => {
    const { cluster, put, watch, isolate, preferred } = await started()
    const watcher = watch()
    await watcher.next()
    isolate(await preferred())
    await put(1, 'a')
    const beforeMs = cluster.nowMs
    const batch = await watcher.next()
    expect(shown(batch)).toEqual(['a=1'])
    expect(cluster.nowMs - beforeMs).toBeLessThan(5_000)
    await cluster.runFor(6_000)
    await put(2, 'a')
    expect(await watch({ from: batch.cursor }).take(1)).toEqual([['a=2']])
  })

  it('keeps a valid token while nothing changes; an old token fails with advice instead of missing a delete', async () => {
    const { cluster, db, put, watch, tokenNow } = await started({ limits: { historyRetentionMs: 5_000 } })
    await put(1, 'a')
    const old = await tokenNow()
    await cluster.run(() => db.delete('a'))
    const watcher = watch()
    let from = ''
    for (const untilMs = cluster.nowMs + 15_000; cluster.nowMs < untilMs; ) from = (await watcher.next()).cursor
    await cluster.runFor(15_000)
    await put(2, 'a')
    expect(await watch({ from }).take(1)).toEqual([['a=2']])
    await expect(watch({ from: old }).take(1)).rejects.toMatchObject({
      code: 'COMPACTED',
      message: expect.stringContaining('start again with a snapshot'),
    })
  })

  it('can use a new token of an idle range whose last write is about to leave the history', async () => {
    const { cluster, put, watch, tokenNow } = await started({ limits: { historyRetentionMs: 5_000 } })
    await put(1, 'a')
    await cluster.runFor(4_000)
    const from = await tokenNow()
    const { after } = decodeCursor(from).frontier[0]!
    await cluster.runFor(90_000)
    await put(2, 'a')
    expect(await watch({ from }).take(1)).toEqual([['a=2']])
    const frontier = [{ ...decodeCursor(from).frontier[0]!, after: (after - 1) as typeof after }]
    await expect(watch({ from: encodeCursor({ ...decodeCursor(from), frontier }) }).take(1)).rejects.toThrow(/start again/)
  })

  it('does not linger while one of its ranges has enough changes for a batch', async () => {
    const { cluster, put, watch, tokenNow } = await started({ splitAt: ['b', 'c', 'd'].map(rawKey) })
    const from = await tokenNow()
    for (let count = 0; count < 20; count++) await put('x'.repeat(5_000), 'a')
    const beforeMs = cluster.nowMs
    await watch({ from, batch: { maxBytes: 80_000, linger: 5_000 } }).take(1)
    expect(cluster.nowMs - beforeMs).toBeLessThan(1_000)
  })

  it('ends while it waits: by its signal, by its deadline if no node answers, and when the client is closed', async () => {
    const { cluster, db, watch } = await started()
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

  it('is told what is wrong with its options', async () => {
    const { watch, tokenNow } = await started()
    const token = await tokenNow()
    const wrong: [object, RegExp][] = [
      [{ from: undefined }, /from is undefined; say where to begin/],
      [{ from: 7 }, /from is 7; expected 'now', a cursor/],
      [{ from: { snapshot: false } }, /expected 'now', a cursor/],
      [{ from: token, prefix: 'a' }, /the cursor is for other keys/],
      [{ from: encodeCursor({ ...decodeCursor(token), cluster: 'other' }) }, /the cursor is from cluster other/],
      [{ batch: { maxSize: 0 } }, /maxSize is 0; expected a positive integer/],
      [{ batch: { linger: -1 } }, /linger is -1; expected a duration from 0ms to 1m/],
      [{ start: 'a', end: 'a' }, /the span has no keys/],
      [{ limit: 1 }, /has no option "limit"/],
    ]
    for (const [options, message] of wrong) await expect(watch(options).next()).rejects.toThrow(message)
    for (let length = 0; length < token.length; length++) {
      expect(() => decodeCursor(token.slice(0, length))).toThrow(/the cursor is .*; expected/)
    }
  })
})

describe('the cost of watchers', () => {
  it('one that does not read gets no more pages, leaves nothing on the nodes, and misses nothing', async () => {
    const { cluster, put, watch, lengths } = await started({ limits: { recentChangesBytesMax: 2_000 } })
    const watcher = watch()
    await watcher.next()
    await put('first', 'a')
    await watcher.take(1)
    const values = Array.from({ length: 50 }, (_, at) => at)
    for (const value of values) await put(value, 'a')
    expect(sum(lengths('waiting watch requests'))).toBe(0)
    expect(sum(lengths('bytes of recent changes'))).toBeGreaterThan(0)
    expect(Math.max(...lengths('bytes of recent changes'))).toBeLessThanOrEqual(2_000)
    await cluster.runFor(6_000)
    expect(sum(lengths('bytes of recent changes'))).toBe(0)
    const entries = cluster.entriesApplied
    await cluster.runFor(6_000)
    expect(cluster.entriesApplied).toBe(entries)
    expect((await watcher.take(50)).flat()).toEqual(values.map((value) => `a=${value}`))
  })

  it('a thousand share one copy of a change, and do not delay the other calls of their client', async () => {
    const { cluster, put, watch, tokenNow, lengths } = await started({ limits: { clientRequestsInFlightMax: 8 } })
    // The meta range's first entries are not the watchers'.
    await cluster.runFor(3_000)
    const from = await tokenNow()
    const watchers = Array.from({ length: 1_000 }, () => watch({ from }))
    const pullAll = () => Promise.all(watchers.map(({ pull }) => pull()))
    await cluster.run(pullAll)
    const batches = pullAll()
    const entries = cluster.entriesApplied
    await cluster.runFor(2_700)
    expect(lengths('waiting watch requests').sort()).toEqual([0, 0, 1_000])
    expect(cluster.entriesApplied - entries).toBeLessThan(5)
    const beforeMs = cluster.nowMs
    await put(1, 'a')
    expect(cluster.nowMs - beforeMs).toBeLessThan(20)
    expect((await cluster.run(() => batches)).flatMap(shown)).toEqual(watchers.map(() => 'a=1'))
    expect(sum(lengths('bytes of recent changes'))).toBeLessThan(200)
  })

  it('more than the nodes have room for take turns, also at the disk', async () => {
    const { cluster, put, watch, tokenNow } = await started({ limits: { changesWaitingMax: 5 } })
    const from = await tokenNow()
    await put(1, 'a')
    const watchers = Array.from({ length: 40 }, () => watch({ from }))
    const batches = await cluster.run(() => Promise.all(watchers.map(({ pull }) => pull().then(pull))))
    expect(batches.flatMap(shown)).toEqual(watchers.map(() => 'a=1'))
    expect(Object.keys(cluster.limitsHit)).toEqual(expect.arrayContaining(['changesWaitingMax', 'changesReadsInFlightMax']))
    cluster.checkNow()
    expect(cluster.violations).toEqual([])
  })

  it('that are idle and have every place give way to one that is behind', async () => {
    const limits = { changesWaitingMax: 2, recentChangesBytesMax: 0 }
    const { cluster, put, watch, tokenNow, lengths } = await started({ limits })
    const from = await tokenNow()
    await put(1, 'a')
    for (let i = 0; i < 30; i++) {
      const { pull } = watch({ prefix: 'never' }, cluster.client())
      const follow = (): Promise<void> => pull().then(follow)
      follow().catch(() => {})
    }
    await cluster.runFor(3000)
    expect(lengths('waiting watch requests')).toEqual([2, 2, 2])
    const beforeMs = cluster.nowMs
    expect(await watch({ from }).take(1)).toEqual([['a=1']])
    expect(cluster.nowMs - beforeMs).toBeLessThan(100)
  })
})
