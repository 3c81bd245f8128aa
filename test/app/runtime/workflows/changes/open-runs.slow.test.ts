import { expect, it } from 'vitest'
import type { App } from '../../../../../src/app/index.js'
import { loadRows } from '../../../../support/saved-rows.js'
import { withHost } from '../fixtures.js'
import { leaveOpen, OPEN_RUNS, planOf } from './open-runs.js'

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

it.each(RELEASES)('the runs that 0.7.0 has left open finish correctly under %s', (_, isChanged, expected) =>
  withHost([], async ({ cluster, addHost }) => {
    const app = await loadRows(cluster, OPEN_RUNS)
    await addHost([planOf({ isChanged })])
    expect(await finishRuns(app)).toEqual([expected, expected])
  }),
)

it('the same runs have the same results if this release has started them', () =>
  withHost([planOf({ isChanged: false })], async ({ cluster }) => {
    const app = await cluster.app({ name: 'test' })
    await leaveOpen(app)
    const expected = { ...STATE, isPaused: false }
    expect(await finishRuns(app)).toEqual([expected, expected])
  }))
