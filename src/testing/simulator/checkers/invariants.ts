import { descriptorsOf } from '../health.js'
import type { SimNode } from '../node.js'
import type { ClusterCheckers } from './cluster.js'
import { findSharedKeys } from './merges.js'
import { checkStored } from './stored.js'
import { findPreambleDuplicate } from './wal-preamble.js'

/** Checks the invariants that must hold at any time, even during faults. */
export function checkInvariants(checkers: ClusterCheckers, nodes: readonly SimNode[]): void {
  for (const { id, endpoint, store, isServing, disk } of nodes) {
    if (store === null || !isServing) continue
    const repeated = findPreambleDuplicate(disk.files)
    checkers.violations.require(repeated === null, () => `${endpoint}: ${repeated}`)
    // A replica without data, such as one that awaits a snapshot, may have an outdated span that overlaps others.
    const initialized = [...store.replicas].filter((replica) => replica.hasState)
    checkers.checkNoOverlap(
      id,
      initialized.map((replica) => replica.descriptor),
    )
    const shared = findSharedKeys(initialized)
    checkers.violations.require(shared === null, () => `${endpoint}: ${shared}`)
    checkers.queues.check(id, store.queues())
  }
  checkers.durability.checkQuorums()
}

/**
 * Checks that hold when all faults are healed and nothing is in progress: all replicas of a range are equal, and the
 * ranges partition the keys.
 */
export function checkConvergedInvariants(checkers: ClusterCheckers, nodes: readonly SimNode[]): void {
  checkInvariants(checkers, nodes)
  for (const { id, store } of nodes) {
    for (const replica of store?.replicas ?? []) if (replica.hasState) checkers.checkSessionTable(id, replica)
  }
  checkers.checkKeySpaceCovered([...descriptorsOf(nodes).values()])
}

/**
 * Starts comparing each replica's stored records with the model. The cluster must be idle. Returns a function that
 * reports how many replicas are still being read.
 */
export function checkAllStored({ violations, records }: ClusterCheckers, nodes: readonly SimNode[]): () => number {
  let unread = 0
  for (const { endpoint, store, state } of nodes) {
    for (const replica of store?.replicas ?? []) {
      if (state === null || !replica.hasState) continue
      unread++
      checkStored(endpoint, { replica, state }, { model: records, violations }, () => void unread--)
    }
  }
  return () => unread
}
