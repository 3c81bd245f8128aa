import { wrongArgument } from '../../common/base/arguments.js'
import type { WeakRead } from '../../common/protocol/weak-read.js'

const names = ['linearizable', 'leaderLease', 'follower', 'stale'] as const

/** Consistency levels of reads, strongest first; see ConsistencyOptions. */
export type Consistency = (typeof names)[number]
export const consistencies: readonly Consistency[] = names

export interface ConsistencyOptions {
  /**
   * Default 'linearizable': the read sees every write acknowledged, to any client, before the call. Weaker levels:
   *
   * - 'leaderLease': the leader answers while its lease holds, which saves a round trip to the followers. Linearizable
   *   as long as no node's clock runs more than a fifth too fast or too slow; else it may miss the latest writes.
   * - 'follower': any replica answers. Sees everything that this client wrote or read before, but may miss later writes
   *   of others.
   * - 'stale': any replica answers, with data at most `maxStaleMs` old. May miss this client's own writes.
   */
  readonly consistency?: Consistency
  /**
   * Required for 'stale', not allowed otherwise: maximum age of the data in milliseconds of the cluster's clock, from
   * 0.
   */
  readonly maxStaleMs?: number
}

/**
 * Returns undefined for linearizable reads.
 * @throws HoldfastError INVALID_ARGUMENT, for an unknown level, or `maxStaleMs` missing or not allowed.
 */
export function weakReadOf({ consistency = 'linearizable', maxStaleMs }: ConsistencyOptions): WeakRead | undefined {
  if (!names.includes(consistency)) {
    throw wrongArgument('consistency', consistency, `one of ${names.join(', ')}`)
  }
  if (consistency === 'stale') {
    if (maxStaleMs !== undefined && Number.isSafeInteger(maxStaleMs) && maxStaleMs >= 0) {
      return { kind: 'stale', maxStaleMs }
    }
    throw wrongArgument('maxStaleMs', maxStaleMs, 'whole milliseconds, 0 or more, for a stale read')
  }
  if (maxStaleMs !== undefined) {
    throw wrongArgument('maxStaleMs', maxStaleMs, `undefined, as consistency is '${consistency}', not 'stale'`)
  }
  return consistency === 'linearizable' ? undefined : { kind: consistency }
}
