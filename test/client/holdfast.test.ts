import { describe, expect, it } from 'vitest'
import { endpointsOf, withNextStep } from '../../src/client/connect.js'
import { ConditionFailedError } from '../../src/client/data/conditions.js'
import { HoldfastClient } from '../../src/client/holdfast.js'
import type { BatchOperation, Entry, Holdfast, ScanOptions } from '../../src/client/types.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import type { Codec } from '../../src/common/protocol/codecs.js'
import { raw, route } from './fake-cluster.js'
import { ModelCluster } from './model-cluster.js'

function setUp(codec: Codec = 'msgpack'): {
  cluster: ModelCluster
  db: Holdfast
  run: <T>(promise: Promise<T>) => Promise<T>
} {
  const cluster = new ModelCluster()
  return { cluster, db: new HoldfastClient(cluster.core, codec), run: (promise) => cluster.run(promise) }
}

async function all(scan: AsyncIterable<Entry>): Promise<Entry[]> {
  const entries: Entry[] = []
  for await (const entry of scan) entries.push(entry)
  return entries
}

describe('put, get, delete', () => {
  it('put stores a value, and get returns it with version and codec', async () => {
    const { db, run } = setUp()
    const { version } = await run(db.put('a', { n: 1 }))
    expect(await run(db.get('a'))).toEqual({ n: 1 })
    expect(await run(db.getEntry('a'))).toEqual({ key: 'a', value: { n: 1 }, version, codec: 'msgpack' })
    expect(await run(db.get('b'))).toBeUndefined()
    expect(await run(db.getEntry('b'))).toBeUndefined()
  })

  it('null is a value, not absence', async () => {
    const { db, run } = setUp()
    await run(db.put('a', null))
    expect(await run(db.get('a'))).toBeNull()
  })

  it.each<[Codec, unknown]>([
    ['utf8', 'x'],
    ['json', { a: 1 }],
    ['bytes', Uint8Array.of(9)],
  ])('codec %s can be set per client or per call', async (codec, value) => {
    const { db, run } = setUp(codec)
    await run(db.put('a', value))
    expect(await run(db.getEntry('a'))).toMatchObject({ codec, value })
    const other = setUp()
    await other.run(other.db.put(['t', 1], value, { codec }))
    expect(await other.run(other.db.getEntry(['t', 1]))).toMatchObject({ codec, value, key: ['t', 1] })
  })

  it('delete returns whether there was a value', async () => {
    const { db, run } = setUp()
    const { version } = await run(db.put('a', 1))
    const deleted = await run(db.delete('a'))
    expect(deleted).toEqual({ deleted: true, version: version + 1 })
    expect(await run(db.delete('a'))).toMatchObject({ deleted: false })
  })

  it('getMany returns values in the requested order', async () => {
    const { db, run } = setUp()
    await run(db.put('a', 1))
    await run(db.put(['b'], 2))
    expect(await run(db.getMany([['b'], 'x', 'a', 'a']))).toEqual([2, undefined, 1, 1])
  })

  it.each<[string, (db: ReturnType<typeof setUp>['db']) => Promise<unknown>]>([
    ['a put of an empty key', (db) => db.put('', 1)],
    ['a put of undefined', (db) => db.put('a', undefined)],
    ['a put with a negative ifVersion', (db) => db.put('a', 1, { ifVersion: -1 })],
    ['a get of an empty key', (db) => db.get('')],
  ])('%s is rejected as invalid', async (_, call) => {
    await expect(call(setUp().db)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  })

  it.each([
    [undefined, 'by is undefined; expected an integer'],
    ['1', 'by is "1"; expected an integer'],
  ])('an increment by %j is rejected', async (by, message) => {
    const { db, run } = setUp()
    await expect(run(db.increment('a', by as never))).rejects.toThrow(message)
  })

  it('a value that is too large is rejected with its size and the limit', async () => {
    await expect(setUp().db.put('a', new Uint8Array(2 ** 20 + 1), { codec: 'bytes' })).rejects.toMatchObject({
      code: 'TOO_LARGE',
      message: expect.stringMatching(/1048577.*1048576/),
    })
  })

  it('an unknown codec is rejected', () => {
    expect(() => new HoldfastClient(new ModelCluster().core, 'xml' as Codec)).toThrow(/codec is "xml"/)
  })
})

describe('values written by other languages', () => {
  const raw = true
  const broken = Buffer.from('{not json')

  it("that can't be decoded are returned as bytes or rejected with their key, and do not affect others", async () => {
    const { db, run } = setUp()
    await run(db.put('a', 1))
    await run(db.put('b', broken, { codec: 'json', raw }))
    await run(db.put('c', Uint8Array.of(0xff), { codec: 'utf8', raw }))
    const value = new Uint8Array(broken)
    expect(await run(all(db.scan()))).toMatchObject([
      { key: 'a', value: 1, codec: 'msgpack' },
      { key: 'b', value, codec: 'bytes' },
      { key: 'c', value: Uint8Array.of(0xff), codec: 'bytes' },
    ])
    expect(await run(db.getEntry('b'))).toMatchObject({ value, codec: 'bytes' })
    expect(await run(db.getEntry('b', { raw }))).toMatchObject({ value, codec: 'json' })
    await expect(run(db.getMany(['a', 'b']))).rejects.toThrow(/the key "b": .*is not json.*getEntry returns its bytes/)
    await expect(run(db.put('b', 1, { ifAbsent: true, returnCurrent: true }))).rejects.toMatchObject({
      current: { value },
    })
    await run(db.put('b', broken, { codec: 'json', raw, ifValue: broken }))
  })

  it('under an invalid tuple key can be found, read and deleted by the key that a scan returns', async () => {
    const { db, run } = setUp()
    const key = { $stored: Buffer.from('\0\0\0\x11?', 'latin1').toString('base64') }
    await run(db.put(key, 1))
    await run(db.put(['a'], 2))
    const [first, second] = await run(all(db.scan({ keyType: 'tuple' })))
    expect([first, second]).toMatchObject([{ key: ['a'] }, { key }])
    expect(await run(db.get(second!.key))).toBe(1)
    expect(await run(db.delete(second!.key))).toMatchObject({ deleted: true })
    for (const $stored of ['', 'AAAAEGE=', 'AAAAEWE', '?']) {
      await expect(db.get({ $stored })).rejects.toThrow(/expected the base64 of a stored tuple key/)
    }
  })
})

describe('conditions', () => {
  it('ifVersion, ifAbsent and ifValue are checked', async () => {
    const { db, run } = setUp()
    const { version } = await run(db.put('a', 1, { ifAbsent: true }))
    const next = await run(db.put('a', 2, { ifVersion: version }))
    await run(db.put('a', 3, { ifValue: 2 }))
    await expect(run(db.put('a', 4, { ifAbsent: true }))).rejects.toBeInstanceOf(ConditionFailedError)
    await expect(run(db.put('a', 4, { ifVersion: next.version }))).rejects.toBeInstanceOf(ConditionFailedError)
    await expect(run(db.delete('a', { ifValue: 2 }))).rejects.toBeInstanceOf(ConditionFailedError)
    expect(await run(db.get('a'))).toBe(3)
    await run(db.put('b', 1, { ifVersion: 0 }))
  })

  it('the error of a failed condition has the present version, and the value on request', async () => {
    const { db, run } = setUp()
    const { version } = await run(db.put(['a'], 'now'))
    await expect(run(db.put(['a'], 2, { ifVersion: 7 }))).rejects.toMatchObject({
      code: 'CONDITION_FAILED',
      mayHaveBeenApplied: false,
      current: { version },
      failed: [{ key: ['a'], version }],
    })
    await expect(run(db.put(['a'], 2, { ifVersion: 7, returnCurrent: true }))).rejects.toMatchObject({
      current: { version, value: 'now' },
    })
    await expect(run(db.put('none', 2, { ifVersion: 7, returnCurrent: true }))).rejects.toMatchObject({
      current: { version: 0 },
    })
  })
})

describe('batch', () => {
  it('writes everything at one version, or nothing', async () => {
    const { db, run } = setUp()
    await run(db.put('old', 1))
    const { version } = await run(
      db.batch([
        { put: 'a', value: 1 },
        { put: 'b', value: 'x', codec: 'utf8' },
        { delete: 'old' },
        { check: 'c', ifAbsent: true },
      ]),
    )
    expect(await run(db.getEntry('b'))).toMatchObject({ value: 'x', codec: 'utf8', version })
    const rejected = run(
      db.batch(
        [
          { put: 'a', value: 2 },
          { check: 'b', ifVersion: 3 },
          { check: 'a', ifValue: 9 },
        ],
        { returnCurrent: true },
      ),
    )
    await expect(rejected).rejects.toMatchObject({
      failed: [
        { key: 'b', version, value: 'x' },
        { key: 'a', version, value: 1 },
      ],
    })
    expect(await run(db.getMany(['a', 'old']))).toEqual([1, undefined])
  })

  it.each<[string, readonly unknown[], RegExp]>([
    ['nothing', [], /no operations/],
    ['one key twice', [{ put: 'a', value: 1 }, { delete: 'a' }], /writes the key "a" twice/],
    ['a check without a condition', [{ check: 'a' }], /ifVersion, ifAbsent or ifValue/],
    ['an unknown operation', [{ get: 'a' }], /put, delete, increment or check/],
  ])('%s is rejected with a clear error', async (_, operations, message) => {
    const { db } = setUp()
    await expect(db.batch(operations as BatchOperation[])).rejects.toMatchObject({
      message: expect.stringMatching(message),
    })
  })

  it('is rejected before anything is sent if it exceeds a limit', async () => {
    const { cluster, db } = setUp()
    const many = Array.from({ length: 18_000 }, (_, index) => ({ delete: `k${index}` }))
    await expect(db.batch(many)).rejects.toMatchObject({
      code: 'TOO_LARGE',
      message: expect.stringMatching(/18000 writes.*4194304/),
    })
    const large = Array.from({ length: 5 }, (_, index) => ({
      put: `k${index}`,
      value: new Uint8Array(2 ** 20),
      codec: 'bytes' as const,
    }))
    await expect(db.batch(large)).rejects.toMatchObject({ code: 'TOO_LARGE' })
    expect(cluster.executed).toEqual([])
  })
})

describe('scan', () => {
  async function scanned(options: ScanOptions): Promise<unknown[]> {
    const { cluster, db, run } = setUp()
    cluster.rowsPerPageMax = 2
    for (const key of ['a', 'b', 'ba', 'c', 'd']) await run(db.put(key, key))
    for (const key of [['u', 1], ['u', 2], ['v']]) await run(db.put(key, 0))
    return (await run(all(db.scan(options)))).map(({ key }) => key)
  }

  it.each<[ScanOptions, unknown[]]>([
    [{}, ['a', 'b', 'ba', 'c', 'd', ['u', 1], ['u', 2], ['v']]],
    [{ keyType: 'raw' }, ['a', 'b', 'ba', 'c', 'd']],
    [{ start: 'b', end: 'd' }, ['b', 'ba', 'c']],
    [{ start: 'b', end: 'd', reverse: true }, ['c', 'ba', 'b']],
    [{ prefix: 'b' }, ['b', 'ba']],
    [{ limit: 3 }, ['a', 'b', 'ba']],
    [{ keyType: 'raw', limit: 3, reverse: true }, ['d', 'c', 'ba']],
    [{ start: 'b', end: 'b' }, []],
    [{ keyType: 'tuple' }, [['u', 1], ['u', 2], ['v']]],
    [{ keyType: 'all', reverse: true, limit: 4 }, [['v'], ['u', 2], ['u', 1], 'd']],
    [
      { prefix: ['u'] },
      [
        ['u', 1],
        ['u', 2],
      ],
    ],
    [{ prefix: ['u'], reverse: true, limit: 1 }, [['u', 2]]],
    [{ start: ['u', 2] }, [['u', 2], ['v']]],
  ])('%j', async (options, keys) => {
    expect(await scanned(options)).toEqual(keys)
  })

  it('keysOnly omits values', async () => {
    const { db, run } = setUp()
    const { version } = await run(db.put('a', 1))
    expect(await run(all(db.scan({ keysOnly: true })))).toEqual([
      { key: 'a', value: undefined, version, codec: 'msgpack' },
    ])
  })

  it.each<[ScanOptions, RegExp]>([
    [{ start: 'b', end: 'a' }, /reversed/],
    [{ limit: 0 }, /limit is 0/],
    [{ limit: 1.5 }, /limit is 1.5/],
    [{ limit: Number.NaN }, /limit is NaN/],
  ])('%j is rejected with a clear error', async (options, message) => {
    const { db } = setUp()
    await expect(all(db.scan(options))).rejects.toThrow(message)
  })

  it('stopping early requests no further page', async () => {
    const { cluster, db, run } = setUp()
    cluster.rowsPerPageMax = 1
    for (const key of ['a', 'b', 'c']) await run(db.put(key, key))
    const pagesBefore = cluster.executed.length
    const first = async (): Promise<unknown> => {
      for await (const { key } of db.scan()) return key
      return null
    }
    expect(await run(first())).toBe('a')
    expect(cluster.executed.length - pagesBefore).toBe(1)
  })
})

describe('ranges', () => {
  it('split returns the new range, and ranges lists both', async () => {
    const { cluster, db, run } = setUp()
    await run(db.put('a', 1))
    expect(await run(db.cluster.split('m'))).toEqual({ range: 3 })
    cluster.routes = [...cluster.actualRoutes, route({ range: 1, end: raw('') }, 1)].reverse()
    expect((await run(db.cluster.ranges())).map(({ end, id, leader, start }) => ({ id, start, end, leader }))).toEqual([
      { id: 1, start: null, end: '', leader: 1 },
      { id: 3, start: 'm', end: null, leader: 1 },
      { id: 2, start: null, end: 'm', leader: 1 },
    ])
    await run(db.put('z', 1))
    expect(cluster.executed.at(-1)).toMatchObject({ kind: 'write', range: 3 })
  })

  it('transfer is sent to the leader of the range, and answered when the other node leads', async () => {
    const { cluster, db, run } = setUp()
    await run(db.cluster.split('m'))
    cluster.routes = cluster.actualRoutes
    await run(db.cluster.transferLeader({ range: 3, to: 2 }))
    expect(cluster.executed.at(-1)).toMatchObject({ kind: 'transfer', range: 3, to: 2 })
    expect(cluster.actualRoutes.map(({ leader }) => leader)).toEqual([1, 2])
    await run(db.cluster.transferLeader({ range: 3, to: 1 }))
    expect(cluster.actualRoutes.map(({ leader }) => leader)).toEqual([1, 1])
  })

  it('many transfers list the routes once', async () => {
    const { cluster, db, run } = setUp()
    let listings = 0
    for (const node of [1, 2, 3].map((id) => cluster.node(id))) {
      const { answer } = node
      node.answer = (incoming) => {
        if (incoming.request.kind === 'routes') listings++
        return answer(incoming)
      }
    }
    await run(db.cluster.transferLeader({ range: 2, to: 2 }))
    const first = listings
    for (const to of [1, 2, 1]) await run(db.cluster.transferLeader({ range: 2, to }))
    expect([first > 0, listings]).toEqual([true, first])
  })

  it('transfer of an unknown range is rejected with its id', async () => {
    const { cluster, db, run } = setUp()
    await expect(run(db.cluster.transferLeader({ range: 9, to: 1 }))).rejects.toMatchObject({
      code: 'NOT_FOUND',
      message: 'there is no range 9',
    })
    await expect(run(db.cluster.transferLeader({ range: 1.5, to: 1 }))).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
    })
    expect(cluster.executed).toEqual([])
  })

  it('transfer of an unknown range fails with UNAVAILABLE while a node does not answer', async () => {
    const { cluster, db, run } = setUp()
    cluster.node(2).mode = 'refuse'
    const rejected = run(db.cluster.transferLeader({ range: 9, to: 1 }, { timeout: 500 }))
    await expect(rejected).rejects.toMatchObject({ code: 'UNAVAILABLE', mayHaveBeenApplied: false })
    await expect(rejected).rejects.toThrow(/no node that answers knows range 9: .*node-2:7400/)
  })

  it('transfer finds a range that only one node knows', async () => {
    const { cluster, db, run } = setUp()
    cluster.split(raw('m'), 1)
    const reported = cluster.routes
    const third = cluster.node(3)
    const { answer } = third
    third.answer = (incoming) => {
      cluster.routes = cluster.actualRoutes
      const isTaken = answer(incoming)
      cluster.routes = reported
      return isTaken
    }
    await run(db.cluster.transferLeader({ range: 3, to: 2 }))
    expect(cluster.executed.at(-1)).toMatchObject({ kind: 'transfer', range: 3, to: 2 })
  })

  it('transfer finds a range without a route on the node that has it', async () => {
    const { cluster, db, run } = setUp()
    cluster.split(raw('m'), 1)
    await run(db.cluster.transferLeader({ range: 3, to: 2 }))
    expect(cluster.executed.at(-1)).toMatchObject({ kind: 'transfer', range: 3, to: 2 })
  })

  it('after close every call is rejected', async () => {
    const { db } = setUp()
    await db.close()
    await expect(db.get('a')).rejects.toMatchObject({ code: 'CANCELLED' })
    await expect(all(db.scan())).rejects.toMatchObject({ code: 'CANCELLED' })
  })
})

