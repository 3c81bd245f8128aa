import { describe, expect, it, vi } from 'vitest'
import { HoldfastClient } from '../../../src/client/holdfast.js'
import { ConditionFailedError, type Holdfast, outsideTransaction, type Transaction } from '../../../src/client/index.js'
import { versionAt } from '../../../src/common/base/version.js'
import { isFullVolume } from '../../support/volume.js'
import { type Fixture, failure, onThreeRanges, putAll, show } from './three-ranges.js'

const times = <T>(length: number, make: (index: number) => T): T[] => Array.from({ length }, (_, index) => make(index))

/** Starts a batch, and pauses its client between prepare and commit. Returns a function that lets it finish. */
async function prepareBatch({ cluster, sleep }: Fixture, values: Record<string, unknown>) {
  const { core, process } = cluster.clientCore()
  const batch = putAll(new HoldfastClient(core, 'msgpack'), values)
  while (cluster.openTransaction === null) await sleep(0.02)
  process.pause()
  return () => {
    process.resume()
    return batch
  }
}

describe('a batch across ranges', () => {
  it(
    'is complete although a range splits between its prepared keys',
    onThreeRanges(async (fixture) => {
      const commit = await prepareBatch(fixture, { a: 1, q: 1, s: 1 })
      await fixture.db.cluster.split('r')
      await commit()
      expect(await show(fixture.db.scan({ timeout: 500 }))).toBe('a=1 q=1 s=1')
    }),
  )

  it(
    'is complete although the clock of a participant is ahead',
    onThreeRanges(async ({ cluster, db }) => {
      const { core } = cluster.clientCore()
      await db.getMany(['a', 'q'])
      core.see(versionAt(core.clock.wallMs() + 1_000))
      await new HoldfastClient(core, 'msgpack').put('r', 0)
      await putAll(db, { a: 1, q: 1 })
      expect(await db.getMany(['a', 'q'])).toEqual([1, 1])
    }),
  )

  it(
    'has one version, and its results are in order',
    onThreeRanges(async ({ db, other }) => {
      const keys = ['q', 'a', 'r', 'i']
      const { version, results } = await db.batch([
        { delete: 'j' },
        ...keys.map((increment, by) => ({ increment, by })),
      ])
      expect(results).toEqual([0, 1, 2, 3])
      for (const key of keys) expect((await other.getEntry(key))?.version).toBe(version)
    }),
  )

  it(
    'writes nothing and unlocks at once if any part fails',
    onThreeRanges(async ({ db }) => {
      await putAll(db, { b: 'text', r: 'text' })
      const puts = ['a', 'i', 'q'].map((put) => ({ put, value: 1 }))
      for (const key of ['b', 'r']) {
        await expect(db.batch([...puts, { check: key, ifAbsent: true }])).rejects.toMatchObject({ failed: [{ key }] })
        await expect(db.batch([...puts, { increment: key, by: 1 }])).rejects.toMatchObject(
          failure('INVALID_ARGUMENT', key),
        )
        expect(await show(db.scan({ timeout: 200 }))).toBe('b=text r=text')
      }
    }),
  )

  it(
    'keeps its place among calls that are not awaited, even if it learns of a split late',
    onThreeRanges(async ({ db, other }) => {
      await db.put('a', 0)
      await other.cluster.split('b')
      const calls = [db.put('c', 1), putAll(db, { a: 2, c: 2 }), db.increment('c'), db.increment('a'), db.get('c')]
      expect((await Promise.all(calls)).slice(2)).toEqual([3, 3, 3])
    }),
  )

  it(
    'is all or nothing, and blocks its keys only briefly, whenever its client dies',
    onThreeRanges(async ({ cluster, db, sleep }) => {
      const outcomes = new Set<string>()
      for (let value = 0; !outcomes.has('written'); value++) {
        const { core, process } = cluster.clientCore()
        void putAll(new HoldfastClient(core, 'msgpack'), { a: value, q: value })
        await sleep(value)
        process.end()
        await sleep(50)
        const isOpen = cluster.openTransaction !== null
        const [a, q] = await db.getMany(['a', 'q'], { timeout: '2s' })
        expect(q).toBe(a)
        outcomes.add(a === value ? 'written' : isOpen ? 'aborted' : 'not sent')
      }
      expect(outcomes).toContain('aborted')
    }),
  )

  it(
    'is applied once if its connection is lost while a split separates its keys',
    onThreeRanges(async ({ cluster, other, sleep }) => {
      for (const [prefix, sentForMs] of [
        ['a', 0.001],
        ['q', 20],
      ] as const) {
        const { core, process } = cluster.clientCore()
        const db = new HoldfastClient(core, 'msgpack')
        const keys = [`${prefix}1`, `${prefix}2`]
        await db.getMany(keys)
        const batch = db.batch(keys.map((increment) => ({ increment, by: 1 })))
        await sleep(0.001)
        process.pause()
        for (const { id } of cluster.nodes) void sleep(sentForMs).then(() => cluster.resetConnections(id))
        await sleep(100)
        await other.cluster.split(keys[1]!)
        process.resume()
        expect([(await batch).results, await other.getMany(keys)]).toEqual([
          [1, 1],
          [1, 1],
        ])
      }
    }),
  )
})

