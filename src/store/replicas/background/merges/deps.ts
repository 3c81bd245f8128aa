import type { NodeId, RangeId, Version } from '../../../../common/base/ids.js'
import type { Limits } from '../../../../common/base/limits.js'
import type { Buggify, Logger, Random } from '../../../../common/base/ports.js'
import type { Lock } from '../../../kv/transactions/table.js'
import type { Command } from '../../../kv/types.js'
import type { MergeMessage } from '../../base/merge-messages.js'
import type { ProposalResult } from '../../base/replies.js'
import type { MetaIndex } from '../../node/index/meta-index.js'
import { INTERNAL_PROPOSAL, type Proposal } from '../../replica/proposals.js'
import type { Replica } from '../../replica/replica.js'

/** What the parts of `RangeMerger` need from the store. */
export interface MergeDeps {
  readonly self: NodeId
  readonly limits: Limits
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly index: MetaIndex
  readonly random: Random
  readonly logger: Logger
  readonly buggify: Buggify
  /** For how long this node and the other one have not exchanged heartbeats. */
  silentMs(node: NodeId): number
  others(): readonly NodeId[]
  /** `to` may be this node. */
  send(to: NodeId, message: MergeMessage): void
  monotonicMs(): number
  /** Aborts the lock's transaction, unless it has committed. */
  wound(lock: Lock): void
  markActive(replica: Replica): void
}

/** Proposes a command if the replica leads. `done` gets null if it could not be proposed. */
export function propose(
  { markActive }: Pick<MergeDeps, 'markActive'>,
  replica: Replica,
  proposal: Partial<Proposal> & { make(version: Version): Command },
  done: (result: ProposalResult | null) => void,
): void {
  if (replica.isLeader && replica.proposals.offerUrgent({ ...INTERNAL_PROPOSAL, ...proposal, settle: done }))
    markActive(replica)
  else done(null)
}
