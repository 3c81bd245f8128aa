import { runKindOf } from '../store/run-kinds.js'

/** The number of one-minute runs with enough activity that `npm run sim -- --ci` requires. Sized for two cores. */
export const ACTIVE_RUNS_MIN = 200

/**
 * The seeds of `npm run sim -- --ci`. There are a few spare one-minute runs, because some have too little activity to
 * count. The list also includes the other kinds of run.
 */
export const CI_SEEDS: readonly number[] = seedsWithMinutes(ACTIVE_RUNS_MIN + 10)

/** Seeds that are run twice, to check that the simulation is deterministic. */
export const DETERMINISM_SEEDS: readonly number[] = Array.from({ length: 10 }, (_, at) => 2_001 + at)

/** The sample of `CI_SEEDS` that runs under Vitest. */
export const SMOKE_SEEDS: readonly number[] = CI_SEEDS.slice(1, 2)

function seedsWithMinutes(count: number): readonly number[] {
  const seeds: number[] = []
  for (let seed = 1, minutes = 0; minutes < count; seed++) {
    seeds.push(seed)
    if (runKindOf(seed) === 'minute') minutes++
  }
  return seeds
}
