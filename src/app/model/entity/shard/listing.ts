import { isEqualValue } from '../values/equality.js'

/** The properties by which a shard indexes and counts an entity. Only workflow runs have a listing. */
export interface Listing {
  /** The run's status. `updatedAt` is the cluster time at which the run entered it. */
  readonly status: string
  readonly updatedAt: number
  /** The run's labels, as `name=value`. */
  readonly labels?: readonly string[] | undefined
  /** The run's fairness key while it has tasks to execute, otherwise null. */
  readonly busyKey: string | null
  /** For the child of a run, its topmost ancestor as `workflow/id`. */
  readonly root?: string | undefined
  /** Counters that include this run, besides the counter for its status. They change only with `status` or `tagsKey`. */
  tags(): Iterable<string>
  readonly tagsKey?: string
}

/** Returns whether two listings have the same index entries and counters. */
export function isSameListing(a: Listing | null, b: Listing | null): boolean {
  if (a === null || b === null) return a === b
  return (
    a.status === b.status &&
    a.updatedAt === b.updatedAt &&
    a.busyKey === b.busyKey &&
    a.root === b.root &&
    a.tagsKey === b.tagsKey &&
    isEqualValue(a.labels, b.labels)
  )
}

/** Copies a listing, because its `tags` closure would keep the decoded state from being garbage collected. */
export function detachedListing(listing: Listing): Listing {
  const tags = [...listing.tags()]
  return { ...listing, tags: () => tags }
}
