import { describe, expect, it } from 'vitest'
import { loadRows, SAVED_RELEASES } from '../../../../support/saved-rows.js'
import { PRODUCTION, withHost } from '../fixtures.js'
import { finishLenientRuns, LENIENT_MODULES, LENIENT_RESULTS, LENIENT_RUNS } from './lenient-runs.js'
import { finishRuns, leaveOpen, openRunsOf, planOf, STATE } from './open-runs.js'

const RELEASES = [
  ['the same code', false, { ...STATE, isPaused: false }],
  ['changed code', true, { ...STATE, isPaused: true }],
] as const

describe.each(SAVED_RELEASES)('the runs that %s has left open', (release) => {
  it.each(RELEASES)('finish correctly under %s', (_, isChanged, expected) =>
    withHost([], async ({ cluster, addHost }) => {
      const app = await loadRows(cluster, openRunsOf(release))
      await addHost([planOf({ isChanged })])
      expect(await finishRuns(app)).toEqual([expected, expected])
    }),
  )
})

it('the same runs have the same results if this release has started them', () =>
  withHost([planOf({ isChanged: false })], async ({ cluster }) => {
    const app = await cluster.app({ name: 'test' })
    await leaveOpen(app)
    const expected = { ...STATE, isPaused: false }
    expect(await finishRuns(app)).toEqual([expected, expected])
  }))

it('runs that 0.8.0 has begun keep its rules after the upgrade is finalized', () =>
  withHost(
    [],
    async ({ cluster, addHost }) => {
      const app = await loadRows(cluster, LENIENT_RUNS)
      await addHost(LENIENT_MODULES)
      expect(await finishLenientRuns(app)).toEqual(LENIENT_RESULTS)
    },
    PRODUCTION,
  ))
