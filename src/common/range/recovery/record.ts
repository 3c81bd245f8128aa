import type { NodeId, Version } from '../../base/ids.js'
import { META_SPAN } from '../../base/keyspace.js'
import { knownLostNodes, type PossibleLoss, type NodeInventory, type RecoveryRecord, RESERVED_ID_MARKER } from '../../base/recovery.js'
import { overlaps } from '../../base/span.js'

/** A record travels between nodes as one message. */
const LOSSES_CHARACTERS_MAX = 256 * 1024
/** So many nodes may have joined while all survivors were down. */
const UNSEEN_NODES_MAX = 9

/** `losses`: in key order. */
export function createRecoveryRecord(
  inventories: readonly NodeInventory[],
  { nowMs, lost, losses }: { nowMs: number; lost: readonly NodeId[]; losses: readonly PossibleLoss[] },
): RecoveryRecord {
  const peers = inventories.flatMap((inventory) => inventory.peers)
  const rejoinsOf = (node: NodeId) => new Set(peers.flatMap((peer) => (peer.node === node ? peer.rejoins : [])))
  // Also those that were decommissioned while they were down: nobody could tell them of a replaced range any more.
  const peerIds = peers.map(({ node }) => node)
  const absent = [...peerIds, ...possibleNodes(inventories, losses)].filter(
    (node) => !inventories.some((inventory) => inventory.node === node),
  )
  // The peers include all ids of earlier records, which does not show that such nodes exist.
  const earlier = recoveryRecordsIn(inventories).flatMap((record) => record.lost)
  const seen = peers.filter(({ node, rejoins }) => rejoins.length > 0 || !earlier.some((each) => each.node === node))
  const known = new Set([...lost, ...knownLostNodes([...earlier, ...seen])])
  return {
    atMs: Math.max(Math.floor(nowMs), ...recoveryRecordsIn(inventories).map(({ atMs }) => atMs + 1)),
    lost: [...new Set([...lost, ...absent])].map((node) => ({
      node,
      rejoins: known.has(node) ? [...rejoinsOf(node)] : [RESERVED_ID_MARKER],
    })),
    losses: coarsenToFit(losses.map(({ span, after }) => ({ span, after }))),
  }
}

/**
 * A lost meta range may have admitted nodes that no survivor knows, and they may hold a majority of a replaced range.
 * Their ids can be given up because the new meta range counts on from above the record. One that survives knows its
 * nodes, and is yet to hand out the next ids.
 */
function possibleNodes(inventories: readonly NodeInventory[], losses: readonly PossibleLoss[]): readonly NodeId[] {
  if (!losses.some(({ span }) => overlaps(span, META_SPAN))) return []
  return Array.from({ length: highestNode(inventories) + UNSEEN_NODES_MAX }, (_, at) => (at + 1) as NodeId)
}

/** The highest id that is in use or was given up. */
export function highestNode(inventories: readonly NodeInventory[]): number {
  return inventories
    .flatMap(({ highest, peers }) => [highest, ...peers])
    .reduce((most, { node }) => Math.max(most, node), 0)
}

/** Each once, oldest first. */
export function recoveryRecordsIn(inventories: readonly NodeInventory[]): readonly RecoveryRecord[] {
  const all = new Map(inventories.flatMap(({ records }) => records).map((record) => [record.atMs, record]))
  return [...all.values()].sort((a, b) => a.atMs - b.atMs)
}

/** Joins neighbours until they fit. That may name more writes, but never fewer. */
function coarsenToFit(losses: readonly PossibleLoss[]): readonly PossibleLoss[] {
  if (JSON.stringify(losses).length <= LOSSES_CHARACTERS_MAX) return losses
  const pairs = Array.from({ length: Math.ceil(losses.length / 2) }, (_, at) => {
    const [left, right = left] = losses.slice(2 * at, 2 * at + 2) as [PossibleLoss, PossibleLoss?]
    return {
      span: { start: left.span.start, end: right.span.end },
      after: Math.min(left.after, right.after) as Version,
    }
  })
  return coarsenToFit(pairs)
}
