import { setTimeout } from 'node:timers/promises'
import { errorCatalogue, HoldfastError } from '../src/base/errors.js'
import type { Holdfast, PlacementReport } from '../src/client/index.js'
import { EXIT_UNAVAILABLE } from './failure.js'

const EVERY_MS = 1_000

/** A report every second, without end. While the cluster gives none: the reason. */
export async function* placementReports(db: Holdfast): AsyncGenerator<PlacementReport | string> {
  for (; ; await setTimeout(EVERY_MS)) {
    yield db.cluster.placement().catch((error: unknown) => {
      if (!(error instanceof HoldfastError) || errorCatalogue[error.code].exit !== EXIT_UNAVAILABLE) throw error
      return `waiting for the leader of the meta range: ${error.message}`
    })
  }
}
