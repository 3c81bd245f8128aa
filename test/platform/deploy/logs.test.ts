import { describe, expect, it } from 'vitest'
import type { Holdfast } from '../../../src/client/index.js'
import {
  appendLogs,
  followLogs,
  type LogLine,
  type LogQuery,
  readLogs,
  sizeOfLine,
  trimLogs,
} from '../../../src/platform/deploy/logs.js'
import { simulate } from '../../../src/testing/index.js'

const lineAt = (time: number): LogLine => ({
  time,
  level: 'info',
  text: 'hello',
  host: 'host-1',
  release: 1,
  run: `flow/${time % 2}`,
})
const SIZE = sizeOfLine(lineAt(0))
const timesOf = (lines: readonly LogLine[]) => lines.map(({ time }) => time)

type Append = (...times: number[]) => Promise<number>

const onCluster = (test: (db: Holdfast, append: Append) => Promise<void>) => () => {
  const cluster = simulate({ seed: 1, nodes: 1 })
  const { db } = cluster
  return cluster.run(() => test(db, (...times) => appendLogs(db, 'shop', times.join(), times.map(lineAt))))
}

describe('stored logs', () => {
  it(
    'are merged by time, and filtered by time, run and count',
    onCluster(async (db, append) => {
      await Promise.all([append(1, 4), append(2, 3), append(5, 6), appendLogs(db, 'shop2', 'a', [lineAt(7)])])
      const queries = [{}, { sinceMs: 3 }, { run: 'flow/1' }, { limit: 3 }, { limit: 0 }]
      const results = await Promise.all(queries.map(async (query) => timesOf(await readLogs(db, 'shop', query))))
      expect(results).toEqual([[1, 2, 3, 4, 5, 6], [3, 4, 5, 6], [1, 3, 5], [4, 5, 6], []])
    }),
  )

  it.each<[LogQuery, number[]]>([
    [{ level: 'warn' }, [2, 3]],
    [{ level: 'error' }, [3]],
    [{ text: 'TIMEOUT' }, [1, 3]],
    [{ text: '.*' }, [2]],
    [{ level: 'warn', text: 'timeout' }, [3]],
    [{ text: 'timeout', limit: 2 }, [1, 3]],
  ])('are filtered by %o', (query, times) =>
    onCluster(async (db) => {
      await appendLogs(db, 'shop', 'a', [
        { ...lineAt(1), text: 'Timeout is 5 s' },
        { ...lineAt(2), level: 'warn', text: 'no match for .*' },
        { ...lineAt(3), level: 'error', text: 'failed:\na timeout' },
        lineAt(4),
      ])
      expect(timesOf(await readLogs(db, 'shop', query))).toEqual(times)
    })(),
  )

  it(
    'of a run include those of its descendants',
    onCluster(async (db) => {
      await appendLogs(db, 'shop', 'a', [lineAt(1), lineAt(2), { ...lineAt(3), run: 'child/$a.0', root: 'flow/1' }])
      expect(timesOf(await readLogs(db, 'shop', { run: 'flow/1' }))).toEqual([1, 3])
      expect(timesOf(await readLogs(db, 'shop', { run: 'child/$a.0' }))).toEqual([3])
    }),
  )

  it(
    'are followed without a gap or a repeat while they are written',
    onCluster(async (db, append) => {
      const times = Array.from({ length: 30 }, (_, at) => at)
      await append(0)
      const writing = (async () => {
        for (const time of times.slice(1)) await append(time)
      })()
      const seen: number[] = []
      for await (const lines of followLogs(db, 'shop', {}, new AbortController().signal)) {
        seen.push(...timesOf(lines))
        if (seen.includes(29)) break
      }
      await writing
      expect(seen).toEqual(times)
    }),
  )

  it(
    'lose their oldest lines by size and by age, even if two runners trim at once',
    onCluster(async (db, append) => {
      await Promise.all(Array.from({ length: 400 }, (_, time) => append(time)))
      const retention = { ageMs: 1_000, bytes: 100 * SIZE }
      await Promise.all([trimLogs(db, 'shop', 400, retention), trimLogs(db, 'shop', 400, retention)])
      expect((await readLogs(db, 'shop'))[0]!.time).toBe(305)
      await trimLogs(db, 'shop', 1_398, retention)
      expect(timesOf(await readLogs(db, 'shop'))).toEqual([398, 399])
      expect(await append(400)).toBe(3 * SIZE)
    }),
  )
})
