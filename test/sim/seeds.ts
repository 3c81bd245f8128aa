import { runKindOf } from '../../src/testing/simulator/plans/run-kinds.js'

/** Number of simulated minutes that must count in every full build; chosen for two cores. */
export const COUNTED = 200

/** Some more than must count, as in some runs too little happens. The list also contains seeds of other kinds. */
export const fixed: readonly number[] = seedsWithMinutes(COUNTED + 10)

/** Each is run twice, to check that only the seed determines what happens. */
export const twice: readonly number[] = Array.from({ length: 10 }, (_, at) => 2_001 + at)

/** Seeds for the tests; a full build also runs the whole list. */
export const few: readonly number[] = fixed.slice(1, 2)

function seedsWithMinutes(count: number): readonly number[] {
  const seeds: number[] = []
  for (let seed = 1, minutes = 0; minutes < count; seed++) {
    seeds.push(seed)
    if (runKindOf(seed) === 'minute') minutes++
  }
  return seeds
}
