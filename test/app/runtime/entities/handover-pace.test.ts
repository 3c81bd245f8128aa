import { expect, it, vi } from 'vitest'
import { OutgoingHandovers } from '../../../../src/app/runtime/owner/handover.js'
import type { Shard } from '../../../../src/app/runtime/owner/shard.js'
import { FakeClock } from '../../../client/fake-clock.js'

it.each([
  ['one at a time by default', undefined, 1],
  ['at once in development', true, 3],
])('shards with 50 entities each are handed over %s', (_, handsOverAtOnce, expected) => {
  const clock = new FakeClock()
  const handovers = new OutgoingHandovers({ clock, handsOverAtOnce }, () => true)
  const release = vi.fn()
  const parts = { phase: 'owned', activations: { size: 50 }, ticker: { stop() {} }, commits: { afterCommit() {} } }
  for (let count = 0; count < 3; count++) handovers.add({ ...parts, release } as unknown as Shard)
  clock.advance(500)
  expect(release).toHaveBeenCalledTimes(expected)
})
