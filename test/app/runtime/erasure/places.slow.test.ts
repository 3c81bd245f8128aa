import { expect, it } from 'vitest'
import { deleteApp, fn } from '../../../../src/app/index.js'
import { SETTINGS } from '../../../sim/serverless/model.js'
import { withRunner } from '../../../sim/serverless/platform.js'
import { type Fixture, scenario } from '../entities/fixtures.js'
import { Book, LIMITS, PLACES, type Place, RETENTION_MS, SHORT_LIVED_PLACES } from './places.js'
import { MARKER, rowsWith } from './search.js'

const ALL_PLACES = Object.entries({ ...PLACES, ...SHORT_LIVED_PLACES })

function withMarker(place: Place, body: (fixture: Fixture) => Promise<void>): Promise<void> {
  return scenario({ modules: place.modules, limits: LIMITS }, async (fixture) => {
    await place.store(fixture)
    await fixture.cluster.clock.sleep('2s')
    expect(await rowsWith(fixture.cluster.db)).toContainEqual(expect.stringMatching(place.row))
    await body(fixture)
  })
}

it.each(Object.entries(PLACES))('an erasure removes %s at once', (_, place) =>
  withMarker(place, async (fixture) => {
    await place.forget?.(fixture)
    await place.erase(fixture.app)
    expect(await rowsWith(fixture.cluster.db)).toEqual([])
  }),
)

it.each(ALL_PLACES.filter(([, place]) => !place.outlivesRetention))(
  'retention removes %s from an idle app whose host has been replaced',
  (_, place) =>
    withMarker(place, async (fixture) => {
      await place.forget?.(fixture)
      await fixture.hosts[0]!.restart()
      // Simulated time is most of this file's cost, so the wait ends as soon as the rows have gone.
      const { clock, db } = fixture.cluster
      const deadlineMs = clock.nowMs() + 2 * RETENTION_MS
      while (clock.nowMs() < deadlineMs && (await rowsWith(db)).length > 0) await clock.sleep('5s')
      expect(await rowsWith(fixture.cluster.db)).toEqual([])
    }),
)

it.each(ALL_PLACES)('deleting the app removes %s, and every other row', (_, place) =>
  withMarker(place, async ({ cluster, hosts }) => {
    await hosts[0]!.close()
    await deleteApp(cluster.db, 'test')
    expect(await rowsWith(cluster.db, '')).toEqual([])
  }),
)

it('a deployed app wakes from its sleep to delete what has expired', () =>
  withRunner(async (platform) => {
    const length = fn('length', { shards: 1, retention: '1m' }, (_, text: string) => text.length)
    await platform.deploy({ settings: SETTINGS, load: () => [Book, length] })
    const app = await platform.addCaller()
    await Promise.all([app.entity(Book, 'b').forget(MARKER), app.invoke(length, MARKER.repeat(20_000))])
    await app.close()
    await platform.untilAsleep()
    expect(await rowsWith(platform.db)).not.toEqual([])
    platform.cluster.scheduler.skippedMs += 59 * 60_000
    await platform.sleep(7 * 60_000)
    expect([await rowsWith(platform.db), platform.children()]).toEqual([[], []])
  }))
