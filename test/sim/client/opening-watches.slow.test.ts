import { describe, expect, it, vi } from 'vitest'
import { table } from '../../../src/client/tables/index.js'
import type { ChangeBatch, Holdfast, WatchOptions } from '../../../src/client/types.js'
import { rawKey } from '../../../src/testing/simulator/workload/registers.js'
import { keyAt, ManyWatches } from './many-watches.js'

const splitAt = ['h', 'p'].map(rawKey)

/** Lets other calls overtake the requests with which watches find their start, in the ranges from `from` on. */
function delayScans({ core }: ManyWatches, ms: number, from = rawKey('')): void {
  const scan = core.scanPage.bind(core)
  vi.spyOn(core, 'scanPage').mockImplementation(async (page, call) => {
    if (page.limit === 1 && page.keysOnly && page.start >= from) await core.sleep(ms, call?.signal)
    return scan(page, call)
  })
}

/** Reads a watch up to its first changes, and returns them as `key=value`. */
async function firstChangesOf(watch: AsyncIterable<ChangeBatch>): Promise<string[]> {
  for await (const { changes } of watch) {
    if (changes.length > 0) return changes.map((change) => `${change.key}=${change.deleted ? '' : change.value}`)
  }
  return []
}

describe.each([
  { opening: 'at once', delayMs: 0 },
  { opening: 'slowly', delayMs: 500 },
])('a watch that opens $opening', ({ delayMs }) => {
  const spans: Record<string, WatchOptions> = {
    key: { start: 'k', end: 'k\0' },
    prefix: { prefix: 'k' },
    'three ranges': { start: 'b', end: 'y' },
  }

  it.each<[string, (db: Holdfast) => Promise<unknown>, string[]]>([
    ['put', (db) => db.put('k', 2), ['k=2']],
    ['two puts', (db) => Promise.all([db.put('k', 2), db.put('k', 3)]), ['k=2', 'k=3']],
    ['delete', (db) => db.delete('k'), ['k=']],
    ['increment', (db) => db.increment('k'), ['k=2']],
    ['expire', (db) => db.expire('k', '1h'), ['k=1']],
    ['batch across ranges', (db) => db.batch(['a', 'k', 'z'].map((put) => ({ put, value: 2 }))), ['k=2']],
    ['transaction', (db) => db.transaction(async (tx) => tx.put('k', (await tx.get('a')) ?? 2)), ['k=2']],
    ['deleteRange', (db) => db.deleteRange({ prefix: 'k' }), ['k=']],
    ['rejected put', (db) => db.put('k', 2, { ifAbsent: true }).catch(() => {}), []],
    ['delete of an absent key', (db) => db.delete('k2'), []],
  ])("gets exactly the changes of its client's next call: %s", async (_, write, expected) => {
    const many = await ManyWatches.start({ splitAt })
    await many.put('k', 1)
    if (delayMs > 0) delayScans(many, delayMs)
    const followers = Object.values(spans).map((span) => many.follow(span))
    await many.cluster.run(() => write(many.db))
    await many.cluster.runFor(3_000)
    expect(followers.map(({ changes, error }) => error ?? changes)).toEqual(followers.map(() => expected))
  })

  it('begins at the call, even if it is read later', async () => {
    const many = await ManyWatches.start({ splitAt })
    if (delayMs > 0) delayScans(many, delayMs)
    const changes = await many.cluster.run(async () => {
      const watch = many.db.watch(spans['three ranges']!)
      await many.db.put('k', 1)
      await many.writer.put('k', 2)
      return firstChangesOf(watch)
    })
    expect(changes[0]).toBe('k=1')
  })

  it.each<[string, (db: Holdfast) => Promise<unknown>]>([
    ['get', (db) => db.get('k')],
    ['getMany', (db) => db.getMany(['a', 'k', 'z'])],
    ['scan', (db) => db.scanPage({ prefix: 'k' })],
    ['count', (db) => db.count()],
    ['follower read', (db) => db.get('k', { consistency: 'follower' })],
    ['transaction', (db) => db.transaction((tx) => tx.get('k'))],
  ])("gets another client's change that a later read has not seen: %s", async (_, read) => {
    const many = await ManyWatches.start({ splitAt })
    if (delayMs > 0) delayScans(many, delayMs)
    const changes = await many.cluster.run(async () => {
      const watch = many.db.watch({ prefix: 'k' })
      await read(many.db)
      await many.writer.put('k', 1)
      await many.core.sleep(1_000)
      await many.writer.put('k', 2)
      return firstChangesOf(watch)
    })
    expect(changes[0]).toBe('k=1')
  })

  it('gets a row that its client inserts into a table', async () => {
    const many = await ManyWatches.start()
    const users = table<{ id: string }>()('users', { key: ['id'] })
    await many.cluster.run(() => users.migrate(many.db))
    await many.cluster.run(() => users.in(many.db).insert({ id: 'ann' }))
    if (delayMs > 0) delayScans(many, delayMs)
    const follower = many.follow(users.span)
    await many.cluster.run(() => users.in(many.db).insert({ id: 'bob' }))
    await many.cluster.runFor(3_000)
    expect(follower.changes).toEqual([expect.stringContaining('bob')])
  })
})

