import { DEAD_AFTER_MS, type NodeMembership, REPLICAS_MAX } from '../base/placement.js'
import { checkCount, invalid } from './checks.js'
import type { Operation } from './operation.js'
import { INTENT } from './placement.js'
import { flag, optional, shape, uint } from './wire/shape.js'
import { bytes } from './wire/writer.js'

interface MembershipChange {
  readonly id: number
  readonly intent: NodeMembership
}

/** Asks the leader of the meta range to change cluster settings. A field that is null keeps its current value. */
export interface ConfigureBody {
  readonly kind: 'configure'
  readonly replicas: number | null
  readonly deadAfterMs: number | null
  readonly paused: boolean | null
  readonly node: MembershipChange | null
  /** See `AuthApi.finalizeUpgrade`. Only by itself. */
  readonly finalizeUpgrade: boolean | null
}

export interface ConfigureReplyBody {
  readonly kind: 'configured'
}

const REQUEST = shape<Omit<ConfigureBody, 'kind'>>({
  replicas: [1, optional(uint)],
  deadAfterMs: [2, optional(uint)],
  paused: [3, optional(flag)],
  node: [4, optional(shape<MembershipChange>({ id: [1, uint], intent: [2, INTENT] }))],
  finalizeUpgrade: [5, optional(flag)],
})

export const configure: Operation<ConfigureBody, ConfigureReplyBody> = {
  tags: { request: bytes(21), reply: bytes(21) },
  type: 'mutation',
  replyKind: 'configured',
  keysOf: () => [],
  bytesOf: () => 0,
  check({ replicas, deadAfterMs, paused, node, finalizeUpgrade }) {
    if (finalizeUpgrade && (replicas ?? deadAfterMs ?? paused ?? node) !== null)
      invalid('finalizeUpgrade comes with settings, expected it alone')
    if (replicas !== null) checkCount('replicas', replicas, REPLICAS_MAX)
    if (deadAfterMs !== null && deadAfterMs < DEAD_AFTER_MS.min) {
      invalid(`a node would count as dead after ${deadAfterMs} ms, expected ${DEAD_AFTER_MS.min} or more`)
    }
    if (node?.intent === 'decommissioned') invalid(`the intent for node ${node.id} is left, expected active, draining or leaving`)
  },
  writeRequest: REQUEST.writeFields,
  readRequest: (reader) => ({ kind: 'configure', ...REQUEST.readFields(reader) }),
  bytesOfReply: () => 0,
  writeReply() {},
  readReply: () => ({ kind: 'configured' }),
}
