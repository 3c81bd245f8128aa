import { RARE_PATHS, type RarePath } from '../../../common/base/ports.js'
import type { SeededRandom } from '../world/random.js'

/** The probability of forcing each rare code path, like FoundationDB's BUGGIFY. A missing path is never forced. */
export type RareChances = Readonly<Partial<Record<RarePath, number>>>

/** Maximum probabilities: lower for paths that are reached more often. */
const CHANCE_MAX: Readonly<Record<RarePath, number>> = {
  'short entry': 0.5,
  'proposals full': 0.05,
  'reads full': 0.05,
  'late round': 0.2,
  'short page': 0.5,
  'early sync': 0.01,
  'log cut early': 0.5,
  'spare lost': 0.5,
  'leadership transferred': 0.0005,
  'late checkpoint': 0.7,
  'whole snapshot': 0.5,
  'merge without a node': 1,
  'term check refused': 0.5,
}

/** Enables about 30% of the rare code paths for a run, each with a random probability. */
export function randomRareChances(random: SeededRandom): RareChances {
  const paths = RARE_PATHS.filter(() => random.chance(0.3))
  return Object.fromEntries(paths.map((path) => [path, random.between(0, CHANCE_MAX[path])]))
}
