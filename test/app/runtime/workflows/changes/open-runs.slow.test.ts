import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import type { App } from '../../../../../src/app/index.js'
import type { RowKey } from '../../../../../src/app/model/entity/rows.js'
import { readTail } from '../../../../../src/app/runtime/base/log.js'
import { withHost } from '../fixtures.js'
import { leaveOpen, planOf } from './open-runs.js'

const rowsOf = (release: string): [RowKey, base64: string][] =>
  JSON.parse(readFileSync(`test/app/runtime/workflows/changes/open-runs-${release}.json`, 'utf8'))
const STATE = { rate: 2, rounds: 0, seats: 5, refusals: 1, tips: 1_000, count: 4, fees: 5 }

const RELEASES = [
  ['the same code', false, { ...STATE, isPaused: false }],
  ['changed code', true, { ...STATE, isPaused: true }],
] as const

async function finishRuns(app: App): Promise<unknown[]> {
  const results: unknown[] = []
  for (const id of ['round-0', 'round-1']) {
    const run = app.getRun('plan', id)
    await run.signal('tip', 4)
    await run.signal('end')
    results.push(await run.result())
  }
  return results
}

// 0.5.0 has not converted the journals of 0.4.0, so its clusters can hold both.
const CASES = ['0.4.0', '0.5.0'].flatMap((release) => RELEASES.map((each) => [release, ...each] as const))

it.each(CASES)('the runs that %s has left open finish correctly under %s', (release, _, isChanged, expected) =>
  withHost([], async ({ cluster, addHost }) => {
    const { db, clock } = cluster
    // The rows are from the first seconds of another simulation.
    await clock.sleep('5s')
    await Promise.all(
      rowsOf(release).map(([key, value]) => db.put(key, Buffer.from(value, 'base64'), { codec: 'msgpack', raw: true })),
    )
    await addHost([planOf({ isChanged })])
    // The first client has the same id as in that simulation, so its calls would look like retries.
    const app = await cluster.app({ name: 'test' })
    expect(await finishRuns(app)).toEqual([expected, expected])
    // 0.5.0 would misread the new turns, and refuses a later format than its own.
    const { tail } = await readTail(db, { shard: { app: 'test', type: 'plan', number: 0 }, id: 'round-0' })
    expect(tail?.snapshot.schemaVersion).toBeGreaterThan(6)
  }),
)

it('the same runs have the same results if this release has started them', () =>
  withHost([planOf({ isChanged: false })], async ({ cluster }) => {
    const app = await cluster.app({ name: 'test' })
    await leaveOpen(app)
    const expected = { ...STATE, isPaused: false }
    expect(await finishRuns(app)).toEqual([expected, expected])
  }))
