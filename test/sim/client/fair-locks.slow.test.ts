import { describe, expect, it, vi } from 'vitest'
import { HoldfastClient } from '../../../src/client/holdfast.js'
import { type Holdfast, HoldfastError, type KeyInput, type Lock } from '../../../src/client/index.js'
import { DATA_SPAN } from '../../../src/common/base/keyspace.js'
import { LAST_VERSION } from '../../../src/common/base/version.js'
import { type Fixture, onThreeRanges } from './three-ranges.js'

type Acquire = (db: Holdfast) => Promise<Lock>

/** Lets six clients arrive one after another while the lock is held. Returns the order in which they got it. */
async function orderOfService({ cluster, db, sleep }: Fixture, acquire: Acquire, holdMs = 0): Promise<number[]> {
  const first = await acquire(db)
  const served: number[] = []
  const waiters: Promise<void>[] = []
  const wait = async (n: number) => {
    const lock = await acquire(cluster.client())
    served.push(n)
    await lock.release()
  }
  for (let n = 0; n < 6; n++) {
    waiters.push(wait(n))
    await sleep(100)
  }
  await sleep(holdMs)
  await first.release()
  await Promise.all(waiters)
  return served
}

/** A client whose writes are refused, as for a user without the permission, if `isDenied` says so. */
function restrictedClient({ cluster }: Fixture, isDenied: (keys: { read: string[]; written: string[] }) => boolean) {
  const { core } = cluster.clientCore()
  const write = core.write.bind(core)
  const denials = vi.fn(() => Promise.reject(new HoldfastError('PERMISSION_DENIED', 'denied')))
  core.write = (batch, call) => {
    const keys = { read: batch.conditions.map(({ key }) => key), written: batch.writes.map(({ key }) => key) }
    return isDenied(keys) ? denials() : write(batch, call)
  }
  return { db: new HoldfastClient(core, 'msgpack'), denials }
}

const isWaiterRow = (key: string) => key.includes('$waiter')
/** Unlike a scan, this includes the rows of waiters. */
const storedKeys = ({ cluster }: Pick<Fixture, 'cluster'>) => [
  ...cluster.records.visible(DATA_SPAN, LAST_VERSION).keys(),
]

describe('the waiters of a lock', () => {
  it.each<[string, Acquire, number, KeyInput?]>([
    ['a string key', (db) => db.lock('l'), 0],
    ['a tuple key', (db) => db.lock(['lock', 1]), 0],
    ['an election', (db) => db.election('l').campaign('me'), 0],
    ['a wait of many TTLs', (db) => db.lock('l', { ttl: '1s' }), 5_000],
    ['a split between the lock and its queue', (db) => db.lock(['l']), 0, ['l', '$waiter']],
  ])('are served in order across clients, and leave no row, with %s', (_, acquire, holdMs, splitAt) =>
    onThreeRanges(async (fixture) => {
      if (splitAt !== undefined) await fixture.db.cluster.split(splitAt)
      expect(await orderOfService(fixture, acquire, holdMs)).toEqual([0, 1, 2, 3, 4, 5])
      expect(storedKeys(fixture)).toEqual([])
    })(),
  )

  it(
    'get their turn although three loops in another client keep taking it',
    onThreeRanges(async ({ cluster, db, other, sleep }) => {
      let isStopped = false
      const loop = async () => {
        while (!isStopped) {
          const lock = await db.lock('l')
          await sleep(100)
          await lock.release()
        }
      }
      const loops = Promise.all([loop(), loop(), loop()])
      for (let round = 0; round < 5; round++) {
        await sleep(330)
        const startMs = cluster.nowMs
        const lock = await other.lock('l', { timeout: '60s' })
        expect(cluster.nowMs - startMs).toBeLessThan(350)
        await lock.release()
      }
      isStopped = true
      await loops
    }),
  )

  it.each<[string, number, (db: Holdfast, stop: AbortController, die: () => void) => void]>([
    ['times out', 100, () => {}],
    ['is cancelled', 100, (_, stop) => stop.abort()],
    ['closes its client', 5_200, (db) => void db.close()],
    ['dies', 5_200, (_, __, die) => die()],
  ])('are held up by one that %s for at most %i ms', (_, delayMs, giveUp) =>
    onThreeRanges(async ({ cluster, db, other, sleep }) => {
      const held = await db.lock('l')
      const { core, process } = cluster.clientCore()
      const quitter = new HoldfastClient(core, 'msgpack')
      const stop = new AbortController()
      quitter.lock('l', { ttl: '1h', timeout: 500, signal: stop.signal }).catch(() => quitter.close())
      await sleep(100)
      const waiting = other.lock('l')
      await sleep(100)
      giveUp(quitter, stop, () => process.end())
      await sleep(400)
      const startMs = cluster.nowMs
      await held.release()
      await (await waiting).release()
      expect(cluster.nowMs - startMs).toBeLessThan(delayMs)
      expect(storedKeys({ cluster })).toEqual([])
    })(),
  )

  it(
    'are not overtaken by tryLock or a newcomer, and one that was paused too long goes to the back',
    onThreeRanges(async ({ cluster, db, other, sleep }) => {
      const held = await db.lock('l')
      const { core, process } = cluster.clientCore()
      const paused = new HoldfastClient(core, 'msgpack').lock('l')
      await sleep(100)
      process.pause()
      await held.release()
      expect(await db.tryLock('l')).toBeUndefined()
      await expect(db.lock('l', { timeout: '1s' })).rejects.toThrow('earlier waiters')
      const next = await other.lock('l')
      process.resume()
      await sleep(500)
      await next.release()
      expect((await paused).token).toBeGreaterThan(next.token)
    }),
  )

  it(
    'keep their order when a client that ignores the queue takes the lock first',
    onThreeRanges(async (fixture) => {
      const { db, sleep } = fixture
      const overtake = async () => {
        await sleep(800)
        await db.put('l', { holder: 'old' }, { ttl: '1s' })
      }
      const [served] = await Promise.all([orderOfService(fixture, (db) => db.lock('l'), 400), overtake()])
      expect(served).toEqual([0, 1, 2, 3, 4, 5])
    }),
  )

  it(
    'cost a constant number of writes each, however many clients wait',
    onThreeRanges(async ({ cluster, sleep }) => {
      const cores = Array.from({ length: 20 }, () => cluster.clientCore().core)
      const spies = cores.map((core) => vi.spyOn(core, 'write'))
      const hold = async (db: Holdfast) => {
        const lock = await db.lock('l')
        await sleep(20)
        await lock.release()
      }
      await Promise.all(cores.map((core) => hold(new HoldfastClient(core, 'msgpack'))))
      expect(spies.flatMap(({ mock }) => mock.calls).length).toBeLessThan(5 * cores.length)
    }),
  )
})

