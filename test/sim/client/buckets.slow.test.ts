import { Readable } from 'node:stream'
import { describe, expect, it, vi } from 'vitest'
import { HoldfastClient } from '../../../src/client/holdfast.js'
import type { BucketScanOptions, Holdfast, TupleElement } from '../../../src/client/index.js'
import { bytesOf, digest, MiB, rowKinds, simulated } from './bucket-fixture.js'

describe('a bucket', () => {
  it.each([0, 256 * 1024, 256 * 1024 + 1, 2 * MiB, 2 * MiB + 1])('streams %i bytes in and out', (size) =>
    simulated(async ({ db }) => {
      const bucket = db.bucket(['b'])
      const bytes = bytesOf(size)
      const { version } = await bucket.putStream('k', [bytes.subarray(0, 1_000), bytes.subarray(1_000)])
      const stream = await bucket.getStream('k')
      expect({ ...stream }).toEqual({ key: 'k', size, version, codec: 'bytes' })
      expect(digest(Buffer.concat(await Array.fromAsync(stream!)))).toBe(digest(bytes))
    })(),
  )

  it(
    'returns a structured value that a plain put rejects with advice',
    simulated(async ({ db }) => {
      const value = { at: new Date(5), tags: new Set(['a']), numbers: new Array(1_200_000).fill(7) }
      await expect(db.put('k', 'x'.repeat(2 * MiB))).rejects.toThrow('db.bucket(')
      await db.bucket(['b']).put(['thread', 1], value)
      const read = (await db.bucket(['b']).get<typeof value>(['thread', 1]))!
      expect({ ...read, numbers: read.numbers.length }).toEqual({ ...value, numbers: 1_200_000 })
    }),
  )

  it(
    'needs one row, one write and one read for a small value',
    simulated(async ({ db }) => {
      const core = HoldfastClient.coreOf(db)!
      const bucket = db.bucket(['b'])
      await bucket.put('first', 1)
      const calls = [vi.spyOn(core, 'write'), vi.spyOn(core, 'get'), vi.spyOn(core, 'scanPage')]
      await bucket.put('k', { small: true })
      expect(await bucket.get('k')).toEqual({ small: true })
      expect(calls.map(({ mock }) => mock.calls.length)).toEqual([1, 1, 0])
      expect(await rowKinds(db)).toEqual(['heads'])
    }),
  )

  it.each([10, MiB, 3 * MiB])('evaluates conditions for a value of %i bytes', (size) =>
    simulated(async ({ db }) => {
      const bucket = db.bucket(['b'])
      const { version } = await bucket.put('k', 'old', { ifAbsent: true })
      const failure = { code: 'CONDITION_FAILED', failed: [{ key: 'k', version }] }
      await expect(bucket.put('k', bytesOf(size), { ifAbsent: true })).rejects.toMatchObject(failure)
      await expect(bucket.delete('k', { ifVersion: version - 1 })).rejects.toMatchObject(failure)
      await expect(bucket.expire('k', '1s', { ifVersion: version - 1 })).rejects.toMatchObject(failure)
      await bucket.putStream('k', [bytesOf(size)], { ifVersion: version })
      expect(await bucket.stat('k')).toMatchObject({ size })
    })(),
  )

  it(
    'renews and removes a TTL without writing parts',
    simulated(async ({ db, clock }) => {
      const bucket = db.bucket(['b'])
      await bucket.put('k', bytesOf(MiB), { ttl: '2s' })
      const partVersions = async () =>
        (await Array.fromAsync(db.scan({ prefix: ['b', 'parts'] }))).map((row) => row.version)
      const before = await partVersions()
      expect(await bucket.expire('k', '1h')).toMatchObject({ updated: true })
      await clock.sleep(3_000)
      expect(await bucket.stat('k')).toHaveProperty('expiresAt')
      await bucket.expire('k', null)
      expect(await bucket.stat('k')).not.toHaveProperty('expiresAt')
      expect(await partVersions()).toEqual(before)
      expect(await bucket.expire('missing', '1h')).toMatchObject({ updated: false })
    }),
  )

  it(
    'keeps streaming a value that is deleted and swept meanwhile',
    simulated(async ({ db }) => {
      const bucket = db.bucket(['b'])
      await bucket.putStream('k', [bytesOf(MiB)])
      const stream = await bucket.getStream('k')
      await bucket.delete('k')
      expect(await bucket.sweep()).toEqual({ deleted: 1 })
      expect(digest(Buffer.concat(await Array.fromAsync(stream!)))).toBe(digest(bytesOf(MiB)))
    }),
  )

  it.each<[string, (db: Holdfast, part: TupleElement[]) => Promise<unknown>]>([
    ['deleted', (db, part) => db.delete(part)],
    ['changed', (db, part) => db.put(part, bytesOf(MiB / 2, 'x'), { codec: 'bytes' })],
  ])('reports a part that was %s', (_, damage) =>
    simulated(async ({ db }) => {
      await db.bucket(['b']).put('k', bytesOf(MiB))
      const [part] = await Array.fromAsync(db.scan({ prefix: ['b', 'parts'], limit: 1 }))
      await damage(db, part!.key as TupleElement[])
      await expect(db.bucket(['b']).get('k')).rejects.toMatchObject({ code: 'DATA_LOSS' })
    })(),
  )

  it(
    'does not give up on a slow source',
    simulated(async ({ db, clock }) => {
      async function* source() {
        yield bytesOf(3 * MiB)
        for (let count = 0; count < 3; count++) {
          await clock.sleep('4m')
          yield bytesOf(1)
        }
      }
      await db.bucket(['b']).putStream('k', source())
      expect(await db.bucket(['b']).get('k')).toHaveLength(3 * MiB + 3)
    }),
  )

  it.each([
    ['its last batch', []],
    ['further parts', [bytesOf(3 * MiB)]],
  ])('publishes nothing if an upload was swept before %s', (_, rest) =>
    simulated(async ({ db, clock }) => {
      const bucket = db.bucket(['b'])
      async function* stalling() {
        yield bytesOf(3 * MiB)
        await clock.sleep('11m')
        await bucket.sweep()
        yield* rest
      }
      await expect(bucket.putStream('k', stalling())).rejects.toMatchObject({ code: 'DEADLINE_EXCEEDED' })
      expect(await rowKinds(db)).toEqual([])
    })(),
  )

  it(
    'keeps an upload that is published between the reads of a sweep',
    simulated(async ({ db, clock }) => {
      const bucket = db.bucket(['b'])
      async function* slow() {
        yield bytesOf(3 * MiB)
        await clock.sleep('2s')
      }
      const published = bucket.putStream('k', slow())
      await clock.sleep('1s')
      const getEntry = vi.spyOn(HoldfastClient.prototype, 'getEntry').mockImplementation(async (key) => {
        getEntry.mockRestore()
        const entry = await db.getEntry(key)
        await published
        return entry
      })
      await bucket.sweep()
      expect(await bucket.get('k')).toHaveLength(3 * MiB)
    }),
  )

  it(
    'completes a sweep that was interrupted',
    simulated(async ({ db }) => {
      const bucket = db.bucket(['b'])
      await bucket.put('k', bytesOf(MiB))
      const deleteRange = vi.spyOn(HoldfastClient.prototype, 'deleteRange').mockRejectedValue(new Error('interrupted'))
      try {
        await bucket.delete('k')
        await expect(bucket.sweep()).rejects.toThrow('interrupted')
      } finally {
        deleteRange.mockRestore()
      }
      await bucket.sweep()
      expect(await rowKinds(db)).toEqual([])
    }),
  )

  it(
    'can be cancelled while its source is silent',
    simulated(async ({ db }) => {
      const controller = new AbortController()
      const put = db.bucket(['b']).putStream('k', new Readable({ read() {} }), { signal: controller.signal })
      controller.abort()
      await expect(put).rejects.toMatchObject({ code: 'CANCELLED' })
    }),
  )

  it.each<[string, (db: Holdfast) => unknown, string]>([
    ['a string as the prefix', (db) => db.bucket('b' as never), "such as ['files']"],
    ['a prefix inside a key group', (db) => db.bucket([['g'], 'b']), 'cannot be split'],
    ['a number as the key', (db) => db.bucket(['b']).get(1 as never), 'a string or an array'],
    ['bytes as the source', (db) => db.bucket(['b']).putStream('k', bytesOf(1) as never), 'use put'],
    ['text chunks', (db) => db.bucket(['b']).putStream('k', ['text'] as never), 'a Uint8Array'],
    ['an unknown option', (db) => db.bucket(['b']).put('k', 1, { ifValue: 1 } as never), 'no option "ifValue"'],
    ['a missing TTL', (db) => db.bucket(['b']).expire('k', undefined as never), 'ttl'],
    ['a call in a transaction', (db) => db.transaction(() => db.bucket(['b']).get('k')), 'before or after'],
  ])('rejects %s', (_, call, advice) =>
    simulated(async ({ db }) => {
      await expect((async () => call(db))()).rejects.toThrow(advice)
    })(),
  )
})

describe.each([[['b']], [[['b']]]])('a scan of the bucket %j', (prefix) => {
  const keys = ['a', 'a\0', 'ab', 'b', ['a'], ['a', 1], ['a', 2], ['ab']]

  it.each<[BucketScanOptions, unknown[]]>([
    [{}, keys],
    [{ prefix: 'a' }, ['a', 'a\0', 'ab']],
    [{ prefix: ['a'] }, [['a'], ['a', 1], ['a', 2]]],
    [{ prefix: ['a'], end: ['a', 2], reverse: true, limit: 1 }, [['a', 1]]],
    [{ start: 'ab', end: ['a', 1] }, ['ab', 'b', ['a']]],
    [{ prefix: 'a', start: 'b' }, []],
  ])('selects %j', (options, expected) =>
    simulated(async ({ db }) => {
      const bucket = db.bucket(prefix)
      await Promise.all(keys.map((key) => bucket.put(key, { key, padding: key === 'ab' ? 'x'.repeat(300_000) : '' })))
      const entries = await Array.fromAsync(bucket.scan<{ key: unknown }>(options))
      expect(entries.map(({ key, value }) => [key, value.key])).toEqual(expected.map((key) => [key, key]))
    })(),
  )
})
