import { META_RANGE } from '../../common/base/ids.js'
import type { Logger } from '../../common/base/ports.js'
import type { AppliedEntry } from '../kv/types.js'
import type { KnownNodes } from './index/known-nodes.js'
import type { MetaDuties } from './index/meta-duties.js'
import type { MetaIndex } from './index/meta-index.js'
import { isOut } from './membership/placement.js'
import type { Outbox } from './outbox.js'
import type { Replica } from './replica.js'
import type { ReplicaHost } from './replica-parts.js'
import type { Requests } from './requests.js'
import type { Maintenance } from './maintenance/maintenance.js'

/** The callbacks by which replicas report events during a turn. */
export type Reports = Pick<
  ReplicaHost,
  'send' | 'onApplied' | 'onSplit' | 'onLeadership' | 'onReplicas' | 'onSnapshotsNeeded'
>

interface ReportParts {
  readonly index: MetaIndex
  readonly nodes: KnownNodes
  readonly outbox: Outbox
  readonly logger: Logger
  /** Called late, as these are created after the replicas' host. */
  duties(): MetaDuties
  requests(): Requests
  maintenance(): Maintenance
  /** It has begun to lead, or to lead another span. */
  onLed(replica: Replica): void
  onApplied(replica: Replica, applied: AppliedEntry): void
}

/** Passes the replicas' reports to the parts that handle them. */
export function reportsOf(parts: ReportParts): Reports {
  const { index, nodes, outbox, logger, duties, requests, maintenance } = parts
  return {
    send(replica, message) {
      const node = replica.nodeOf(message.to)
      if (node !== null) outbox.message(node, message)
    },
    onApplied(replica, applied) {
      if (replica.range === META_RANGE) {
        for (const record of applied.records) {
          const node = index.applied(record)
          if (node !== null) nodes.listed(node)
        }
      }
      if (applied.journal !== null) replica.retention.wrote(replica.clock)
      parts.onApplied(replica, applied)
      // Last, as the replica may find that its state has diverged, and give it up.
      if (applied.digest !== null) maintenance().digests.applied(replica, applied.digest)
    },
    onSplit(parent, effect, storages) {
      parent.load.restart()
      maintenance().splitter.measureSoon(parent)
      if (parent.leads) parts.onLed(parent)
      if (maintenance().lifecycle.split(parent, effect, storages)) duties().reportSoon()
    },
    onLeadership(replica) {
      const { raft, leaderNode, range } = replica
      const { role, term, leader } = raft
      // Of the steps of an election, its beginning and its end.
      if (leader !== null || role === 'preCandidate')
        logger.log('info', 'leadership', { range, role, term, leader, leaderNode })
      replica.load.restart()
      if (!replica.leads) return requests().leadLost(replica)
      replica.retention.readers.forget()
      if (!index.has(replica.descriptor)) duties().reportSoon()
      maintenance().lifecycle.led(replica)
      maintenance().replacement.changed(replica)
      maintenance().splitter.led(replica)
      parts.onLed(replica)
    },
    onReplicas(replica) {
      duties().reportSoon()
      maintenance().replacement.changed(replica)
      if (isOut(replica, replica.descriptor)) maintenance().lifecycle.remove(replica)
    },
    onSnapshotsNeeded(replica, to) {
      for (const each of to) maintenance().sender.start(replica, each)
    },
  }
}
