import type { NodeId, Version } from '../../base/ids.js'
import { META_SPAN } from '../../base/keyspace.js'
import {
  knownLostNodes,
  type NodeInventory,
  type PossibleLoss,
  RESERVED_ID_MARKER,
  type RecoveryRecord,
} from '../../base/recovery.js'
import { overlaps } from '../../base/span.js'

/** Limits the size of a recovery record, which must fit into one peer message. */
const LOSSES_CHARACTERS_MAX = 256 * 1024
/** The assumed maximum number of nodes that joined without any survivor knowing. */
const UNSEEN_NODES_MAX = 9

/**
 * Builds the permanent record of a loss-of-quorum recovery: the nodes to fence off (which all survivors reject from
 * then on), and the writes that may be lost. `inventories` are the survivors' reports on their replicas and peers.
 * `losses` must be in key order.
 */
export function createRecoveryRecord(
  inventories: readonly NodeInventory[],
  { nowMs, lost, losses }: { nowMs: number; lost: readonly NodeId[]; losses: readonly PossibleLoss[] },
): RecoveryRecord {
  const peers = inventories.flatMap((inventory) => inventory.peers)
  const rejoinsOf = (node: NodeId) => new Set(peers.flatMap((peer) => (peer.node === node ? peer.rejoins : [])))
  // Fence off every absent peer, even one that was decommissioned while down. It could never learn that its ranges were
  // replaced.
  const peerIds = peers.map(({ node }) => node)
  const absent = [...peerIds, ...possibleNodes(inventories, losses)].filter(
    (node) => !inventories.some((inventory) => inventory.node === node),
  )
  // Separate the nodes known to have existed from ids that are only fenced off as a precaution (see `possibleNodes`).
  // Being in `peers` is not enough, because `peers` also lists the ids that earlier recoveries reserved.
  const earlier = recoveryRecordsIn(inventories).flatMap((record) => record.lost)
  const seen = peers.filter(({ node, rejoins }) => rejoins.length > 0 || !earlier.some((each) => each.node === node))
  const known = new Set([...lost, ...knownLostNodes([...earlier, ...seen])])
  return {
    // The time identifies the record, so it must be above that of all earlier records, even if the clock went back.
    atMs: Math.max(Math.floor(nowMs), ...recoveryRecordsIn(inventories).map(({ atMs }) => atMs + 1)),
    lost: [...new Set([...lost, ...absent])].map((node) => ({
      node,
      // A lost node is readmitted only after a `holdfast node rejoin` that is not in this list.
      rejoins: known.has(node) ? [...rejoinsOf(node)] : [RESERVED_ID_MARKER],
    })),
    losses: coarsenToFit(losses.map(({ span, after }) => ({ span, after }))),
  }
}

/**
 * Returns the node ids to fence off as a precaution.
 *
 * The meta range assigns node ids. If it was lost, it may have admitted nodes that no survivor knows, and those could
 * return with a quorum of a range that has been replaced. So the next few ids are fenced off too, and the new meta
 * range assigns ids above them. If the meta range survived, it knows all nodes, and no precaution is needed.
 */
function possibleNodes(inventories: readonly NodeInventory[], losses: readonly PossibleLoss[]): readonly NodeId[] {
  if (!losses.some(({ span }) => overlaps(span, META_SPAN))) return []
  return Array.from({ length: highestNode(inventories) + UNSEEN_NODES_MAX }, (_, index) => (index + 1) as NodeId)
}

/** The highest node id that is in use or reserved by an earlier recovery. */
export function highestNode(inventories: readonly NodeInventory[]): number {
  return inventories
    .flatMap(({ highest, peers }) => [highest, ...peers])
    .reduce((most, { node }) => Math.max(most, node), 0)
}

/** The distinct recovery records of all nodes, oldest first. */
export function recoveryRecordsIn(inventories: readonly NodeInventory[]): readonly RecoveryRecord[] {
  const all = new Map(inventories.flatMap(({ records }) => records).map((record) => [record.atMs, record]))
  return [...all.values()].sort((a, b) => a.atMs - b.atMs)
}

/** Merges adjacent losses until the list fits the size limit. This may overstate the loss, but never understates it. */
function coarsenToFit(losses: readonly PossibleLoss[]): readonly PossibleLoss[] {
  if (JSON.stringify(losses).length <= LOSSES_CHARACTERS_MAX) return losses
  const pairs = Array.from({ length: Math.ceil(losses.length / 2) }, (_, index) => {
    const [left, right = left] = losses.slice(2 * index, 2 * index + 2) as [PossibleLoss, PossibleLoss?]
    return {
      span: { start: left.span.start, end: right.span.end },
      after: Math.min(left.after, right.after) as Version,
    }
  })
  return coarsenToFit(pairs)
}
