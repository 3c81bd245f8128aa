import { type Duration, durationMs } from '../../common/base/duration.js'
import { invalidArgument } from '../../common/base/arguments.js'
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
  readonly maxStaleness?: Duration
}

/**
 * Returns undefined for linearizable reads.
 * @throws HoldfastError INVALID_ARGUMENT, for an unknown level, or `maxStaleMs` missing or not allowed.
 */
export function weakReadOf({ consistency = 'linearizable', maxStaleness }: ConsistencyOptions): WeakRead | undefined {
  if (!names.includes(consistency)) {
    throw invalidArgument('consistency', consistency, `one of ${names.join(', ')}`)
  }
  if (consistency === 'stale') return { kind: 'stale', maxStaleMs: durationMs('maxStaleness', maxStaleness) }
  if (maxStaleness !== undefined) {
    throw invalidArgument('maxStaleness', maxStaleness, `undefined, as consistency is '${consistency}', not 'stale'`)
  }
  return consistency === 'linearizable' ? undefined : { kind: consistency }
}
