/**
 * Tells the uses of a name apart, in bounded space and without storing the name (decision 0146). For example, a run
 * that is started under the id of an erased run must not get that run's idempotency keys, so the keys include the id's
 * ordinal.
 *
 * `UseCounts` lists a short hash for each recent use. A name's *ordinal* is the list's generation and the number of
 * times that the name's hash is in the list. Once a use is counted, the name never has the same ordinal again. Other
 * names keep theirs, unless their hashes collide or the list overflows. An overflow empties the list and starts the
 * next generation, in which every name has a new ordinal.
 */
import { hash, type UseCounts } from '../rows.js'

/** A shard's record holds such a list, and is rewritten by every batch. */
export const RECENT_MAX = 32
/** A hash of 16 bits cannot identify the person whose data was erased. */
const HASH_MASK = 0xffff

export const NO_USES: UseCounts = { generation: 0, recent: [] }

export function ordinalOf(counts: UseCounts, name: string): string {
  return `${counts.generation}.${usesOf(counts, name)}`
}

/** Returns how many uses of the name have been counted in the current generation. */
export function usesOf({ recent }: UseCounts, name: string): number {
  const nameHash = hash(name) & HASH_MASK
  return recent.filter((each) => each === nameHash).length
}

export function withUse({ generation, recent }: UseCounts, name: string): UseCounts {
  if (recent.length >= RECENT_MAX) return { generation: generation + 1, recent: [] }
  return { generation, recent: [...recent, hash(name) & HASH_MASK] }
}