describe('endpoints', () => {
  it('are a list or a string with commas', () => {
    expect(endpointsOf('127.0.0.1:7400, [::1]:7401')).toEqual(['127.0.0.1:7400', '[::1]:7401'])
    expect(endpointsOf(['db-1.local:7400'])).toEqual(['db-1.local:7400'])
  })

  it.each(['', 'localhost', '7400', 'a:0', 'a:65536', 'http://a:7400', 'a:b'])(
    '%j is rejected with a clear error',
    (endpoint) => {
      expect(() => endpointsOf(endpoint)).toThrow(/is not an address; expected host:port/)
      expect(() => endpointsOf([])).toThrow(/at least one/)
    },
  )

  it('the error says how to start a cluster if nothing listens at the default endpoint', () => {
    const rejected = new HoldfastError('UNAVAILABLE', 'no endpoint answered: A (connect ECONNREFUSED A)')
    const other = new HoldfastError('UNAVAILABLE', 'no endpoint answered: A (this node belongs to no cluster yet)')
    expect(withNextStep(rejected, ['127.0.0.1:7400'])).toMatchObject({
      code: 'UNAVAILABLE',
      message: expect.stringContaining('`holdfast dev` starts a cluster'),
      cause: rejected,
    })
    expect(withNextStep(rejected, ['10.0.0.1:7400'])).toBe(rejected)
    expect(withNextStep(other, ['127.0.0.1:7400'])).toBe(other)
  })
})
