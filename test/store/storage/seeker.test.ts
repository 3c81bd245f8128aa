import { mkdtemp, rm } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { type Level, openLevel } from '../../../src/store/storage/leveldb/database.js'
import { Seeker } from '../../../src/store/storage/leveldb/seeker.js'
import { SMALL_LEVEL_SIZES } from '../../../src/store/storage/sizing.js'
import type { Seek } from '../../../src/store/storage/types.js'

const binding = createRequire(import.meta.url)('classic-level/binding.js') as {
  iterator_nextv(): Promise<unknown[]>
  iterator_close(): void
  db_get_many(database: unknown, keys: unknown[]): Promise<unknown[]>
}

let directory: string
let level: Level
let seeker: Seeker

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'holdfast-seeker-'))
  level = await openLevel(directory, SMALL_LEVEL_SIZES)
  seeker = new Seeker(level, () => {})
  await level.put(Buffer.from('a'), Buffer.from('first'))
  await level.put(Buffer.from('b'), Buffer.from('second'))
})

afterEach(async () => {
  vi.restoreAllMocks()
  await level.close()
  await rm(directory, { recursive: true, force: true })
})

function seekValues(...keys: string[]): Promise<(string | null)[]> {
  return valuesAt(keys.map((key) => ({ gte: Buffer.from(key), lt: Buffer.from(`${key}\0`) })))
}

/** Finds the first rows at or after the keys, with the hint that these very keys exist. */
function lookUpValues(...keys: string[]): Promise<(string | null)[]> {
  return valuesAt(keys.map((key) => ({ gte: Buffer.from(key), lt: Buffer.from('z'), isExact: true })))
}

function valuesAt(seeks: readonly Seek[]): Promise<(string | null)[]> {
  return new Promise((resolve, reject) =>
    seeker.seek(seeks, (error, rows) => {
      if (error === null) resolve(rows.map((row) => row && Buffer.from(row.value).toString()))
      else reject(error)
    }),
  )
}

test('concurrent requests each get their own rows', async () => {
  const found = await Promise.all([seekValues('b', 'missing', 'a'), seekValues('a'), seekValues()])
  expect(found).toEqual([['second', null, 'first'], ['first'], []])
})

test.each([
  ['a', 'c', 'second'],
  ['a', 'b', 'first'],
  ['a\0', 'b', undefined],
])('a reverse seek finds the last row from %j up to %j', async (gte, lt, expected) => {
  const { promise, resolve } = Promise.withResolvers<Uint8Array | undefined>()
  seeker.seek([{ gte: Buffer.from(gte), lt: Buffer.from(lt), reverse: true }], (_, [row]) => resolve(row?.value))
  expect((await promise)?.toString()).toBe(expected)
})

test('a request does not wait for a slower one that was submitted with it', async () => {
  let endSlowRead = (): void => {}
  const slowRead = new Promise<unknown[]>((resolve) => {
    endSlowRead = () => resolve([])
  })
  vi.spyOn(binding, 'iterator_nextv').mockReturnValueOnce(slowRead)
  const slow = seekValues('missing')
  expect(await seekValues('a')).toEqual(['first'])
  endSlowRead()
  expect(await slow).toEqual([null])
})

test('a failed request ends only when all its iterators are closed, as a delete may follow', async () => {
  vi.spyOn(binding, 'iterator_nextv')
    .mockRejectedValueOnce(new Error('bad block'))
    .mockImplementationOnce(() => setImmediate().then(() => setImmediate([])))
  const close = vi.spyOn(binding, 'iterator_close')
  await expect(seekValues('a', 'b')).rejects.toThrow('bad block')
  expect(close).toHaveBeenCalledTimes(2)
})

test('closing the database waits for the requests in progress', async () => {
  const found = seekValues('a', 'b')
  await level.close()
  expect(await found).toEqual(['first', 'second'])
})

test('a point lookup needs no iterator, unless its row is missing', async () => {
  const next = vi.spyOn(binding, 'iterator_nextv')
  expect(await lookUpValues('b', 'a')).toEqual(['second', 'first'])
  expect(next).not.toHaveBeenCalled()
  expect(await lookUpValues('a', 'ab', 'c')).toEqual(['first', 'second', null])
})

test.each([
  { keys: 3, jobs: [1, 1, 1] },
  { keys: 16, jobs: [4, 4, 4, 4] },
  { keys: 70, jobs: [16, 16, 16, 16, 6] },
])('$keys point lookups are divided among the threads', async ({ keys, jobs }) => {
  const getMany = vi.spyOn(binding, 'db_get_many')
  await Promise.all(Array.from({ length: keys }, () => lookUpValues('a')))
  expect(getMany.mock.calls.map(([, job]) => job.length)).toEqual(jobs)
})

test('an unreadable row fails only its own request, although others share its job', async () => {
  vi.spyOn(binding, 'db_get_many').mockRejectedValueOnce(new Error('bad block'))
  vi.spyOn(binding, 'iterator_nextv').mockRejectedValueOnce(new Error('bad block'))
  const results = await Promise.allSettled(Array.from({ length: 8 }, () => lookUpValues('a')))
  expect(results.map(({ status }) => status)).toEqual(['rejected', ...Array(7).fill('fulfilled')])
})

test('closing the database waits for a point lookup that turns into a seek', async () => {
  const found = lookUpValues('ab')
  await level.close()
  expect(await found).toEqual(['second'])
})

test('a request fails once the database is closed', async () => {
  await level.close()
  await expect(seekValues('a')).rejects.toThrow('the database is not open')
})
