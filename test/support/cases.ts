// The only two ways in which a run may leave out cases of a table. Both count what they leave out, and the run reports
// the totals at its end (omissions-reporter.ts).
//
// A table that ran only its first row in CI would leave behaviours untested without a word. So
// test/conventions/tiers.test.ts rejects other ways to make a case depend on the tier.
import { inject, TestRunner } from 'vitest'

/** Which cases of tables a run includes. `selectTests` in tools/lib/tiers.mjs decides that. */
type Cases = 'firstCases' | 'everyBehaviour' | 'everySeed'

declare module 'vitest' {
  interface ProvidedContext {
    cases: Cases
  }

  interface TaskMeta {
    omittedCases?: number
    omittedSeeds?: number
  }
}

interface TableApi {
  each(cases: readonly unknown[]): unknown
}

/**
 * Marks a table that would slow down `npm test`, which then runs only its first case. `.ci/run` runs every case, and so
 * does any run that names the file. A slow file has no use for this mark, because `npm test` does not run it at all.
 *
 * @example
 * expensive(it).each(['crash', 'pause', 'partition'])('survives a %s', async (fault) => {})
 */
export function expensive<Api extends TableApi>(api: Api): Pick<Api, 'each'> {
  if (inject('cases') !== 'firstCases') return api
  return { each: (cases) => api.each(keepFirst(cases, 'omittedCases')) }
}

/**
 * Returns only the first seed, except in `npm test -- full` and in a run that names the file. The seeds must all try the
 * same behaviour, because `.ci/run` never sees the others.
 *
 * @example
 * it.each(sampleSeeds([1, 2, 3]))('loses no write while nodes crash (seed %i)', async (seed) => {})
 */
export function sampleSeeds(seeds: readonly number[]): readonly number[] {
  return inject('cases') === 'everySeed' ? seeds : keepFirst(seeds, 'omittedSeeds')
}

function keepFirst<Case>(cases: readonly Case[], counter: 'omittedCases' | 'omittedSeeds'): readonly Case[] {
  const kept = cases.slice(0, 1)
  const { meta } = TestRunner.getCurrentSuite().file
  meta[counter] = (meta[counter] ?? 0) + cases.length - kept.length
  return kept
}
