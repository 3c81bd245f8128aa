import { isFullVolume } from './volume.js'

const FULL_VOLUME_RUNS = 1_000

/** Time limit of a property test whose full volume takes minutes on a slow machine. */
export const PROPERTY_MS_MAX = 900_000

/**
 * Returns fast-check parameters for `runs` runs, or in `npm test -- full` for `fullRuns`, which is at least 1,000. The
 * seed is fixed so that no build fails by chance. Set HOLDFAST_SEED to try another one.
 */
export function times(
  runs: number,
  seed: number,
  fullRuns = runs,
): { readonly numRuns: number; readonly seed: number } {
  const { HOLDFAST_SEED } = process.env
  const numRuns = isFullVolume ? Math.max(fullRuns, FULL_VOLUME_RUNS) : runs
  return { numRuns, seed: HOLDFAST_SEED === undefined ? seed : Number(HOLDFAST_SEED) }
}
