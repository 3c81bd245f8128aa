import type { SimNode } from '../node.js'
import { descriptorsOf } from '../wholeness.js'
import type { ClusterCheckers } from './cluster.js'
import { repeatedAtHead } from './heads.js'
import { checkStored } from './stored.js'

/** Checks the invariants that must hold at any time, even during faults. */
export function checkMoment(checkers: ClusterCheckers, nodes: readonly SimNode[]): void {
  for (const { id, place, store, serves, disk } of nodes) {
    if (store === null || !serves) continue
    const repeated = repeatedAtHead(disk.files)
    checkers.violations.require(repeated === null, () => `${place}: ${repeated}`)
    // Replicas without a state have an outdated descriptor.
    const here = [...store.replicas].filter((replica) => replica.hasState)
    checkers.spansOf(
      id,
      here.map((replica) => replica.descriptor),
    )
    checkers.queues.saw(id, store.queues())
  }
  checkers.durability.look()
}

/**
 * Checks that hold when all faults are healed and nothing is in progress: all replicas of a range are equal, and the
 * ranges partition the keys.
 */
export function checkRest(checkers: ClusterCheckers, nodes: readonly SimNode[]): void {
  checkMoment(checkers, nodes)
  for (const { id, store } of nodes) {
    for (const replica of store?.replicas ?? []) if (replica.hasState) checkers.remembers(id, replica)
  }
  checkers.partition([...descriptorsOf(nodes).values()])
}

/**
 * Starts comparing each replica's stored records with the model. The cluster must be idle. Returns a function that
 * reports how many replicas are still being read.
 */
export function checkAllStored({ violations, records }: ClusterCheckers, nodes: readonly SimNode[]): () => number {
  let open = 0
  for (const { place, store, state } of nodes) {
    for (const replica of store?.replicas ?? []) {
      if (state === null || !replica.hasState) continue
      open++
      checkStored(place, { replica, state }, { model: records, violations }, () => void open--)
    }
  }
  return () => open
}
