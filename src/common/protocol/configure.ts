import { checkLeaderPreference } from '../base/locality.js'
import { DEAD_AFTER_MS, type NodeMembership, REPLICAS_MAX, SNAPSHOT_RATE } from '../base/placement.js'
import { checkCount, invalid } from './checks.js'
import * as proto from './generated/holdfast.js'
import type { Operation } from './operation.js'

/** Drains, decommissions or reactivates the node with this id. */
interface MembershipChange {
  readonly id: number
  readonly membership: NodeMembership
}

/**
 * Changes cluster settings (see `PlacementSettings`). It is sent to the leader of the meta range, which stores the
 * cluster's metadata. A field that is null keeps its current value.
 */
export interface ConfigureBody {
  readonly kind: 'configure'
  readonly replicas: number | null
  readonly deadAfterMs: number | null
  readonly paused: boolean | null
  readonly snapshotBytesPerSecond: number | null
  readonly mergeRanges: boolean | null
  readonly leaderPreference: { readonly entries: readonly string[] } | null
  readonly node: MembershipChange | null
  /** See `ClusterApi.finalizeUpgrade`. It cannot be combined with other settings. */
  readonly finalizeUpgrade: boolean | null
}

export interface ConfigureReplyBody {
  readonly kind: 'configured'
}

export const configure: Operation<ConfigureBody, ConfigureReplyBody> = {
  tags: { request: proto.RequestTags.configure, reply: proto.ReplyTags.configured },
  type: 'mutation',
  replyKind: 'configured',
  keysOf: () => [],
  bytesOf: () => 0,
  check({
    replicas,
    deadAfterMs,
    paused,
    snapshotBytesPerSecond: rate,
    mergeRanges,
    leaderPreference,
    node,
    finalizeUpgrade,
  }) {
    if (
      finalizeUpgrade &&
      (replicas ?? deadAfterMs ?? paused ?? rate ?? mergeRanges ?? leaderPreference ?? node) !== null
    )
      invalid('finalizeUpgrade cannot be combined with other settings')
    if (replicas !== null) checkCount('replicas', replicas, REPLICAS_MAX)
    if (deadAfterMs !== null && deadAfterMs < DEAD_AFTER_MS.min) {
      invalid(`a node would count as dead after ${deadAfterMs} ms, expected ${DEAD_AFTER_MS.min} or more`)
    }
    if (rate !== null && (rate < SNAPSHOT_RATE.min || rate > SNAPSHOT_RATE.max))
      invalid(`snapshotBytesPerSecond is ${rate}, expected ${SNAPSHOT_RATE.min} to ${SNAPSHOT_RATE.max}`)
    if (leaderPreference !== null) checkLeaderPreference(leaderPreference.entries)
    if (node?.membership === 'decommissioned')
      invalid(`node ${node.id} cannot be set to decommissioned, expected active, draining or decommissioning`)
  },
  writeRequest: proto.Request_Configure.write,
  readRequest: (reader) => ({ kind: 'configure', ...proto.Request_Configure.read(reader) }),
  bytesOfReply: () => 0,
  writeReply: proto.Reply_Configure.write,
  readReply: (reader) => ({ kind: 'configured', ...proto.Reply_Configure.read(reader) }),
}
