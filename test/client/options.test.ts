import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { HoldfastClient } from '../../src/client/holdfast.js'
import type { BatchOperation, Holdfast, PutOptions } from '../../src/client/types.js'
import { raw } from './fake-cluster.js'
import { ModelCluster } from './model-cluster.js'

function clientOf(): { cluster: ModelCluster; db: Holdfast } {
  const cluster = new ModelCluster()
  return { cluster, db: new HoldfastClient(cluster.core, 'msgpack') }
}

/** Options as users without a strict compiler may pass them. */
const untyped = (options: object): never => options as never
const first = (db: Holdfast, options: object) => db.scan(untyped(options))[Symbol.asyncIterator]().next()

const strictOptions = {
  put: ['ifVersion', 'ifAbsent', 'ifValue', 'timeout'],
  delete: ['ifVersion', 'ifValue', 'timeout'],
  get: ['consistency', 'maxStaleness', 'timeout'],
  getEntry: ['consistency', 'maxStaleness', 'timeout'],
  getMany: ['consistency', 'maxStaleness', 'timeout'],
  scan: ['prefix', 'start', 'end', 'keyType', 'limit', 'consistency', 'maxStaleness', 'timeout'],
  check: ['ifVersion', 'ifAbsent', 'ifValue'],
  batch: ['timeout'],
  split: ['timeout'],
  status: ['timeout'],
}

const calls: Record<keyof typeof strictOptions, (db: Holdfast, options: object) => Promise<unknown>> = {
  put: (db, options) => db.put('a', 1, untyped(options)),
  delete: (db, options) => db.delete('a', untyped(options)),
  get: (db, options) => db.get('a', untyped(options)),
  getEntry: (db, options) => db.getEntry('a', untyped(options)),
  getMany: (db, options) => db.getMany(['a'], untyped(options)),
  scan: first,
  check: (db, options) =>
    db.batch([{ put: 'a', value: 1 }, { check: 'a', ifVersion: 0, ...options } as BatchOperation]),
  batch: (db, options) => db.batch([{ put: 'a', value: 1 }], untyped(options)),
  split: (db, options) => db.cluster.split('a', untyped(options)),
  status: (db, options) => db.cluster.status(untyped(options)),
}

describe('an option that affects correctness', () => {
  const cases = Object.entries(strictOptions).flatMap(([call, names]) => names.map((name) => [call, name] as const))

  it.each(cases)('of %s is rejected if it is undefined: %s', async (call, name) => {
    const { cluster, db } = clientOf()
    const rejected = { code: 'INVALID_ARGUMENT', message: expect.stringContaining(`${name} is undefined`) }
    await expect(calls[call as keyof typeof calls](db, { [name]: undefined })).rejects.toMatchObject(rejected)
    expect(cluster.rows.size).toBe(0)
  })

  it('is rejected with a hint on what to write instead', async () => {
    const { db } = clientOf()
    await expect(db.put('a', 1, untyped({ ifVersion: undefined }))).rejects.toThrow(
      'write 0, as in ifVersion: entry?.version ?? 0',
    )
    await expect(db.put('a', 1, untyped({ ifValue: undefined }))).rejects.toThrow('write ifAbsent: true')
  })

  it.each(Object.keys(calls))('of %s is not accepted with a misspelled name', async (call) => {
    const { cluster, db } = clientOf()
    const rejected = {
      code: 'INVALID_ARGUMENT',
      message: expect.stringContaining('has no option "ifVersoin"; expected '),
    }
    await expect(calls[call as keyof typeof calls](db, { ifVersoin: 3 })).rejects.toMatchObject(rejected)
    expect(cluster.rows.size).toBe(0)
  })
})

it('a batch accepts no condition that it would ignore', async () => {
  const { cluster, db } = clientOf()
  const operations = [{ increment: 'a', by: 1, ifVersion: 3 }] as BatchOperation[]
  await expect(db.batch(operations)).rejects.toThrow(
    'increment in a batch has no option "ifVersion"; expected increment, by, ttl, codec',
  )
  expect(cluster.rows.size).toBe(0)
})

it('the version from a read, or null if the key was absent, is a valid condition', async () => {
  await fc.assert(
    fc.property(fc.boolean(), fc.boolean(), fc.constantFrom(0, null), async (wasThere, isThere, nothing) => {
      const { cluster, db } = clientOf()
      if (wasThere) await cluster.run(db.put('a', 'before'))
      const entry = await cluster.run(db.getEntry('a'))
      if (isThere !== wasThere) await cluster.run(isThere ? db.put('a', 'other') : db.delete('a'))
      const written = cluster.run(db.put('a', 'mine', { ifVersion: entry?.version ?? nothing }))
      if (isThere === wasThere) await written
      else await expect(written).rejects.toMatchObject({ code: 'CONDITION_FAILED' })
      expect(cluster.rows.has(raw('a'))).toBe(isThere || !wasThere)
    }),
  )
})

it('the compiler rejects undefined conditions and unknown options, but allows omitted ones', () => {
  const compile = async (db: Holdfast, entry: { version: number } | undefined, passed?: PutOptions): Promise<void> => {
    await db.put('a', 1, passed)
    await db.put('a', 1, { ...passed, timeout: 5 })
    await db.put('a', 1, entry === undefined ? {} : { ifVersion: entry.version })
    await db.get<string>('a', { signal: undefined })
    // @ts-expect-error
    await db.put('a', 1, { ifVersion: entry?.version })
    // @ts-expect-error
    await db.delete('a', { ifVersion: entry?.version })
    // @ts-expect-error
    await db.put('a', 1, { ifVersoin: 3 })
  }
  expect(compile).toBeInstanceOf(Function)
})
