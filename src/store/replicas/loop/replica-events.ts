import { META_RANGE } from '../../../common/base/ids.js'
import type { Logger } from '../../../common/base/ports.js'
import type { AppliedEntry } from '../../kv/state-machine.js'
import { isRemovedFrom } from '../background/membership/replica-creator.js'
import type { StoreOutbox } from '../base/outbox.js'
import type { KnownNodes } from '../node/index/known-nodes.js'
import type { MetaIndex } from '../node/index/meta-index.js'
import type { MetaPublisher } from '../node/index/meta-publisher.js'
import type { Replica } from '../replica/replica.js'
import type { ReplicaHost } from '../replica/types.js'
import type { RequestHandler } from '../requests/request-handler.js'
import type { BackgroundComponents } from './background-components.js'

/** The callbacks by which replicas report events during a loop iteration. */
export type ReplicaEvents = Pick<
  ReplicaHost<Replica>,
  'send' | 'onApplied' | 'onSplit' | 'onLeadership' | 'onMembershipChange' | 'onSnapshotsNeeded'
>

interface ReplicaEventDeps {
  readonly index: MetaIndex
  readonly nodes: KnownNodes
  readonly outbox: StoreOutbox
  readonly logger: Logger
  /** These three are getters because the components are created after the event handlers. */
  metaPublisher(): MetaPublisher
  requests(): RequestHandler
  background(): BackgroundComponents
  /** Called when the replica becomes the leader, and when a split or merge changes a leader's span. */
  onLeading(replica: Replica): void
  onAbsorbed(replica: Replica): void
  onApplied(replica: Replica, applied: AppliedEntry): void
}

/** Creates the callbacks that forward replica events to the store components that react to them. */
export function replicaEventHandlers(deps: ReplicaEventDeps): ReplicaEvents {
  const { index, nodes, outbox, logger, metaPublisher, requests, background } = deps
  const onAbsorbed = (replica: Replica): void => {
    const { range, generation } = replica.descriptor
    logger.log('info', 'merged', { range, generation })
    background().lifecycle.onAbsorbed(replica)
    background().splitter.measureSoon(replica)
    if (replica.isLeader) deps.onLeading(replica)
    metaPublisher().reportSoon()
    deps.onAbsorbed(replica)
  }
  return {
    send(replica, message) {
      const node = replica.nodeOf(message.to)
      if (node !== null) outbox.message(node, message)
    },
    onApplied(replica, applied) {
      if (replica.range === META_RANGE) {
        for (const record of applied.records) {
          const node = index.apply(record)
          if (node !== null) nodes.onIndexed(node)
        }
      }
      if (applied.changeLog !== null) replica.retention.recordWrite(replica.clock)
      if (applied.hasAbsorbed) onAbsorbed(replica)
      background().lifecycle.onApplied(replica)
      deps.onApplied(replica, applied)
      background().expirer.onApplied(replica, applied.records)
      // This comes last because the check may find that the replica has diverged and invalidate its state.
      if (applied.digest !== null) background().consistency.applied(replica, applied.digest)
    },
    onSplit(parent, effect, storages) {
      parent.load.reset()
      background().splitter.measureSoon(parent)
      if (parent.isLeader) deps.onLeading(parent)
      if (background().lifecycle.split(parent, effect, storages)) metaPublisher().reportSoon()
    },
    onLeadership(replica) {
      const { raft, leaderNode, range } = replica
      const { role, term, leader } = raft
      // Log only the start and the end of an election.
      if (leader !== null || role === 'preCandidate')
        logger.log('info', 'leadership', { range, role, term, leader, leaderNode })
      replica.load.reset()
      if (!replica.isLeader) return requests().onLeadershipLost(replica)
      replica.retention.readers.markUnknown()
      if (!index.has(replica.descriptor)) metaPublisher().reportSoon()
      background().lifecycle.onBecameLeader(replica)
      background().membership.onRangeChanged(replica)
      background().splitter.onBecameLeader(replica)
      deps.onLeading(replica)
    },
    onMembershipChange(replica) {
      metaPublisher().reportSoon()
      background().membership.onRangeChanged(replica)
      if (isRemovedFrom(replica, replica.descriptor)) background().lifecycle.remove(replica)
    },
    onSnapshotsNeeded(replica, to) {
      for (const each of to) background().sender.start(replica, each)
    },
  }
}
