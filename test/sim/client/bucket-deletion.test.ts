import { describe, expect, it } from 'vitest'
import type { Bucket, BucketKey, Holdfast, SpanOptions, TupleElement } from '../../../src/client/index.js'
import { simulated } from '../../adapters/fixtures.js'

const KEYS: BucketKey[] = ['cy/notes', ['ann', 'passport'], ['ann', 'visa'], ['anna', 'passport'], ['zoe', 7, 'scan']]

async function filled(db: Holdfast, prefix: readonly TupleElement[] = ['files']): Promise<Bucket> {
  const files = db.bucket(prefix)
  await Promise.all(KEYS.map((key) => files.put(key, 'content')))
  return files
}

const keysOf = (files: Bucket) => Array.fromAsync(files.scan({ keysOnly: true }), ({ key }) => key)

describe('a plain deleteRange', () => {
  it.each<[string, SpanOptions, bucket: TupleElement[]]>([
    ['a prefix of tuples', { prefix: ['files', 'ann'] }, ['files']],
    ['a longer prefix', { prefix: ['files', 'zoe', 7] }, ['files']],
    ['a whole key', { prefix: ['files', 'ann', 'visa'] }, ['files']],
    ['a prefix of strings', { prefix: ['files', 'cy'] }, ['files']],
    ['two bounds', { start: ['files', 'ann'], end: ['files', 'bob'] }, ['files']],
    ['bounds that would take all values', { start: ['files', 'eve'], end: ['files', 'joe'] }, ['files']],
    ['one bound', { start: ['files', 'zoe'], end: ['g'] }, ['files']],
    ['the parts', { prefix: ['files', 'parts'] }, ['files']],
    ['a prefix in a deeper bucket', { prefix: ['acme', 1, 'ann'] }, ['acme', 1]],
    ['a prefix behind a key group', { prefix: [['files'], 'ann'] }, [['files']]],
    ['a prefix inside a key group', { prefix: [['files', 'ann']] }, [['files']]],
  ])(
    'refuses %s within a bucket, also in a transaction',
    simulated(async ({ db }, _: string, span: SpanOptions, bucket: TupleElement[]) => {
      const files = await filled(db, bucket)
      await expect(db.deleteRange(span)).rejects.toThrow('use bucket.deleteRange')
      await expect(db.transaction((tx) => tx.deleteRange(span))).rejects.toThrow('use bucket.deleteRange')
      expect(await keysOf(files)).toEqual(KEYS)
    }),
  )

  it.each<[string, SpanOptions, deleted: number]>([
    ['a whole bucket', { prefix: ['files'] }, KEYS.length + 1],
    ['bounds around all its rows', { start: ['files', 'a'], end: ['files', 'z'] }, KEYS.length + 1],
    ['plain keys beside its values', { prefix: ['files', 'meta'] }, 1],
    ['the heads of some values', { prefix: ['files', 'heads', 'tuple', 'ann'] }, 2],
    ['keys beside a row that only looks like a head', { prefix: ['coins', 'ann'] }, 0],
    ['a prefix that is too long for a bucket', { prefix: ['files', 'x'.repeat(4_080)] }, 0],
  ])(
    'deletes %s',
    simulated(async ({ db }, _: string, span: SpanOptions, deleted: number) => {
      await filled(db)
      await db.put(['files', 'meta', 1], 'plain')
      await db.put(['coins', 'heads', 'tuple', 'ann'], { count: 3 })
      expect(await db.deleteRange(span)).toEqual({ deleted })
    }),
  )
})

describe('bucket.deleteRange', () => {
  it.each<[object, deleted: number[]]>([
    [{ prefix: ['ann'] }, [1, 2]],
    [{ prefix: 'cy/' }, [0]],
    [{ start: ['ann', 'visa'], end: ['zoe'] }, [2, 3]],
    [{ prefix: ['ann'], start: ['b'] }, []],
  ])(
    'deletes the values of %j',
    simulated(async ({ db }, span: object, deleted: number[]) => {
      for (const prefix of [['files'], [['group']]]) {
        const files = await filled(db, prefix)
        expect(await files.deleteRange(span)).toEqual({ deleted: deleted.length })
        expect(await keysOf(files)).toEqual(KEYS.filter((_, at) => !deleted.includes(at)))
      }
    }),
  )

  it(
    'frees the parts of large values in the background',
    simulated(async ({ db, clock }) => {
      const files = db.bucket(['files'])
      await files.put(['ann', 'film'], new Uint8Array(600_000))
      await clock.sleep('3m')
      await files.deleteRange({ prefix: ['ann'] })
      await clock.sleep('3m')
      expect(await db.count({ prefix: ['files', 'parts'] })).toBe(0)
    }),
  )

  it(
    'refuses an open or unset bound',
    simulated(async ({ db }) => {
      const files = await filled(db)
      for (const span of [{}, { prefix: '' }, { prefix: [] }, { prefix: undefined }, { start: 'a' }, ['ann']])
        await expect(files.deleteRange(span as never)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
      expect(await keysOf(files)).toEqual(KEYS)
    }),
  )
})
