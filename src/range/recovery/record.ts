import type { NodeId, Version } from '../../base/ids.js'
import type { Loss, NodeSurvey, RecoveryRecord } from '../../base/recovery.js'

/** A record travels between nodes as one message. */
const LOSSES_CHARACTERS_MAX = 256 * 1024

/** `losses`: in key order. */
export function recordOf(
  surveys: readonly NodeSurvey[],
  { nowMs, lost, losses }: { nowMs: number; lost: readonly NodeId[]; losses: readonly Loss[] },
): RecoveryRecord {
  const peers = surveys.flatMap((survey) => survey.peers)
  const rejoinsOf = (node: NodeId) => new Set(peers.flatMap((peer) => (peer.node === node ? peer.rejoins : [])))
  // Also those that were decommissioned while they were down: nobody could tell them of a replaced range any more.
  const absent = peers.map(({ node }) => node).filter((node) => !surveys.some((survey) => survey.node === node))
  return {
    atMs: Math.max(Math.floor(nowMs), ...recordsIn(surveys).map(({ atMs }) => atMs + 1)),
    lost: [...new Set([...lost, ...absent])].map((node) => ({ node, rejoins: [...rejoinsOf(node)] })),
    losses: shortened(losses.map(({ span, after }) => ({ span, after }))),
  }
}

/** Each once, oldest first. */
export function recordsIn(surveys: readonly NodeSurvey[]): readonly RecoveryRecord[] {
  const all = new Map(surveys.flatMap(({ records }) => records).map((record) => [record.atMs, record]))
  return [...all.values()].sort((a, b) => a.atMs - b.atMs)
}

/** Joins neighbours until they fit. That may name more writes, but never fewer. */
function shortened(losses: readonly Loss[]): readonly Loss[] {
  if (JSON.stringify(losses).length <= LOSSES_CHARACTERS_MAX) return losses
  const pairs = Array.from({ length: Math.ceil(losses.length / 2) }, (_, at) => {
    const [left, right = left] = losses.slice(2 * at, 2 * at + 2) as [Loss, Loss?]
    return {
      span: { start: left.span.start, end: right.span.end },
      after: Math.min(left.after, right.after) as Version,
    }
  })
  return shortened(pairs)
}