describe('a transaction', () => {
  it(
    'has an unknown outcome if it is cancelled after its commit was sent',
    onThreeRanges(async ({ db, sleep }) => {
      await db.put('a', 0)
      const cancel = new AbortController()
      const committed = db.transaction((tx) => tx.increment('a'), { signal: cancel.signal })
      await sleep(0.01)
      cancel.abort()
      await expect(committed).rejects.toMatchObject(failure('OUTCOME_UNKNOWN', 'may have been applied'))
      await sleep(100)
      expect(await db.get('a')).toBe(1)
    }),
  )

  it(
    'notices a commit below the clock of a range that it has already read',
    onThreeRanges(async (fixture) => {
      const commit = await prepareBatch(fixture, { a: 1, q: 1 })
      const { core } = fixture.cluster.clientCore()
      core.see(versionAt(core.clock.wallMs() + 1_000))
      const ahead = await new HoldfastClient(core, 'msgpack').put('r', 0)
      const seen = await fixture.db.transaction(async (tx) => {
        const [a] = await tx.getMany(['a', 'r'])
        expect((await commit()).version).toBeLessThan(ahead.version)
        return [a, await tx.get('q'), tx.attempt]
      })
      expect(seen).toEqual([1, 1, 2])
    }),
  )

  it(
    'notices a batch although it has read an unchanged key of the same range since',
    onThreeRanges(async ({ db, other }) => {
      await putAll(db, { a: 'old', q: 'old', r: 'old', s: 'old' })
      const seen = await db.transaction(async (tx) => {
        const [a] = await tx.getMany(['a', 'q'])
        if (tx.attempt === 1)
          await outsideTransaction(async () => {
            await putAll(other, { a: 'new', s: 'new' })
            // This read waits until the lock is resolved.
            await other.get('s')
          })
        await tx.get('r')
        return [a, await tx.get('s')]
      })
      expect(seen).toEqual(['new', 'new'])
    }),
  )

  it(
    'notices a batch that commits between the replies to one read of two ranges',
    onThreeRanges(async (fixture) => {
      const commit = await prepareBatch(fixture, { a: 1, q: 1 })
      const seen = fixture.db.transaction((tx) => tx.getMany(['a', 'q']))
      await fixture.sleep(50)
      await commit()
      expect(await seen).toEqual([1, 1])
    }),
  )

  it(
    'keeps its priority when it is retried',
    onThreeRanges(async ({ cluster, other }) => {
      const { core } = cluster.clientCore()
      const write = vi.spyOn(core, 'write')
      await new HoldfastClient(core, 'msgpack').transaction(async (tx) => {
        await tx.get('a')
        if (tx.attempt === 1) await outsideTransaction(() => other.put('a', 1))
        tx.put('b', 1)
      })
      const [first, second] = write.mock.calls.map(([{ transaction }]) => transaction?.priority)
      expect(second).toEqual({ ...first, attempt: 2 })
    }),
  )

  it(
    'never gets a page of a scan that is older than an earlier get',
    onThreeRanges(async ({ db, other }) => {
      await putAll(db, { ...Object.fromEntries(times(150, (n) => [`a${n}`, 0])), b: 'old', c: 'old' })
      const seen = await db.transaction(async (tx) => {
        const values: unknown[] = []
        for await (const { key, value } of tx.scan({ start: 'a', end: 'c' })) {
          if (key === 'a0')
            values.push(await outsideTransaction(() => putAll(other, { b: 'new', c: 'new' })).then(() => tx.get('c')))
          if (key === 'b') values.push(value)
        }
        return values
      })
      expect(seen).toEqual(['new', 'new'])
    }),
  )

  it(
    'sees its own writes, and commits what it saw',
    onThreeRanges(async ({ db }) => {
      await putAll(db, { a: 1, b: 2, i: 3, q: 4, r: 5 })
      const seen = await db.transaction(async (tx) => {
        tx.delete('a')
        tx.put('c', 10, { ttl: '1h' })
        tx.put('s', 0)
        expect(await tx.deleteRange({ start: 'q', end: 't' })).toBe(3)
        for (const key of ['c', 'i', 'i', 'j', 'q']) tx.increment(key)
        expect(await tx.getMany(['a', 'b', 'c', 'i'])).toEqual([undefined, 2, 11, 5])
        expect(await tx.getEntry('j')).toMatchObject({ value: 1, version: 0 })
        expect(await show(tx.scan({ limit: 2 }))).toBe('b=2 c=11')
        expect(await show(tx.scan({ limit: 3, reverse: true }))).toBe('q=1 j=1 i=5')
        return show(tx.scan())
      })
      expect([seen, await show(db.scan())]).toEqual(times(2, () => 'b=2 c=11 i=5 j=1 q=1'))
      expect(await db.getEntry('c')).toHaveProperty('expiresAt')
    }),
  )

  it(
    'takes one Raft entry in one range, and none if it only reads',
    onThreeRanges(async ({ cluster, db, sleep }) => {
      await sleep(3_000)
      const before = cluster.entriesApplied
      await db.transaction((tx) => tx.getMany(['a', 'i', 'q']))
      await db.transaction(async (tx) =>
        tx.put('b', [await tx.getMany(['a']).then(String), await show(tx.scan({ prefix: 'c' }))]),
      )
      await sleep(100)
      expect(cluster.entriesApplied - before).toBe(1)
    }),
  )

  it.each<[string, number, (db: Holdfast) => Promise<unknown>]>([
    ['an update of a key that it read', 2, (db) => db.put('q', 0)],
    ['an insert into its scan', 2, (db) => db.put('j', 0)],
    ['a delete in its scan', 2, (db) => db.delete('i')],
    ['an insert beyond the limit of its scan', 1, (db) => db.put('n', 0)],
    ['a split of its scan', 1, (db) => db.cluster.split('j')],
  ])('after %s, makes %i attempts', (_, attempts, interfere) =>
    onThreeRanges(async ({ db, other }) => {
      await putAll(db, { i: 1, k: 2, m: 3 })
      await db.transaction(async (tx) => {
        await Promise.all([tx.get('q'), show(tx.scan({ start: 'b', limit: 2 }))])
        if (tx.attempt === 1) await outsideTransaction(() => interfere(other))
        tx.put('a', tx.attempt)
      })
      expect(await db.get('a')).toBe(attempts)
    })(),
  )

  it(
    'never sees half of a batch, and is retried even if it catches the conflict',
    onThreeRanges(async ({ db, other }) => {
      await putAll(db, { a: 1, q: 1 })
      const seen: unknown[] = []
      await db.transaction(async (tx) => {
        seen.push(await tx.get('a'))
        if (tx.attempt === 1) await outsideTransaction(() => putAll(other, { a: 2, q: 2 }))
        seen.push(await tx.get('q').catch((error) => error.code))
      })
      expect(seen).toEqual([1, 'CONFLICT', 2, 2])
    }),
  )

  it(
    'retries a stale read of a guarded key, but not a failed guard',
    onThreeRanges(async ({ db, other }) => {
      let attempts = 0
      const run = async (tx: Transaction) => {
        attempts++
        await tx.get('q')
        if (tx.attempt === 1) await outsideTransaction(() => other.put('q', 1))
        tx.check({ check: 'q', ifValue: 2 })
        tx.put('a', 1)
      }
      await expect(db.transaction(run)).rejects.toBeInstanceOf(ConditionFailedError)
      expect([attempts, await db.get('a')]).toEqual([2, undefined])
    }),
  )

  it(
    'names the key when its attempts or its time run out',
    onThreeRanges(async ({ db, other }) => {
      const run = async (tx: Transaction) => {
        await tx.get('q')
        tx.put('a', await outsideTransaction(() => other.increment('q')))
      }
      for (const options of [{ maxAttempts: 2 }, { timeout: 500 }]) {
        await expect(db.transaction(run, options)).rejects.toMatchObject(failure('CONFLICT', '"q" changed'))
      }
    }),
  )

  it(
    'writes nothing if its callback misbehaves',
    onThreeRanges(async ({ db, other }) => {
      const stop = new AbortController()
      const never = () => new Promise(() => {})
      const cases: [(tx: Transaction) => unknown, object][] = [
        [() => Promise.reject(new Error('mine')), { message: 'mine' }],
        [never, failure('DEADLINE_EXCEEDED', 'did not finish within 1s')],
        [(tx) => void tx.deleteRange({ prefix: 'a' }), failure('INVALID_ARGUMENT', 'await it')],
        [(tx) => times(18_000, (n) => tx.delete([n])), failure('TOO_LARGE', 'a transaction writes')],
        [(tx) => times(5, (n) => tx.put([n], new Uint8Array(1e6))), failure('TOO_LARGE', 'bytes')],
        [(tx) => tx.getMany(times(18_000, (n) => [n])), failure('TOO_LARGE', 'reads 18000')],
        [(tx) => tx.put('b', 1, { ttl: 0 }), failure('INVALID_ARGUMENT', 'ttl is 0')],
        [(tx) => tx.get('b', { consistency: 'stale' } as never), failure('INVALID_ARGUMENT', 'no option')],
        [() => Promise.all([stop.abort(), never()]), failure('CANCELLED', 'cancelled')],
      ]
      for (const [misbehave, error] of cases) {
        let leaked!: Transaction
        const run = (tx: Transaction) => {
          leaked = tx
          for (const key of ['a', 'q']) tx.put(key, 1)
          return misbehave(tx)
        }
        await expect(db.transaction(run, { timeout: '1s', signal: stop.signal })).rejects.toMatchObject(error)
        expect(() => leaked.put('a', 1)).toThrow('has ended')
        await expect(leaked.get('a')).rejects.toThrow('has ended')
      }
      await expect(db.transaction(() => db.close().then(never))).rejects.toMatchObject(failure('CANCELLED', 'closed'))
      expect(await show(other.scan({ timeout: 200 }))).toBe('')
    }),
  )

  it(
    'may not scan more than 10,000 rows',
    onThreeRanges(
      async ({ db }) => {
        const keys = times(1_000, (n) => `${'aq'[n % 2]}${n}`)
        await db.transaction(async (tx) => {
          await tx.getMany(keys)
          for (const key of keys) tx.put(key, 1)
        })
        const scans = (tx: Transaction) => Promise.all(times(11, () => show(tx.scan())))
        await expect(db.transaction(scans)).rejects.toMatchObject(failure('TOO_LARGE', 'rows of scans'))
      },
      { nodes: 1 },
    ),
  )

  it.each([
    ['fifty clients on one key', ['a'], false],
    ['fifty callers of one client on keys in two ranges', ['a', 'q'], true],
  ])('needs at most five attempts on average with %s', (_, keys, isShared) =>
    onThreeRanges(async ({ cluster, db }) => {
      const updates = isFullVolume ? 20 : 1
      let attempts = 0
      const update = async (tx: Transaction) => {
        attempts++
        const values = await tx.getMany<number>(keys)
        for (const [index, key] of keys.entries()) tx.put(key, (values[index] ?? 0) + 1)
      }
      const work = async (client: Holdfast) => {
        for (let done = 0; done < updates; done++) await client.transaction(update)
      }
      await Promise.all(times(50, () => work(isShared ? db : cluster.client())))
      expect(await db.getMany(keys)).toEqual(keys.map(() => 50 * updates))
      expect(attempts / (50 * updates)).toBeLessThanOrEqual(5)
    })(),
  )
})
