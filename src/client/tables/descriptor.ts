import type { Version } from '../../common/base/ids.js'
import { VERSION_TICKS_PER_MS } from '../../common/base/version.js'

// A table's descriptor is the row that lists its indexes. Writers maintain the indexes of the descriptor, not those of
// their own code, so that an old program does not skip a new index.
//
// Checking that row in every write would send all writes through one range. Instead, writers cache it under a lease
// that is measured in versions:
//
// - A change of the maintained indexes is announced at least `LEASE` before the version at which it takes effect.
// - So a descriptor that was read at version S knows every change up to S + `LEASE`.
// - A writer's commit is refused unless its version is below that, and below the next change that it knows of.
//
// Every commit therefore maintains exactly the indexes in force at its version, whatever the clocks do.
//
// F1 and CockroachDB need intermediate states, because two versions of their schema are in use at once. Here all
// writers switch at one version. The backfill lists the keys in a snapshot above it, and rereads each row in the
// transaction that indexes it. An index is a list of fields and not a function, because old programs would not have its
// code. Schemas validate only writes, or a change would make old rows unreadable, even for the update that fixes them.

export const LEASE_MS = 10_000
export const LEASE = LEASE_MS * VERSION_TICKS_PER_MS

export interface IndexDescriptor {
  /** Part of the keys of its entries. Ids are never reused. */
  readonly id: number
  readonly name: string
  readonly on: readonly string[]
  readonly unique: boolean
  /** Only a ready index is read. */
  readonly state: 'building' | 'ready' | 'dropping'
  /** Commits with `from` <= version < `until` maintain the index. */
  readonly from: number
  readonly until: number | null
}

export interface TableDescriptor {
  readonly key: readonly string[]
  readonly indexes: readonly IndexDescriptor[]
  readonly nextIndexId: number
}

/** A descriptor with all changes that were committed up to version `readAt`. */
export interface LeasedDescriptor extends TableDescriptor {
  readonly readAt: number
}

export function indexesInForce({ indexes }: TableDescriptor, version: number): IndexDescriptor[] {
  return indexes.filter(({ from, until }) => from <= version && (until === null || version < until))
}

/** The lowest version at which other indexes may be in force than at `version`. */
export function nextPossibleChange({ indexes, readAt }: LeasedDescriptor, version: number): Version {
  const announced = indexes.flatMap(({ from, until }) => [from, until ?? 0]).filter((change) => change > version)
  return Math.min(readAt + LEASE, ...announced) as Version
}
