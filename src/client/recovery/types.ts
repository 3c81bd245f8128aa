import type { JsonKey } from '../data/key-json.js'

/** A span of keys that may have lost acknowledged writes in a recovery. */
export interface MissingWrites {
  /** The inclusive lower bound, or null if unbounded. */
  readonly start: JsonKey | null
  /** The exclusive upper bound, or null if unbounded. */
  readonly end: JsonKey | null
  /** Writes up to this version were preserved, and later ones may be missing. If it is 0, any write may be missing. */
  readonly after: number
}

/** A span of keys whose range has lost its quorum. */
export interface RecoverySpan extends MissingWrites {
  /**
   * The surviving replica that the span is rebuilt from. Null if no copy is left, in which case the span starts empty.
   */
  readonly source: { readonly range: number; readonly node: number; readonly isCorrupt: boolean } | null
}

/** What a recovery would do, or has done. @diagnostic */
export interface RecoveryPlan {
  /** The ids of the nodes that are declared permanently lost. */
  readonly lost: readonly number[]
  /** The affected spans in key order. Empty if there is nothing to recover. */
  readonly spans: readonly RecoverySpan[]
}

/** The permanent record of a recovery. A recovery that was interrupted and repeated has several. @diagnostic */
export interface RecoveryReport {
  /** Milliseconds since the epoch, by the clock of the client that ran it. */
  readonly timestamp: number
  /** The ids of the nodes that were declared lost. */
  readonly lost: readonly number[]
  /**
   * The affected spans in key order. If there were thousands, adjacent spans are merged and report the lower version.
   */
  readonly missing: readonly MissingWrites[]
}
