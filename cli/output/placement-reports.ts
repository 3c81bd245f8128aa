import { setTimeout } from 'node:timers/promises'
import { errorCatalogue, HoldfastError } from '../../src/common/base/errors.js'
import { META_RANGE } from '../../src/common/base/ids.js'
import type { ClusterStatus, Holdfast, PlacementReport } from '../../src/client/index.js'
import { ignoreUnavailable } from '../context.js'
import { EXIT_UNAVAILABLE } from './failure.js'

const EVERY_MS = 1_000
const EXTRA_DEADLINE_MS = 1_000

/** What placement adds to a status, which must also be shown in an outage. Null: it does not answer at once. */
export async function placementBeside(db: Holdfast, { ranges }: ClusterStatus): Promise<PlacementReport | null> {
  if (!ranges.some(({ id, leader }) => id === META_RANGE && leader !== null)) return null
  return ignoreUnavailable(() => db.cluster.placement({ timeout: EXTRA_DEADLINE_MS }))
}

/** A report every second, without end. While the cluster gives none: the reason. */
export async function* placementReports(db: Holdfast): AsyncGenerator<PlacementReport | string> {
  for (; ; await setTimeout(EVERY_MS)) {
    yield db.cluster.placement().catch((error: unknown) => {
      if (!(error instanceof HoldfastError) || errorCatalogue[error.code].exit !== EXIT_UNAVAILABLE) throw error
      return `waiting for the leader of the meta range (\`holdfast status\` works without it): ${error.message}`
    })
  }
}
