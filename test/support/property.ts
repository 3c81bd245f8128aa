import { isFullVolume } from './volume.js'

const AT_LEAST = 1_000

/** Time limit of a property test whose full volume takes minutes on a slow machine. */
export const PROPERTY_MS_MAX = 900_000

/**
 * Parameters of a property test with `runs` runs, or at least 1,000 at full volume (`npm test -- full`). The seed is fixed,
 * so that no build fails by chance; use HOLDFAST_SEED=N for other runs. fast-check prints seed and path of every
 * failure.
 */
export function times(runs: number, seed: number): { readonly numRuns: number; readonly seed: number } {
  const { HOLDFAST_SEED } = process.env
  const numRuns = isFullVolume ? Math.max(runs, AT_LEAST) : runs
  return { numRuns, seed: HOLDFAST_SEED === undefined ? seed : Number(HOLDFAST_SEED) }
}