describe('a lock without a usable queue', () => {
  it.each<[string, Parameters<typeof restrictedClient>[1]]>([
    ['may not read the queue', ({ read }) => read.some(isWaiterRow)],
    ['may not write to the queue', ({ written }) => written.some(isWaiterRow)],
  ])('still works for a user who %s, and who is denied only once', (_, isDenied) =>
    onThreeRanges(async (fixture) => {
      const { db, denials } = restrictedClient(fixture, isDenied)
      for (let round = 0; round < 2; round++) {
        const held = await fixture.other.lock('l')
        const waiting = db.lock('l')
        await fixture.sleep(200)
        await held.release()
        expect((await waiting).token).toBeGreaterThan(held.token)
        await (await waiting).release()
      }
      expect(denials).toHaveBeenCalledTimes(1)
    })(),
  )

  it(
    'still works with a key of the maximum length',
    onThreeRanges(async ({ db, other, sleep }) => {
      const key = 'l'.repeat(4_092)
      const held = await db.lock(key)
      const waiting = other.lock(key)
      await sleep(200)
      await held.release()
      expect((await waiting).token).toBeGreaterThan(held.token)
    }),
  )
})

it(
  'an uncontended lock takes one write and one Raft entry to acquire, and one to release',
  onThreeRanges(async ({ cluster, sleep }) => {
    const { core } = cluster.clientCore()
    const requests = (['write', 'get', 'scanPage', 'changes'] as const).map((name) => vi.spyOn(core, name))
    await sleep(3_000)
    const before = cluster.entriesApplied
    await (await new HoldfastClient(core, 'msgpack').lock('l')).release()
    await sleep(100)
    expect(requests.map(({ mock }) => mock.calls.length)).toEqual([2, 0, 0, 0])
    expect(cluster.entriesApplied - before).toBe(2)
  }),
)

describe.each<[string, KeyInput, KeyInput, KeyInput]>([
  ['a string key', 'job/1', 'job/', 'job/1\0$waiter/'],
  ['a tuple key', ['job', 1], ['job'], ['job', 1, '$waiter']],
])('the rows of the waiters for %s', (_, key, prefix, queue) => {
  const countEntries = ({ entries }: { entries: readonly unknown[] }) => entries.length

  async function countInitialRows(db: Holdfast): Promise<number> {
    let count = 0
    for await (const { changes, snapshot } of db.watch({ prefix, from: { snapshot: true } })) {
      if (!snapshot) break
      count += changes.length
    }
    return count
  }

  it.each<[string, (db: Holdfast) => Promise<number>, number]>([
    ['are not in a scan', (db) => db.scanPage({ prefix }).then(countEntries), 1],
    ['are not in a reverse scan', (db) => db.scanPage({ prefix, reverse: true, limit: 2 }).then(countEntries), 1],
    ['are not in a count', (db) => db.count({ prefix }), 1],
    ['are not in a snapshot', (db) => db.snapshot({ prefix }, (view) => view.count({ prefix })), 1],
    ['are not in a transaction', (db) => db.transaction((tx) => tx.count({ prefix })), 1],
    ['are not in a watch', countInitialRows, 1],
    ['are not deleted with a prefix', (db) => db.deleteRange({ prefix }).then(({ deleted }) => deleted), 1],
    ['are in a scan of the queue', (db) => db.scanPage({ prefix: queue }).then(countEntries), 2],
    ['are in a count of the queue', (db) => db.count({ prefix: queue }), 2],
  ])('%s', (_, read, expected) =>
    onThreeRanges(async ({ cluster, db, sleep }) => {
      const first = await db.lock(key)
      const waiters = [cluster.client(), cluster.client()].map((each) => each.lock(key).then((lock) => lock.release()))
      await sleep(300)
      expect(storedKeys({ cluster }).filter(isWaiterRow)).toHaveLength(2)
      expect(await read(db)).toBe(expected)
      await first.release()
      await Promise.all(waiters)
    })(),
  )
})
