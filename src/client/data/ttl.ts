import { invalidArgument } from '../../common/base/arguments.js'
import { type Duration, durationMs } from '../../common/base/duration.js'
import { epochMsOf, type Instant, isInstant } from '../../common/base/instant.js'
import type { Expiry } from '../../common/protocol/writes.js'

/**
 * The option that makes a key expire.
 * @inline
 */
export interface TtlOptions {
  /**
   * Deletes the key after this time, or at this instant, by the cluster's clock. That is 1 ms to 100 years from now, and an instant
   * outside these bounds counts as the nearer one. A put replaces the key's expiry, so a put without `ttl` removes it, and
   * one with `new Date(entry.expiresAt)` keeps it. An increment sets it only when it creates the key. A number large enough
   * to be a timestamp, such as `Date.now() + 60_000`, is rejected.
   *
   * Only a follower or stale read can see a key that had expired when it began. The key is usually deleted within
   * 100 ms, and watchers receive that delete. {@link Holdfast.expire} changes the TTL of an existing key.
   *
   * @defaultValue no expiry
   */
  readonly ttl?: Duration | Instant
}

/** Validates the `ttl` option. */
export function expiryOf({ ttl }: TtlOptions): Expiry {
  if (isInstant(ttl)) {
    const expiresAt = epochMsOf(ttl)
    if (Number.isNaN(expiresAt))
      throw invalidArgument('ttl', String(ttl), 'a valid Date; a key without a TTL has no expiresAt')
    return { expiresAt: Math.max(0, expiresAt) }
  }
  return { ttlMs: ttl === undefined ? undefined : durationMs('ttl', ttl, { minMs: 1, takesDate: true }) }
}
