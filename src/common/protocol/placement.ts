import type { NodeHealth, NodeMembership, PlacementOperationKind, PlacementRule, PlacementSettings } from '../base/placement.js'
import { checkCount } from './checks.js'
import type { Operation } from './operation.js'
import { flag, oneOf, optional, repeated, shape, text, uint } from './wire/shape.js'
import { bytes } from './wire/writer.js'

/** A node, as placement sees it. */
export interface NodePlacement {
  readonly id: number
  readonly health: NodeHealth
  readonly membership: NodeMembership
  /** Its failure domains, the widest first; none if no arranger has heard it. */
  readonly locality: readonly string[]
  /** Number of ranges with a voter on it. */
  readonly replicas: number
  /** Their size on their leaders' disks. */
  readonly bytes: number
  /** Number of ranges that it leads. */
  readonly leaders: number
  /** Their requests per second; 4 KiB count as one more. */
  readonly load: number
  /** How much of its time its main loop works. */
  readonly busyPercent: number
}

/** Something that the leader of a range is told to do. */
export interface PlacementOperation {
  readonly range: number
  readonly kind: PlacementOperationKind
  /** The node that gives up a replica or the lead; null: none does. */
  readonly from: number | null
  /** The node that gets it; null: none does. */
  readonly to: number | null
  /** Size of the range. */
  readonly bytes: number
  readonly rule: PlacementRule
  /** For people: the numbers by which the rule applies. */
  readonly reason: string
}

/** Where replicas and leads are, and where they go. Sizes and loads are some seconds old. */
export interface PlacementReport {
  /** The node that decides: the leader of the meta range. */
  readonly allocator: number
  readonly settings: PlacementSettings
  /** All ranges are measured, no order is open, and none is due. There may still be `problems`. */
  readonly balanced: boolean
  readonly nodes: readonly NodePlacement[]
  readonly running: readonly PlacementOperation[]
  /** The last 50 that this arranger saw done, the latest first. */
  readonly completed: readonly PlacementOperation[]
  /** Only in a dry run: the first 1,000 orders that would follow if nothing else changed. */
  readonly planned: readonly PlacementOperation[]
  /** The first 1,000 ranges that lack live voters, or can't leave a node that they should. */
  readonly problems: readonly { readonly range: number; readonly reason: string }[]
}

/** Asks the leader of the meta range what it knows and plans. */
export interface PlacementBody {
  readonly kind: 'placement'
  readonly dryRun: boolean
  /** The range to be explained. */
  readonly explain: number | null
}

export interface PlacementReplyBody {
  readonly kind: 'placement'
  readonly report: PlacementReport
  readonly explanation: readonly string[]
}

export const INTENT = oneOf<NodeMembership>('active', 'draining', 'decommissioning', 'decommissioned')
export const ORDER_KIND = oneOf<PlacementOperationKind>('move', 'transfer', 'split')
export const RULE = oneOf<PlacementRule>(
  'dead',
  'decommissioning',
  'replication',
  'spread',
  'unfinished',
  'capacity',
  'drain',
  'load',
  'count',
  'bytes',
)

const NODE = shape<NodePlacement>({
  id: [1, uint],
  health: [2, oneOf<NodeHealth>('up', 'joining', 'suspect', 'dead')],
  membership: [3, INTENT],
  locality: [4, repeated(text)],
  replicas: [5, uint],
  bytes: [6, uint],
  leaders: [7, uint],
  load: [8, uint],
  busyPercent: [9, uint],
})
const ORDER = shape<PlacementOperation>({
  range: [1, uint],
  kind: [2, ORDER_KIND],
  from: [3, optional(uint)],
  to: [4, optional(uint)],
  bytes: [5, uint],
  rule: [6, RULE],
  reason: [7, text],
})
const REPORT = shape<PlacementReport>({
  allocator: [1, uint],
  settings: [2, shape<PlacementSettings>({ replicas: [1, uint], deadAfterMs: [2, uint], paused: [3, flag] })],
  balanced: [3, flag],
  nodes: [4, repeated(NODE)],
  running: [5, repeated(ORDER)],
  completed: [6, repeated(ORDER)],
  planned: [7, repeated(ORDER)],
  problems: [8, repeated(shape<PlacementReport['problems'][number]>({ range: [1, uint], reason: [2, text] }))],
})
const REQUEST = shape<Omit<PlacementBody, 'kind'>>({ dryRun: [1, flag], explain: [2, optional(uint)] })
const REPLY = shape<Omit<PlacementReplyBody, 'kind'>>({ report: [1, REPORT], explanation: [2, repeated(text)] })
const ROW_BYTES = 100

export const placement: Operation<PlacementBody, PlacementReplyBody> = {
  tags: { request: bytes(20), reply: bytes(20) },
  type: 'read',
  replyKind: 'placement',
  keysOf: () => [],
  bytesOf: () => 0,
  check({ explain }) {
    if (explain !== null) checkCount('the range', explain, Number.MAX_SAFE_INTEGER)
  },
  writeRequest: REQUEST.writeFields,
  readRequest: (reader) => ({ kind: 'placement', ...REQUEST.readFields(reader) }),
  bytesOfReply: ({ report }) => ROW_BYTES * (report.completed.length + report.planned.length + report.problems.length),
  writeReply: REPLY.writeFields,
  readReply: (reader) => ({ kind: 'placement', ...REPLY.readFields(reader) }),
}
