import { describe, expect, it } from 'vitest'
import { badRelease, CHANGES, DEFECTS, OUTAGES, unreachableRunner } from '../../sim/serverless/failing.js'
import { Model } from '../../sim/serverless/model.js'
import { withRunner } from '../../sim/serverless/platform.js'

describe('under load', () => {
  it.each(Object.keys(DEFECTS))('a release that %s is rolled back, and no call fails', (defect) =>
    withRunner(async (platform) => {
      await badRelease(platform, new Model(platform.cluster), defect)
      expect(await platform.status()).toMatchObject({ release: 1, failedRelease: { release: 2, rolledBackTo: 1 } })
    }),
  )

  const cases = Object.keys(OUTAGES).flatMap((outage) =>
    Object.keys(CHANGES).map((change) => [outage, change] as const),
  )
  it.each(cases)('with a %s, old code runs nothing new after a %s has returned', (outage, change) =>
    withRunner(async (platform) => {
      await unreachableRunner(platform, new Model(platform.cluster), [outage, change])
      expect(await platform.status()).toMatchObject({ state: 'awake', failedRelease: null })
    }),
  )
})
