import type { Random } from './ports.js'

/** Describes a delay that grows exponentially up to a cap. */
export interface BackoffPolicy {
  readonly initialMs: number
  readonly maxMs: number
  /** What each retry multiplies the delay by. Defaults to 2. */
  readonly factor?: number
  /** The fraction of the delay that is random, from 0 to 1. Defaults to a half. */
  readonly jitter?: number
}

/** Returns the delay without jitter. `retry` counts from 0. */
export function nominalBackoffMs(retry: number, { initialMs, maxMs, factor = 2 }: BackoffPolicy): number {
  return Math.min(maxMs, initialMs * factor ** retry)
}

/** Returns the delay with jitter, which only shortens it, so that `maxMs` holds. `retry` counts from 0. */
export function backoffMs(random: Random, retry: number, policy: BackoffPolicy): number {
  const { jitter = 0.5 } = policy
  return nominalBackoffMs(retry, policy) * (1 - jitter + jitter * random.next())
}
