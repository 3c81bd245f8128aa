import { invalidArgument } from '../../common/base/arguments.js'
import { type Duration, durationMs } from '../../common/base/duration.js'
import { IS_RANGE_BY_RANGE } from '../../common/base/range-by-range.js'
import type { WeakRead } from '../../common/protocol/weak-read.js'

/** The consistency level of a read. See {@link ReadOptions.consistency}. */
export type Consistency = 'linearizable' | 'leaderLease' | 'follower' | 'stale'
export const consistencies: readonly Consistency[] = ['linearizable', 'leaderLease', 'follower', 'stale']

/** Options that trade a read's freshness for latency or availability. */
export interface ConsistencyOptions {
  /**
   * The consistency level, strongest first:
   *
   * - `'linearizable'`: the read sees every write that was acknowledged, to any client, before the call.
   * - `'leaderLease'`: the leader answers under its lease, which saves a round trip to the followers. Linearizable
   *   unless a node's clock rate is off by more than 20%.
   * - `'follower'`: any replica answers. The read sees everything that this client wrote or read before, but may miss
   *   recent writes of other clients.
   * - `'stale'`: any replica answers, with data at most `maxStaleness` old. The read may miss this client's own writes.
   *
   * At the first two levels, a call sees whole transactions, at one moment. At the other two, each range is read at its
   * own time, so a call may see a part of a transaction.
   *
   * @defaultValue `'linearizable'`
   */
  readonly consistency?: Consistency
  /** The maximum age of the data, by the cluster's clock. Required for `'stale'` reads, and not allowed for others. */
  readonly maxStaleness?: Duration
}

/**
 * Converts consistency options to their protocol form, which is undefined for linearizable reads.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` for an unknown level, or if `maxStaleness` is missing or not allowed.
 */
export function weakReadOf({ consistency = 'linearizable', maxStaleness }: ConsistencyOptions): WeakRead | undefined {
  if (!consistencies.includes(consistency)) {
    throw invalidArgument('consistency', consistency, `one of ${consistencies.join(', ')}`)
  }
  if (consistency === 'stale') return { kind: 'stale', maxStaleMs: durationMs('maxStaleness', maxStaleness) }
  if (maxStaleness !== undefined) {
    throw invalidArgument('maxStaleness', maxStaleness, `undefined, as consistency is '${consistency}', not 'stale'`)
  }
  return consistency === 'linearizable' ? undefined : { kind: consistency }
}

/** Whether a read must show all its ranges at one moment. Follower and stale reads ask for less. */
export function needsOneMoment(options: ConsistencyOptions): boolean {
  return options.consistency !== 'follower' && options.consistency !== 'stale' && !(IS_RANGE_BY_RANGE in options)
}
