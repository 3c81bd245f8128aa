/**
 * Tells apart the entities that have had one id, for `ctx.scopedId` (decision 0146).
 *
 * An incarnation lasts from a creation to the next deletion. Incarnations are counted, because a time or a revision would
 * differ when a creation is repeated after a restore. The entity's log keeps the count, and hands it over to its shard's
 * `UseCounts` when it is purged. Both yield the same next incarnation, so it does not matter whether the purge comes first.
 */
import { ID_LENGTH_MAX, isId } from '../definition.js'
import type { Incarnation, Snapshot, UseCounts } from '../rows.js'
import { escapedName } from '../values/escaped-name.js'
import { NO_USES, usesOf, withUse } from './use-counts.js'

type StoredIncarnations = Pick<Snapshot, 'incarnation' | 'latestIncarnation'>

/** Stands for an entity that no command has created. Counted incarnations start at 1. */
const UNCOUNTED: Incarnation = { generation: 0, count: 0 }

/** Whether an id has the form of those that `ctx.scopedId` returns. */
export function isScopedId(id: string): boolean {
  return id.includes('/') && /~\d+(\.\d+)?$/.test(id)
}

/** What a shard knows about the earlier logs of an id. */
export interface EarlierLogs {
  /** The shard's counts of purged ids. */
  readonly counts: UseCounts
  /** The id's latest incarnation, if `counts` were frozen by a restore before its log was purged. */
  readonly latest?: Incarnation | undefined
}

const NONE_PURGED: EarlierLogs = { counts: NO_USES }

/** The incarnations of one id, as far as its log knows them. */
export class Incarnations {
  /** The owner sets this before each call. */
  purged = NONE_PURGED
  readonly #id: string
  /** See `Snapshot.incarnation`. */
  #current: Incarnation | undefined
  /** It is the same object as `#current`, unless a restore has brought back an earlier incarnation. */
  #latest: Incarnation | undefined

  constructor(id: string, { incarnation, latestIncarnation }: StoredIncarnations = {}) {
    this.#id = id
    this.#current = incarnation
    this.#latest = latestIncarnation ?? incarnation
  }

  get stored(): StoredIncarnations {
    return {
      ...(this.#current && { incarnation: this.#current }),
      ...(this.#latest && this.#latest !== this.#current && { latestIncarnation: this.#latest }),
    }
  }

  /** What there is to count when the log is purged. */
  get latest(): Incarnation | undefined {
    return this.#latest
  }

  /** Implements `ctx.scopedId`. A command that finds no entity belongs to the incarnation that it is about to begin. */
  scopedId(name: string, { type, exists }: { readonly type: string; readonly exists: boolean }): string {
    const { generation, count } = (exists ? this.#current : this.#next()) ?? UNCOUNTED
    // The type keeps `product/lamp` and `rental/lamp` apart. It follows the id, so that a rule can test an id's prefix.
    const prefix = `${this.#id}/${type}:`
    const suffix = generation === 0 ? `~${count}` : `~${generation}.${count}`
    const lengthMax = ID_LENGTH_MAX - suffix.length
    // Only child runs have ids that begin with "$". A leading slash cannot be taken for the id of another entity.
    if (this.#id.startsWith('$'))
      return `/${escapedName(name, { prefix, separator: '/', lengthMax: lengthMax - 1 })}${suffix}`
    const plainId = prefix + name + suffix
    // With a slash, the entity `a` and the name `b/cart:c` would give the same id as the entity `a/cart:b` and the name `c`.
    if (isId(plainId) && !name.includes('/')) return plainId
    return escapedName(name, { prefix, separator: '/', lengthMax }) + suffix
  }

  /** Begins the next incarnation. The current transition must write a snapshot. */
  begin(): void {
    this.#current = this.#next()
    this.#latest = this.#current
  }

  /** Continues an earlier incarnation. The current transition must write a snapshot. */
  restore(incarnation: Incarnation | undefined): void {
    this.#current = incarnation
    if (incarnation === undefined) return
    if (this.#latest === undefined || !isBefore(incarnation, this.#latest)) this.#latest = incarnation
  }

  /** Returns the counts from which a new log of this id begins a later incarnation than any of these. */
  addTo(counts: UseCounts): UseCounts {
    const latest = this.#latest
    let result = counts
    // The counts of a later generation need no change, whether they have it already or overflow into it.
    while (result.generation === latest?.generation && usesOf(result, this.#id) < latest.count)
      result = withUse(result, this.#id)
    return result
  }

  #next(): Incarnation {
    const { counts } = this.purged
    const latest = laterOf(this.#latest, this.purged.latest)
    const afterPurged = { generation: counts.generation, count: usesOf(counts, this.#id) + 1 }
    if (latest === undefined || isBefore(latest, afterPurged)) return afterPurged
    return { generation: latest.generation, count: latest.count + 1 }
  }
}

export function laterOf(a: Incarnation | undefined, b: Incarnation | undefined): Incarnation | undefined {
  if (a === undefined || b === undefined) return a ?? b
  return isBefore(a, b) ? b : a
}

function isBefore(a: Incarnation, b: Incarnation): boolean {
  return a.generation === b.generation ? a.count < b.count : a.generation < b.generation
}
