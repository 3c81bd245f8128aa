import type { JsonKey } from '../data/key-json.js'

/** Keys of which acknowledged writes may be missing. */
export interface MissingWrites {
  /** Bounds, as JSON; null: unbounded. */
  readonly start: JsonKey | null
  readonly end: JsonKey | null
  /** Writes up to this version are kept, later ones may be missing. 0: any write may be. */
  readonly after: number
}

/** Keys whose range has lost its majority. */
export interface RecoverySpan extends MissingWrites {
  /** The replica from which they continue. Null: no copy is left, and they begin empty. */
  readonly source: { readonly range: number; readonly node: number; readonly isCorrupt: boolean } | null
}

/** What a recovery would do, or has done. */
export interface RecoveryPlan {
  /** Ids of the nodes that are given up. */
  readonly lost: readonly number[]
  /** In key order. Empty: there is nothing to recover. */
  readonly spans: readonly RecoverySpan[]
}

/** The lasting record of a recovery. One that was interrupted and repeated has several. */
export interface RecoveryReport {
  /** Milliseconds since the epoch, by the clock of the client that ran it. */
  readonly timestamp: number
  readonly lost: readonly number[]
  /** In key order. If there were thousands, neighbours are joined, with the lower version. */
  readonly missing: readonly MissingWrites[]
}
