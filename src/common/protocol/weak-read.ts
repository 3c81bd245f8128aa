import * as proto from './generated/holdfast.js'
import type { Reader } from './wire/reader.js'
import type { Writer } from './wire/writer.js'

/**
 * A read with weaker consistency than the default, which is linearizable. It saves the leader's round trip to its
 * followers (ReadIndex).
 *
 * - 'leaderLease': the leader answers on its own while its lease is valid.
 * - 'follower': any replica answers once it has applied everything that the client has seen.
 * - 'stale': any replica answers if its last applied entry is at most `maxStaleMs` old.
 */
export type WeakRead =
  | { readonly kind: 'leaderLease' }
  | {
      readonly kind: 'follower'
      /** Makes the client try the leader first, which cannot lag. It is not sent. */
      readonly prefersLeader?: true
    }
  | { readonly kind: 'stale'; readonly maxStaleMs: number }

/** Whether this is a follower or stale read, which needs no leader. */
export function isForAnyReplica(weak: WeakRead | undefined): weak is Exclude<WeakRead, { kind: 'leaderLease' }> {
  return weak !== undefined && weak.kind !== 'leaderLease'
}

export function writeWeak(writer: Writer, tag: number, weak: WeakRead | undefined): void {
  if (weak === undefined) return
  writer.message(tag, proto.WeakRead, { kind: weak.kind, maxStaleMs: weak.kind === 'stale' ? weak.maxStaleMs : 0 })
}

export function readWeak(reader: Reader): WeakRead | undefined {
  return fromProtoWeakRead(reader.message(proto.WeakRead))
}

/** Returns undefined for a linearizable read. */
export function fromProtoWeakRead(weak: proto.WeakRead | null): WeakRead | undefined {
  if (weak === null || weak.kind === 'linearizable') return undefined
  return weak.kind === 'stale' ? { kind: 'stale', maxStaleMs: weak.maxStaleMs } : { kind: weak.kind }
}
