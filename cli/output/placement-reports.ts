import { setTimeout } from 'node:timers/promises'
import type { ClusterStatus, Holdfast, PlacementReport } from '../../src/client/index.js'
import { errorCatalogue, HoldfastError } from '../../src/common/base/errors.js'
import { META_RANGE } from '../../src/common/base/ids.js'
import { ignoreUnavailable } from '../context.js'
import { EXIT_UNAVAILABLE } from './exit-codes.js'

const POLL_MS = 1_000
const OPTIONAL_REPORT_TIMEOUT_MS = 1_000

/**
 * Fetches the placement report that supplements a status. Returns null unless it is available promptly, because the
 * status must also be shown during an outage.
 */
export async function tryPlacement(db: Holdfast, { ranges }: ClusterStatus): Promise<PlacementReport | null> {
  if (!ranges.some(({ id, leader }) => id === META_RANGE && leader !== null)) return null
  return ignoreUnavailable(() => db.cluster.placement({ timeout: OPTIONAL_REPORT_TIMEOUT_MS }))
}

/**
 * Yields a placement report every second, forever. While the cluster is unavailable it yields an explanation instead.
 */
export async function* placementReports(db: Holdfast): AsyncGenerator<PlacementReport | string> {
  for (; ; await setTimeout(POLL_MS)) {
    yield db.cluster.placement().catch((error: unknown) => {
      if (!(error instanceof HoldfastError) || errorCatalogue[error.code].exit !== EXIT_UNAVAILABLE) throw error
      return `waiting for the leader of the meta range (\`holdfast status\` works without it): ${error.message}`
    })
  }
}