describe('a watch that is not read', () => {
  it('sends no more requests once it has its position, and reports no error', async () => {
    const many = await ManyWatches.start()
    many.db.watch({ prefix: 'k' })
    many.db.watch({ prefix: 'k', signal: AbortSignal.abort() })
    many.db.watch({ prefx: 'k' } as never)
    await many.cluster.runFor(1_000)
    expect(await many.idleFor(30_000)).toEqual({ polls: 0, batches: 0 })
  })

  it('does not keep the history, and fails with COMPACTED if it is read too late', async () => {
    const many = await ManyWatches.start({ nodes: 1, limits: { historyRetentionMs: 5_000, readPinMs: 2_000 } })
    const watch = many.db.watch({ prefix: 'k' })
    for (let value = 0; value < 20; value++) {
      await many.cluster.run(() => many.db.put('k', value))
      await many.cluster.runFor(1_000)
    }
    await expect(many.cluster.run(() => firstChangesOf(watch))).rejects.toMatchObject({ code: 'COMPACTED' })
  })
})

describe('a watch that cannot open', () => {
  it('delays only the calls on its keys in the range that has not answered, and those until they time out', async () => {
    const many = await ManyWatches.start({ splitAt })
    delayScans(many, 60_000, rawKey('p'))
    many.follow({ start: 'b', end: 'y' })
    const put = (key: string) =>
      many.db.put(key, 1, { timeout: 500 }).then(
        () => 'stored',
        ({ code }) => code,
      )
    const outcomes = await many.cluster.run(() => Promise.all(['a', 'c', 'k', 'q', 'z'].map(put)))
    expect(outcomes).toEqual(['stored', 'stored', 'stored', 'DEADLINE_EXCEEDED', 'stored'])
  })

  it('lets the calls go in their order once it is cancelled', async () => {
    const many = await ManyWatches.start()
    delayScans(many, 60_000)
    const follower = many.follow({ prefix: 'k' })
    const { db } = many
    const calls = Promise.all([db.batch(['a', 'k'].map((put) => ({ put, value: 1 }))), db.put('a', 2), db.get('a')])
    await many.cluster.runFor(1_000)
    follower.close()
    expect((await many.cluster.run(() => calls))[2]).toBe(2)
  })

  it('does not keep the watches of other ranges from opening, even among many', async () => {
    const many = await ManyWatches.start({ splitAt })
    const scan = many.core.scanPage.bind(many.core)
    vi.spyOn(many.core, 'scanPage').mockImplementation(async (page, call) => {
      const found = await scan(page, call)
      if (page.start >= rawKey('p')) await many.core.sleep(60_000)
      return found
    })
    await many.cluster.run(() => many.db.getMany(['a', 'z']))
    const stuck = Array.from({ length: 600 }, (_, at) => many.follow({ prefix: keyAt(at), timeout: '3s' }))
    const [healthy] = await many.open(1, 'a/')
    expect(await many.delayOf(keyAt(0, 'a/'), healthy!)).toBeLessThan(150)
    stuck.at(-1)!.close()
    await many.cluster.runFor(2_000)
    expect(stuck.slice(-2).map(({ error }) => error?.code)).toEqual(['OVERLOADED', 'CANCELLED'])
  })
})

describe('many watches that open at once', () => {
  it('get their position although the calls that wait for it fill the client', async () => {
    const many = await ManyWatches.start({ nodes: 1, limits: { clientRequestsInFlightMax: 32 } })
    const first = many.follow({ prefix: 'k' })
    const puts = Array.from({ length: 100 }, (_, at) => many.db.put(`k${at}`, 1, { timeout: '2s' }))
    for (let at = 0; at < 20; at++) many.follow({ prefix: 'k', from: at % 2 === 0 ? { snapshot: true } : 'now' })
    await many.cluster.run(() => Promise.all(puts))
    await many.cluster.runFor(1_000)
    expect(first.changes).toHaveLength(100)
  })

  it('do not delay a put behind their requests', async () => {
    const many = await ManyWatches.start({ nodes: 1 })
    await many.cluster.run(() => many.db.get('other'))
    const scans = vi.spyOn(many.core, 'scanPage')
    for (let at = 0; at < 5_000; at++) many.follow({ prefix: keyAt(at) })
    await many.cluster.runWhile(() => scans.mock.calls.length === 0, 1_000)
    await many.cluster.run(() => many.db.put('other', 1))
    expect(scans.mock.calls.length).toBeLessThan(2_500)
    many.core.close()
  })

  it.each(['now', 'snapshot', 'cursor'])("leave room for the client's other calls, from %s", async (kind) => {
    const many = await ManyWatches.start({
      nodes: 1,
      limits: { clientRequestsInFlightMax: 64, clientRequestsWaitingMax: 64 },
    })
    const prefix = 'w/'
    const cursor = (await many.open(1, prefix))[0]!.cursor!
    const from = { now: 'now', snapshot: { snapshot: true } as const, cursor }[kind]!
    const followers = Array.from({ length: 300 }, () => many.follow({ prefix: keyAt(0, prefix), from }))
    const { polls } = await many.idleFor(1)
    expect(polls).toBeLessThan(64)
    await many.cluster.run(async () => {
      for (let at = 0; at < 20; at++) await many.db.put('other', at, { timeout: 200 })
    })
    await many.cluster.run(() => many.db.put(keyAt(0, prefix), 1))
    await many.cluster.runFor(5_000)
    expect(followers.map(({ changes, error }) => error ?? changes.length)).toEqual(followers.map(() => 1))
  })
})
