/** The index and the counters in which a shard keeps the queues of a workflow with the option `queue`. */
import type { RunIndexEntry, StoredShardSummary } from '../rows.js'

/** An arrival is about the cluster time in these units, but higher than every earlier one of its shard. */
export const ARRIVALS_PER_MS = 1_000

/** No task, status or tag has these names. */
export const QUEUE_COUNTERS = { holders: '#queueHolders', waiters: '#queueWaiters' } as const

/** Where a run stands in its queue. */
export interface Standing {
  readonly key: string
  /** At most one run of a queue has the turn. It comes first in the index. */
  readonly hasTurn: boolean
  /** For a waiter its arrival, and otherwise the time of its turn, in the same unit. */
  readonly order: number
}

export interface QueueEntry extends Standing {
  readonly id: string
}

export type QueueIndexEntry = Extract<RunIndexEntry, readonly ['queue', ...unknown[]]>

export function queueIndexEntry(id: string, listing: { readonly queue?: Standing | undefined } | null) {
  if (listing?.queue === undefined) return null
  const { key, hasTurn, order } = listing.queue
  return ['queue', key, hasTurn ? 0 : 1, order, id] satisfies QueueIndexEntry
}

export function parseQueueEntry([, key, section, order, id]: QueueIndexEntry): QueueEntry {
  return { key, hasTurn: section === 0, order, id }
}

export function queueCounterOf({ hasTurn }: Standing): string {
  return hasTurn ? QUEUE_COUNTERS.holders : QUEUE_COUNTERS.waiters
}

export function queuedRunsIn({ counts = {} }: StoredShardSummary): number {
  return (counts[QUEUE_COUNTERS.holders] ?? 0) + (counts[QUEUE_COUNTERS.waiters] ?? 0)
}

export function isSameStanding(a: Standing | undefined, b: Standing | undefined): boolean {
  return a?.key === b?.key && a?.hasTurn === b?.hasTurn && a?.order === b?.order
}
