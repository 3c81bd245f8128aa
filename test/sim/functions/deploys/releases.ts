/** The releases that a team deploys, and the order in which it does so. */
import type { SeededRandom } from '../../../../src/testing/simulator/world/random.js'

/** Mistakes that stall runs or fail updates. A rollback must be all that those runs need. */
export const HARMS = ['a renamed step', 'a bug in the loop', 'a bug in an update', 'a removed handler'] as const

export const STORIES = [...HARMS, 'a forgotten patch', 'a needless rollback'] as const
export type Story = (typeof STORIES)[number]

export interface Release {
  /**
   * All code except `old` has a new handler, a higher limit in an update, new fields with defaults, and a step that has
   * moved within a loop. The name says whether a patch or a new version guards that move.
   */
  readonly code: 'old' | 'patch' | 'version' | 'unguarded'
  readonly harm?: (typeof HARMS)[number]
}

export const FIRST_RELEASE: Release = { code: 'old' }

/** Returns the releases that follow the first. The last one must be able to continue every run. */
export function releasesOf(story: Story, random: SeededRandom): Release[] {
  const changed: Release = { code: random.pick(['patch', 'version'] as const) }
  if (story === 'a forgotten patch') return [{ code: 'unguarded' }, { code: 'patch' }]
  if (story === 'a needless rollback') return [changed, FIRST_RELEASE, changed]
  return random.pick([
    [{ ...FIRST_RELEASE, harm: story }, FIRST_RELEASE],
    [{ ...FIRST_RELEASE, harm: story }, FIRST_RELEASE, changed],
    [changed, { ...changed, harm: story }, changed],
  ])
}
